//! The scopes of the explorations: a table of small clusters with their clients and bounds.

use planted_bugs::Bug;
use server::replica::CompactionConfig;

use super::model::{Bounds, ClientOp, ModelOptions, SyncPolicy};
use super::prefix::Start;
use super::transitions::Memory;

/// Coverage: a later leader than the first answered a read.
pub(crate) const READ_AFTER_LEADER_CHANGE: &str = "a read after a leader change";
/// Coverage: a read was answered from a state that came with a snapshot.
pub(crate) const READ_AFTER_INSTALL: &str = "a read after a snapshot was installed";
/// Coverage: a node crashed and started again.
pub const RESTART: &str = "a restart after a crash";

/// Coverage: a node switched to a snapshot, crashed before its log was reset, and started again.
pub(crate) const RESTART_AFTER_INSTALL: &str = "a restart between a switch and a reset";

/// Property: nodes with the same fingerprint behave alike.
pub(crate) const COMPLETE_FINGERPRINTS: &str = "complete fingerprints";

/// A named exploration.
#[derive(Debug, Clone, Copy)]
pub struct Scope {
    /// The name.
    pub name: &'static str,
    /// Description in a sentence.
    pub about: &'static str,
    /// Coverage properties that it must reach; without them it proves little.
    pub meets: &'static [&'static str],
    /// The model, with or without a bug.
    pub options: fn(Option<Bug>) -> ModelOptions,
}

/// All explorations of the subcommand.
pub const SCOPES: &[Scope] = &[
    Scope {
        name: "leader-change",
        about: "from the first leader through one election, a write and a read",
        meets: &[READ_AFTER_LEADER_CHANGE],
        options: leader_change,
    },
    Scope {
        name: "power-loss",
        about: "a write, one power loss and restart, an election and a read; syncs at any time",
        meets: &[READ_AFTER_LEADER_CHANGE, RESTART],
        options: power_loss,
    },
    Scope {
        name: "everything",
        about: "two leaders at once, duplicates, power loss, three operations, from five starts",
        meets: &[READ_AFTER_LEADER_CHANGE, RESTART],
        options: everything,
    },
    Scope {
        name: "snapshot",
        about: "a follower behind a compacted log is sent a snapshot, leads, and answers a read",
        meets: &[READ_AFTER_INSTALL],
        options: snapshot,
    },
    Scope {
        name: "snapshot-power-loss",
        about: "a snapshot, one power loss between any of its steps, duplicates; syncs at any time",
        meets: &[RESTART, RESTART_AFTER_INSTALL],
        options: snapshot_and_power_loss,
    },
];

fn leader_change(bug: Option<Bug>) -> ModelOptions {
    ModelOptions {
        nodes: 3,
        clients: vec![vec![ClientOp::Write(1)], vec![ClientOp::Read]],
        sync: SyncPolicy::AtOnce,
        compaction: CompactionConfig::NEVER,
        bounds: Bounds { timeouts: 2, crashes: 0, duplicates: 0 },
        starts: vec![Start::Elected],
        bug,
        memory: Memory::Trust,
    }
}

fn power_loss(bug: Option<Bug>) -> ModelOptions {
    ModelOptions {
        nodes: 3,
        clients: vec![vec![ClientOp::Write(1)], vec![ClientOp::Read]],
        sync: SyncPolicy::Anytime,
        compaction: CompactionConfig::NEVER,
        bounds: Bounds { timeouts: 2, crashes: 1, duplicates: 0 },
        starts: vec![Start::Elected, Start::Written, Start::Deposed],
        bug,
        memory: Memory::Trust,
    }
}

fn everything(bug: Option<Bug>) -> ModelOptions {
    ModelOptions {
        nodes: 3,
        clients: vec![vec![ClientOp::Write(1)], vec![ClientOp::Read, ClientOp::Read]],
        sync: SyncPolicy::AtOnce,
        compaction: CompactionConfig::NEVER,
        bounds: Bounds { timeouts: 3, crashes: 1, duplicates: 1 },
        starts: vec![
            Start::Fresh,
            Start::Elected,
            Start::Written,
            Start::Deposed,
            Start::DeposedWhileReading,
        ],
        bug,
        memory: Memory::Trust,
    }
}

/// Takes a snapshot after every entry, and keeps no older entries in the log.
const AT_EVERY_ENTRY: CompactionConfig =
    CompactionConfig { snapshot_entries: 1, tail_entries: 0, ..CompactionConfig::NEVER };

fn snapshot(bug: Option<Bug>) -> ModelOptions {
    ModelOptions {
        nodes: 3,
        // Two entries, because a follower that lacks only one would not need a snapshot.
        clients: vec![vec![ClientOp::Write(1), ClientOp::Write(2)], vec![ClientOp::Read]],
        sync: SyncPolicy::AtOnce,
        compaction: AT_EVERY_ENTRY,
        bounds: Bounds { timeouts: 2, crashes: 0, duplicates: 0 },
        starts: vec![Start::SendingSnapshot],
        bug,
        memory: Memory::Trust,
    }
}

fn snapshot_and_power_loss(bug: Option<Bug>) -> ModelOptions {
    ModelOptions {
        sync: SyncPolicy::Anytime,
        bounds: Bounds { timeouts: 1, crashes: 1, duplicates: 1 },
        ..snapshot(bug)
    }
}
