"""Probes of random devices, the status of files, host names and the processor files."""

import os
import socket
import stat
import subprocess
import sys
import time

# Longer than a tick of the clock with which the kernel stamps files.
TICK = 0.03


def probe_random_devices_never_end() -> object:
    lengths = []
    for path in ("/dev/urandom", "/dev/random"):
        with open(path, "rb") as device:
            blocks = [device.read(100_000) for _ in range(12)]
        lengths.append((sum(map(len, blocks)), len(set(blocks))))
    return lengths


def probe_random_device_is_a_device() -> object:
    descriptor = os.open("/dev/urandom", os.O_RDONLY)
    opened, named = os.fstat(descriptor), os.stat("/dev/urandom")
    os.close(descriptor)
    return stat.S_ISCHR(opened.st_mode), opened.st_rdev, os.path.samestat(opened, named)


def probe_random_device_by_other_calls() -> object:
    descriptor = os.open("/dev/urandom", os.O_RDONLY)
    copy = os.dup(descriptor)
    parts = [bytearray(16), bytearray(16)]
    count = os.readv(copy, parts)
    blocks = [os.pread(descriptor, 16, 0), os.pread(descriptor, 16, 0), *map(bytes, parts)]
    child = subprocess.run(["head", "-c", "70000"], stdin=copy, capture_output=True, check=True)
    os.close(descriptor)
    os.close(copy)
    return count, len(set(blocks)), len(child.stdout)


def probe_link_counts() -> object:
    with open("first", "w") as file:
        counts = [os.stat("first").st_nlink]
        os.link("first", "second")
        counts.append(os.stat("second").st_nlink)
        os.unlink("first")
        os.unlink("second")
        counts.append(os.fstat(file.fileno()).st_nlink)
    return counts


def times_moved(path: str, before: os.stat_result) -> tuple[bool, bool]:
    after = os.stat(path)
    return after.st_mtime_ns > before.st_mtime_ns, after.st_ctime_ns > before.st_ctime_ns


def probe_times_of_a_file() -> object:
    descriptor = os.open("timed", os.O_RDWR | os.O_CREAT)
    moved = {"new": (abs(os.fstat(descriptor).st_mtime - time.time()) < 2, True)}
    for name, change in {
        "write": lambda: os.write(descriptor, b"text"),
        "pwrite": lambda: os.pwrite(descriptor, b"text", 9),
        "writev": lambda: os.writev(descriptor, [b"te", b"xt"]),
        "ftruncate": lambda: os.ftruncate(descriptor, 3),
        "truncate": lambda: os.truncate("timed", 2),
        "read": lambda: os.pread(descriptor, 1, 0),
        "chmod": lambda: os.chmod("timed", 0o600),
        "open to append": lambda: open("timed", "a").close(),
        "open to replace": lambda: open("timed", "w").close(),
    }.items():
        before = os.stat("timed")
        time.sleep(TICK)
        change()
        moved[name] = times_moved("timed", before)
    os.close(descriptor)
    return moved


def probe_times_of_a_folder() -> object:
    os.mkdir("folder")
    moved = {}
    for name, change in {
        "create": lambda: open("folder/file", "w").close(),
        "open again": lambda: open("folder/file", "w").close(),
        "link": lambda: os.link("folder/file", "folder/link"),
        "mkdir": lambda: os.mkdir("folder/inner"),
        "rename away": lambda: os.rename("folder/link", "folder/inner/link"),
        "unlink below": lambda: os.unlink("folder/inner/link"),
        "rmdir": lambda: os.rmdir("folder/inner"),
        "unlink": lambda: os.unlink("folder/file"),
    }.items():
        before = os.stat("folder")
        time.sleep(TICK)
        change()
        moved[name] = times_moved("folder", before)
    return moved


def probe_times_that_are_set() -> object:
    with open("dated", "w") as file:
        os.utime("dated", ns=(1_000_000_001, 2_000_000_002))
        by_path = os.stat("dated")
        os.utime(file.fileno(), (3, 4))
    os.rename("dated", "moved")
    subprocess.run(["touch", "-a", "-d", "@5", "moved"], check=True)
    shown = subprocess.run(["stat", "-c", "%X %Y", "moved"], capture_output=True, check=True)
    os.utime("moved")
    is_now = abs(os.stat("moved").st_mtime - time.time()) < 2
    return by_path.st_atime_ns, by_path.st_mtime_ns, shown.stdout.decode(), is_now


def probe_inode_numbers_agree() -> object:
    os.makedirs("listed/inner")
    open("listed/file", "w").close()
    with os.scandir("listed") as entries:
        listed = {entry.name: entry.inode() == os.lstat(entry.path).st_ino for entry in entries}
    # This program uses statx.
    shown = subprocess.run(["stat", "-c", "%d %i", "listed/file"], capture_output=True, check=True)
    status = os.stat("listed/file")
    return sorted(listed.items()), shown.stdout.decode() == f"{status.st_dev} {status.st_ino}\n"


def probe_compiled_library_stays_valid() -> object:
    command = [sys.executable, "-B", "-v", "-c", "import colorsys"]
    said = subprocess.run(command, capture_output=True, check=True, text=True).stderr
    return said.count("bytecode is stale")


def probe_localhost_resolves() -> object:
    return socket.gethostbyname("localhost")


def probe_processor_files_agree() -> object:
    with open("/proc/cpuinfo") as file:
        described = sum(line.startswith("processor") for line in file)
    with open("/proc/stat") as file:
        counted = sum(line.startswith("cpu") for line in file) - 1
    with open("/sys/devices/system/cpu/online") as file:
        ranges = [part.split("-") for part in file.read().split(",")]
    online = sum(int(part[-1]) - int(part[0]) + 1 for part in ranges)
    usable = os.sched_getaffinity(0)
    topology = "/sys/devices/system/cpu/cpu{}/topology/core_id"
    return (
        described == counted == online == os.cpu_count(),
        all(os.path.exists(topology.format(processor)) for processor in usable),
        os.path.exists("/sys/devices/system/cpu/possible"),
    )


def probe_status_of_a_process() -> object:
    with open("/proc/self/stat") as file:
        fields = file.read().rpartition(") ")[2].split()
    with open(f"/proc/{os.getpid()}/status") as file:
        status = {name: value.split() for name, _, value in (line.partition(":") for line in file)}
    return (
        int(fields[1]) == os.getppid(),
        int(status["Uid"][0]) == os.getuid(),
        int(status["Threads"][0]) == len(os.listdir("/proc/self/task")),
        os.path.exists("/proc/4194304/stat"),
    )
