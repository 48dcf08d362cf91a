//! Runs the replicas of a node: the threads that perform their effects and feed them inputs.
//!
//! ```text
//! NodeHandle ──requests──> ┌───────┐            ┌─────────────┐  LogTask   ┌────────────┐
//! transport ──messages───> │ Inbox │ ─────────> │ core thread │ ─────────> │ log thread │
//!              ┌completions┤       │            │ (Replicas)  │ ─┐         └─────┬──────┘
//!              │           └───────┘            └──────┬──────┘  │ entries,      │
//!              │                              messages │         │ reads  ┌──────┴───────┐
//!              │                               PeerSender        └──────> │ apply thread │
//!              └───── Persisted, Applied ──────────────────────────────── └──────────────┘
//! ```
//!
//! A node hosts one replica of each of its groups. All groups share the threads, and each message
//! between the threads names its group. Each thread only waits for its queue and calls a step function; the in-process
//! simulation calls the same functions (`steps.rs`).
//!
//! Invariants:
//! - the core thread never waits for another thread: its queues to the log and apply threads have
//!   no limit of their own. If too much waits in them, the core takes only completions and ticks
//!   from the inbox, whose queues are limited;
//! - a completion is never refused: there are at most as many as there are tasks;
//! - all writes that wait for the log, of all groups, are written and synced together (group
//!   commit);
//! - a group without inputs costs only its ticks;
//! - no group starves another one: a turn takes a limited part of each group's queue;
//! - a panic or a storage error in any of the threads ends the process. A node that works only in
//!   part is worse than one that is down, and a disk that failed once is not used again.
//!
//! Four threads serve all groups, because on few cores a pool would take time from the network
//! threads. One log thread can sync for all groups at once, one apply thread keeps the order of
//! entries, and one further thread does slow work such as snapshots.

mod administration;
mod appends;
mod apply_thread;
mod changes;
mod core_thread;
mod critical_thread;
mod directory;
mod group;
mod hosted;
mod housekeeping;
mod idle;
mod inbox;
mod invariants;
mod log_budget;
mod log_thread;
mod memory;
mod messages;
mod node;
mod reclaimer;
mod repairs;
mod reply_to;
mod scrub;
mod scrub_repair;
mod snapshot_io;
mod space_keeper;
mod start;
mod steps;
mod storage_watch;
mod stores;
mod tasks;
mod ticker;

pub use administration::{Administer, Administered};
pub use core_thread::PeerSender;
pub use critical_thread::EXIT_STORAGE;
pub use directory::Leadership;
pub use group::GroupError;
pub(crate) use inbox::message_bytes;
pub use log_thread::Fsync;
pub use memory::Memory;
pub use messages::{Answered, Ask, KeptAlive, NodeError, ReadReply, WriteReply};
pub use node::{Node, NodeConfig, NodeHandle, StartError};
pub use reply_to::AnswerSink;
pub use snapshot_io::{OutgoingSnapshot, SnapshotCallback};
pub use start::Parts;
pub use steps::{Driver, StepError, Worker};
pub use tasks::Report;
#[cfg(feature = "rocksdb")]
pub(crate) use {node::OnDisk, scrub::ScrubbedDirectory};

#[cfg(test)]
mod start_tests;
#[cfg(test)]
mod tests;
