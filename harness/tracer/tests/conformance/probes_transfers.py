"""Reads and writes that wait, in the middle too."""

import fcntl
import os
import select
import signal
import socket
import struct
import termios
import time

from common import MIB, attempt, c_call, child, exit_code, later, tcp_pair, wait_for

DATA = bytes(range(251)) * (MIB // 251)


def pipe():
    reader, writer = os.pipe()
    return open(writer, "wb", 0), open(reader, "rb", 0)


def transferred(write, pair):
    """The result of a write, and the length of what arrived, which must be unchanged."""
    writer, reader = pair()
    parts = []

    def drain():
        while part := os.read(reader.fileno(), 50_000):
            parts.append(part)

    thread = later(drain, delay=0.01)
    result = write(writer)
    blocks = os.get_blocking(writer.fileno())
    writer.close()
    thread.join()
    arrived = b"".join(parts)
    return result, len(arrived), DATA.startswith(arrived), blocks


def everywhere(write):
    return [transferred(write, pair) for pair in (tcp_pair, socket.socketpair, pipe)]


def probe_write():
    return [
        everywhere(lambda to, size=size: os.write(to.fileno(), DATA[:size]))
        for size in (0, 10_000, MIB)
    ]


def probe_writev():
    parts = [DATA[:3], b"", DATA[3:700_001], DATA[700_001:]]
    return everywhere(lambda to: os.writev(to.fileno(), parts))


def probe_sendmsg():
    return transferred(lambda to: to.sendmsg([DATA[:9], DATA[9:]]), tcp_pair)


def probe_sendfile():
    with open("file", "w+b") as file:
        file.write(DATA)
        file.flush()
        return everywhere(
            lambda to: sum(
                iter(lambda: os.sendfile(to.fileno(), file.fileno(), None, 2 * MIB), 0),
                file.seek(0),
            )
        ), transferred(lambda to: os.sendfile(to.fileno(), file.fileno(), 0, 2 * MIB), tcp_pair)


def probe_writable_after_a_large_transfer():
    a, b = tcp_pair()
    with open("file", "w+b") as file:
        file.write(DATA)
        sent = [a.send(b"x") + os.sendfile(a.fileno(), file.fileno(), 0, 1 << 16) for _ in range(3)]
    arrived = len(b.recv(sum(sent), socket.MSG_WAITALL))
    return arrived, len(select.select([], [a], [], 5)[1])


def probe_splice():
    a, b = tcp_pair()
    reader, writer = os.pipe()
    later(a.send, b"text")
    return os.splice(b.fileno(), writer, 100), os.read(reader, 100)


def probe_wait_for_all():
    a, b = tcp_pair()
    a.send(b"a")
    later(a.send, b"bc")
    first = b.recv(2, socket.MSG_WAITALL)
    later(a.close)
    return first, b.recv(9, socket.MSG_WAITALL)


def probe_do_not_wait():
    a, b = tcp_pair()
    full = [attempt(a.send, DATA, socket.MSG_DONTWAIT) for _ in range(100)]
    return attempt(a.recv, 1, socket.MSG_DONTWAIT), "EAGAIN" in full, b.recv(2, socket.MSG_PEEK)


def probe_writes_without_a_reader_use_the_buffer():
    a, b = socket.socketpair()
    return [a.send(DATA[:10_000]) for _ in range(12)], len(b.recv(MIB))


def probe_unix_datagrams_stay_whole():
    a, b = socket.socketpair(type=socket.SOCK_DGRAM)
    return a.send(DATA[:10_000]), len(b.recv(MIB))


def probe_a_full_queue_of_unix_datagrams():
    receiver = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    receiver.bind(f"\0breakwater-probe-{os.getpid()}")
    sender = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    later(lambda: [receiver.recv(1) for _ in range(700)])
    return sum(sender.sendto(b"x", receiver.getsockname()) for _ in range(700))


def probe_timeouts():
    a, _b = tcp_pair()
    for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
        a.setsockopt(socket.SOL_SOCKET, option, struct.pack("qq", 0, 40_000))
    copy = a.dup()
    began = time.monotonic()
    return attempt(copy.recv, 1), time.monotonic() - began > 0.03, 0 < a.send(DATA * 32) < 31 * MIB


def probe_reads_that_fail_at_once():
    reader, writer = os.pipe()
    listener = socket.create_server(("127.0.0.1", 0))
    return (
        os.read(reader, 0),
        attempt(os.read, writer, 1),
        attempt(listener.recv, 1),
        attempt(socket.socket().recv, 1),
        attempt(socket.socket().send, b"x"),
        attempt(socket.socket().accept),
    )


def probe_a_signal_ends_a_long_write():
    _reader, writer = os.pipe()
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
    return c_call("write", writer, DATA, len(DATA))


def probe_many_calls_that_cannot_block():
    """The tracer stops seeing these after a while, and must notice when that changes."""
    a, b = tcp_pair()
    b.setblocking(False)
    later(lambda: None).join()
    empty = {attempt(call) for call in [lambda: os.read(b.fileno(), 1), lambda: b.recv(1)] * 50}
    copy = os.dup(b.fileno())
    os.set_blocking(copy, True)
    later(a.send, b"x")
    first = os.read(b.fileno(), 1)
    b.setblocking(False)
    again = attempt(os.read, b.fileno(), 1)
    reader, writer = os.pipe()
    os.dup2(reader, b.fileno())
    later(os.write, writer, b"y")
    return empty, first, again, os.read(b.fileno(), 1)


def probe_epoll():
    def seen(flags):
        a, b = tcp_pair()
        epoll = select.epoll()
        epoll.register(b, select.EPOLLIN | flags)
        a.send(b"x")
        first = len(epoll.poll(30))
        again = len(epoll.poll(0.02))
        a.send(b"x")
        while fcntl.ioctl(b, termios.FIONREAD, bytes(4))[0] < 2:
            time.sleep(0.001)
        return first, again, len(epoll.poll(0.02))

    return [seen(flags) for flags in (0, select.EPOLLET, select.EPOLLONESHOT)]


def probe_select_ignores_what_it_is_not_asked():
    reader, writer = os.pipe()
    os.close(writer)
    began = time.monotonic()
    return select.select([], [], [reader], 0.05), time.monotonic() - began > 0.04


def probe_terminal():
    master, slave = os.openpty()
    later(os.write, master, b"line\n")
    return os.isatty(slave), os.read(slave, 100)


def probe_descriptors_over_a_unix_socket():
    a, b = socket.socketpair()
    client, server = tcp_pair()
    pid = child(lambda: socket.socket(fileno=socket.recv_fds(b, 1, 1)[1][0]).sendall(b"passed"))
    socket.send_fds(a, [b"x"], [server.fileno()])
    wait_for(client)
    return client.recv(9), exit_code(pid)


def probe_many_writes_to_files():
    """The tracer stops seeing these too, and must still move the times of the files."""
    files = [os.open(name, os.O_CREAT | os.O_RDWR) for name in "ab"]

    def moved(change):
        before = [os.fstat(file).st_mtime_ns for file in files]
        time.sleep(0.03)
        change()
        return [os.fstat(file).st_mtime_ns > old for file, old in zip(files, before, strict=True)]

    def write(*chosen):
        for file in chosen * 50:
            os.pwrite(file, b"x", 0)

    write(*files)
    changes = [lambda: write(*files), lambda: write(files[1]), lambda: os.read(files[0], 1)]
    return [moved(change) for change in changes]
