# Turns observations into messages: one when a fault has lasted, a daily reminder, and one when it is over.
#
# A record is format 1. Releases that run side by side share it, so it may only gain optional fields:
#   sent, sender   when the incident was reported, and by which server. Without them, it is not open
#   claimed        when a server began to send a message
#   alert          the name under which it was reported, if that is not its key
#   repeat         it had ended within the hour before, or its message was sent twice
#   unconfirmed    how many of its messages may not have arrived
# The servers' clocks may disagree, so the times in a record are compared only for equality.
import time
from typing import Any, Iterable, NamedTuple
from store import LocalStore
from webhook import RequestError, UnconfirmedError, send_message


class Observation(NamedTuple):
    # ALERT or ALERT/SERVER.
    incident: str
    is_fault: bool
    summary: str
    # How long it must last, in one piece or in several, before it is reported.
    seconds: float = 60
    # How long it must be gone before it has ended.
    quiet_seconds: float = 60
    # The server that reports a fault if the servers cannot share a record. Defaults to this one.
    sender: str = ""
    # Replaces `incident` in the messages.
    alert: str = ""


# Returns the seconds for which every call with this key has had this value.
def measure_unchanged(state: dict, key: str, value: Any) -> float:
    if key not in state or state[key][0] != value:
        state[key] = [value, time.monotonic()]
    return time.monotonic() - state[key][1]


# A level rises from 0 to 1 while a fault lasts, and falls a tenth as fast without it, so a fault that comes and goes
# adds up. Until the next observation the last one holds, however many runs cannot tell. Each sender has its own level.
def update_levels(timer: dict, observation: Observation, sender: str) -> dict:
    elapsed = time.monotonic() - timer.get("observed", 0)
    levels, previous = timer.get("levels", {}), timer.get("sender")
    if previous:
        # A fault that is gone after a long gap may have ended at its start.
        step = elapsed / observation.seconds if observation.is_fault else min(elapsed, 30) / timer["seconds"]
        levels[previous] = min(levels.get(previous, 0) + step, 2)
    else:
        levels = {name: max(level - elapsed / observation.seconds / 10, 0) for name, level in levels.items()}

    timer.update(observed=time.monotonic(), levels=levels, seconds=observation.seconds)
    timer["sender"] = observation.is_fault and sender
    return levels


