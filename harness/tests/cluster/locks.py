"""A concurrent client program that is its own lock service. usage: locks.py LEASE_MS [TRAIT...]

blind   a release frees the lock whoever holds it
wedges  after its first restart, the node does not serve until it is restarted again
"""

import json
import pathlib
import sys
import time

lease_ms, traits = int(sys.argv[1]), sys.argv[2:]
locks, tokens = {}, iter(range(1, 10**9))
NO = {"type": "fail", "error": "not yours", "served": True}


def answer(request):
    if "wedges" in traits and pathlib.Path(__file__).with_name("starts").read_text() == "\n\n":
        return {"type": "fail", "error": "disabled after 1 restart"}
    if request["op"] != "invoke":
        return {"type": "ok", "leads": True}
    f, key, value = request["f"], request["key"], request["value"]
    token, until = locks.get(key, (None, 0))
    token = token if time.monotonic() < until else None
    if f == "acquire" and token is None:
        # Like many servers, it lets a lease live for twice the time that it reports.
        locks[key] = next(tokens), time.monotonic() + lease_ms / 500
        return {"type": "ok", "value": {"token": locks[key][0], "lease-ms": lease_ms}}
    if f == "acquire" or (value["token"] != token and not (f == "release" and "blind" in traits)):
        return NO
    if f == "release":
        locks.pop(key, None)
    return {"type": "ok", "value": value}


for line in sys.stdin:
    request = json.loads(line)
    if request["op"] != "close":
        print(json.dumps({"id": request.get("id"), **answer(request)}), flush=True)
