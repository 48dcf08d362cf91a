"""TCP, UDP, their addresses and options, and the list of interfaces."""

import ctypes
import fcntl
import os
import select
import socket
import struct
import tempfile
import termios
from socket import AF_INET, AF_INET6, IPPROTO_TCP, SOCK_DGRAM, SOCK_STREAM, SOL_SOCKET

from common import attempt, c_call, later, tcp_pair, wait_for

V4 = "127.0.0.1"


def bound(address=(V4, 0), kind=SOCK_STREAM, options=()):
    made = socket.socket(AF_INET6 if ":" in address[0] else AF_INET, kind)
    for option in options:
        level = socket.IPPROTO_IPV6 if option == socket.IPV6_V6ONLY else SOL_SOCKET
        made.setsockopt(level, option, 1)
    made.bind(address)
    return made


def probe_addresses():
    def seen(family, host):
        a, b = tcp_pair(family, host)
        a.send(b"x")
        kinds = b.getsockopt(SOL_SOCKET, socket.SO_DOMAIN), b.getsockopt(SOL_SOCKET, socket.SO_TYPE)
        return a.getsockname()[0], a.getsockname() == b.getpeername(), b.recvfrom(1), kinds

    fresh = socket.socket(AF_INET6)
    return seen(AF_INET, V4), seen(AF_INET6, "::1"), fresh.getsockname(), attempt(fresh.getpeername)


def probe_ipv4_mapped_into_ipv6():
    def seen(options):
        listener = bound(("::ffff:127.0.0.1" if not options else "::1", 0), options=options)
        listener.listen()
        client = socket.socket()
        return attempt(client.connect, (V4, listener.getsockname()[1])) or listener.accept()[1][0]

    return seen([]), seen([socket.IPV6_V6ONLY])


def probe_wildcards():
    def second(first, other, options=()):
        holder = bound((first, 0), options=options)
        return attempt(lambda: bool(bound((other, holder.getsockname()[1]))))

    return (
        second("0.0.0.0", V4),
        second(V4, "0.0.0.0"),
        second("::", V4),
        second("::", V4, [socket.IPV6_V6ONLY]),
        second(V4, "127.0.0.2"),
    )


def probe_binding_twice():
    def second(kind, options, listens):
        first = bound(kind=kind, options=options)
        if listens:
            first.listen()
        return attempt(lambda: bool(bound(first.getsockname(), kind, options)))

    cases = [(SOCK_STREAM, True), (SOCK_STREAM, False), (SOCK_DGRAM, False)]
    options = [[], [socket.SO_REUSEADDR], [socket.SO_REUSEPORT]]
    closed = bound().getsockname()
    return (
        [second(kind, some, listens) for kind, listens in cases for some in options],
        attempt(bound(closed).bind, (V4, 0)),
        attempt(bound, ("192.0.2.1", 0)),
    )


def probe_listeners_share_a_port():
    first = bound(options=[socket.SO_REUSEPORT])
    second = bound(first.getsockname(), options=[socket.SO_REUSEPORT])
    first.listen(64)
    second.listen(64)
    clients = [socket.socket() for _ in range(40)]
    for client in clients:
        client.connect(first.getsockname())
    return len(select.select([first, second], [], [], 0)[0])


def probe_connect_again_after_a_refusal():
    listener = bound()
    client = socket.socket()
    refused = attempt(client.connect, listener.getsockname())
    listener.listen()
    return refused, [attempt(client.connect, listener.getsockname()) for _ in range(2)]


def probe_connect_without_waiting():
    def seen(listens):
        listener = bound()
        if listens:
            listener.listen()
        client = socket.socket(type=SOCK_STREAM | socket.SOCK_NONBLOCK)
        began = client.connect_ex(listener.getsockname())
        wait_for(client, select.POLLOUT)
        return began, [client.getsockopt(SOL_SOCKET, socket.SO_ERROR) for _ in range(2)]

    return seen(True), seen(False)


def probe_closing_with_unread_data():
    a, b = tcp_pair()
    b.send(b"last")
    a.send(b"x")
    wait_for(b)
    b.close()
    wait_for(a, select.POLLHUP)
    return [attempt(a.recv, 9) for _ in range(3)], attempt(a.send, b"x")


