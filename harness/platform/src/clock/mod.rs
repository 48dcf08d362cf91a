//! Wall clocks of nodes that can be set while the nodes run.
//!
//! ```text
//! harness ── set() ──> page (shared memory) <── read ── image, in place of the kernel's vDSO
//!                                                         ^ the node's clock_gettime, gettimeofday, time
//! stub ── at the node's exec: map page and image, point the auxiliary vector at the image ──┘
//! ```
//!
//! Only the wall clock moves (CLOCK_REALTIME and the clocks derived from it), as when NTP or an
//! administrator steps it. CLOCK_MONOTONIC, timers and timeouts do not move. Not affected: programs
//! that make the system call themselves, programs that the node executes later (unless a shell or
//! another launcher replaces itself with one), timestamps of
//! files, and waits until a wall-clock time. The page belongs to the node and not to its process,
//! so a restarted node gets it again. x86-64 only.

mod image;
pub(crate) mod inject;
mod launcher;
mod node_clocks;
mod page;
mod reach;
mod setting;

pub(crate) use node_clocks::{NodeClocks, try_clocks};
pub use setting::{ClockSetting, Strobe};

use super::PlatformError;
use crate::NodeId;

/// The wall clocks of the nodes.
pub trait Clocks: Send + Sync {
    /// Sets a node's clock, with effect at once; also for later starts of the node.
    ///
    /// # Errors
    /// Fails if there is no such node.
    fn set(&self, node: NodeId, setting: ClockSetting) -> Result<SetClock, PlatformError>;

    /// The latest setting of a node's clock; no deviation if it was never set. `None` if there is no such node.
    fn current(&self, node: NodeId) -> Option<SetClock>;

    /// Checks, without the node's help, that the node with this main process runs on the clock that
    /// is set here. Returns the evidence in words.
    ///
    /// # Errors
    /// Fails with the reason if it does not, or if the platform cannot tell.
    fn confirm(&self, _pid: i32) -> Result<String, String> {
        Err("the platform cannot tell which clock the node reads".to_owned())
    }

    /// Checks that no process of the node with this main process keeps the machine's clock, apart
    /// from helpers and short commands.
    ///
    /// # Errors
    /// Fails with the reason if the platform knows of one.
    fn check_reach(&self, _pid: i32) -> Result<(), String> {
        Ok(())
    }
}

/// A setting, with the time since which it is in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetClock {
    /// The setting.
    pub setting: ClockSetting,
    /// Real time at which it was made (nanoseconds since 1970).
    pub since: i64,
}

/// The wall clock of the harness, which no fault moves (nanoseconds since 1970).
pub fn real_time() -> i64 {
    let since_1970 = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since_1970.map_or(0, |time| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX))
}
