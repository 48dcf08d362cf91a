//! Executes a schedule in real time. One dispatcher decides the order of all events.
//!
//! ```text
//! scheduler ──Decision──> dispatcher ──> workers ──> clients ──> nodes
//!     ^                     │  │  └────> nemesis thread ──> platform
//!     └────── completions ──┘  └───────> recorder ──> history.jsonl, schedule.jsonl
//! ```
//!
//! Invariants: an invocation is recorded before its operation is sent, and a completion after its
//! reply arrived, so the recorded interval contains the real one. Completions are processed before
//! new operations start. Faults are healed before the dispatcher returns, even after an error.

mod dispatcher;

mod nemesis_thread;
mod stalls;
mod worker;

pub use crate::run::fail_fast::FailFast;
pub use crate::run::prepare::operation_limits::Limits;
pub use crate::run::process::progress::Progress;
pub use dispatcher::{Dispatched, Dispatcher, DispatcherOptions, RunnerError};
pub use nemesis_thread::NemesisThread;
pub use worker::{ClientFactory, Workers};
