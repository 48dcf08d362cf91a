"""Signals, timers, children, threads and locks."""

import ctypes
import fcntl
import mmap
import os
import select
import signal
import struct
import sys
import threading
import time
from signal import SIGALRM, SIGUSR1

from common import attempt, c_call, child, exit_code, later, libc, wait_for

Words = ctypes.c_long * 4
MILLISECOND = 1_000_000
BUFFER = ctypes.create_string_buffer(128)


def alarms(restarts):
    signal.signal(SIGALRM, lambda *_: None)
    signal.siginterrupt(SIGALRM, not restarts)
    signal.setitimer(signal.ITIMER_REAL, 0.02, 0.02)


def probe_restart():
    def seen(restarts):
        reader, writer = os.pipe()
        pid = child(lambda: time.sleep(0.3 if restarts else 20) or os.write(writer, b"x") - 1)
        alarms(restarts)
        results = c_call("read", reader, BUFFER, 1), c_call("poll", None, 0, 20_000)
        waited = c_call("waitpid", pid, None, 0)
        attempt(os.kill, pid, signal.SIGKILL)
        return results, waited == pid or waited

    return seen(True), seen(False)


def probe_time_left_of_a_sleep():
    alarms(True)
    left = Words()
    return c_call("nanosleep", Words(50, 0), left), 20 < left[0] < 50


def probe_ignored_signals_end_no_sleep():
    signal.signal(SIGUSR1, signal.SIG_IGN)
    child(lambda: time.sleep(0.02) or os.kill(os.getppid(), SIGUSR1))
    began = time.monotonic()
    return c_call("usleep", 300_000), time.monotonic() - began > 0.29


def probe_the_first_thread_gets_the_signal():
    signal.signal(SIGUSR1, lambda *_: None)
    later(time.sleep, 50, delay=0)
    later(lambda: [(os.kill(os.getpid(), SIGUSR1), time.sleep(0.5)) for _ in range(40)])
    return c_call("pause")


def probe_a_pending_signal_ends_a_call_that_unblocks_it():
    signal.signal(SIGUSR1, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_BLOCK, [SIGUSR1])
    none = ctypes.create_string_buffer(128)
    epoll = select.epoll()
    calls = [
        ("ppoll", None, 0, None, none),
        ("pselect", 0, None, None, None, None, none),
        ("epoll_pwait", epoll.fileno(), BUFFER, 1, -1, none),
        ("sigsuspend", none),
    ]
    return [os.kill(os.getpid(), SIGUSR1) or c_call(*call) for call in calls]


def probe_waiting_for_signals():
    signal.pthread_sigmask(signal.SIG_BLOCK, [SIGUSR1, signal.SIGCHLD])
    first = signal.sigtimedwait([SIGUSR1], 0.01), signal.sigtimedwait([SIGUSR1], 0)
    later(signal.pthread_kill, threading.get_ident(), SIGUSR1)
    second = signal.sigwait([SIGUSR1])
    child(lambda: 3)
    return first, second, signal.sigwaitinfo([signal.SIGCHLD]).si_status


def probe_signals_from_a_file():
    signal.pthread_sigmask(signal.SIG_BLOCK, [SIGALRM, signal.SIGCHLD])
    mask = Words(1 << SIGALRM - 1 | 1 << signal.SIGCHLD - 1)
    file = c_call("signalfd", -1, mask, 0)
    signal.setitimer(signal.ITIMER_REAL, 0.01)
    first = os.read(file, 128)[0]
    child(lambda: 0)
    return first, os.read(file, 128)[0]


def probe_alarm():
    signal.setitimer(signal.ITIMER_REAL, 100, 7)
    left, every = signal.getitimer(signal.ITIMER_REAL)
    return 50 < left <= 100, every, signal.alarm(0) > 50, signal.getitimer(signal.ITIMER_REAL)


def probe_timer_file():
    file = c_call("timerfd_create", time.CLOCK_MONOTONIC, 0)
    c_call("timerfd_settime", file, 0, Words(0, 10 * MILLISECOND, 0, 10 * MILLISECOND), None)
    time.sleep(0.05)
    ticks = struct.unpack("q", os.read(file, 8))[0]
    old, now = Words(), Words()
    c_call("timerfd_settime", file, 0, Words(0, 0, 100, 0), old)
    c_call("timerfd_gettime", file, now)
    return ticks >= 4, old[:2], 50 < now[2] < 100, select.select([file], [], [], 0)[0]


def probe_posix_timer():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGRTMIN])
    event = ctypes.create_string_buffer(struct.pack("qii", 77, signal.SIGRTMIN, 0), 64)
    timer = ctypes.c_void_p()
    c_call("timer_create", time.CLOCK_MONOTONIC, event, ctypes.byref(timer))
    c_call("timer_settime", timer, 0, Words(0, MILLISECOND, 0, MILLISECOND), None)
    time.sleep(0.05)
    c_call("sigwaitinfo", Words(1 << signal.SIGRTMIN - 1), BUFFER)
    number, _, code, _, _, _, value = struct.unpack_from("6iq", BUFFER)
    overruns = c_call("timer_getoverrun", timer)
    setting = Words()
    c_call("timer_gettime", timer, setting)
    deleted = [c_call("timer_delete", timer) for _ in range(2)]
    return number, code, value, overruns > 10, setting[:2], deleted


