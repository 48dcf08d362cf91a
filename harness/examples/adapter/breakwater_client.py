"""Turns a class with one method for each operation into a client program of Breakwater.

    class MyClient(Client):
        def connect(self):
            self.db = mydb.connect(self.host, self.port, retries=0)

        def status(self):
            return {"leads": self.db.is_leader()}

        def read(self, key, value):
            return self.db.get(key)

        def write(self, key, value):
            self.db.put(key, value)

    serve(MyClient)

A method returns its result; a write that has no result returns nothing. Raise `Refused` if an
operation surely had no effect, and `AnsweredNo` if that refusal is a correct answer. After any
other exception the outcome of a write is unknown, and the next request gets a new client.
Use `assert` for an answer that no fault could explain: the run then does not pass.

With `concurrent = true`, instances run in parallel threads, so protect any state that they share.
"""

import contextlib
import json
import socket
import sys
import threading
import time
from typing import Any, TypedDict

Message = dict[str, Any]
# The workloads whose writes have no result, whatever a library returns for them.
_WITHOUT_RESULTS = ("register", "cas-register", "hot-key", "kv", "mixed-sizes", "set")


class Refused(Exception):
    """The operation had no effect and never will, as after "not the leader"."""


class AnsweredNo(Refused):
    """A correct answer, such as a `cas` that finds another value, or a transaction conflict."""


class Status(TypedDict, total=False):
    leads: bool
    term: int
    committed: int
    wall_clock: int
    version: str


class Client:
    """A connection to one node. It has one open request at a time."""

    # The operations that change nothing, so that no error leaves their outcome unknown.
    reads: tuple[str, ...] = ("read",)

    def __init__(self, opening: Message) -> None:
        self.address: str = opening["address"]
        host, port = self.address.rsplit(":", 1)
        self.host = host.strip("[]")
        self.port = int(port)
        self.workload: str = opening["workload"]
        self.run: str = opening["run"]
        self.init_output: str = opening.get("init", "")
        self._deadline: float | None = None

    def connect(self) -> None:
        """Called before the first request, which has no effect if this raises an exception."""

    def close(self) -> None:
        """Called when a connected client is no longer used."""

    def status(self) -> Status:
        """Raises an exception unless the node serves. Without a leader, every node `leads`."""
        raise NotImplementedError("the client has no method `status`")

    def invoke(self, function: str, key: Any, value: Any) -> Any:
        """Calls the method of an operation, such as `final_read` for `final-read`."""
        method = getattr(self, function.replace("-", "_"), None)
        if method is None:
            raise Refused(f"the client has no method for `{function}`")
        result = method(key, value)
        if self.workload in _WITHOUT_RESULTS and function in ("write", "cas", "add", "delete"):
            if function == "cas" and result is False:
                raise AnsweredNo("it has another value")
            return value
        return value if result is None and function not in self.reads else result

    def time_left(self) -> float | None:
        """Seconds until the request times out. None if the harness then ends this program."""
        return None if self._deadline is None else max(self._deadline - time.monotonic(), 0.001)


class _Session:
    """The requests of one client of the harness."""

    def __init__(self, kind: type[Client], opening: Message) -> None:
        self.kind = kind
        self.opening = opening
        self.client: Client | None = None
        self.turn = threading.Lock()

    def answer(self, request: Message) -> Message:
        may_have_acted = False
        try:
            client = self.client or self.kind(self.opening)
            if "timeout_ms" in request:
                client._deadline = time.monotonic() + request["timeout_ms"] / 1000
            if self.client is None:
                client.connect()
                self.client = client
            if request["op"] == "status":
                return {"type": "ok", **client.status()}
            may_have_acted = request["f"] not in client.reads
            value = client.invoke(request["f"], request["key"], request["value"])
            return {"type": "ok", "value": value}
        except Refused as error:
            return {"type": "fail", "error": str(error), "served": isinstance(error, AnsweredNo)}
        except Exception as error:
            # A late answer on this connection must not be taken for the next answer.
            self.close()
            text = f"{type(error).__name__}: {error}"
            return {
                "type": "info" if may_have_acted else "fail",
                "error": "no answer in time" if isinstance(error, TimeoutError) else text,
                "unexpected": isinstance(error, AssertionError),
            }

    def close(self) -> None:
        client, self.client = self.client, None
        if client is not None:
            with contextlib.suppress(Exception):
                client.close()


def serve(kind: type[Client]) -> None:
    """Answers the harness until it closes stdin. From now on, `print` writes to `clients.log`."""
    replies, sys.stdout = sys.stdout, sys.stderr
    output = threading.Lock()

    def send(reply: Message, number: int | None = None) -> None:
        try:
            line = json.dumps({**reply, "id": number})
        except (TypeError, ValueError) as error:
            line = json.dumps({"type": "info", "error": str(error), "id": number})
        with output:
            replies.write(line + "\n")
            replies.flush()

    def work(session: _Session, request: Message) -> None:
        with session.turn:
            if request["op"] == "close":
                session.close()
            else:
                send(session.answer(request), request.get("id"))

    opening = json.loads(sys.stdin.readline())
    send({"type": "ok"})
    sessions: dict[int | None, _Session] = {}
    for line in sys.stdin:
        request = json.loads(line)
        number = request.get("client")
        session = sessions.pop(number, None) or _Session(kind, opening)
        if request["op"] == "status" and session.turn.locked():
            # The harness has given up on the last status.
            threading.Thread(target=work, args=(session, {"op": "close"}), daemon=True).start()
            session = _Session(kind, opening)
        if request["op"] != "close":
            sessions[number] = session
        if "timeout_ms" in request:
            # This ends the thread of a request that a node never answers.
            seconds = request["timeout_ms"] / 1000
            socket.setdefaulttimeout(max(seconds, socket.getdefaulttimeout() or 0))
        if "id" in request or request["op"] == "close":
            threading.Thread(target=work, args=(session, request), daemon=True).start()
        else:
            work(session, request)