class Reporter:
    def __init__(self, config: dict, state: dict) -> None:
        self.config = config
        self.state = state
        self.name = config["source"]["sender"]
        self.timers = state.setdefault("incidents", {})
        self.started = time.monotonic()
        # The open incidents that come and go. `status` reads this, because it may run between two episodes.
        state["flapping"] = []
        self.has_unsent = False
        self.has_unknown = False

    # A check that fails, for whatever reason, must not keep the others from running.
    def report(self, store: LocalStore, observations: Iterable[Observation]) -> None:
        try:
            for observation in observations:
                timer = self.timers.setdefault(observation.incident, {})
                self.store_outcome(store, timer, observation.incident)
                status = self.advance_timer(timer, observation, store.records.get(observation.incident, {}))
                if status and not self.deliver(store, timer, observation, status):
                    self.has_unsent = True
        except Exception as error:
            self.log_unknown(error)

    # What this run could not see has not been healthy. Timers of removed servers end here.
    def finish(self) -> None:
        for incident, timer in list(self.timers.items()):
            observed = timer.get("observed", 0)
            if observed < self.started:
                timer.pop("fault", None)
            if observed < self.started - 3600:
                del self.timers[incident]

    def log_unknown(self, error: Exception) -> None:
        self.has_unknown = True
        print(f"a check failed: {error}")

    # Returns the status of the message that is due, if any.
    def advance_timer(self, timer: dict, observation: Observation, record: dict) -> str:
        sender = observation.sender or self.name
        onsets = timer["onsets"] = [at for at in timer.get("onsets", []) if time.monotonic() - at < 600]
        if observation.is_fault and not timer.get("sender"):
            onsets.append(time.monotonic())

        levels = update_levels(timer, observation, sender)
        duration = measure_unchanged(timer, "fault", observation.is_fault)

        if "sent" in record:
            if len(onsets) > 1:
                self.state["flapping"].append(observation.incident)
            timer.update(levels={}, due="", open=time.monotonic())
            return self.review_open_incident(timer, observation, record, duration)

        # Once another server has been the sender for long enough, it has reported this. Taking over would repeat it.
        if observation.is_fault and levels.get(sender, 0) > (0.999 if sender == self.name else 1.5):
            timer["due"] = timer.get("due") or sender
        if not observation.is_fault and duration >= observation.quiet_seconds and timer.get("due"):
            timer.update(levels={}, due="")

        if timer.get("due") != self.name:
            return ""
        # Between the episodes of a fault, its message is still owed.
        self.has_unsent |= not observation.is_fault
        return "firing" if observation.is_fault else ""

    def review_open_incident(self, timer: dict, observation: Observation, record: dict, duration: float) -> str:
        age = measure_unchanged(timer, "sent", record["sent"])
        unconfirmed = record.get("unconfirmed", 0)
        if unconfirmed:
            self.has_unsent = True
            self.state.setdefault("failure", {})

        if observation.is_fault and unconfirmed:
            return "firing" if age >= (60 if unconfirmed == 1 else 3600) else ""
        if observation.is_fault:
            return "reminder" if age >= 86400 else ""

        # If the servers disagree, the one that reported it decides, unless it is down or has failed to send.
        sender = record.get("sender")
        if sender != self.name and sender in self.state.get("healthy", []) and "claimed" not in record:
            return "resolved" if duration >= 2 * 86400 else ""
        return "resolved" if duration >= (3600 if record.get("repeat") else observation.quiet_seconds) else ""

    # The claim keeps the other servers from sending the same message. It expires, in case this one dies or fails.
    def deliver(self, store: LocalStore, timer: dict, observation: Observation, status: str) -> bool:
        incident = observation.incident
        record = store.records.get(incident, {})
        failure = self.state.get("failure", {})

        is_claimed = "claimed" in record and measure_unchanged(timer, "claimed", record["claimed"]) < 30
        must_wait = is_claimed or time.monotonic() < failure.get("retry", 0)
        claim = dict(record, claimed=time.time())
        if must_wait or not store.write(incident, claim):
            return False

        alert = record.get("alert") or observation.alert
        is_repeat = status == "firing" and time.monotonic() < timer.get("open", -3600) + 3600
        sent = {"sender": self.name, "alert": alert, "repeat": is_repeat or record.get("repeat"), "sent": time.time()}
        try:
            send_message(self.config, status, alert or incident, observation.summary)
            print(f"sent {status} {alert or incident}: {observation.summary}")
        except UnconfirmedError as error:
            print(f"cannot confirm {incident}: {error}")
            sent["unconfirmed"] = record.get("unconfirmed", 0) + 1
        except RequestError as error:
            print(f"cannot send {incident}: {error}")
            # Longer than a claim, so that a server with a working route gets its turn.
            delay = min(failure.get("delay", 30) * 2, 600)
            self.state["failure"] = {"delay": delay, "retry": time.monotonic() + delay}
            return False

        measure_unchanged(timer, "sent", sent["sent"])
        timer.update(levels={}, due="", open=time.monotonic())
        timer["outcome"] = [claim, {k: v for k, v in sent.items() if v} if observation.is_fault else {}]
        self.store_outcome(store, timer, incident)
        return "unconfirmed" not in sent

    # Replaces the claim of a message that was sent. If an election makes that write fail, the next run repeats it.
    def store_outcome(self, store: LocalStore, timer: dict, incident: str) -> None:
        claim, outcome = timer.get("outcome", [{}, {}])
        if store.records.get(incident) == claim:
            store.write(incident, outcome)
        timer.pop("outcome", None)
