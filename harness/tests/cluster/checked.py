"""A register that n1 stores and the other nodes forward to. Without arguments: its client.

The file `traits` beside this script lists its defects, such as `forgets`.
"""

import json
import os
import pathlib
import signal
import socket
import socketserver
import sys
import threading
import time

HERE = pathlib.Path(__file__).parent
TRAITS = (HERE / "traits").read_text().split()
LOCK = threading.Lock()


def ask(address, request):
    ip, port = address.rsplit(":", 1)
    try:
        with socket.create_connection((ip, int(port)), 1) as server:
            server.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(server.makefile().readline())
    except (OSError, ValueError):
        changes = request.get("f") in ("write", "cas")
        return {"type": "info" if changes else "fail", "error": "no answer"}


class Node(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 100

    def __init__(self, number, data, peers):
        self.number, self.peers = int(number), peers.split(",")
        path = pathlib.Path("/tmp" if "stores-elsewhere" in TRAITS else data, "registers")
        self.is_restarted = path.exists()
        self.log = path.open("a+")
        self.log.seek(0)
        self.registers = {} if "forgets" in TRAITS else dict(map(json.loads, self.log))
        self.requests = []
        ip, port = self.peers[self.number - 1].rsplit(":", 1)
        super().__init__((ip, int(port)), Handler)
        if self.leads() and "silent" not in TRAITS:
            print("leads term 1", flush=True)

    def leads(self):
        return self.number == 1 or "two-leaders" in TRAITS

    def answer(self, request):
        function, key, value = request.get("f"), str(request.get("key")), request.get("value")
        if function is None:
            term = 0 if "silent" in TRAITS else 1
            return {"type": "ok", "leads": self.leads(), "term": term}
        if (self.number == 3 and "never-joins" in TRAITS) or "refuses" in TRAITS:
            return {"type": "fail", "error": "not the leader"}
        if self.number > 1:
            return ask(self.peers[0], request)
        if self.is_restarted and "slow" in TRAITS:
            time.sleep(0.2)
        with LOCK:
            self.requests.append(time.monotonic())
            is_busy = self.requests[-1] - self.requests[-300:][0] < 1 and len(self.requests) > 300
            is_due = len(self.requests) == 10 and "crashes" in TRAITS
            if is_due or (is_busy and "crashes-under-load" in TRAITS):
                os.kill(os.getpid(), signal.SIGSEGV)
            if function == "read":
                return {"type": "ok", "value": self.registers.get(key)}
            if function == "cas" and self.registers.get(key) != value[0]:
                return {"type": "fail", "error": "another value"}
            self.registers[key] = value[1] if function == "cas" else value
            print(json.dumps([key, self.registers[key]]), file=self.log, flush=True)
            os.fsync(self.log)
            return {"type": "ok", "value": value}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(json.dumps(self.server.answer(json.loads(line))).encode() + b"\n")


def relay():
    for line in sys.stdin:
        request = json.loads(line)
        if request["op"] == "open":
            address, reply = request["address"], {"type": "ok"}
        elif "garbles" in TRAITS and request.get("f") == "cas":
            reply = {}
        else:
            reply = ask(address, request)
        print(json.dumps(reply), flush=True)


if len(sys.argv) > 1:
    is_new_again = os.path.exists(f"{sys.argv[2]}/../started") and not os.listdir(sys.argv[2])
    if "crashes-when-new" in TRAITS and is_new_again:
        os.kill(os.getpid(), signal.SIGSEGV)
    pathlib.Path(sys.argv[2], "../started").touch()
    Node(*sys.argv[1:]).serve_forever()
else:
    relay()
