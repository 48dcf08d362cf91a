"""Helpers of the probes. Results must not depend on the speed of the machine."""

import ctypes
import errno
import os
import select
import socket
import threading
import time

libc = ctypes.CDLL(None, use_errno=True)
MIB = 1 << 20


def attempt(call, *arguments):
    """The result of a call, or the name of its error."""
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode.get(error.errno, repr(error))


def c_call(name, *arguments):
    """The same for a function of the C library, which Python does not repeat after a signal."""
    result = getattr(libc, name)(*arguments)
    return errno.errorcode[ctypes.get_errno()] if result == -1 else result


def later(call, *arguments, delay=0.05):
    """Makes a call in another thread, when this one has probably begun to wait."""

    def run():
        time.sleep(delay)
        call(*arguments)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def child(call):
    """Makes a call in another process."""
    pid = os.fork()
    if pid == 0:
        os._exit(call() or 0)
    return pid


def exit_code(pid):
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def wait_for(file, events=select.POLLIN):
    poll = select.poll()
    poll.register(file, events)
    assert poll.poll(30_000)


def tcp_pair(family=socket.AF_INET, host="127.0.0.1"):
    with socket.create_server((host, 0), family=family) as listener:
        client = socket.socket(family)
        client.connect(listener.getsockname())
        return client, listener.accept()[0]
