"""Writes, syncs, links and Linux AIO. The results of O_DIRECT are those of ext4 and XFS."""

import ctypes
import errno
import fcntl
import mmap
import os
import socket
import stat
import struct
import time
from pathlib import Path

from common import attempt, c_call, later, wait_for

IO_SETUP, IO_DESTROY, IO_GETEVENTS, IO_SUBMIT, IO_CANCEL = range(206, 211)
IO_PGETEVENTS = 333
READ, WRITE, FSYNC, FDATASYNC = range(4)
READV, WRITEV = 7, 8
PAGE = 4096


def new_file(flags: int = 0, name: str = "file") -> int:
    return os.open(name, os.O_RDWR | os.O_CREAT | flags)


def content(name: str = "file") -> bytes:
    return Path(name).read_bytes()


def address(memory: mmap.mmap) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(memory))


def memory_with(data: bytes) -> mmap.mmap:
    memory = mmap.mmap(-1, 2 * PAGE)
    memory.write(data)
    return memory


def call(number: int, *arguments: int) -> object:
    return c_call("syscall", number, *map(ctypes.c_long, arguments))


class Aio:
    """A context, with memory for requests and events."""

    def __init__(self) -> None:
        self.memory = memory_with(b"")
        self.base = address(self.memory)
        assert call(IO_SETUP, 4, self.base) == 0
        self.handle: int = struct.unpack_from("Q", self.memory)[0]
        self.requests = 0

    def request(
        self,
        operation: int,
        file: int,
        place: tuple[int, int, int] = (0, 0, 0),
        flags: int = 0,
        eventfd: int = 0,
    ) -> int:
        """Returns the address of a new request. `place` is its buffer, length and offset."""
        self.requests += 1
        fields = (self.requests, 0, flags, operation, 0, file, *place, 0, eventfd > 0, eventfd)
        struct.pack_into("QIIHhIQQqQII", self.memory, 64 * self.requests, *fields)
        return self.base + 64 * self.requests

    def submit(self, *requests: int) -> object:
        struct.pack_into(f"{len(requests)}Q", self.memory, 0, *requests)
        return call(IO_SUBMIT, self.handle, len(requests), self.base)

    def events(self, least: int, milliseconds: int = 30_000, number: int = IO_GETEVENTS) -> object:
        seconds, rest = divmod(milliseconds, 1000)
        struct.pack_into("qq", self.memory, PAGE - 16, seconds, rest * 1_000_000)
        events = self.base + PAGE
        count = call(number, self.handle, least, 8, events, events - 16, 0)
        if not isinstance(count, int):
            return count
        found = struct.iter_unpack("QQqq", self.memory[PAGE : PAGE + 32 * count])
        return sorted(
            (data, request - self.base, errno.errorcode.get(-result, result))
            for data, request, result, _ in found
        )


def probe_aio_reads_and_writes() -> object:
    aio, file, data = Aio(), new_file(), memory_with(b"abcdef")
    parts = memory_with(struct.pack("4Q", address(data) + 4, 2, address(data), 1))
    seen = [
        aio.submit(
            aio.request(WRITE, file, (address(data), 6, 2), os.RWF_DSYNC),
            aio.request(WRITEV, file, (address(parts), 2, 0), os.RWF_APPEND),
        ),
        aio.events(2),
        content(),
        aio.submit(aio.request(READ, file, (address(data), 100, 9))),
        aio.events(1, number=IO_PGETEVENTS),
        data[:6],
        aio.submit(aio.request(READV, file, (address(parts), 2, 2))),
        aio.events(1),
        data[:6],
    ]
    return seen, os.lseek(file, 0, os.SEEK_CUR)


def probe_aio_notifies_an_eventfd() -> object:
    aio, file, eventfd = Aio(), new_file(), os.eventfd(0)
    seen = []
    for operation in FSYNC, FDATASYNC:
        seen.append(aio.submit(aio.request(operation, file, eventfd=eventfd)))
        wait_for(eventfd)
        seen += [os.eventfd_read(eventfd), aio.events(0, 0)]
    return seen


def probe_aio_waits() -> object:
    aio, file = Aio(), new_file()
    nothing = aio.events(1, 20), aio.events(0)
    later(aio.submit, aio.request(FSYNC, file))
    event = aio.events(1)
    aio.submit(aio.request(FSYNC, file))
    return nothing, event, call(IO_DESTROY, aio.handle), aio.events(0)


def probe_aio_destroy_ends_a_wait() -> object:
    aio, began = Aio(), time.monotonic()
    later(call, IO_DESTROY, aio.handle)
    return aio.events(1), time.monotonic() - began < 20


