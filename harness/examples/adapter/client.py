"""The client program: one method for each operation. `breakwater_client.py` does the rest.

One process serves many clients at once, each with its own instance of the class.
"""

import json
import socket
from typing import Any

from breakwater_client import AnsweredNo, Client, Refused, Status, serve


class StoreClient(Client):
    def connect(self) -> None:
        """Replace this and `call` by the client library of your system."""
        self.stream = socket.create_connection((self.host, self.port)).makefile("rwb")

    def call(self, command: str, **arguments: object) -> Any:
        """Sends a command once, because a repeated write could take effect twice."""
        self.stream.write(json.dumps({"command": command, **arguments}).encode() + b"\n")
        self.stream.flush()
        line = self.stream.readline()
        if not line:
            raise ConnectionError("the connection was lost")
        answer = json.loads(line)
        if answer.get("conflict"):
            # A correct "no", such as a failed cas or a transaction conflict, counts as served.
            raise AnsweredNo(answer["reason"])
        if answer["result"] == "refused":
            raise Refused(answer["reason"])
        if answer["result"] == "unknown":
            raise ConnectionError(answer["reason"])
        return answer["value"]

    def status(self) -> Status:
        return {"leads": self.call("role") == "primary"}

    def read(self, key: int, value: None) -> Any:
        return self.call("get", key=key)

    def write(self, key: int, value: Any) -> None:
        self.call("set", key=key, value=value)

    def cas(self, key: int, value: list[Any]) -> None:
        self.call("cas", key=key, expected=value[0], value=value[1])


if __name__ == "__main__":
    serve(StoreClient)
