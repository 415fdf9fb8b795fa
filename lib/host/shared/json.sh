# shellcheck shell=sh
# JSON parsing for scripts that run on several platforms. The Consul image has jq but no Python. An instance has Python
# 3.6 or later, which cloud-init needs, but may not have jq. test/unit/lib/host/shared/json.test.ts checks that both
# give the same output.

# Sets json_parser, or fails with an error.
find_json_parser() {
  for json_parser in jq python3 /usr/libexec/platform-python; do
    if command -v "$json_parser" >/dev/null; then return 0; fi
  done
  echo "cannot parse JSON: neither jq nor python3 is on PATH. Install one of them" >&2
  return 1
}

# json_rows ROWS COLUMN...: reads one JSON document from stdin and prints a line of tab-separated columns for each row.
#   ROWS     the path to the rows: field names joined by dots, `*` for every element of an array or object, `.` for the
#            document
#   COLUMN   a path inside the row, without `*`; `@key` for the row's key or index; `@json` for the row as JSON
# A string is printed with JSON escapes but without quotes, so it never contains a tab or a newline. A null or missing
# value is empty. Any other value is compact JSON. Example: json_rows 'Servers.*' Node Voter
json_rows() {
  find_json_parser || return 1
  case $json_parser in
    jq) json_rows_jq "$@" ;;
    *) json_rows_python "$@" ;;
  esac
}

json_rows_jq() {
  jq -rs --arg paths "$*" '
def steps: split(".") | map(select(. != ""));
def child($name): if type == "object" then .[$name] else null end;
def children: iterables | keys_unsorted[] as $key | {key: $key, value: .[$key]};
def rows($steps):
  if $steps == [] then .
  elif $steps[0] == "*" then .value | children | rows($steps[1:])
  else {key: $steps[0], value: (.value | child($steps[0]))} | rows($steps[1:]) end;
def text: if . == null then "" elif type == "string" then tojson[1:-1] else tojson end;
def cell($column):
  if $column == "@json" then .value | tojson
  elif $column == "@key" then .key | text
  else reduce ($column | steps[]) as $name (.value; child($name)) | text end;
($paths | split(" ")) as $paths
| if length == 1 then {value: .[0]} else error("invalid JSON: expected one document") end
| rows($paths[0] | steps) | [cell($paths[1:][])] | join("\t")'
}

# Uses bytes for I/O, because Python 3.6 assumes ASCII in the C locale. -I keeps the working directory out of the module
# path.
json_rows_python() {
  "$json_parser" -IS -c '
import json, sys
def steps(path): return [name for name in path.split(".") if name]
def child(value, name): return value.get(name) if isinstance(value, dict) else None
def children(value):
  if isinstance(value, dict): return value.items()
  return enumerate(value) if isinstance(value, list) else []
def encode(value): return json.dumps(value, ensure_ascii=False, separators=(",", ":")).replace("\x7f", "\\u007f")
def cell(key, value, column):
  if column == "@json": return encode(value)
  if column == "@key": value = key
  else:
    for name in steps(column): value = child(value, name)
  if value is None: return ""
  return encode(value)[1:-1] if isinstance(value, str) else encode(value)
try: rows = [(None, json.loads(sys.stdin.buffer.read().decode("utf-8", "replace")))]
except ValueError as error: sys.exit("invalid JSON: %s" % error)
for name in steps(sys.argv[1]):
  if name == "*": rows = [row for _, value in rows for row in children(value)]
  else: rows = [(name, child(value, name)) for _, value in rows]
for key, value in rows:
  line = "\t".join(cell(key, value, column) for column in sys.argv[2:]) + "\n"
  sys.stdout.buffer.write(line.encode("utf-8", "replace"))' "$@"
}
