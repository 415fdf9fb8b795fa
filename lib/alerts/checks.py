# Each check yields what it sees now. If it cannot tell, it yields nothing, and its last observation holds.
import calendar
import os
import re
import subprocess
import time
from typing import Iterator, List
from store import SharedStore, decode_value, query, read_file
from timer import Observation, measure_unchanged

# A hardened image has several partitions. remote/diagnostics/status.sh has the same list.
SYSTEM_PATHS = ["/", "/var/lib", "/var/log", "/var/tmp"]


# Reports the scarcest resource of the file systems at these paths.
def check_capacity(incident: str, disk_name: str, paths: List[str]) -> Iterator[Observation]:
    disks = [os.statvfs(path) for path in paths]
    space = min(disk.f_bavail / disk.f_blocks for disk in disks)
    # Some file systems have no inode limit.
    inodes = min(disk.f_favail / disk.f_files if disk.f_files else 1 for disk in disks)
    free, resource = (inodes, " of its inodes") if inodes < space else (space, "")

    # The gap keeps a disk that hovers at the threshold from opening one incident after another.
    if not 0.1 <= free < 0.12:
        yield Observation(incident, free < 0.1, f"{disk_name} has {int(free * 100)}%{resource} free")


def check_system_disk(config: dict) -> Iterator[Observation]:
    name = config["source"]["sender"]
    yield from check_capacity(f"ConsulServerSystemDisk/{name}", f"the system disk of {name}", SYSTEM_PATHS)


def check_data_disk(config: dict) -> Iterator[Observation]:
    name = config["source"]["sender"]
    incident = f"ConsulServerDisk/{name}"

    # Consul's user can write this file.
    cause = read_file(config["watchdogMarker"])
    if re.fullmatch("disk-[a-z-]{4,9}|stuck", cause):
        yield Observation(incident, True, f"the watchdog has stopped {name}: {cause}")
    else:
        yield from check_capacity(incident, f"the data disk of {name}", [config["dataDir"]])


# Whether an operation holds the lock. One that was killed leaves the key behind, but no longer renews it.
def is_operation_running(config: dict, state: dict) -> bool:
    entries = query(config, "kv/" + config["lockKey"])
    return bool(entries) and measure_unchanged(state, "lock", entries[0]["ModifyIndex"]) < 90


def check_servers(config: dict, state: dict, store: SharedStore) -> Iterator[Observation]:
    peers = query(config, "operator/autopilot/health")["Servers"] or []
    healthy = state["healthy"] = [peer["Name"] for peer in peers if peer["Healthy"] and peer["Voter"]]

    # While quorum comes and goes, there are few chances to report a server.
    seconds = 90 if state["failedRuns"] else 120
    # An update that changes the image or the instance type stops each server for several minutes.
    if is_operation_running(config, state):
        seconds = 1200

    for name in config["servers"]:
        if name in healthy:
            yield Observation(f"ConsulServerDown/{name}", False, f"{name} is healthy", 120, 300)
        else:
            summary = f"{name} is down or unhealthy. Healthy voters: {len(healthy)}"
            yield Observation(f"ConsulServerDown/{name}", True, summary, seconds)

    # After an interrupted update, the servers can have different lists.
    for incident in list(store.records):
        match = re.fullmatch("ConsulServerDown/([a-z0-9-]{1,63})", incident)
        if match and match[1] not in config["servers"]:
            yield Observation(incident, False, f"{match[1]} was removed from the stack")


def check_snapshots(config: dict) -> Iterator[Observation]:
    max_age = config.get("maxSnapshotAge")
    if not max_age:
        yield Observation("ConsulSnapshotOld", False, "snapshots are no longer scheduled")
        return

    entries = query(config, "kv/consul-snapshot/metrics")
    match = entries and re.search(rb"timestamp_seconds (\d+)", decode_value(entries[0]))
    if match:
        age = time.time() - int(match[1])
        yield Observation("ConsulSnapshotOld", age > max_age, f"the last snapshot is {age / 3600:.1f} hours old")
    else:
        yield Observation("ConsulSnapshotOld", True, "no snapshot has been taken", max_age)


def read_expiries(path: str, cache: dict) -> Iterator[int]:
    for pem in re.findall("(?s)-+BEGIN.*?END CERTIFICATE-+", read_file(path)):
        if pem not in cache:
            output = subprocess.check_output(["openssl", "x509", "-noout", "-enddate"], input=pem, errors="replace")
            cache[pem] = calendar.timegm(time.strptime(output.strip(), "notAfter=%b %d %H:%M:%S %Y GMT"))
        yield cache[pem]


# The certificates are issued together, so they make one incident. Each server publishes its own while it is due.
def check_certificates(config: dict, state: dict, store: SharedStore) -> Iterator[Observation]:
    cache = state.setdefault("expiries", {})
    expiry = min(*read_expiries(config["certificateFile"], cache), max(read_expiries(config["caFile"], cache)))
    record = {"expiry": expiry} if expiry - time.time() < config["certificateDays"] * 86400 else {}
    key = "certificate/" + config["source"]["sender"]
    if store.records.get(key, {}) != record:
        store.write(key, record)

    due = [name for name in config["servers"] if store.records.get("certificate/" + name)]
    summary = "the certificates are no longer due"
    if due:
        first = time.gmtime(min(store.records["certificate/" + name]["expiry"] for name in due))
        summary = f"the certificate or CA of {', '.join(due)} expires on {time.strftime('%F %R UTC', first)}"
    yield Observation("ConsulServerCertificateExpiring", bool(due), summary)
