//! Threads that wait by polling let other threads run, and time pass.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::io::{Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};

/// Without pauses a thread would poll half a million times in this time.
const WAIT: Duration = Duration::from_millis(500);
const POLLS_MAX: u32 = 250_000;

/// Polls for a byte that another thread writes later. The loop does not read the clock, which would yield.
fn wait_by(name: &str, has_arrived: impl Fn(&UnixStream, &Epoll) -> bool) {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    reader.set_nonblocking(true).unwrap();
    let epoll = Epoll::new(EpollCreateFlags::empty()).unwrap();
    epoll.add(&reader, EpollEvent::new(EpollFlags::EPOLLIN, 0)).unwrap();
    let began = Instant::now();
    let other = thread::spawn(move || {
        thread::sleep(WAIT);
        writer.write_all(b"x").unwrap();
    });
    let polls = (0..POLLS_MAX).find(|_| has_arrived(&reader, &epoll));
    let waited = began.elapsed();
    println!("{name}: {polls:?} polls in {waited:?}");
    assert!(polls.is_some(), "{name} keeps time from passing");
    assert!((WAIT..WAIT + Duration::from_millis(5)).contains(&waited));
    other.join().unwrap();
}

pub(crate) fn polling() {
    let has_event =
        |epoll: &Epoll, timeout: u8| epoll.wait(&mut [EpollEvent::empty()], timeout) == Ok(1);
    wait_by("epoll_wait", |_, epoll| has_event(epoll, 0));
    // The tracer patches the instruction during these calls.
    wait_by("epoll_wait that blocks", |_, epoll| has_event(epoll, 10));
    let rounds = std::cell::Cell::new(0);
    wait_by("poll and other work", |reader, _| {
        assert!(rounds.replace(rounds.get() + 1) < 10_000 && std::fs::metadata("/").is_ok());
        poll(&mut [PollFd::new(reader.as_fd(), PollFlags::POLLIN)], 0_u8) == Ok(1)
    });
    wait_by("patched epoll_wait", |_, epoll| has_event(epoll, 0));
    wait_by("epoll_wait and sched_yield", |_, epoll| {
        thread::yield_now();
        has_event(epoll, 0)
    });
    wait_by("epoll_pwait with a mask", |_, epoll| {
        // SAFETY: zero is valid for both structures, and the kernel writes at most one event.
        unsafe {
            libc::epoll_pwait(
                epoll.0.as_raw_fd(),
                &mut std::mem::zeroed(),
                1,
                0,
                &std::mem::zeroed(),
            ) == 1
        }
    });
    wait_by("poll", |reader, _| {
        poll(&mut [PollFd::new(reader.as_fd(), PollFlags::POLLIN)], 0_u8) == Ok(1)
    });
    wait_by("read", |mut reader, _| reader.read(&mut [0]).is_ok());
}

/// A thread whose polls find input is not slowed down.
pub(crate) fn polling_with_input() {
    const BYTES: usize = 2_000;
    let (mut reader, mut writer) = UnixStream::pair().unwrap();
    writer.write_all(&[0; 2 * BYTES]).unwrap();
    let began = Instant::now();
    for _ in 0..BYTES {
        reader.read_exact(&mut [0]).unwrap();
    }
    for _ in 0..BYTES {
        assert_eq!(poll(&mut [PollFd::new(reader.as_fd(), PollFlags::POLLIN)], 0_u8), Ok(1));
        reader.read_exact(&mut [0]).unwrap();
    }
    assert!(began.elapsed() < Duration::from_millis(10), "{:?}", began.elapsed());
}
