"""A register on one node, with a defect that a switch chooses. Without arguments: its client."""

import ctypes
import itertools
import json
import os
import pathlib
import signal
import socket
import sys
import time
from typing import Any, TextIO

Object = dict[str, Any]
READS = itertools.count()
HERE = pathlib.Path(__file__).parent


def serve(ip: str, port: str, data: str, switch: str) -> None:
    # An empty file is no part of the digest of the programs, so a suite is continued.
    if (HERE / "repaired").exists():
        switch = "correct"
    path = os.path.join(data, "registers")
    if switch == "stores-elsewhere":
        path = "/tmp/registers"
    is_restarted = os.path.exists(path)
    if switch == "needs-its-identity":
        identity = pathlib.Path(data, "identity")
        if not identity.exists():
            identity.write_text("n1")
        if not identity.read_text():
            sys.exit("the identity is empty")
    with open(path, "a+") as log:
        log.seek(0)
        registers = dict(json.loads(line) for line in log)
        if switch == "has-secrets":
            secrets = (HERE / "key").read_text() + os.environ["TOKEN"]
            pathlib.Path(data, "secrets").write_text(secrets)
        if switch in ("forgets-all", "has-secrets"):
            registers = {}
        if switch == "stalls-once" and is_restarted and is_first_of_all_runs():
            switch = "stays-down"
        if switch == "panics-and-stays-down" and is_restarted:
            print("thread 'raft' panicked at src/node.rs:7:1:\nterm went back", flush=True)
            switch = "stays-down"
        if switch == "never-starts" or (switch == "panics" and is_restarted):
            sys.exit("the segment has vanished")
        if switch == "fails-one-start" and is_first_of_all_runs():
            sys.exit("cannot join")
        if switch == "stops-slowly":
            signal.signal(signal.SIGTERM, stop_slowly)
        if switch == "waits-for-a-core" and is_restarted:
            start_slowly()
        if switch == "segfaults-at-sigterm" and not is_restarted:
            signal.signal(signal.SIGTERM, lambda *_: os.kill(os.getpid(), signal.SIGSEGV))
        if switch == "buffers-a-fatal-line":
            signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
            print("FATAL the log went backwards")
        server = socket.create_server((ip, int(port)))
        while True:
            with server.accept()[0] as client:
                try:
                    request = json.loads(client.makefile().readline())
                    reply = answer(request, registers, log, switch, is_restarted)
                    if switch == "stores-elsewhere":
                        pathlib.Path(data, "last-request").write_text(str(request))
                    client.sendall(json.dumps(reply).encode() + b"\n")
                except (OSError, ValueError) as error:
                    if switch == "gives-up" and "No space left" in str(error):
                        os._exit(1)
                    if switch.startswith("disk-signal") and "No space left" in str(error):
                        print(error if "quotes" in switch else "giving up", flush=True)
                        os.kill(os.getpid(), signal.Signals[switch.split("-")[-1]])
                    if switch.startswith("disk-panic") and getattr(error, "errno", 0) in (5, 28):
                        assert isinstance(error, OSError)
                        quote = f"{error.strerror} (os error {error.errno})"
                        panic(quote if switch == "disk-panic" else "term went back")


def panic(message: str) -> None:
    """Acts like a Rust server whose only working thread panics."""
    print(f"thread 'raft' panicked at src/log.rs:7:1:\n{message}", flush=True)
    time.sleep(3600)


def stop_slowly(*_: object) -> None:
    time.sleep(40)
    os._exit(0)


def start_slowly() -> None:
    """Takes five seconds, in which two processes compete for one core."""
    end = time.monotonic() + 5
    os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
    is_child = os.fork() == 0
    while time.monotonic() < end:
        pass
    if is_child:
        os._exit(0)


def is_first_of_all_runs() -> bool:
    try:
        os.mkdir(os.path.join(os.path.dirname(__file__), "stalled"))
    except FileExistsError:
        return False
    return True


