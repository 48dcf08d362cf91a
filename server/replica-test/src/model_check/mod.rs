//! The model-checked world: stateright explores every interleaving of a small cluster of the real
//! replica code, up to stated bounds.
//!
//! ```text
//! Action ──> Cluster (model state: nodes, network, clients, history)
//!               │ one node takes one input
//!               v
//!            Transitions: (node state, input) ──> (node state, outputs), remembered
//!               │ not seen before
//!               v
//!            LiveNode: replica + state machine + disk, replayed from the inputs of its process
//! ```
//!
//! The `RawNode` of raft-rs cannot be cloned. A node is a function of its disk at the start and the
//! inputs since then, so its state is stored as that list of inputs. It is replayed when the node
//! gets an input that is new in this state. Nodes with the same fingerprint count as the same
//! state.
//!
//! Reductions, and why they hide no violation:
//! - a lost message is a message that is never delivered, so losing one needs no action;
//! - a client's request arrives when it is invoked, and its answer when it is given. Longer
//!   intervals only allow more orders (Herlihy and Wing 1990), so a history that violates
//!   linearizability with them also violates it without;
//! - an operation that a node refuses at once leaves no trace.
//!
//! The [`Bounds`] limit timeouts, crashes, duplicates and operations, besides depth and number of
//! states. Committed entries are applied at once, so slow state machines are left to the simulated
//! world. Time is not modelled: timeouts may happen in any order.

mod check;
mod cluster;
mod command;
mod live_node;
mod model;
mod node_state;
mod prefix;
mod scope;
mod transitions;

pub use check::{Finding, Limits, ModelCheckReport, model_check};
pub use cluster::Cluster;
pub use command::ModelCheckCommand;
pub(crate) use command::write_model_check;
pub use model::{Action, Bounds, ClientOp, ModelOptions, SyncPolicy};
pub use prefix::Start;
pub use scope::{RESTART, SCOPES, Scope};
pub use transitions::Memory;
