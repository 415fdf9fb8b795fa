"""A service that registers with the agent on its node, using py-consul."""

import json
import logging
import os
import re
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import consul
import yaml

NAME = "orders"
ADDRESS = os.environ["POD_IP"]
PORT = 8080
KEY = f"config/{NAME}/data"
ID = f"{NAME}-{ADDRESS.replace('.', '-')}"
# The preStop sleep drains a pod. Without one, set DRAIN_SECONDS=6, because DNS is cached for 5 s.
DRAIN = float(os.environ.get("DRAIN_SECONDS", "0"))

logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
log = logging.getLogger(NAME)

configuration = None  # until first loaded
registered = False  # stays true, so that readiness does not depend on the agent
stopping = threading.Event()
registration_lock = threading.Lock()  # prevents registration during deregistration


def client():
    """One client per thread, so no connections are shared. Reads CONSUL_HTTP_ADDR and CONSUL_HTTP_TOKEN."""
    return consul.Consul(connections_timeout=10)


def send_heartbeat(agent):
    if agent.check.ttl_pass(f"service:{ID}"):
        return
    # The check is not registered: either the instance is new or the agent has lost its data.
    check = {**consul.Check.ttl("30s"), "Status": "passing", "DeregisterCriticalServiceAfter": "10m"}
    agent.service.register(NAME, service_id=ID, address=ADDRESS, port=PORT, check=check)
    log.info("registered %s", ID)


def send_heartbeats():
    global registered
    agent = client().agent
    while True:
        try:
            with registration_lock:
                if stopping.is_set():
                    return
                send_heartbeat(agent)
            registered = True
        except consul.ACLPermissionDenied as error:
            hint = f"Check that the token is current and that consul:apps lists {NAME} in its services"
            log.error("failed to register or send a heartbeat: %s. %s", error, hint)
        except Exception as error:
            log.warning("failed to register or send a heartbeat: %s", error)
        time.sleep(3)


def apply_configuration(entry):
    global configuration
    if entry is None:
        raise ValueError("the key does not exist")
    parsed = yaml.safe_load(entry["Value"] or "")
    if parsed is None:  # a value that is empty or only a comment is valid, and sets nothing
        parsed = {}
    if not isinstance(parsed, dict):
        raise ValueError("the value is not a YAML mapping")

    previous, configuration = configuration, parsed
    if previous is None:
        threading.Thread(target=send_heartbeats, daemon=True).start()


def watch_configuration():
    kv = client().kv
    index = None
    while True:
        previous_index = index
        try:
            # Blocks until the key changes, for up to a minute.
            index, entry = kv.get(KEY, index=index, wait="60s")
        except Exception as error:
            log.warning("failed to read %s: %s", KEY, error)
            index = None
            time.sleep(1)
            continue

        try:
            if index != previous_index:
                apply_configuration(entry)
        except Exception as error:
            log.warning("ignoring %s: %s", KEY, error)


def find(service):
    _, entries = client().health.service(service, passing=True)
    return [
        {"address": entry["Service"]["Address"] or entry["Node"]["Address"], "port": entry["Service"]["Port"]}
        for entry in entries
    ]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/health/live":
            self.respond(200, {"id": ID})
        elif self.path == "/health/ready":
            ready = registered and not stopping.is_set()
            self.respond(200 if ready else 503, {"ready": ready})
        elif self.path == "/":
            self.respond(200, {"name": NAME, "greeting": str((configuration or {}).get("greeting") or "")})
        elif lookup := re.fullmatch(r"/find/([\w.-]+)", self.path, re.ASCII):
            try:
                status, body = 200, find(lookup[1])
            except Exception as error:
                status, body = 503, {"error": str(error)}
            self.respond(status, body)
        else:
            self.respond(404, {})

    def respond(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


def deregister():
    """Retries for 10 s, because the agent may be restarting."""
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        try:
            client().agent.service.deregister(ID)
            log.info("deregistered %s", ID)
            return
        except Exception as error:
            log.warning("failed to deregister: %s", error)
            time.sleep(0.5)


def stop():
    """Deregisters, waits for cached DNS responses to expire, then closes the port."""
    stopping.set()
    with registration_lock:
        deregister()
    time.sleep(DRAIN)
    server.shutdown()


server = ThreadingHTTPServer((ADDRESS, PORT), Handler)
server.daemon_threads = False  # lets in-flight requests finish
threading.Thread(target=watch_configuration, daemon=True).start()
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=stop).start())
server.serve_forever()
server.server_close()
sys.exit(0)
