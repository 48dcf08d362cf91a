//! A small replicated key-value store on [OmniPaxos](https://omnipaxos.com) and RocksDB.
//!
//! It is an example, and a system that the harness tests beside the store. It speaks a part of the
//! same API: get, put, delete and compare-and-set of single keys.
//!
//! ```text
//! api (gRPC) ──Input──> replica (one thread) ──append──> omnipaxos ──> storage (RocksDB)
//!     ^                     │      ^    └── messages ──> peers ──> other nodes
//!     └────── answer ───────┘      └────── messages ─────┘
//!                table <── decided commands
//! ```
//!
//! 1. The API turns a request into a [`table::Command`] and waits for its answer.
//! 2. The replica appends it to the replicated log. If another node leads, OmniPaxos forwards it.
//! 3. When the command is decided, every node applies it to its table. The node that was asked
//!    answers.
//!
//! Reads are commands too, which makes them linearizable.
//!
//! Invariants:
//! - No message leaves before everything that was written before is on disk. A node therefore never
//!   breaks a promise and never loses an entry that it accepted.
//! - The table depends on the decided commands alone.
//! - A request is answered only after its command was applied. Without an answer, it may have had an
//!   effect or have one later.
//! - A node that lost its data takes part again only as a new member, after an operator removed it
//!   and added it.
//!
//! Limits: the table must fit into memory, and a snapshot into one message. All nodes that may become
//! members are named at the start, and all must be there when the cluster starts for the first time.

mod api;
mod members;
mod node;
mod peers;
mod replica;
mod storage;
mod table;

pub use node::{NodeArgs, NodeError, exit, run};

/// A random number that is unique across processes.
fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(std::process::id())
}
