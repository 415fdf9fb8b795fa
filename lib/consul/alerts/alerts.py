# alerts.py CONFIG_FILE [test]: checks the cluster once, and reports what has changed (docs/operations/alerts.md). With
# `test`, sends a test message instead. Fails while a message cannot be delivered, which `status` reports.
#
# Runs on the Python that cloud-init needs, 3.6 or later. Timers use the monotonic clock, and start again at each boot.
import sys
import time
from typing import Iterable
from checks import Observation, check_certificates, check_disk, check_lost_leader, check_servers, check_snapshots
from checks import has_leader
from store import LocalStore, SharedStore, read_file, write_file
from webhook import RequestError, parse_object, request_receiver, send_message


class Reporter:
    def __init__(self, config: dict, state: dict) -> None:
        self.config = config
        self.state = state
        # Since when each observation has differed from what was reported. A timer that this run does not confirm ends.
        self.timers = state.get("timers", {})
        state["timers"] = {}
        self.has_unsent = False
        self.has_unknown = False

    # A check that fails, for whatever reason, must not keep the others from running.
    def report(self, store: LocalStore, observations: Iterable[Observation]) -> None:
        try:
            for observation in observations:
                status = self.advance_timer(observation, store.records.get(observation.incident, {}))
                if status and observation.is_sender and not self.deliver(store, observation, status):
                    self.has_unsent = True
        except Exception as error:
            self.log_unknown(error)

    def log_unknown(self, error: Exception) -> None:
        self.has_unknown = True
        print(f"a check failed: {error}")

    # Returns the status of the message that is due, if any.
    def advance_timer(self, observation: Observation, record: dict) -> str:
        if observation.is_fault == ("sent" in record):
            return "reminder" if observation.is_fault and abs(time.time() - record["sent"]) >= 86400 else ""

        status = "firing" if observation.is_fault else "resolved"
        timer = f"{status} {observation.incident}"
        since = self.state["timers"][timer] = self.timers.get(timer, time.monotonic())
        return status if time.monotonic() - since >= observation.seconds else ""

    # The claim keeps the other servers from sending the same message. It expires, in case this one dies or fails.
    def deliver(self, store: LocalStore, observation: Observation, status: str) -> bool:
        incident = observation.incident
        record = store.records.get(incident, {})
        failure = self.state.get("failure", {})

        must_wait = time.monotonic() < failure.get("retry", 0) or abs(time.time() - record.get("claimed", 0)) < 30
        if must_wait or not store.write(incident, dict(record, claimed=time.time())):
            return False

        try:
            send_message(self.config, status, incident, observation.summary)
        except RequestError as error:
            print(f"cannot send {incident}: {error}")
            # Longer than a claim, so that a server with a working route gets its turn.
            delay = min(failure.get("delay", 30) * 2, 600)
            self.state["failure"] = {"delay": delay, "retry": time.monotonic() + delay}
            return False

        print(f"sent {status} {incident}: {observation.summary}")
        sent = {"sent": time.time(), "sender": self.config["source"]["sender"]}
        return store.write(incident, sent if observation.is_fault else {})


def run_checks(reporter: Reporter, saved: dict) -> None:
    config = reporter.config
    local = LocalStore(saved.setdefault("records", {}))

    reporter.report(local, check_disk(config))
    if not has_leader(config):
        reporter.has_unknown = True
        reporter.report(local, check_lost_leader(config, "hadLeader" in saved))
        return

    saved["hadLeader"] = True
    reporter.report(local, [Observation("ConsulNoLeader", False, "the cluster has a leader")])
    try:
        shared = SharedStore(config)
    except RequestError as error:
        reporter.log_unknown(error)
        return

    reporter.report(shared, check_servers(config, reporter.state, shared))
    reporter.report(shared, check_snapshots(config))
    reporter.report(shared, check_certificates(config, shared))


# Returns why it failed, if it did.
def send_heartbeat(config: dict) -> str:
    try:
        if "heartbeatUrl" in config:
            request_receiver(config, config["heartbeatUrl"], 10)
        return ""
    except RequestError as error:
        return f"cannot send the heartbeat: {error}\n"


# The state is in memory, so that a full disk cannot repeat or block a message. Only `saved` must survive a reboot.
def monitor(config: dict) -> bool:
    state = parse_object(read_file(config["stateFile"]))
    saved = state.setdefault("saved", parse_object(read_file(config["savedFile"])))

    reporter = Reporter(config, state)
    run_checks(reporter, saved)

    if not reporter.has_unsent:
        state.pop("failure", None)
        if not reporter.has_unknown and time.monotonic() >= state.get("nextHeartbeat", 0):
            state["nextHeartbeat"] = time.monotonic() + 60
            print(send_heartbeat(config), end="")

    write_file(config["stateFile"], state)
    if saved != parse_object(read_file(config["savedFile"])):
        write_file(config["savedFile"], saved)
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
