"""Operator commands for MongoDB: admin.py COMMAND ADDRESS [ADDRESS...].

The command goes to the first address. It is tried once; the harness repeats it.
"""

import hashlib
import json
import os
import sys
import time
from typing import Any

import pymongo
from pymongo.database import Database
from pymongo.errors import OperationFailure, PyMongoError

Json = dict[str, Any]

ALREADY_INITIALIZED = 23
STEP_UP_TIMEOUT_S = 2


def connect(address: str) -> Database[Json]:
    client: pymongo.MongoClient[Json] = pymongo.MongoClient(
        address, directConnection=True, serverSelectionTimeoutMS=1000, serverMonitoringMode="poll"
    )
    return client.admin


def init(admin: Database[Json], addresses: list[str]) -> None:
    config = {
        "_id": "breakwater",
        "members": [{"_id": number, "host": host} for number, host in enumerate(addresses)],
        # With the default of 10 s most faults would heal before an election.
        "settings": {"electionTimeoutMillis": 1500, "heartbeatIntervalMillis": 300},
    }
    try:
        admin.command("replSetInitiate", config)
    except OperationFailure as error:
        if error.code != ALREADY_INITIALIZED:
            raise


def print_members(admin: Database[Json], leader: str) -> None:
    # Only a primary answers with commitmentStatus.
    reply = admin.command("replSetGetConfig", commitmentStatus=True)
    for member in reply["config"]["members"]:
        role = "voter" if member["votes"] else "learner"
        print(member["host"], "leader" if member["host"] == leader else role)


def print_digest(admin: Database[Json]) -> None:
    """A snapshot read names the point in the oplog whose state it shows, also on a secondary."""
    cursor = admin.client.breakwater.command(
        "find", "objects", sort={"_id": 1}, batchSize=1_000_000, readConcern={"level": "snapshot"}
    )["cursor"]
    if cursor["id"] != 0 or "atClusterTime" not in cursor:
        sys.exit("there are no documents, or too many for one reply")
    point = cursor["atClusterTime"]
    documents = json.dumps(cursor["firstBatch"], sort_keys=True)
    print(point.time << 32 | point.inc, hashlib.sha256(documents.encode()).hexdigest())


def secondaries(admin: Database[Json]) -> list[str]:
    members = admin.command("replSetGetStatus")["members"]
    return [member["name"] for member in members if member["stateStr"] == "SECONDARY"]


def step_up(admin: Database[Json]) -> None:
    """Lets this node win an election, and waits until it accepts writes."""
    admin.command("replSetStepUp")
    deadline = time.monotonic() + STEP_UP_TIMEOUT_S
    while not admin.command("hello")["isWritablePrimary"]:
        if time.monotonic() > deadline:
            sys.exit("the new primary accepts no writes")
        time.sleep(0.02)


def change_member(admin: Database[Json], change: str, leader: str, target: str) -> None:
    config = admin.command("replSetGetConfig")["config"]
    members = {member["host"]: member for member in config["members"]}
    if target == leader:
        # A primary can neither leave nor give up its vote.
        voters = [host for host in secondaries(admin) if members[host]["votes"]]
        if not voters:
            sys.exit("no secondary can take over")
        admin = connect(voters[0])
        step_up(admin)
    if change == "add":
        # The version only grows, so no earlier member had this id.
        number = config["version"] + 100
        members.setdefault(target, {"_id": number, "host": target, "votes": 0, "priority": 0})
    elif change == "remove":
        members.pop(target, None)
    elif change == "demote":
        members[target].update(votes=0, priority=0)
    elif target in secondaries(admin):
        members[target].update(votes=1, priority=1)
    else:
        sys.exit(f"{target} has not caught up")
    config.update(members=list(members.values()), version=config["version"] + 1)
    config.pop("term", None)
    admin.command("replSetReconfig", config, maxTimeMS=3000)


def main() -> None:
    command, *addresses = sys.argv[1:]
    admin = connect(addresses[0])
    if command == "init":
        init(admin, addresses)
    elif command == "members":
        print_members(admin, addresses[0])
    elif command == "digest":
        print_digest(admin)
    elif command == "step-up":
        step_up(admin)
    elif command in ("add", "remove", "promote", "demote"):
        change_member(admin, command, *addresses)
    else:
        sys.exit(f"unknown command {command}")


if __name__ == "__main__":
    try:
        main()
    except PyMongoError as error:
        sys.exit(str(error).partition(", full error")[0])
    # An ordinary exit waits up to half a second for the threads of the driver.
    sys.stdout.flush()
    os._exit(0)
