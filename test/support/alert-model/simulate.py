# Runs the alert script on a simulated cluster and clock. Reads a list of jobs from stdin (simulate.ts), and prints the
# history of each. Only the script's access to the outside is replaced: requests, sockets, files and time.
#
# A run takes simulated time, but runs do not interleave. test/local/alerts.test.ts covers concurrent ones.
import base64
import functools
import heapq
import json
import socket
import sys
import time
from http.client import HTTPException
from types import SimpleNamespace
from typing import Any, Dict, FrozenSet, List, NamedTuple, Optional, Set, Tuple

EPOCH = 1_800_000_000
STEP = 3
ELECTION_SECONDS = 6
START_SECONDS = 6
# The scripts start this long before the timeline, in its first moment.
WARM_UP = 60
GLOBAL_FAULTS = ("reject", "ignore", "slow", "update")


# What the active faults leave of the servers and their links.
class Network:
    def __init__(self, count: int, active: FrozenSet[Tuple[int, str]]) -> None:
        self.servers = servers = range(1, count + 1)
        # The kinds of the faults, by server. Those of the receiver and the lock are under 0.
        self.faults = faults = [{kind for at, kind in active if at == server} for server in range(count + 1)]
        self.running = {server for server in servers if not faults[server] & {"crash", "powerOff", "hang"}}

        pairs = [(a, b) for a in servers for b in servers]
        links = [(a, b) for a, b in pairs if a != b]
        self.routes = set(pairs) - {(a, b) for a, b in links if "cut" in faults[a] or faults[b] & {"cut", "powerOff"}}
        self.blocked = {(a, b) for a, b in links if "blockOutbound" in faults[a] or "blockInbound" in faults[b]}
        self.rpc = {(a, b) for a, b in self.routes - self.blocked if {a, b} <= self.running}

        # A leader stays while it can connect to a majority, whether or not anyone can connect to it.
        self.electable = [a for a in servers if sum((a, b) in self.rpc for b in servers) * 2 > count]
        self.open_to_clients = {server for server in self.running if not faults[server] & {"cut", "blockInbound"}}


class Moment(NamedTuple):
    network: Network
    leader: Optional[int]
    # The servers that the leader replicates to, and itself.
    followers: Set[int]
    # The servers through which a write commits.
    writers: Set[int]


def is_active(fault: dict, at: float) -> bool:
    flap = fault.get("flap")
    return fault["start"] <= at < fault["end"] and (not flap or (at - fault["start"]) % flap["period"] < flap["away"])


