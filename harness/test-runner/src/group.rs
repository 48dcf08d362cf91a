//! Keeps real-time tests and CPU-heavy tests apart. On busy cores, a real run misses its timeouts
//! and gets another verdict.

use parking_lot::{Condvar, Mutex};

/// Only tests of the same group run at the same time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    RealTime,
    CpuHeavy,
}

/// The group whose turn it is, and the number of its tests that are running.
static RUNNING: Mutex<(Group, usize)> = Mutex::new((Group::RealTime, 0));
static TEST_ENDED: Condvar = Condvar::new();

/// Keeps tests of the other group from starting, until it is dropped.
pub(crate) struct Turn;

impl Group {
    /// Blocks until no test of the other group is running.
    pub(crate) fn wait_for_turn(self) -> Turn {
        let mut running = RUNNING.lock();
        TEST_ENDED.wait_while(&mut running, |&mut (group, count)| group != self && count > 0);
        *running = (self, running.1 + 1);
        Turn
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        RUNNING.lock().1 -= 1;
        TEST_ENDED.notify_all();
    }
}
