"""A client program for `concurrent = true`: one process serves all clients of a node.

Each request gets a thread, so a request that hangs holds up no other request.
"""

import json
import socket
import sys
import threading

from client import Message, Node, invoke

OUTPUT = threading.Lock()


def answer(request: Message, node: Node) -> None:
    reply: Message
    if request["op"] == "open":
        reply = {"type": "ok"}
    elif request["op"] == "status":
        reply = node.call("role")
        reply["leads"] = reply.get("value") == "primary"
    else:
        reply = invoke(node, request["f"], request["key"], request["value"])
    with OUTPUT:
        print(json.dumps({**reply, "id": request.get("id")}), flush=True)


def main() -> None:
    address = ""
    # Each client has its own connection, and one open request at a time.
    nodes: dict[int, Node] = {}
    for line in sys.stdin:
        request = json.loads(line)
        if request["op"] == "close":
            nodes.pop(request["client"], None)
            continue
        address = request.get("address", address)
        node = Node(address)
        if request["op"] == "invoke":
            node = nodes.setdefault(request["client"], node)
            socket.setdefaulttimeout(request["timeout_ms"] / 1000)
        threading.Thread(target=answer, args=(request, node), daemon=True).start()


if __name__ == "__main__":
    main()
