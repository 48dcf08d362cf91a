//! The setup parameters of a simulated cluster.

use server::replica::CompactionConfig;

use super::options::FaultIntensity;
use super::streams::rng_stream;
use systems::setup::{Setup, SetupSpec, parameters};

/// A parameter value that stands for no limit.
const NONE: u64 = 1_000_000_000;

parameters! {
    pub(crate),
    NODES, "nodes", "voters at first", [3, 5, 5], [];
    MEMBERS_CHANGE, "members-change", "do members come and go? (0 or 1)", [0, 1], [];
    LOST_DISKS, "lost-disks", "voters that lose their disk and are replaced", [0], [1];
    DAMAGE, "damage", "are files damaged, and writes torn? (0; 1: of one node at a time; 2: of several too)", [0], [1, 2];
    GROUPS, "groups", "groups at first", [1], [2, 3];
    ADDED_GROUPS, "added-groups", "groups that are added while clients write", [0], [1, 2];
    VISITORS, "visitors", "clients a second that write once in a session of their own and vanish", [0], [20, 100, 250];
    VALUE_BYTES, "value-bytes", "bytes of each value, at least", [0], [200, 2_000];
    SEND_MS, "send-ms", "time that it takes to send a snapshot, at least", [0], [200, 500];
    #[per_node] SESSIONS, "sessions", "sessions that are remembered", [10_000], [20, 40, 100];
    #[per_node] TICK_MS, "tick-ms", "time between ticks", [10], [5, 20];
    #[per_node] PENDING, "pending", "writes and reads that may wait", [64], [4];
    #[per_node] SNAPSHOT_ENTRIES, "snapshot-entries", "entries between snapshots", [20, 50, 200], [20, 50, 200];
    #[per_node] SNAPSHOT_BYTES, "snapshot-bytes", "bytes of entries between snapshots", [3_000, NONE], [3_000, NONE];
    #[per_node] LOG_MEMORY, "log-memory", "bytes of a group's log that stay in memory", [NONE], [0, 2_000];
    #[per_node] TAIL, "tail", "entries that stay in the log behind a snapshot", [0, 5, 30], [0, 5, 30];
}

/// The settings of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NodeSettings {
    /// Time between ticks (microseconds).
    pub(super) tick: u64,
    pub(super) sessions_max: usize,
    pub(super) pending_max: usize,
    pub(super) compaction: CompactionConfig,
    /// Bytes of each log that stay in memory.
    pub(super) log_memory: u64,
}

/// Draws a setup with which a correct store can work.
pub(super) fn draw(seed: u64, spec: &SetupSpec, faults: FaultIntensity) -> Setup {
    let mut setup = Setup::draw(PARAMETERS, spec, |name| rng_stream(seed, name));
    if faults == FaultIntensity::None {
        setup.set(&MEMBERS_CHANGE, 0);
        setup.set(&LOST_DISKS, 0);
        setup.set(&DAMAGE, 0);
    }
    if setup.get(&LOST_DISKS) > 0 {
        // A membership change could leave a group too small to lose one of its disks.
        setup.set(&MEMBERS_CHANGE, 0);
        // One node at a time may lose data.
        setup.set(&DAMAGE, 0);
    }
    if setup.get(&SEND_MS) > 0 || setup.get(&VISITORS) > 0 {
        // The log must have room for everything that is written while a snapshot is in flight.
        setup.set(&SNAPSHOT_BYTES, NONE);
    }
    setup
}

/// The settings of a node (from 0) that was started `starts` times before.
pub(super) fn settings(setup: &Setup, node: usize, starts: u64) -> NodeSettings {
    let value = |parameter| setup.of_node(parameter, node, starts);
    NodeSettings {
        tick: value(&TICK_MS) * 1_000,
        sessions_max: value(&SESSIONS) as usize,
        pending_max: value(&PENDING) as usize,
        compaction: CompactionConfig {
            snapshot_entries: value(&SNAPSHOT_ENTRIES),
            snapshot_bytes: value(&SNAPSHOT_BYTES),
            tail_entries: value(&TAIL),
            log_bytes_max: 16 << 20,
        },
        log_memory: value(&LOG_MEMORY),
    }
}
