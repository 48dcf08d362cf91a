"""A small store with one bug. Usage: store.py ADDRESS DATA [PRIMARY]

The primary keeps the data on its disk. The other nodes forward requests to it.

Each request and each answer is a line of JSON:

    {"command": "role"}                                       the value is "primary" or "proxy"
    {"command": "get", "key": 7}
    {"command": "set", "key": 7, "value": 3}
    {"command": "cas", "key": 7, "expected": 3, "value": 4}

    {"result": "ok", "value": 3}
    {"result": "refused", "reason": "..."}                    the request had no effect
    {"result": "refused", "reason": "...", "conflict": true}  the same, because of the key's value
    {"result": "unknown", "reason": "..."}                    the request may have had its effect
"""

import contextlib
import json
import os
import signal
import socket
import socketserver
import sys
import threading
import zlib
from collections.abc import Iterator
from typing import Any

Message = dict[str, Any]

FORWARD_TIMEOUT = 0.3
DISK_FAILURE_STATUS = 74


def encode(message: object) -> bytes:
    return json.dumps(message).encode() + b"\n"


def endpoint(address: str) -> tuple[str, int]:
    host, port = address.rsplit(":", 1)
    return host, int(port)


class Proxy:
    """Forwards requests to the primary, and remembers the values that it has seen."""

    role = "proxy"

    def __init__(self, primary: str) -> None:
        self.primary = endpoint(primary)
        self.cache: dict[int, object] = {}

    def answer(self, request: Message) -> Message:
        key = request["key"]
        answer = self.forward(request)
        if answer["result"] == "ok":
            self.cache[key] = answer["value"]
        elif request["command"] == "get" and key in self.cache:  # BUG: may be stale
            return {"result": "ok", "value": self.cache[key]}
        return answer

    def forward(self, request: Message) -> Message:
        result = "refused"
        try:
            with socket.create_connection(self.primary, FORWARD_TIMEOUT) as connection:
                result = "unknown"
                connection.sendall(encode(request))
                answer: Message = json.loads(connection.makefile("rb").readline())
                return answer
        except (OSError, ValueError) as error:
            print(f"the primary does not answer: {error}", flush=True)
            return {"result": result, "reason": "the primary does not answer"}


class Primary:
    """Syncs each write to two copies of a log, so that one of them may be damaged."""

    role = "primary"

    def __init__(self, folder: str) -> None:
        self.lock = threading.Lock()
        self.paths = [os.path.join(folder, name) for name in ("log-a", "log-b")]
        with exit_on_disk_failure():
            records = max(map(intact_records, self.paths), key=len)
            for path in self.paths:
                write_and_sync(path + ".new", "wb", b"".join(records))
                os.replace(path + ".new", path)
            os.fsync(os.open(folder, os.O_RDONLY))
        self.values = dict(json.loads(record[8:]) for record in records)

    def answer(self, request: Message) -> Message:
        key = request["key"]
        with self.lock, exit_on_disk_failure():
            current = self.values.get(key)
            if request["command"] == "get":
                return {"result": "ok", "value": current}
            if request["command"] == "cas" and current != request["expected"]:
                return {"result": "refused", "reason": "it has another value", "conflict": True}
            entry = encode([key, request["value"]])
            for path in self.paths:
                write_and_sync(path, "ab", checksum(entry) + entry)
            self.values[key] = request["value"]
            return {"result": "ok", "value": request["value"]}


def checksum(entry: bytes) -> bytes:
    return b"%08x" % zlib.crc32(entry)


def intact_records(path: str) -> list[bytes]:
    """The records of a log before the first one that is torn or damaged."""
    records = []
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as log:
        for record in log:
            if not record.endswith(b"\n") or record[:8] != checksum(record[8:]):
                break
            records.append(record)
    return records


def write_and_sync(path: str, mode: str, content: bytes) -> None:
    with open(path, mode) as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


@contextlib.contextmanager
def exit_on_disk_failure() -> Iterator[None]:
    """The content of a file is unknown after a failed write, so the node must not go on."""
    try:
        yield
    except OSError as error:
        print(f"the disk failed: {error}", flush=True)
        os._exit(DISK_FAILURE_STATUS)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    address, folder, *primary = sys.argv[1:]
    node = Proxy(primary[0]) if primary else Primary(folder)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            # A client may go away in the middle of a line.
            with contextlib.suppress(OSError, ValueError):
                for line in self.rfile:
                    request = json.loads(line)
                    if request["command"] == "role":
                        self.wfile.write(encode({"result": "ok", "value": node.role}))
                    else:
                        self.wfile.write(encode(node.answer(request)))

    server = Server(endpoint(address), Handler)
    print(f"serving on {address} as {node.role}", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