def probe_posix_timer_with_a_thread():
    reader, writer = os.pipe()
    notify = ctypes.CFUNCTYPE(None, ctypes.c_long)(lambda value: os.write(writer, bytes([value])))
    address = ctypes.cast(notify, ctypes.c_void_p).value
    event = ctypes.create_string_buffer(struct.pack("qiiQ", 42, 0, 2, address), 64)
    timer = ctypes.c_void_p()
    c_call("timer_create", time.CLOCK_REALTIME, event, ctypes.byref(timer))
    c_call(
        "timer_settime", timer, 1, Words(0, 0, *divmod(time.time_ns() + MILLISECOND, 10**9)), None
    )
    return os.read(reader, 1)


def probe_a_short_sleep_is_short():
    """Go's monitor thread sleeps for longer than it asks. Other programs must not."""

    def timed():
        began = time.monotonic()
        libc.syscall(35, Words(0, 20_000), None)
        return time.monotonic() - began

    return min(timed() for _ in range(100)) < 0.005


def probe_contended_locks():
    def seen(lock):
        with open("lock", "w") as file:
            reader, writer = os.pipe()

            def hold():
                own = os.open("lock", os.O_WRONLY)
                lock(own, fcntl.LOCK_EX)
                os.write(writer, b"held")
                time.sleep(0.1)
                os.write(writer, b"released")
                os._exit(0)

            child(hold)
            os.read(reader, 4)
            lock(file, fcntl.LOCK_EX)
            os.set_blocking(reader, False)
            return os.read(reader, 9)

    return seen(fcntl.lockf), seen(fcntl.flock)


def probe_a_signal_ends_the_wait_for_a_lock():
    first, second = (os.open("lock", os.O_CREAT) for _ in range(2))
    fcntl.flock(first, fcntl.LOCK_EX)
    alarms(False)
    return c_call("flock", second, fcntl.LOCK_EX)


def probe_named_pipe():
    path = f"/dev/shm/breakwater-probe-{os.getpid()}"
    os.mkfifo(path)
    try:
        pid = child(lambda: os.write(os.open(path, os.O_WRONLY), b"through"))
        return os.read(os.open(path, os.O_RDONLY), 9), exit_code(pid)
    finally:
        os.unlink(path)


def probe_semaphore():
    semaphore = c_call("semget", 0, 1, 0o600)
    up, down = (struct.pack("Hhh", 0, change, 0) for change in (1, -1))
    try:
        timed_out = c_call("semtimedop", semaphore, down, 1, Words(0, 20 * MILLISECOND))
        later(lambda: [c_call("semop", semaphore, up, 1) for _ in range(2)])
        waited = c_call("semop", semaphore, down, 1)
        return timed_out, waited, c_call("semtimedop", semaphore, down, 1, Words(30, 0))
    finally:
        c_call("semctl", semaphore, 0, 0)


def probe_robust_mutex():
    memory = mmap.mmap(-1, 4096)
    mutex = (ctypes.c_char * 64).from_buffer(memory)
    libc.pthread_mutexattr_init(BUFFER)
    libc.pthread_mutexattr_setpshared(BUFFER, 1)
    libc.pthread_mutexattr_setrobust(BUFFER, 1)
    libc.pthread_mutex_init(mutex, BUFFER)
    reader, writer = os.pipe()
    child(lambda: (libc.pthread_mutex_lock(mutex), os.write(writer, b"x"), time.sleep(0.1))[2])
    os.read(reader, 1)
    return libc.pthread_mutex_lock(mutex)


def probe_executing_with_threads():
    def execute():
        os.execv(sys.executable, [sys.executable, "-S", "-c", "raise SystemExit(7)"])

    from_first = child(lambda: (later(time.sleep, 50, delay=0), execute()))
    from_other = child(lambda: (later(execute), time.sleep(50)))
    return exit_code(from_first), exit_code(from_other)


def probe_executing_as_another_user():
    def execute():
        if os.getuid() == 0:
            os.setuid(65534)
        os.execv("/bin/sleep", ["sleep", "0.01"])

    return exit_code(child(execute)), os.sched_getscheduler(0) == os.SCHED_BATCH


def probe_children():
    sleeper = child(lambda: time.sleep(50))
    file = os.pidfd_open(sleeper)
    later(signal.pidfd_send_signal, file, signal.SIGKILL)
    wait_for(file)
    killed_again = attempt(os.kill, sleeper, signal.SIGKILL)
    terminated = child(lambda: (later(time.sleep, 50, delay=0), time.sleep(50)))
    later(os.kill, terminated, signal.SIGTERM)
    spawned = os.posix_spawn("/bin/sh", ["sh", "-c", "exit 5"], {})
    codes = [exit_code(pid) for pid in (sleeper, terminated, spawned)]
    return killed_again, codes, attempt(os.wait)
