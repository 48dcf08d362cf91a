//! Invariants that must hold in every state of the cluster, whatever the faults.
//!
//! ```text
//! node's step ──> Invariants::observe_* ──> one file per invariant ──> InvariantViolation
//! ```
//!
//! | invariant | paper |
//! |---|---|
//! | election safety | Raft §5.2, Figure 3 |
//! | one vote a term | Raft §5.2, thesis §3.4 |
//! | log matching | Raft §5.3, Figure 3 |
//! | leader completeness | Raft §5.4.3, Figure 3 |
//! | state machine safety | Raft §5.4.3, Figure 3 |
//! | durable at acknowledgement | Raft §5.3, thesis §3.8 |
//! | equal states | Raft §7 |
//! | lease kept | Gray & Cheriton 1989 |
//! | session kept | the store's contract of sessions |
//! | watched whole | the store's contract of watches |
//! | monotonic | thesis §3.8 |
//!
//! The checks are incremental: each examines only the changes of a step, so that all can run after
//! every step. They see the internal state of all nodes at the same moment, which no client can.

mod durable_at_acknowledgement;
mod election_safety;
mod equal_states;
mod leader_completeness;
mod lease_kept;
mod log_matching;
mod monotonic;
mod one_vote_a_term;
mod session_kept;
mod state_machine_safety;
mod violation;
mod watch;
mod watched_whole;

pub(super) use lease_kept::LeaseKept;
pub(super) use session_kept::SessionKept;
pub use violation::InvariantViolation;
pub(super) use violation::Subject;
pub(super) use watch::{NodeView, Watch};
pub(super) use watched_whole::WatchedWhole;
