"""The services of Maelstrom: lin-kv, seq-kv, lww-kv and lin-tso.

All nodes append their changes to one file, and apply them in the order of that file. As in
Maelstrom, no fault cuts a service off or loses its state. There is no lock that a paused node could
hold.
"""

import json
import os
import random
from typing import Any

Json = dict[str, Any]

NAMES = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
NOT_SUPPORTED, KEY_DOES_NOT_EXIST, PRECONDITION_FAILED = 10, 20, 22
# Share of the reads of seq-kv and lww-kv that see only what this node has applied so far. So lww-kv
# is sequentially consistent too, which is more than it promises.
STALE_SHARE = 0.5


def error(code: int, text: str) -> Json:
    return {"type": "error", "code": code, "text": text}


class Services:
    def __init__(self, path: str) -> None:
        self.appender = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        self.log = os.fdopen(os.open(path, os.O_RDONLY), "rb")
        self.values: Json = {}
        self.timestamp = -1
        self.catch_up()

    def answer(self, service: str, request: Json) -> Json:
        supported = ("ts",) if service == "lin-tso" else ("read", "write", "cas")
        if request["type"] not in supported:
            return error(NOT_SUPPORTED, f"{service} has only {', '.join(supported)}")
        if request["type"] == "read":
            if service == "lin-kv" or random.random() >= STALE_SHARE:
                self.catch_up()
            return self.apply(service, request)
        token = os.urandom(12).hex()
        # The first newline ends a record that a killed node left incomplete.
        os.write(self.appender, f"\n{json.dumps([token, service, request])}\n".encode())
        return self.catch_up()[token]

    def catch_up(self) -> dict[str, Json]:
        """Applies all new records, and returns the reply to each by its token."""
        replies = {}
        while (line := self.log.readline()).endswith(b"\n"):
            try:
                token, service, request = json.loads(line)
            except ValueError:
                continue
            replies[token] = self.apply(service, request)
        self.log.seek(-len(line), os.SEEK_CUR)
        return replies

    def apply(self, service: str, request: Json) -> Json:
        if request["type"] == "ts":
            self.timestamp += 1
            return {"type": "ts_ok", "ts": self.timestamp}
        key = json.dumps([service, request.get("key")], sort_keys=True)
        if request["type"] == "write":
            self.values[key] = request.get("value")
            return {"type": "write_ok"}
        creates = request["type"] == "cas" and request.get("create_if_not_exists")
        if key not in self.values and not creates:
            return error(KEY_DOES_NOT_EXIST, "the key does not exist")
        if request["type"] == "read":
            return {"type": "read_ok", "value": self.values[key]}
        if key in self.values and self.values[key] != request.get("from"):
            return error(PRECONDITION_FAILED, "the key has another value")
        self.values[key] = request.get("to")
        return {"type": "cas_ok"}
