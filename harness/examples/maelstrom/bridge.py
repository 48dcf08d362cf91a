"""Runs a Maelstrom program as a node: bridge.py NODE NODES WORKLOAD SERVICES PROGRAM [ARGUMENT...].

NODES is `n0=IP:PORT,n1=IP:PORT`, and SERVICES is a file that all nodes share. This process becomes
the program, so that signals, clock faults and the exit status concern the program itself. A child
carries its messages over TCP, where the harness's faults act on them.
"""

import asyncio
import contextlib
import json
import math
import os
import random
import re
import shutil
import signal
import socket
import sys
import time
from collections import deque
from typing import Any

from services import NAMES, Services

Json = dict[str, Any]

# Limit of one message, and of all that wait for one receiver. Further messages are lost.
BYTES_MAX = 64 << 20
EARLY_MESSAGES_MAX = 10_000
# TCP would deliver every message after a partition. Maelstrom loses them, and so does the bridge
# if the other node has not received them within this time.
DELIVERY_TIMEOUT_MS = 500
RECONNECT_PAUSE_S = 0.05
# The client that sends `init` and `topology`.
SETUP_CLIENT = "c0"


def write(transport: asyncio.WriteTransport, message: Json) -> None:
    if not transport.is_closing() and transport.get_write_buffer_size() < BYTES_MAX:
        transport.write(json.dumps(message).encode() + b"\n")


def grid(nodes: list[str]) -> dict[str, list[str]]:
    """The neighbours of each node on a square grid, the default topology of Maelstrom."""
    side = math.ceil(math.sqrt(len(nodes)))
    places = {node: divmod(index, side) for index, node in enumerate(nodes)}
    return {
        node: [other for other in nodes if math.dist(places[node], places[other]) == 1]
        for node in nodes
    }


