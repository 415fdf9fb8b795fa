# agent_plan.py install|update STAGE ETC: checks the configuration files that a VM's owner wrote, and plans the
# takeover of an agent that we did not install. Reads that agent's arguments from stdin, one per line. Prints notes for
# the operator, and writes only to STAGE:
#   takeover   the old data directory, the node ID to keep and the old node name, one per line. Absent without an agent
#   remove     the files in ETC that configure the old agent
#   list       gains a file for the definitions in each of those, and in each file outside ETC
import json
import os
import re
import sys
from typing import Dict, List, NamedTuple

DEFINITIONS = {"service", "services", "check", "checks", "watches", "node_meta"}

# The tokens of HCL, which include those of JSON.
TOKEN = re.compile(
    r"(?P<comment>#[^\n]*|//[^\n]*|/\*.*?\*/)"
    r"|<<-?(?P<marker>\w+)\r?\n.*?^\s*(?P=marker)\r?$"
    r'|"(?:\\.|[^"\\])*"|[\w.+-]+|\S',
    re.DOTALL | re.MULTILINE,
)

# A top-level key with its value. `text` is the source of both.
Entry = NamedTuple("Entry", [("key", str), ("tokens", List[str]), ("text", str)])


def read(path: str) -> str:
    with open(path, encoding="utf-8-sig", errors="surrogateescape") as file:
        return file.read()


def append(path: str, text: str) -> None:
    with open(path, "a", encoding="utf-8", errors="surrogateescape") as file:
        file.write(text)


def to_key(token: str) -> str:
    return token.strip('"').lower()


def parse(source: str, name: str) -> List[Entry]:
    matches = [match for match in TOKEN.finditer(source) if not match.group("comment")]
    if matches and matches[0].group() == "{" and matches[-1].group() == "}":
        matches = matches[1:-1]

    entries = []
    tokens: List[str] = []
    start = depth = 0
    for match in matches:
        token = match.group()
        if not tokens:
            if token == ",":
                continue
            start = match.start()
        tokens.append(token)
        depth += (token in ("{", "[")) - (token in ("}", "]"))

        is_value = token in ("}", "]") or tokens[-2:-1] in (["="], [":"])
        if depth == 0 and is_value:
            entries.append(Entry(to_key(tokens[0]), tokens, source[start : match.end()]))
            tokens = []

    if tokens:
        sys.exit("cannot parse %s from line %d on. Correct it" % (name, source.count("\n", 0, start) + 1))
    return entries


# Returns the files that Consul loads for -config-dir or -config-file, in its order.
def list_config_files(path: str) -> List[str]:
    path = os.path.abspath(path)
    if not os.path.isdir(path):
        return [path] if os.path.isfile(path) else []
    paths = [os.path.join(path, name) for name in sorted(os.listdir(path))]
    return [each for each in paths if each.endswith((".json", ".hcl")) and os.path.isfile(each)]


def parse_files(paths: List[str]) -> Dict[str, List[Entry]]:
    return {path: parse(read(path), path) for path in paths}


# Returns the last token of each setting, which is the value of a simple one. Later files win.
def merge_settings(files: Dict[str, List[Entry]]) -> Dict[str, str]:
    return {entry.key: entry.tokens[-1].strip('"') for entries in files.values() for entry in entries}


def get_flag_values(arguments: List[str], *names: str) -> List[str]:
    values = []
    for argument, following in zip(arguments, arguments[1:] + [""]):
        name, has_value, value = argument.lstrip("-").partition("=")
        if argument.startswith("-") and name in names:
            values.append(value if has_value else following)
    return values


def has_script_check(entry: Entry) -> bool:
    if not entry.key.startswith(("service", "check")):
        return False
    return any(
        to_key(key) in ("args", "scriptargs", "script_args") and bracket == "[" and first != "]"
        for key, bracket, first in zip(entry.tokens, entry.tokens[2:], entry.tokens[3:])
    )


def reject_script_check(path: str) -> None:
    sys.exit("%s has a script check, which this agent does not run. Use an HTTP, TCP, gRPC or TTL check" % path)


# `consul validate` accepts a script check, and the agent then exits.
def check_definitions(files: Dict[str, List[Entry]]) -> None:
    for path, entries in files.items():
        if any(map(has_script_check, entries)):
            reject_script_check(path)


# The agent would run the command in its sandbox, where most of them fail.
def check_watches(files: Dict[str, List[Entry]]) -> None:
    for path, entries in files.items():
        if any(entry.key == "watches" and {"args", "handler"} & set(map(to_key, entry.tokens)) for entry in entries):
            sys.exit("%s has a watch with a command, which this agent would run in its sandbox. Use consul watch" % path)


