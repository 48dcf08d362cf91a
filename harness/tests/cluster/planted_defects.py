"""Defects for the store of `init`. The file `defect` beside this module names the active defect.

All show in runs with the same faults, so only their failures tell them apart.
The numbers in their messages differ by seed.
"""

import os
import random
from collections.abc import Callable
from pathlib import Path

NAME = Path(__file__).with_name("defect").read_text()
N = random.randrange(10, 10**6)


def rust(file: str) -> str:
    return (
        f"thread 'main' ({N}) panicked at src/{file}.rs:41:9:\n"
        f"index out of bounds: the len is {N} but the index is {N + 1}\n"
        "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace"
    )


def go(function: str) -> str:
    return (
        "panic: runtime error: invalid memory address or nil pointer dereference\n"
        f"[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc={N:#x}]\n\n"
        f"goroutine {N} [running]:\nmain.(*Store).{function}({N:#x})\n\t/src/store.go:88 +0x1d\n"
        "main.main()\n\t/src/main.go:12 +0x25"
    )


def java(method: str) -> str:
    return (
        f'Exception in thread "worker-{N}" java.lang.NullPointerException\n'
        "\tat java.base/java.util.Objects.requireNonNull(Objects.java:209)\n"
        f"\tat org.example.Store.{method}(Store.java:88)\n"
        "\tat java.base/java.lang.Thread.run(Thread.java:840)"
    )


def c(function: str) -> str:
    return f"store: store.c:88: {function}: Assertion `page != NULL' failed."


REPORTS: dict[str, Callable[[str], str]] = {"rust": rust, "go": go, "java": java, "c": c}


def at_restart(records: list[bytes]) -> None:
    language, _, place = NAME.partition("-")
    if language in REPORTS:
        print(REPORTS[language](place), flush=True)
        if language == "c":
            os.abort()
        os._exit(2)
    if NAME == "lost-log":
        records.clear()


def answer(request: dict[str, object]) -> dict[str, object] | None:
    """The answer of the primary after its restart, or None for the right answer."""
    if NAME == "read-only" and request["command"] != "get":
        return {"result": "refused", "reason": f"read-only since entry {N}"}
    if NAME == "unreadable" and request["command"] == "get":
        return {"result": "refused", "reason": f"segment {N} is missing"}
    if NAME == "garbage" and request["command"] == "get":
        return {"result": "ok", "value": 10**6 + N}
    return None
