//! `bench-checkers`: the speed and memory use of the checkers.
//!
//! ```text
//! grid ── cases ──> for each: a child process
//!                     └─ generate the history ── note the memory ── judge it ── CPU time, peak memory
//!        results ──> growth by size ──> table, or JSON
//! ```
//!
//! Histories are synthetic (`synthetic`), so their verdicts are known, and a wrong
//! verdict fails the command. Each case runs in a separate process, because only then is its peak
//! memory exact. The time is that of the check alone, in CPU seconds of one thread, so a busy
//! machine hardly affects it.
//!
//! Invariant: every case ends, within its budgets or because its process is killed.

mod case;
mod command;
mod grid;
mod options;
mod porcupine;
mod table;

pub(crate) use command::measure;
pub(crate) use options::CheckerBenchArgs;
