# Access to the local Consul server, and the records of the incidents that have been reported.
import base64
import json
from pathlib import Path
from typing import Any
from webhook import RequestError, parse_object, request


class DeniedError(RequestError):
    pass


def read_file(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace").strip()
    except FileNotFoundError:
        return ""


def write_file(path: str, value: dict) -> None:
    Path(path + ".new").write_text(json.dumps(value))
    Path(path + ".new").replace(path)


# Returns None if there is no such key. A failed transaction (409) and an unhealthy autopilot (429) have a valid body.
def query(config: dict, path: str, **options: str) -> Any:
    header = "X-Consul-Token: " + read_file(config["tokenFile"])
    status, body = request(config["api"] + path, 5, header=header, noproxy="*", **options)
    if status == 404:
        return None
    if status == 200 or (status in (409, 429) and body.startswith("{")):
        return json.loads(body)
    raise (DeniedError if status == 403 else RequestError)(f"{path}: HTTP {status}")


def decode_value(entry: dict) -> bytes:
    return base64.b64decode(entry["Value"] or "")


# Records that only this server needs. They are available without quorum.
class LocalStore:
    def __init__(self, records: dict) -> None:
        self.records = records

    # An empty record is deleted. Returns False if another server has changed it.
    def write(self, name: str, record: dict) -> bool:
        self.records[name] = record
        if not record:
            del self.records[name]
        return True


# Records in KV, written with check-and-set, so that only one of the servers reports what all of them see.
class SharedStore(LocalStore):
    def __init__(self, config: dict) -> None:
        entries = query(config, f"kv/{config['prefix']}?recurse&consistent") or []
        start = len(config["prefix"])

        self.config = config
        self.records = {entry["Key"][start:]: parse_object(decode_value(entry)) for entry in entries}
        self.indexes = {entry["Key"]: entry["ModifyIndex"] for entry in entries}

    def write(self, name: str, record: dict) -> bool:
        key = self.config["prefix"] + name
        operation = {"Verb": "cas" if record else "delete-cas", "Key": key, "Index": self.indexes.get(key, 0)}
        operation["Value"] = base64.b64encode(json.dumps(record).encode()).decode()

        result = query(self.config, "txn", request="PUT", data=json.dumps([{"KV": operation}]))
        if result["Errors"]:
            return False
        self.indexes[key] = result["Results"][0]["KV"]["ModifyIndex"] if record else 0
        return super().write(name, record)