def probe_aio_errors() -> object:
    aio, file, data = Aio(), new_file(), memory_with(b"")
    place = (address(data), 1, 0)
    good = aio.request(WRITE, file, place)
    return [
        call(IO_SETUP, 0, address(data)),
        call(IO_SETUP, 1, aio.base),
        call(IO_DESTROY, 0),
        aio.submit(aio.request(WRITE, 99, place)),
        aio.submit(aio.request(WRITE, os.open("file", os.O_RDONLY), place)),
        aio.submit(aio.request(77, file, place)),
        aio.submit(aio.request(FSYNC, file, place)),
        aio.submit(aio.request(WRITE, file, place, 1 << 30)),
        aio.submit(aio.request(WRITE, file, (address(data), 1, -2))),
        aio.submit(aio.request(WRITE, file, place, eventfd=file)),
        aio.submit(good, aio.request(WRITE, 99, place)),
        aio.events(9),
        aio.events(1),
        call(IO_CANCEL, aio.handle, good, address(data)),
    ]


def probe_direct_io() -> object:
    aio, file, data = Aio(), new_file(), memory_with(b"a" * 2 * PAGE)
    fcntl.fcntl(os.dup(file), fcntl.F_SETFL, os.O_DIRECT)
    view = memoryview(data)
    return [
        attempt(os.write, file, view),
        attempt(os.pwrite, file, view[:100], 0),
        attempt(os.pwrite, file, view[:PAGE], 100),
        attempt(os.pwrite, file, view[1 : PAGE + 1], 0),
        attempt(os.preadv, file, [view[:100]], 0),
        attempt(os.preadv, file, [view[:PAGE]], PAGE),
        aio.submit(aio.request(WRITE, file, (address(data), PAGE, 0), os.RWF_DSYNC)),
        aio.submit(aio.request(WRITE, file, (address(data), 100, 0))),
        aio.events(2),
    ]


def probe_synchronous_writes() -> object:
    file = new_file(os.O_DSYNC)
    return [
        os.write(file, b"abc"),
        os.writev(os.dup(file), [b"d", b"", b"ef"]),
        os.pwrite(file, b"B", 1),
        os.pwritev(file, [b"g"], 0, os.RWF_APPEND | os.RWF_SYNC),
        os.lseek(file, 0, os.SEEK_CUR),
        os.pwrite(new_file(os.O_SYNC | os.O_APPEND), b"h", 0),
        os.write(file, b""),
        attempt(os.pwrite, file, b"x", -2),
        attempt(os.pwritev, file, [b"x"], 0, 1 << 30),
        attempt(os.write, os.open("file", os.O_RDONLY | os.O_DSYNC), b"x"),
        content(),
    ]


def probe_syncs() -> object:
    file = new_file()
    os.ftruncate(file, PAGE)
    mapping = mmap.mmap(file, PAGE)
    mapping[:2] = b"ab"
    os.pwrite(file, b"B", 1)
    start = ctypes.c_long(address(mapping))
    return [
        c_call("msync", start, PAGE, 4),
        c_call("msync", start, PAGE, 5),
        c_call("msync", ctypes.c_long(start.value + 1), PAGE, 4),
        attempt(os.fsync, os.pipe()[0]),
        attempt(os.fsync, 99),
        attempt(os.fsync, os.open(".", os.O_RDONLY)),
        attempt(os.fsync, os.open(".", os.O_PATH)),
        mapping[:3],
    ]


def probe_links() -> object:
    os.mkdir("folder")
    os.symlink("folder", "link")
    os.symlink("link/target", "dangling")
    Path("dangling").write_bytes(b"text")
    os.truncate("dangling", 3)
    os.rename("dangling", "moved")
    temporary = os.open(".", os.O_TMPFILE | os.O_WRONLY)
    os.write(temporary, b"linked")
    here = os.open(".", os.O_RDONLY)
    os.link(f"/proc/self/fd/{temporary}", "file", dst_dir_fd=here, follow_symlinks=True)
    return [
        content("folder/target"),
        os.readlink("moved"),
        attempt(os.symlink, "a", "moved"),
        attempt(os.link, "missing", "other"),
        attempt(os.rmdir, "link"),
        attempt(os.unlink, "link"),
        content(),
        sorted(os.listdir(".")),
    ]


def probe_special_files() -> object:
    os.mkfifo("fifo")
    fifo = os.open("fifo", os.O_RDWR)
    os.write(fifo, b"text")
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind("socket")
        server.listen()
        client.connect("socket")
        return os.read(fifo, 9), stat.S_ISSOCK(os.stat("socket").st_mode)


def probe_copies() -> object:
    source, target = new_file(name="source"), new_file()
    os.write(source, b"abcdef")
    copied = os.sendfile(target, source, 2, 100), os.copy_file_range(source, target, 2, 0, 5)
    reader, writer = os.pipe()
    later(os.write, writer, b"pipe")
    return copied, os.splice(reader, target, 100, offset_dst=9), content()
