"""A durable register on one node, and its client. Both write the Antithesis SDKs' format."""

import json
import os
import socket
import sys
from pathlib import Path
from typing import TextIO

TYPES = {"reachable": "reachability", "unreachable": "reachability"}


def emit(file: TextIO, kind: str, message: str, condition: bool | None) -> None:
    """Writes an evaluation, or a declaration if there is no condition."""
    entry = {
        "assert_type": TYPES.get(kind, kind),
        "must_hit": kind != "unreachable",
        "message": message,
        "hit": condition is not None,
        "condition": bool(condition),
        "location": {"file": "asserting.py", "function": "serve", "begin_line": 7},
        "details": {"index": 17},
    }
    print(json.dumps({"antithesis_assert": entry}), file=file, flush=True)


def serve(ip: str, port: str, data: str, switch: str) -> None:
    if switch == "real-only" and "BREAKWATER_TEST" not in os.environ:
        sys.exit("this is not a real machine")
    log = Path(data, "log")
    is_first = not log.exists()
    is_broken = {"broken": is_first, "real-only": not is_first}.get(switch, False)
    values = {} if is_first else dict(json.loads(line) for line in log.read_text().splitlines())
    writes = log.open("a")
    os.fsync(os.open(data, os.O_RDONLY))
    with Path(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"]).open("w") as sdk:
        emit(sdk, "reachable", "a snapshot is taken", None)
        emit(sdk, "sometimes", "a node restarts", not is_first)
        emit(sdk, "always", "the <log> has no gaps", not is_broken)
    if is_broken:
        with Path(os.environ["ANTITHESIS_OUTPUT_DIR"], "sdk.jsonl").open("a") as script:
            emit(script, "unreachable", "two leaders", False)
    with socket.create_server((ip, int(port))) as server:
        while True:
            with server.accept()[0] as connection:
                line = connection.makefile().readline()
                request = json.loads(line or "{}")
                key = str(request.get("key"))
                value = request.get("value")
                reply = {"type": "ok", "leads": True, "value": value}
                if request.get("f") == "read":
                    reply["value"] = values.get(key)
                elif request.get("f") == "cas" and values.get(key) != value[0]:
                    reply["type"] = "fail"
                elif "f" in request:
                    values[key] = value[1] if request["f"] == "cas" else value
                    print(json.dumps([key, values[key]]), file=writes, flush=True)
                    os.fsync(writes)
                connection.send(json.dumps(reply).encode() + b"\n")


def client() -> None:
    path = os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"]
    print(f'Assertion output will be sent to: "{path}"\n', flush=True)
    with Path(path).open("w") as sdk:
        emit(sdk, "reachable", "a client starts", True)
    ip, port = json.loads(input())["address"].split(":")
    print('{"type": "ok"}', flush=True)
    for line in sys.stdin:
        try:
            with socket.create_connection((ip, int(port)), timeout=1) as connection:
                connection.sendall(line.encode())
                reply = connection.makefile().readline().strip()
        except OSError:
            reply = ""
        print(reply or '{"type": "info", "error": "no answer"}', flush=True)


if __name__ == "__main__":
    if sys.argv[1:]:
        serve(*sys.argv[1:5])
    else:
        client()