class Link:
    """Carries messages to another node, each at most once."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self.transport: asyncio.WriteTransport | None = None
        self.has_tcp_timeout = True
        # Nodes do not start at the same time, which must not lose their first messages.
        self.early: deque[Json] = deque(maxlen=EARLY_MESSAGES_MAX)

    def send(self, message: Json) -> None:
        if not self.transport:
            self.early.append(message)
        elif self.has_tcp_timeout:
            write(self.transport, message)
        else:
            deadline = time.monotonic() + DELIVERY_TIMEOUT_MS / 1000
            write(self.transport, message | {"deadline": deadline})

    async def keep_connected(self) -> None:
        while True:
            with contextlib.suppress(OSError, asyncio.TimeoutError):
                await self.connect_until_closed()
            await asyncio.sleep(RECONNECT_PAUSE_S)

    async def connect_until_closed(self) -> None:
        opening = asyncio.open_connection(*self.address)
        reader, writer = await asyncio.wait_for(opening, DELIVERY_TIMEOUT_MS / 1000)
        with contextlib.closing(writer):
            stream = writer.get_extra_info("socket")
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, DELIVERY_TIMEOUT_MS)
            # A sealed world ignores the option, so there the receiver drops late messages. In the
            # real world that would also drop those of a receiver that is only slow.
            self.has_tcp_timeout = (
                stream.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) > 0
            )
            writer.write(b"node\n")
            self.transport = writer.transport
            while self.early:
                self.send(self.early.popleft())
            await reader.read()


class Bridge:
    """Routes the messages of one program, of its clients, and of the other nodes."""

    def __init__(
        self, node: str, nodes: str, services: Services, program: asyncio.WriteTransport
    ) -> None:
        self.node = node
        entries = (re.split("[=:]", entry) for entry in nodes.split(","))
        self.addresses = {name: (host, int(port)) for name, host, port in entries}
        self.nodes = list(self.addresses)
        self.links = {name: Link(self.addresses[name]) for name in self.nodes if name != node}
        self.services = services
        self.program = program
        self.clients: dict[str, asyncio.WriteTransport] = {}
        self.setup_replies: asyncio.Queue[Json] = asyncio.Queue(1)
        self.is_ready = False

    def home(self, receiver: str) -> str:
        """Any node may answer a client, so the number of a client tells its node."""
        if receiver == SETUP_CLIENT or receiver in NAMES:
            return self.node
        if re.fullmatch(r"c\d+", receiver):
            return self.nodes[int(receiver[1:]) % len(self.nodes)]
        if receiver not in self.nodes:
            raise ValueError(f"there is no node {receiver}")
        return receiver

    def route(self, message: Json) -> None:
        receiver = message["dest"]
        body = message["body"]
        home = self.home(receiver)
        if home != self.node:
            self.links[home].send(message)
        elif receiver == self.node:
            write(self.program, message)
        elif receiver in NAMES:
            reply = self.services.answer(receiver, body) | {"in_reply_to": body.get("msg_id")}
            write(self.program, {"src": receiver, "dest": self.node, "body": reply})
        elif receiver == SETUP_CLIENT and self.setup_replies.empty():
            self.setup_replies.put_nowait(body)
        elif receiver in self.clients:
            write(self.clients[receiver], body)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Another node sends whole messages. A client sends and receives their bodies."""
        # A random number, so that no reply to a client of an earlier start reaches this one.
        client = f"c{random.randrange(1, 1 << 40) * len(self.nodes) + self.nodes.index(self.node)}"
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            is_client = await reader.readline() == b"client\n"
            if is_client:
                self.clients[client] = writer.transport
                write(writer.transport, {"ready": self.is_ready})
            while (line := await reader.readline()).endswith(b"\n"):
                received = json.loads(line)
                if is_client:
                    self.route({"src": client, "dest": self.node, "body": received})
                elif time.monotonic() < received.pop("deadline", math.inf):
                    self.route(received)
        self.clients.pop(client, None)

    async def run(self, workload: str) -> None:
        setup: list[Json] = [{"type": "init", "node_id": self.node, "node_ids": self.nodes}]
        if workload == "broadcast":
            setup.append({"type": "topology", "topology": grid(self.nodes)})
        links = asyncio.gather(*(link.keep_connected() for link in self.links.values()))
        for number, body in enumerate(setup, 1):
            self.route({"src": SETUP_CLIENT, "dest": self.node, "body": body | {"msg_id": number}})
            if number == 1:
                # Messages of other nodes come after `init`, but the reply may depend on them.
                await asyncio.start_server(self.serve, *self.addresses[self.node], limit=BYTES_MAX)
            reply = await self.setup_replies.get()
            if reply.get("type") != f"{body['type']}_ok":
                raise ValueError(f"the reply to {body['type']} is {reply}")
        self.is_ready = True
        await links

    async def route_output(self, output: asyncio.StreamReader) -> None:
        while (line := await output.readline()).endswith(b"\n"):
            try:
                self.route(json.loads(line))
            except (ValueError, KeyError, TypeError, AttributeError) as error:
                # The harness takes a line of this level for a violation.
                print(f"FATAL invalid message {line[:200]!r}: {error!r}", file=sys.stderr)


async def carry(to_program: int, from_program: int) -> None:
    """Runs the bridge until the program has ended."""
    node, nodes, workload, services = sys.argv[1:5]
    loop = asyncio.get_running_loop()
    output = asyncio.StreamReader(BYTES_MAX)
    protocol = asyncio.StreamReaderProtocol(output)
    await loop.connect_read_pipe(lambda: protocol, os.fdopen(from_program, "rb"))
    program, _ = await loop.connect_write_pipe(asyncio.Protocol, os.fdopen(to_program, "wb"))
    bridge = Bridge(node, nodes, Services(services), program)
    routing = asyncio.create_task(bridge.route_output(output))
    running = asyncio.create_task(bridge.run(workload))
    await asyncio.wait([routing, running], return_when=asyncio.FIRST_COMPLETED)
    if running.done():
        running.result()
    await routing
    os._exit(0)


def main() -> None:
    command = sys.argv[5:]
    path = shutil.which(command[0])
    if not path:
        sys.exit(f"there is no program {command[0]}; link yours under that name, see adapter.toml")
    stdin, to_program = os.pipe()
    from_program, stdout = os.pipe()
    if os.fork() == 0:
        os.close(stdin)
        os.close(stdout)
        asyncio.run(carry(to_program, from_program))
    os.dup2(stdin, 0)
    os.dup2(stdout, 1)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        with open(path, "rb") as program:
            first_line = program.readline(200).decode(errors="replace").rstrip("\n")
        if first_line.startswith("#!"):
            sys.exit(f"cannot run {path} with its interpreter {first_line[2:]!r}: {error.strerror}")
        sys.exit(f"cannot run {path}: {error.strerror}")


if __name__ == "__main__":
    main()
