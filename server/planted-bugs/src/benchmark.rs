//! The bugs that are modelled on published ones: a benchmark for searches.
//!
//! With `--bug observe` all of them are off, and each writes a line to the node's standard error
//! where it would have changed what happens. One search then serves for all bugs: only the runs with
//! a bug's line are repeated with that bug. The method is that of Magma (Hazimeh et al., 2020).
//!
//! With one of these bugs on, a node writes the same lines and makes the same system calls until
//! that bug acts. So a simulated run follows the course that it had with `observe`, if both names are
//! [`padded`].

use crate::Bug;

/// The value of `--bug` with which no bug acts, but each logs where it would.
pub const OBSERVE: &str = "observe";

/// Prefix of the log line that says that a bug would act. The bug's name follows; a process writes it once per bug.
pub const WOULD_ACT: &str = "planted bug would act: ";

/// The length of a padded name.
const PADDED_LENGTH: usize = 32;

/// The name with dots behind it. Arguments of different lengths move the memory of a node, and with it
/// the course of a simulated run.
pub fn padded(name: &str) -> String {
    format!("{name:.<PADDED_LENGTH$}")
}

/// The name without its padding dots.
pub fn unpadded(name: &str) -> &str {
    name.trim_end_matches('.')
}

/// A bug of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BenchmarkBug {
    /// The name on the command line.
    pub name: &'static str,
    /// One sentence for `list bugs`.
    pub about: &'static str,
    /// Is it kept out of the tuning of searches?
    pub is_held_out: bool,
}

impl BenchmarkBug {
    /// The bug of this name.
    pub fn from_name(name: &str) -> Option<BenchmarkBug> {
        BUGS.iter().copied().find(|bug| bug.name == name)
    }

    const fn of(bug: Bug) -> BenchmarkBug {
        BenchmarkBug::new(bug.name(), bug.about())
    }

    const fn new(name: &'static str, about: &'static str) -> BenchmarkBug {
        BenchmarkBug { name, about, is_held_out: false }
    }

    const fn held_out(name: &'static str, about: &'static str) -> BenchmarkBug {
        BenchmarkBug { name, about, is_held_out: true }
    }
}

/// Makes a constant of each bug, and the table of all.
macro_rules! benchmark {
    ($($constant:ident = $bug:expr;)*) => {
        $(pub(crate) const $constant: BenchmarkBug = $bug;)*

        /// The bugs of the benchmark. The first six are also variants of [`Bug`].
        pub const BUGS: &[BenchmarkBug] = &[$($constant),*];
    };
}

benchmark! {
    SNAPSHOT_UNREPORTED = BenchmarkBug::of(Bug::SnapshotUnreported);
    TRANSFER_STICKS = BenchmarkBug::of(Bug::TransferSticks);
    SHORT_LOG_REFUSED = BenchmarkBug::of(Bug::ShortLogRefused);
    POSITION_APART = BenchmarkBug::of(Bug::PositionApart);
    MAP_REWRITTEN = BenchmarkBug::of(Bug::MapRewritten);
    QUEUED_ENTRIES_KEPT = BenchmarkBug::of(Bug::QueuedEntriesKept);
    WATCH_SKIPS_SNAPSHOT = BenchmarkBug::new(
        "watch-skips-snapshot",
        "an open watch goes on without the changes that its node got in a snapshot",
    );
    LEASE_KEYS_DETACHED = BenchmarkBug::held_out(
        "lease-keys-detached",
        "keys that came in a snapshot are not deleted when their lease ends",
    );
    OLD_LEADER_REVOKES = BenchmarkBug::new(
        "old-leader-revokes",
        "a former leader makes its successor revoke the leases that expired by its own clock",
    );
    TXN_RETRIED_BLINDLY = BenchmarkBug::held_out(
        "txn-retried-blindly",
        "a transaction whose conditions failed is performed without them when it is retried",
    );
    RETRY_AFTER_ELECTION = BenchmarkBug::new(
        "retry-after-election",
        "a write that is retried in a later term is applied again",
    );
    READ_BEFORE_COMMIT = BenchmarkBug::held_out(
        "read-before-commit",
        "a new leader answers reads before it has committed an entry of its term",
    );
    TORN_END_REFUSED = BenchmarkBug::new(
        "torn-end-refused",
        "a node does not start if the last write of its log is torn",
    );
    LEFTOVER_SNAPSHOT = BenchmarkBug::held_out(
        "leftover-snapshot",
        "a node does not start beside the folder of a snapshot that it did not finish",
    );
    HANDOVER_NEVER_ENDS = BenchmarkBug::new(
        "handover-never-ends",
        "a leader whose successor did not take over refuses writes for the rest of its term",
    );
    OVERWRITTEN_ACKED = BenchmarkBug::held_out(
        "overwritten-acked",
        "a write is acknowledged when another leader's entry is applied at its index",
    );
    PEER_GIVEN_UP = BenchmarkBug::new(
        "peer-given-up",
        "a leader gives up a follower that was silent for 15 seconds",
    );
    JOINT_NOT_RESTORED = BenchmarkBug::held_out(
        "joint-not-restored",
        "a node crashes when it replays a log that ends in a joint configuration",
    );
}

/// The arguments of `--bug` that are no variants of [`Bug`], each with its sentence for `list bugs`.
/// Simulated nodes do not know them.
pub fn further_arguments() -> impl Iterator<Item = BenchmarkBug> {
    let about = "no defect: the bugs that are modelled on published ones log where they would act";
    let further = BUGS.iter().copied().filter(|bug| Bug::from_name(bug.name).is_none());
    further.chain([BenchmarkBug::new(OBSERVE, about)])
}