def probe_closing_without_lingering():
    a, b = tcp_pair()
    b.setsockopt(SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    b.close()
    wait_for(a, select.POLLHUP)
    return [attempt(a.send, b"x") for _ in range(2)], attempt(a.getpeername)


def probe_writing_to_a_closed_peer():
    a, b = tcp_pair()
    b.close()
    first = a.recv(1), a.send(b"x")
    wait_for(a, select.POLLHUP)
    return first, attempt(a.send, b"x"), attempt(a.recv, 1)


def probe_shutdown():
    a, b = tcp_pair()
    a.shutdown(socket.SHUT_WR)
    listener = socket.create_server((V4, 0))
    later(listener.shutdown, socket.SHUT_RDWR)
    return (
        (b.recv(1), b.send(b"x"), a.recv(1), attempt(a.send, b"x")),
        attempt(listener.accept),
        attempt(socket.socket().shutdown, socket.SHUT_RDWR),
    )


def probe_options():
    listener = socket.create_server((V4, 0))
    listener.setsockopt(IPPROTO_TCP, socket.TCP_NODELAY, 7)
    listener.setsockopt(SOL_SOCKET, socket.SO_RCVBUF, 30_000)
    client = socket.socket()
    client.connect(listener.getsockname())
    accepted = listener.accept()[0]
    asked = [
        (IPPROTO_TCP, socket.TCP_NODELAY),
        (SOL_SOCKET, socket.SO_RCVBUF),
        (SOL_SOCKET, socket.SO_ACCEPTCONN),
        (SOL_SOCKET, socket.SO_KEEPALIVE),
        (IPPROTO_TCP, 999),
    ]
    return (
        [attempt(some.getsockopt, *option) for some in (listener, accepted) for option in asked],
        attempt(client.setsockopt, IPPROTO_TCP, socket.TCP_KEEPIDLE, -1),
        client.getsockopt(IPPROTO_TCP, socket.TCP_INFO, 1),
        client.sendto(b"x", (V4, 9)),
    )


def probe_udp():
    def seen(host):
        a = bound((host, 0), SOCK_DGRAM)
        b = socket.socket(a.family, SOCK_DGRAM)
        for data in (b"first", b"", b"truncated", bytes(60_000)):
            b.sendto(data, a.getsockname())
        wait_for(a)
        waiting = fcntl.ioctl(a, termios.FIONREAD, bytes(4))
        peeked = a.recv(2, socket.MSG_PEEK)
        data, sender = a.recvfrom(99)
        rest = a.recv(9), a.recvmsg(4)[:3], len(a.recv(70_000))
        empty = attempt(a.recv, 9, socket.MSG_DONTWAIT), select.select([a], [], [], 0)[0]
        later(a.sendto, b"back", sender)
        errors = attempt(b.sendto, bytes(66_000), sender), attempt(b.send, b"x")
        return waiting, peeked, data, sender[0], rest, empty, b.recv(9), errors

    return seen(V4), seen("::1")


def probe_udp_with_a_peer():
    a, b, stranger = (bound(kind=SOCK_DGRAM) for _ in range(3))
    a.connect(b.getsockname())
    stranger.sendto(b"stranger", a.getsockname())
    b.sendto(b"peer", a.getsockname())
    first = a.recv(9)
    b.close()
    a.send(b"x")
    unbound = socket.socket(type=SOCK_DGRAM)
    unbound.connect(a.getsockname())
    return first, attempt(a.recv, 9), a.send(b"x"), unbound.getsockname()[0]


def probe_control_messages_of_udp():
    def seen(host, level, options, sent):
        a, b = (bound((host, 0), SOCK_DGRAM) for _ in range(2))
        for option in options:
            a.setsockopt(level, option, 1)
        control = [(level, kind, struct.pack("i", 4)) for kind in sent]
        for _ in range(2):
            b.sendmsg([b"x"], control, 0, a.getsockname())
        return a.recvmsg(1, 200)[:3], a.recvmsg(1, 8)[:3]

    v6 = [socket.IPV6_RECVPKTINFO, socket.IPV6_RECVHOPLIMIT, socket.IPV6_RECVTCLASS]
    # IP_PKTINFO and IP_RECVTTL
    v4 = [8, 12, socket.IP_RECVTOS]
    return (
        seen(V4, socket.IPPROTO_IP, v4, [socket.IP_TOS, socket.IP_TTL]),
        seen("::1", socket.IPPROTO_IPV6, v6, [socket.IPV6_HOPLIMIT]),
    )


def probe_udp_drops_what_has_no_room():
    a, b = (bound(kind=SOCK_DGRAM) for _ in range(2))
    a.setsockopt(SOL_SOCKET, socket.SO_RCVBUF, 50_000)
    for _ in range(1000):
        b.sendto(bytes(1000), a.getsockname())
    kept = list(iter(lambda: attempt(a.recv, 1000, socket.MSG_DONTWAIT), "EAGAIN"))
    return 20 < len(kept) < 100


def probe_several_datagrams_in_one_call():
    a, b = (bound(kind=SOCK_DGRAM) for _ in range(2))
    b.connect(a.getsockname())

    def call(name, file, texts, *more):
        buffers = [ctypes.create_string_buffer(text, len(text)) for text in texts]
        parts = [(ctypes.c_size_t * 2)(ctypes.addressof(one), len(one)) for one in buffers]
        words = [word for part in parts for word in (0, 0, ctypes.addressof(part), 1, 0, 0, 0, 0)]
        messages = (ctypes.c_size_t * len(words))(*words)
        result = c_call(name, file.fileno(), messages, len(texts), socket.MSG_DONTWAIT, *more)
        return result, messages[7::8], [one.raw for one in buffers]

    return call("sendmmsg", b, [b"a", b"bc"]), call("recvmmsg", a, [b"..."] * 3, None)


def probe_unix_sockets_in_files():
    def seen(folder):
        path = os.path.join(folder, "socket")
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(path)
        listener.listen(0)
        first, second = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
        first.connect(path)
        later(listener.accept)
        return second.connect(path), second.getpeername() == path

    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        return seen(folder)


def probe_interfaces():
    first = ctypes.c_void_p()
    listed = c_call("getifaddrs", ctypes.byref(first))
    found = set()
    at = first.value
    while at:
        at, name, _, address = (ctypes.c_size_t * 4).from_address(at)
        if address and ctypes.string_at(name) == b"lo":
            found.add(ctypes.string_at(address, 8))
    request = struct.pack("40s", b"lo")
    any_socket = socket.socket(type=SOCK_DGRAM)
    # SIOCGIFFLAGS, SIOCGIFADDR, SIOCGIFNETMASK and SIOCGIFMTU
    facts = [
        fcntl.ioctl(any_socket, code, request)[16:24] for code in (0x8913, 0x8915, 0x891B, 0x8921)
    ]
    with open("/proc/net/if_inet6") as lines:
        v6 = [line for line in lines if line.endswith(" lo\n")]
    return listed, sorted(found), facts, v6, socket.if_nameindex()[0], socket.if_indextoname(1)


def probe_count_of_sent_segments():
    def count():
        with open("/proc/net/netstat") as lines:
            names, values = [line.split() for line in lines if line.startswith("TcpExt:")]
        return int(values[names.index("TCPOrigDataSent")])

    a, b = tcp_pair(AF_INET, V4)
    before = count()
    a.send(b"x")
    return b.recv(1), count() > before


def probe_counts_of_failed_connections_and_sent_datagrams():
    def count(table, name):
        with open("/proc/net/snmp") as lines:
            names, values = [line.split() for line in lines if line.startswith(table)]
        return int(values[names.index(name)])

    failed, sent = count("Tcp:", "AttemptFails"), count("Udp:", "OutDatagrams")
    not_listening, receiver = bound(), bound(kind=SOCK_DGRAM)
    attempt(socket.socket().connect, not_listening.getsockname())
    receiver.sendto(b"x", receiver.getsockname())
    return count("Tcp:", "AttemptFails") > failed, count("Udp:", "OutDatagrams") > sent
