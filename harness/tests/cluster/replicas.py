"""A register store whose followers copy the state of n1; without arguments, its client.

Usage: replicas.py ADDRESS FIRST_ADDRESS SWITCH
  reads      followers answer reads from their copy
  fails-over followers refuse everything, and n2 takes over when n1 is gone
  outside    followers refuse everything, and never take over
  empty      followers answer reads, but never copy anything
  joins      like reads, but a follower exits unless n1 leads at its start, which takes a second
  serial     like reads, but n1 serves 45 operations a second
  lags       like reads, but followers copy only twice a second
  forgets    like lags, but n1 acknowledges every 20th write without making it
  exits      like forgets, but n2 exits after 3 s
  hangs      like reads, but after 3 s n2 exits, and n3 answers only its status
  fifth      like outside, but a fifth node exits at its start
  floods     like reads, but all nodes stop answering and flood each other after 2 s
"""

import json
import os
import socket
import socketserver
import sys
import threading
import time
from typing import Any

Message = dict[str, Any]


def endpoint(address: str) -> tuple[str, int]:
    host, port = address.rsplit(":", 1)
    return host, int(port)


def ask(address: str, request: Message) -> Message:
    with socket.create_connection(endpoint(address)) as link:
        link.sendall(json.dumps(request).encode() + b"\n")
        reply: Message = json.loads(link.makefile().readline())
        return reply


class Node:
    def __init__(self, address: str, first: str, switch: str) -> None:
        self.address, self.first, self.switch = address, first, switch
        self.leads = address == first
        self.began = time.monotonic()
        self.values: Message = {}
        self.writes = 0
        self.lock = threading.Lock()

    def follow(self) -> None:
        while not self.leads and self.switch not in ("outside", "empty"):
            try:
                self.values = ask(self.first, {"op": "copy"})["values"]
            except (OSError, ValueError):
                is_second = self.address.replace(".2:", ".1:") == self.first
                self.leads = self.switch == "fails-over" and is_second and bool(self.values)
            time.sleep(0.1 if self.switch not in ("lags", "forgets", "exits") else 0.5)

    def flood(self) -> None:
        time.sleep(2)
        with self.lock, socket.socket(type=socket.SOCK_DGRAM) as link:
            while True:
                link.sendto(str(sum(range(2_000))).encode(), endpoint(self.first))

    def answer(self, request: Message) -> Message:
        if request["op"] == "status":
            is_ready = self.switch != "joins" or time.monotonic() > self.began + 1
            return {"type": "ok", "leads": self.leads and is_ready}
        if request["op"] == "copy":
            return {"values": dict(self.values)}
        if self.switch in ("exits", "hangs") and time.monotonic() > self.began + 3:
            if ".2:" in self.address:
                os._exit(1)
            if ".3:" in self.address and self.switch == "hangs":
                return {"type": "fail", "error": "stuck"}
        is_read, key = request["f"] == "read", str(request["key"])
        if not self.leads and (not is_read or self.switch in ("fails-over", "outside")):
            return {"type": "fail", "error": "not the leader"}
        with self.lock:
            time.sleep(0.022 if self.switch == "serial" else 0)
            self.writes += not is_read
            if not is_read and (self.switch not in ("forgets", "exits") or self.writes % 20):
                self.values[key] = request["value"]
            return {"type": "ok", "value": self.values.get(key)}


def serve(address: str, first: str, switch: str) -> None:
    if switch == "fifth" and ".5:" in address:
        sys.exit("at most four nodes")
    node = Node(address, first, "outside" if switch == "fifth" else switch)
    if switch == "joins" and address != first and not ask(first, {"op": "status"})["leads"]:
        sys.exit("n1 does not lead yet")

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            reply = node.answer(json.loads(self.rfile.readline()))
            self.wfile.write(json.dumps(reply).encode() + b"\n")

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True
        request_queue_size = 128

    threading.Thread(target=node.follow, daemon=True).start()
    if switch == "floods":
        threading.Thread(target=node.flood, daemon=True).start()
    Server(endpoint(address), Handler).serve_forever()


def client() -> None:
    address = json.loads(input())["address"]
    print(json.dumps({"type": "ok"}), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        try:
            reply = ask(address, request)
        except (OSError, ValueError):
            reply = {"type": "info" if request.get("f") == "write" else "fail", "error": "down"}
        print(json.dumps(reply), flush=True)


if len(sys.argv) > 1:
    serve(*sys.argv[1:])
else:
    client()
