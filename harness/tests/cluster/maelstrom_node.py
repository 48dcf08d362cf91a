#!/usr/bin/env python3
"""A Maelstrom program for lin-kv whose messages take every route of the bridge.

A node passes each request to the next node. That one asks the service named by the variable
SERVICE, and answers the client itself. It also echoes texts.
"""

import json
import os
import sys
import threading
from typing import Any


def send(sender: str, receiver: str, body: dict[str, Any]) -> None:
    print(json.dumps({"src": sender, "dest": receiver, "body": body}), flush=True)


def main() -> None:
    init = json.loads(sys.stdin.readline())
    node = init["body"]["node_id"]
    nodes = init["body"]["node_ids"]
    assert nodes == [f"n{index}" for index in range(len(nodes))]
    send(node, init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})
    service = os.environ["SERVICE"]
    requests: dict[int, Any] = {}
    for number, line in enumerate(sys.stdin):
        message = json.loads(line)
        body = message["body"]
        if body["type"] == "echo":
            assert isinstance(body["echo"], str)
            send(node, message["src"], body | {"type": "echo_ok", "in_reply_to": body["msg_id"]})
            failing = threading.Thread(target=lambda: requests[-1])  # Logs an uncaught exception.
            failing.start()
            failing.join()
        elif message["src"] == service:
            request = requests.pop(body["in_reply_to"])
            send(node, request["src"], body | {"in_reply_to": request["body"]["msg_id"]})
        elif message["src"] in nodes:
            requests[number] = body["request"]
            send(node, service, body["request"]["body"] | {"msg_id": number})
        else:
            successor = nodes[(nodes.index(node) + 1) % len(nodes)]
            send(node, successor, {"type": "forward", "request": message})


if __name__ == "__main__":
    main()
