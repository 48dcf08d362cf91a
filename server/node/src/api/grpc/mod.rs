//! The gRPC API.
//!
//! ```text
//! request ──> limits ──> group of its keys ──> do I lead it? ──yes──> NodeHandle ──> reply
//!                                                │      ^                 │
//!                                                no     └─ not any more ──┘
//!                                                └──> forward to its leader, once per attempt
//! ```
//!
//! A node without a replica of the group sends the request to a member. If that member does not
//! lead, it names the leader (`leader_finder`). Sessions are opened in all groups (`session`), and
//! scans read all groups (`merged_scan`).
//!
//! A request is a gRPC call (`kv`, `router`) or one of many on a stream (`pipeline`). Both use the
//! operations in `operation`, and the decisions in `routing`. All requests that a node forwards to another one share a pipeline.
//!
//! Invariants:
//! - every error says whether the request may have had an effect ([`Refusal`]);
//! - a write is retried only if the last attempt had no effect for certain;
//! - a forwarded request is not forwarded again;
//! - a request is answered before its client's timeout, so that the client gets the reason.

mod admin;
mod admission;
mod answers;
mod backup;
mod deadline;
mod forward;
mod frozen_keys;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod kv;
mod large_requests;
mod merged_scan;
mod operation;
mod pipeline;
mod refusal;
mod reply_body;
mod revocable;
mod router;
mod routing;
mod session;
mod unread;
mod watch;

pub use admin::AdminService;
pub(crate) use backup::BackupService;
pub use kv::KvService;
pub(crate) use large_requests::LargeRequests;
pub use refusal::Refusal;
pub use router::{Api, ApiConfig};
pub use routing::{Attempt, PAUSE, RetryBudget, Router};
pub(crate) use unread::Unread;
