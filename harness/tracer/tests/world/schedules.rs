//! A program with a race that shows only if a thread stalls at a call that does not block.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use tracer::requests::{self, NodeState, Request};

use crate::programs::start;

const ROUNDS: u32 = 2_000;

/// The main program of the node: two threads count without a lock, never at the same time.
pub(crate) fn racing() {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let count = |pause: u64| {
        let mut file = std::fs::File::create("/dev/null").unwrap();
        for _ in 0..ROUNDS {
            thread::sleep(Duration::from_micros(pause));
            let before = COUNT.load(Relaxed);
            file.write_all(b"counted").unwrap();
            COUNT.store(before + 1, Relaxed);
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| count(4_999));
        scope.spawn(|| count(7_919));
    });
    std::process::exit(i32::from(COUNT.load(Relaxed) < 2 * ROUNDS - 3));
}

pub(crate) fn races() {
    start(1, "racing");
    thread::sleep(Duration::from_secs(100));
    let state: NodeState = requests::send(&Request::State(1)).unwrap();
    assert_eq!(state, NodeState::Gone { status: Some(1) }, "updates were lost");
}
