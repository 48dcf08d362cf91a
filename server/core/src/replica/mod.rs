//! One replica of one group: a deterministic state machine without IO.
//!
//! ```text
//! step(Input)  ──> consensus engine, pending proposals, pending reads, members, leases, snapshots
//! take_effects ──> messages to send, writes to persist, entries to apply, reads to serve, replies
//! ```
//!
//! The driver performs the effects and reports their completion as inputs. Time enters only as
//! [`Input::Tick`], and randomness only as a seed: the same inputs give the same effects, byte for
//! byte. The same code runs in the server, in the simulator and under the model checker.
//!
//! Rules for a driver:
//! - send `messages` in any order; they may be lost or repeated;
//! - send each of `snapshots` with its files, and report the result with [`Input::SnapshotSent`];
//! - write `persist` in order, and report each batch with [`Input::Persisted`] once it is durable
//!   (if `must_sync` is set) or written (if not);
//! - apply `committed` in order, and report it with [`Input::Applied`]; then install the snapshot
//!   in `install`, and report it with [`Input::Installed`] once it is durable;
//! - answer `reads` from a state that has applied everything up to then;
//! - if `take_snapshot` is set, take a snapshot, keep the newest two, and report it once it is
//!   durable;
//! - call `take_effects` after each batch of `step`s.
//!
//! A driver may limit the size of all its replicas' logs; see `log_budget.rs`.

mod change;
mod config;
mod core;
mod effects;
mod health;
mod input;
mod leader_decisions;
mod lease_requests;
mod leases;
mod log_budget;
mod members;
mod plan;
mod proposals;
mod reads;
mod recovery;
mod repairs;
mod session_expiry;
mod snapshots;
mod status;
mod transfer;
mod versions;

pub use change::{MemberChange, MemberError, TransferError};
pub use config::{AppliedState, CompactionConfig, ReplicaConfig, ReplicaError};
pub use core::Replica;
pub use effects::{
    CommittedEntry, Effects, InstallSnapshot, Persist, Rejection, Reply, SendSnapshot,
};
pub use input::{AppliedEntry, Input};
pub use repairs::Repairs;
pub use status::{MemberProgress, MemberRole, MemberStatus, ReplicaStatus};

#[cfg(test)]
mod tests;
