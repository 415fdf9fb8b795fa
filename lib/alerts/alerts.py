# alerts.py CONFIG_FILE [test]: checks the cluster once, and reports what has changed (docs/operations/alerts.md). With
# `test`, sends a test message instead. Fails while a message cannot be delivered, which `status` reports.
#
# Runs on the Python that cloud-init needs, 3.6 or later. Timers use the monotonic clock, and start again at each boot.
import sys
import time
from typing import Optional, Tuple
from checks import check_certificates, check_data_disk, check_servers, check_snapshots, check_system_disk
from incidents import CLOSED, Reporter, read_record
from store import DeniedError, LocalStore, SharedStore, read_file, write_file
from timer import Observation
from webhook import RequestError, parse_object, request_receiver, send_message
from writes import Survey, check_writes, find_leader, probe_write


# Returns the shared records if the local server can read and write, and what `Survey` needs to know about that.
def open_shared_store(reporter: Reporter, must_write: bool) -> Tuple[Optional[SharedStore], Optional[bool]]:
    try:
        if must_write:
            probe_write(reporter.config)
        return SharedStore(reporter.config), True
    except RequestError as error:
        reporter.log_unknown(error)
        return None, None if isinstance(error, DeniedError) else False


def run_shared_checks(reporter: Reporter, shared: SharedStore, survey: Survey) -> None:
    config, name = reporter.config, reporter.name

    # The cluster has worked without this server, and has reported it. What it saw meanwhile is not another incident.
    if read_record(shared, f"ConsulServerDown/{name}").get_state() != CLOSED:
        for incident in ("ConsulNoLeader", f"ConsulWritesFailing/{name}"):
            reporter.discard_levels(incident)

    # A leader that nobody can reach would blame its followers.
    if not survey.is_outage:
        reporter.report(shared, check_servers(config, reporter.state, shared))
    reporter.report(shared, check_snapshots(config))
    reporter.report(shared, check_certificates(config, reporter.state, shared))

    summary = f"{name} cannot complete its checks" if reporter.has_unknown else "the checks work again"
    reporter.report(shared, [Observation("ConsulCheckFailing", reporter.has_unknown, summary, 180, 300)])


# Returns whether writes work: now, through a server that is not the leader, and for most of the last three minutes.
def run_checks(reporter: Reporter, saved: dict, is_heartbeat_due: bool) -> bool:
    config, state, name = reporter.config, reporter.state, reporter.name
    local = LocalStore(saved.setdefault("records", {}))
    failed_runs = state["failedRuns"] = [at for at in state.get("failedRuns", []) if time.monotonic() - at < 180]

    reporter.report(local, check_data_disk(config))
    reporter.report(local, check_system_disk(config))

    # While the cluster is healthy, one write a minute is enough, and keeps the Raft log small.
    leader = find_leader(config)
    shared, works = open_shared_store(reporter, is_heartbeat_due or bool(failed_runs)) if leader else (None, False)
    if leader:
        saved["hadLeader"] = True
        # The request may have failed because that leader has just stepped down.
        leader = leader if shared else find_leader(config)

    survey = Survey(config, leader, works)
    if survey.is_outage or works is False:
        failed_runs.append(time.monotonic())
    reporter.report(local, check_writes(config, state, survey))

    if shared:
        saved["hadAccess"] = True
        run_shared_checks(reporter, shared, survey)

    # A new or migrating cluster rejects the token at first. If all servers are rejected, they take turns to say so.
    if works is not False and "hadAccess" in saved:
        summary = f"Consul {'accepts' if works else 'rejects'} the token that {name} needs for its checks"
        seconds = 180 + 1800 * (survey.serving + [name]).index(name)
        reporter.report(local, [Observation(f"ConsulCheckFailing/{name}", not works, summary, seconds, 300)])

    if shared and is_heartbeat_due:
        state["nextHeartbeat"] = time.monotonic() + 60
    return bool(shared) and not survey.is_outage and not survey.has_only_leader and len(failed_runs) < 3


# Returns why it failed, if it did.
def send_heartbeat(config: dict) -> str:
    try:
        if "heartbeatUrl" in config:
            request_receiver(config, config["heartbeatUrl"], 10)
        return ""
    except RequestError as error:
        return f"cannot send the heartbeat: {error}\n"


# A failure must not fail the unit, which would mean that messages are not delivered. The next run tries again.
def save_for_next_boot(config: dict, saved: dict) -> None:
    try:
        if saved != parse_object(read_file(config["savedFile"])):
            write_file(config["savedFile"], saved)
    except OSError as error:
        print(f"cannot save the state, so a reboot may repeat a message: {error.strerror}")


# The state is in memory, so that a full disk cannot repeat or block a message. Only `saved` must survive a reboot.
def monitor(config: dict) -> bool:
    state = parse_object(read_file(config["stateFile"]))
    saved = state.setdefault("saved", parse_object(read_file(config["savedFile"])))

    # Just after a boot, this server has not seen enough to give an all-clear.
    is_heartbeat_due = time.monotonic() >= state.get("nextHeartbeat", 180)
    reporter = Reporter(config, state)
    writes_work = run_checks(reporter, saved, is_heartbeat_due)
    reporter.finish()

    if not reporter.has_unsent:
        state.pop("failure", None)
        if writes_work and is_heartbeat_due and not reporter.has_unknown:
            print(send_heartbeat(config), end="")

    write_file(config["stateFile"], state)
    save_for_next_boot(config, saved)
    return "failure" not in state


# Returns why it failed, if it did.
def send_test(config: dict) -> str:
    try:
        send_message(config, "test", "ConsulTest", "this is a test. No action is needed")
    except RequestError as error:
        return f"cannot send the message: {error}"
    return send_heartbeat(config)


def main(config_file: str, mode: str = "") -> None:
    config = parse_object(read_file(config_file))
    if mode == "test":
        print(send_test(config) or "sent")
    elif not monitor(config):
        sys.exit(1)


main(*sys.argv[1:])