# The agent would drop a stored script check, and its instance would look healthy.
def check_stored_checks(data_dir: str) -> None:
    directory = os.path.join(data_dir, "checks")
    for name in os.listdir(directory) if os.path.isdir(directory) else []:
        path = os.path.join(directory, name)
        try:
            stored = json.loads(read(path))
            if stored["ChkType"]["ScriptArgs"]:
                reject_script_check("%s (ID %s)" % (path, stored["Check"]["CheckID"]))
        except (OSError, ValueError, KeyError, TypeError):
            # Consul also skips what it cannot read.
            continue


# Empty if the node's name is unknown. The servers reject a known ID under a new name, unless the old agent has left.
def find_node_id(settings: Dict[str, str]) -> str:
    if "$" in settings["node_name"]:
        return ""
    path = os.path.join(settings.get("data_dir", ""), "node-id")
    return settings.get("node_id") or (read(path).strip() if os.path.isfile(path) else "")


def stage_definitions(source: str, entries: List[Entry], stage: str, etc: str) -> str:
    texts = [entry.text for entry in entries]
    is_json = entries[0].tokens[1] == ":"
    extension = ".json" if is_json else ".hcl"

    name = re.sub(r"[^A-Za-z0-9.-]", "_", os.path.splitext(os.path.basename(source))[0])
    path = "%s/%s-services%s" % (etc, name, extension)
    number = 1
    while os.path.lexists(path) or os.path.exists(stage + path):
        number += 1
        path = "%s/%s-services-%d%s" % (etc, name, number, extension)

    append(stage + path, "{\n  %s\n}\n" % ",\n  ".join(texts) if is_json else "\n".join(texts) + "\n")
    append(stage + "/list", path + " 0640 consul\n")
    return path


def plan_files(files: Dict[str, List[Entry]], stage: str, etc: str) -> None:
    has_acls = json.loads(read(stage + etc + "/consul.json"))["acl"]["enabled"]

    for path, entries in files.items():
        definitions = [entry for entry in entries if entry.key in DEFINITIONS]
        is_in_etc = os.path.dirname(path) == etc
        can_stay = path in list_config_files(etc) and definitions == entries and not os.path.exists(stage + path)

        target = path
        if is_in_etc and not can_stay:
            append(stage + "/remove", path + "\n")
            print("%s configures the previous agent, and moves to the backup" % path)
        if definitions and not can_stay:
            target = stage_definitions(path, definitions, stage, etc)
            print("the definitions in %s continue in %s" % (path, target))

        services = [entry for entry in definitions if entry.key.startswith("service")]
        if has_acls and any("token" not in map(to_key, entry.tokens) for entry in services):
            print("warning: a service in %s has no token, so the servers may reject it and its health" % target)


def plan_installation(arguments: List[str], stage: str, etc: str) -> None:
    sources = [etc] + get_flag_values(arguments, "config-dir", "config-file")
    sources = [etc if os.path.realpath(source) == os.path.realpath(etc) else source for source in sources]
    files = parse_files([path for source in sources for path in list_config_files(source)])
    files["hcl-flag"] = parse("\n".join(get_flag_values(arguments, "hcl")), "the agent's -hcl flag")

    settings = {"node_name": os.uname().nodename, **merge_settings(files)}
    for flag, key in (("data-dir", "data_dir"), ("node", "node_name"), ("node-id", "node_id")):
        for value in get_flag_values(arguments, flag):
            settings[key] = value
    data_dir = settings.get("data_dir", "")

    overwrites_files = any(os.path.exists(stage + etc + "/" + name) for name in os.listdir(etc))
    if not (arguments or data_dir or overwrites_files):
        return check_update(stage, etc)

    has_server_flag = any(value != "false" for value in get_flag_values(arguments, "server"))
    if has_server_flag or settings.get("server") == "true":
        sys.exit("this machine is a Consul server")
    if arguments and (not data_dir or "$" in data_dir):
        sys.exit("cannot find the data directory of consul.service. Start it, or set data_dir in a file in " + etc)

    check_definitions(files)
    check_watches(files)
    if data_dir:
        check_stored_checks(data_dir)

    plan_files(files, stage, etc)
    lines = [data_dir and os.path.abspath(data_dir), find_node_id(settings), settings["node_name"]]
    append(stage + "/takeover", "\n".join(lines) + "\n")


def check_update(stage: str, etc: str) -> None:
    user_files = [path for path in list_config_files(etc) if not os.path.exists(stage + path)]
    files = parse_files(sorted(user_files + list_config_files(stage + etc), key=os.path.basename))
    settings = merge_settings(files)
    if "true" not in (settings.get("enable_script_checks"), settings.get("enable_local_script_checks")):
        check_definitions(files)


def main(action: str, stage: str, etc: str) -> None:
    arguments = [line for line in sys.stdin.read().splitlines() if line]
    if action == "install":
        plan_installation(arguments, stage, etc)
    else:
        check_update(stage, etc)


main(*sys.argv[1:])
