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
mod fail_fast;
mod nemesis_thread;
mod stalls;
mod worker;

pub use dispatcher::{Dispatched, Dispatcher, DispatcherOptions, Progress, RunnerError};
pub use fail_fast::FailFast;
pub use nemesis_thread::NemesisThread;
pub use worker::{ClientFactory, Limits, Workers};
