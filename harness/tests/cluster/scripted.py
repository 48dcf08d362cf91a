"""A correct register server with scripted delays and outages; without arguments, its client.

The clients of all nodes use the server at FIRST_NODE if that variable is set.

Usage: scripted.py IP PORT DATA SCRIPT
  delays       three of four requests take 100 ms, and the fourth takes 200 ms
  writes-down  writes are turned away from 1 s to 7 s after the first request
  slow-start   after a restart, everything is turned away for 12 s
  loses        requests are never answered from 3 s to 6 s, and from 8 s to 11 s
  degrades     from 3 s on, two of three requests are turned away
  slows        from 3 s on, each request takes 400 ms
  syncs-N      each write is synced N times
  leaks        each request keeps 1 MiB
  burns        each request computes for a few milliseconds
  stalls       all requests wait from 3 s to 4 s
  forks        each request has a child that computes, and adds its CPU time to the file "cpu"
"""

import itertools
import json
import os
import signal
import socket
import socketserver
import sys
import threading
import time
from typing import Any

Message = dict[str, Any]
UNAVAILABLE: Message = {"type": "fail", "error": "unavailable"}


class Registers:
    def __init__(self, data: str, script: str) -> None:
        path = f"{data}/writes"
        is_slow = script == "slow-start" and os.path.exists(path)
        self.serves_from = time.monotonic() + (12 if is_slow else 0)
        self.log = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        with open(path) as writes:
            self.values: dict[int, int] = dict(map(json.loads, writes))
        self.script = script
        self.first_request = 0.0
        self.numbers = itertools.count()
        self.lock = threading.Lock()
        self.data = data
        self.kept: list[bytes] = []

    def answer(self, request: Message) -> Message:
        now = time.monotonic()
        if now < self.serves_from:
            return UNAVAILABLE
        if request["op"] == "status":
            return {"type": "ok", "leads": True}
        self.first_request = self.first_request or now
        is_down = self.script == "writes-down" and 1 <= now - self.first_request < 7
        if is_down and request["f"] != "read":
            return UNAVAILABLE
        age = now - self.first_request
        if self.script == "loses" and (3 <= age < 6 or 8 <= age < 11):
            threading.Event().wait()
        if self.script == "degrades" and age >= 3 and next(self.numbers) % 3:
            return UNAVAILABLE
        if self.script == "slows" and age >= 3:
            time.sleep(0.4)
        if self.script == "delays":
            time.sleep(0.1 if next(self.numbers) % 4 else 0.2)
        if self.script == "stalls" and 3 <= age < 4:
            time.sleep(4 - age)
        with self.lock:
            self.spend(request["f"])
            return self.apply(request["f"], request["key"], request["value"])

    def spend(self, function: str) -> None:
        if self.script.startswith("syncs-") and function != "read":
            for _ in range(int(self.script.removeprefix("syncs-"))):
                os.fsync(self.log)
        elif self.script == "leaks":
            self.kept.append(b"x" * 2**20)
        elif self.script == "burns":
            sum(range(500_000))
        elif self.script == "forks":
            child = os.fork()
            if child == 0:
                sum(range(1_000_000))
                os._exit(0)
            used = os.wait4(child, 0)[2]
            with open(f"{self.data}/cpu", "a") as file:
                print(used.ru_utime + used.ru_stime, file=file)

    def apply(self, function: str, key: int, value: Any) -> Message:
        if function == "read":
            return {"type": "ok", "value": self.values.get(key)}
        if function == "cas" and self.values.get(key) != value[0]:
            return {"type": "fail", "error": "mismatch", "served": True}
        self.values[key] = value[1] if function == "cas" else value
        os.write(self.log, json.dumps([key, self.values[key]]).encode() + b"\n")
        return {"type": "ok", "value": value}


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def handle_error(self, request: Any, client_address: Any) -> None:
        """The harness ends a client whose operation times out, which is no error of the server."""


def serve(ip: str, port: str, data: str, script: str) -> None:
    registers = Registers(data, script)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                self.wfile.write(json.dumps(registers.answer(json.loads(line))).encode() + b"\n")

    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    Server((ip, int(port)), Handler).serve_forever()


def client() -> None:
    address = json.loads(input())["address"]
    host, port = os.environ.get("FIRST_NODE", address).rsplit(":", 1)
    print(json.dumps({"type": "ok"}), flush=True)
    node = None
    for line in sys.stdin:
        outcome = "fail"
        try:
            node = node or socket.create_connection((host, int(port))).makefile("rwb")
            outcome = "info"
            node.write(line.encode())
            node.flush()
            reply = json.loads(node.readline())
        except (OSError, ValueError):
            node = None
            reply = {"type": outcome, "error": "no connection"}
        print(json.dumps(reply), flush=True)


if len(sys.argv) > 1:
    serve(*sys.argv[1:])
else:
    client()