def play_cluster(timeline: dict) -> List[Moment]:
    get_network = functools.lru_cache(None)(functools.partial(Network, timeline["servers"]))
    leader: Optional[int] = 1
    leaderless = 0
    contact = [START_SECONDS] * (timeline["servers"] + 1)
    campaigned = [0] * (timeline["servers"] + 1)
    moments = []

    for at in range(0, timeline["seconds"] + 120, STEP):
        active = [fault for fault in timeline["faults"] if is_active(fault, at)]
        network = get_network(frozenset((0 if f["kind"] in GLOBAL_FAULTS else f["server"], f["kind"]) for f in active))

        # A server that has campaigned while out of contact returns with a higher term, which deposes the leader.
        if any((leader, server) in network.rpc and campaigned[server] > ELECTION_SECONDS for server in network.servers):
            leader = None
        for server in network.servers:
            is_candidate = leader and server in network.running and (leader, server) not in network.rpc
            campaigned[server] = campaigned[server] + STEP if is_candidate else 0

        if leader in network.electable:
            leaderless = 0
        else:
            leaderless = leaderless + STEP if network.electable else 0
            leader = network.electable[at // STEP % len(network.electable)] if leaderless > ELECTION_SECONDS else None

        for server in network.servers:
            has_contact = (leader, server) in network.rpc if leader else server in network.running
            contact[server] = contact[server] + STEP if has_contact else 0

        followers = {s for s in network.servers if leader and (s == leader or contact[s] >= START_SECONDS)}
        moments.append(Moment(network, leader, followers, {s for s in followers if (s, leader) in network.rpc}))
    return moments


# The client is an agent, which passes its writes to any server that it can connect to.
def sample_client(at: int, moment: Moment) -> dict:
    usable = moment.network.open_to_clients
    failed = len(usable - moment.writers) / len(usable) if usable else 1
    return {"at": at, "failed": failed, "absent": [f"server-{s}" for s in moment.network.servers if s not in usable]}


class World:
    def __init__(self, timeline: dict) -> None:
        self.timeline = timeline
        self.moments = play_cluster(timeline)
        self.now = 0.0
        self.kv: Dict[str, dict] = {}
        self.index = 0
        self.messages: List[dict] = []
        self.heartbeats: List[float] = []

    @property
    def moment(self) -> Moment:
        return self.moments[max(int(self.now), 0) // STEP]

    def transact(self, operation: dict) -> Tuple[int, Any]:
        key = operation["Key"]
        if self.kv.get(key, {}).get("ModifyIndex", 0) != operation["Index"]:
            return 409, {"Results": None, "Errors": [{"What": "index is stale"}]}

        self.index += 1
        self.kv[key] = {"Key": key, "Value": operation["Value"], "ModifyIndex": self.index}
        result = {"Results": [{"KV": self.kv[key]}], "Errors": None}
        if operation["Verb"] == "delete-cas":
            del self.kv[key]
        return 200, result

    # The leader's response.
    def serve(self, path: str, options: dict) -> Tuple[int, Any]:
        moment = self.moment
        if options.get("request") == "DELETE":
            self.index += 1
            return 200, True
        if path == "txn":
            return self.transact(json.loads(options["data"])[0]["KV"])
        if path == "operator/autopilot/health":
            servers = moment.network.servers
            peers = [{"Name": f"server-{s}", "Healthy": s in moment.followers, "Voter": True} for s in servers]
            return 200 if all(peer["Healthy"] for peer in peers) else 429, {"Servers": peers}
        if path == "kv/consul-operation/lock":
            return (200, [{"ModifyIndex": self.now // 30}]) if "update" in moment.network.faults[0] else (404, "")
        if path == "kv/consul-snapshot/metrics":
            return 200, [{"Value": base64.b64encode(b"timestamp_seconds %d" % (EPOCH + self.now)).decode()}]

        assert path == "kv/consul-operation/alerts/?recurse&consistent", path
        return (200, list(self.kv.values())) if self.kv else (404, "")


# Leaves out the last line, which would start a run.
@functools.lru_cache(None)
def compile_script(script: str) -> Any:
    return compile(script.rpartition("main(*")[0], "alerts.py", "exec")


# One server's instance, with the script loaded.
class Instance:
    def __init__(self, world: World, number: int, releases: List[dict]) -> None:
        self.world, self.number, self.releases = world, number, releases
        self.files: Dict[str, str] = {}
        self.booted = -86400.0
        self.script: Dict[str, Any] = {}
        self.config: dict = {}

    def install(self, release: dict) -> None:
        self.config = release["config"]
        self.script = {"print": lambda *args, **options: None}
        exec(compile_script(release["script"]), self.script)

        clock = {"time": self.read_clock, "monotonic": lambda: self.world.now - self.booted}
        self.script.update(
            request=self.request,
            time=SimpleNamespace(gmtime=time.gmtime, strftime=time.strftime, **clock),
            os=SimpleNamespace(statvfs=lambda path: SimpleNamespace(f_bavail=50, f_blocks=100, f_files=0)),
            read_file=lambda path: self.files.get(path, ""),
            write_file=lambda path, value: self.files.update({path: json.dumps(value)}),
            read_expiries=lambda *args: [EPOCH * 2],
            ssl=SimpleNamespace(_create_unverified_context=dict),
            socket=SimpleNamespace(timeout=socket.timeout, SHUT_WR=1, create_connection=lambda to, _: self.open(*to)),
            http=SimpleNamespace(client=SimpleNamespace(HTTPException=HTTPException, HTTPSConnection=self.open)),
        )

    def open(self, address: str, port: int, **options: Any) -> "Connection":
        return Connection(self, address, port)

    def read_clock(self) -> float:
        now, faults = self.world.now, self.world.timeline["faults"]
        errors = [f["offset"] for f in faults if "offset" in f and f["server"] == self.number and is_active(f, now)]
        return EPOCH + now + sum(errors)

    def run(self) -> None:
        if self.releases and self.releases[0]["at"] <= max(self.world.now, 0):
            self.install(self.releases.pop(0))

        if "powerOff" in self.world.moment.network.faults[self.number]:
            self.files.pop(self.config["stateFile"], None)
            self.booted = self.world.now
        else:
            self.script["monitor"](self.config)

    def time_out(self, seconds: float, error: str = "RequestError") -> Exception:
        self.world.now += seconds
        return self.script.get(error, self.script["RequestError"])("curl: (28) timed out")

    def request(self, url: str, seconds: int, **options: str) -> Tuple[int, str]:
        if not url.startswith(self.config["api"]):
            return self.request_receiver(url, seconds, options)

        moment, path = self.world.moment, url[len(self.config["api"]) :]
        if self.number not in moment.network.running:
            raise self.time_out(seconds if "hang" in moment.network.faults[self.number] else 0)
        if path == "status/leader":
            return 200, json.dumps(f"10.0.0.{moment.leader}:8300" if self.number in moment.followers else "")
        if self.number not in moment.writers:
            raise self.time_out(seconds)
        if "denied" in moment.network.faults[self.number]:
            return 403, "ACL not found"

        status, body = self.world.serve(path, options)
        return status, json.dumps(body)

    def request_receiver(self, url: str, seconds: int, options: dict) -> Tuple[int, str]:
        world, faults = self.world, self.world.moment.network.faults
        if "noRoute" in faults[self.number]:
            raise self.time_out(seconds)
        if url == self.config["heartbeatUrl"]:
            world.heartbeats.append(world.now)
            return 200, "OK"
        if "reject" in faults[0]:
            return 503, ""

        if "ignore" not in faults[0]:
            world.messages.append(dict(json.loads(options["data"]), at=world.now))
        if faults[0] & {"ignore", "slow"}:
            raise self.time_out(seconds, "UnconfirmedError")

        world.now += 2
        return 200, ""


# An HTTPS connection to another server or, for the release 5c2ef59b, a socket to its port 8300.
class Connection:
    def __init__(self, instance: Instance, address: str, port: int) -> None:
        self.world, self.source = instance.world, instance.number
        self.target, self.port = int(address.split(".")[3]), port

    def time_out(self) -> Exception:
        self.world.now += 2
        return socket.timeout()

    def connect(self) -> "Connection":
        network, link = self.world.moment.network, (self.source, self.target)
        has_route = link in network.routes
        if has_route and "crash" in network.faults[self.target]:
            raise ConnectionRefusedError()

        is_blocked = self.port == 8300 and link in network.blocked
        if is_blocked or not has_route or self.target not in network.running:
            raise self.time_out()
        return self

    def getresponse(self) -> SimpleNamespace:
        if self.target not in self.world.moment.writers:
            raise self.time_out()
        return SimpleNamespace(status=200)

    def ignore(self, *args: Any) -> None:
        pass

    __enter__ = connect
    __exit__ = request = shutdown = recv = close = ignore


def simulate(job: dict) -> dict:
    world = World(job["timeline"])
    seconds = job["timeline"]["seconds"]
    instances = [Instance(world, i + 1, releases) for i, releases in enumerate(job["releases"])]

    # Like the systemd timer, which starts no run while one is active.
    queue = [(-WARM_UP + i * 0.2, i) for i in range(len(instances))]
    while queue[0][0] < seconds:
        started, i = heapq.heappop(queue)
        world.now = started
        instances[i].run()
        heapq.heappush(queue, (started + ((world.now - started) // 15 + 1) * 15, i))

    states = [json.loads(instance.files.get("state", "{}")) for instance in instances]
    return {
        "samples": [sample_client(at, world.moments[at // STEP]) for at in range(0, seconds, STEP)],
        "messages": sorted((dict(m, at=round(m["at"])) for m in world.messages), key=lambda message: message["at"]),
        "heartbeats": [round(at) for at in world.heartbeats if at >= 0],
        "records": sorted(world.kv),
        "flapping": sorted({name for state in states for name in state.get("flapping", [])}),
        "raftEntries": world.index,
    }


print(json.dumps([simulate(job) for job in json.load(sys.stdin)]))
