"""Runs each `probe_*` of one file in a process and folder of its own, and prints its result.

usage: run.py NAME PART_OF_PROBE_NAMES FOLDER
"""

import importlib
import os
import select
import signal
import sys
import traceback

TIMEOUT = 60


def run(name, probe, folder):
    """Returns whether the probe ended in time, without an exception."""
    ended, alive = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(ended)
        os.mkdir(folder)
        os.chdir(folder)
        try:
            print(f"{name}: {probe()!r}", flush=True)
        except BaseException:
            print(f"{name}: {traceback.format_exc()}", flush=True)
            os._exit(1)
        os._exit(0)
    os.close(alive)
    if not select.select([ended], [], [], TIMEOUT)[0]:
        print(f"{name}: no result within {TIMEOUT} s", flush=True)
        os.kill(child, signal.SIGKILL)
    os.close(ended)
    return os.waitpid(child, 0)[1] == 0


def main():
    name, wanted, folder = sys.argv[1:]
    probes = vars(importlib.import_module(f"probes_{name}"))
    names = [name for name in probes if name.startswith("probe_") and wanted in name]
    worked = [run(name, probes[name], os.path.join(folder, name)) for name in names]
    sys.exit(0 if all(worked) else 1)


main()