def answer(
    request: Object, registers: Object, log: TextIO, switch: str, is_restarted: bool
) -> Object:
    function = request.get("f")
    key = str(request.get("key"))
    value: Any = request.get("value")
    count = 0
    while is_restarted and switch == "spins":
        count += 1
    if is_restarted and switch == "stays-down":
        return {"type": "fail", "error": "still starting"}
    if switch == "follows":
        return {"type": "fail", "error": "no leader"} if function else {"type": "ok"}
    if function == "read" and switch in ("rereads", "rereads-and-verifies"):
        stored = reread(log)
        if switch == "rereads-and-verifies" and stored != registers:
            print("FATAL: the log is damaged", flush=True)
            os._exit(1)
        return {"type": "ok", "value": stored.get(key)}
    if function is None:
        return {"type": "ok", "leads": True}
    if function == "read":
        if is_restarted and key == "0" and switch == "hides-first-key":
            return {"type": "fail", "error": "not loaded"}
        if is_restarted and key == "0" and switch == "loses-first-key":
            return {"type": "ok", "value": None}
        if switch == "garbles" and next(READS) % 3 == 0:
            return {}
        # The programs of a sealed world lack the variables of the test.
        forgets = switch == "forgets-if-sealed" and "BREAKWATER_TEST" not in os.environ
        return {"type": "ok", "value": None if forgets else registers.get(key)}
    if function == "cas" and (switch == "no-cas" or registers.get(key) != value[0]):
        return {"type": "fail", "error": "another value"}
    if function == "delete" and (
        registers.get(key) is None or (switch == "keeps-keys" and next(READS) > 10)
    ):
        return {"type": "fail", "error": "no such key", "served": True}
    if switch == "false-disk-panic" and next(READS) == 20:
        panic("No space left on device (os error 28)")
    if switch == "panics-if-armed" and not registers and (HERE / "armed").exists():
        word = "".join(chr(ord("g") + byte % 20) for byte in os.urandom(12))
        print(f"thread 'flush' panicked at src/log.rs:7:1:\nlost {word}", flush=True)
    if switch == "dies-at-a-write":
        os.kill(os.getpid(), signal.SIGSEGV)
    if not is_restarted and switch == "starts-read-only":
        return {"type": "fail", "error": "read-only"}
    registers[key] = value[1] if function == "cas" else value
    print(json.dumps([key, registers[key]]), file=log, flush=True)
    if switch == "calls-fsync":
        os.fsync(log)
    if switch == "calls-sync":
        os.sync()
    if switch.startswith("calls-syncfs"):
        with open("/dev/null" if switch.endswith("elsewhere") else log.name) as named:
            assert ctypes.CDLL(None).syncfs(named.fileno()) == 0
    return {"type": "ok", "value": value}


def reread(log: TextIO) -> Object:
    """The registers in the log, up to its first unreadable line."""
    registers: Object = {}
    for line in os.pread(log.fileno(), 1 << 20, 0).splitlines():
        try:
            registers.update([json.loads(line)])
        except (TypeError, ValueError):
            break
    return registers


def relay() -> None:
    password = HERE / "password"
    login = {"password": password.read_text()} if password.exists() else {}
    for line in sys.stdin:
        request = json.loads(line)
        if request["op"] == "open":
            ip, port = request["address"].rsplit(":", 1)
            reply = {"type": "ok"}
        else:
            try:
                with socket.create_connection((ip, int(port))) as server:
                    server.sendall(json.dumps(request | login).encode() + b"\n")
                    reply = json.loads(server.makefile().readline())
            except (OSError, ValueError):
                changes = request.get("f") in ("write", "cas")
                reply = {"type": "info" if changes else "fail", "error": "no answer"}
        assert "type" in reply
        print(json.dumps(reply), flush=True)


if len(sys.argv) > 1:
    serve(*sys.argv[1:])
else:
    relay()
