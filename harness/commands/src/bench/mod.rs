//! `harness bench`: the speed of the store, alone or compared with another system.
//!
//! ```text
//! start both clusters ── preload ──┐
//!    for each round, operation and number of clients:
//!        probe the disk ── measure the store ── measure etcd    (every other time in the other order)
//!                            └─ load (threads of its own) ── leader
//!                            └─ CPU of all servers from /proc, before and after
//!    medians ── ratios ── bench.json, table
//! ```
//!
//! Fairness: both clusters are new, with the same number of nodes on the same file system, default
//! settings, and no proxy between the nodes. Both get the same keys, values, clients, connections
//! and seed. All clients talk to the leader. Both systems acknowledge a write when a majority has
//! synced it, and reads of both are linearizable.
//!
//! The store's client batches requests, which etcd's API does not allow. So beside etcd the store
//! is measured twice on one cluster: with that client, and with one gRPC call for each request.
//!
//! Both clusters run all the time, so that the two measurements of a pair are only seconds apart,
//! which matters on a shared machine. The CPU use of the idle cluster is measured and reported.
//! Pausing it would be worse, because it would hold an election afterwards.
//!
//! A ratio is the median of the ratios of the pairs, because a disturbance mostly affects both
//! halves of a pair.
//!
//! The load is a closed loop, since it measures throughput at a given concurrency. Latency at a
//! given rate is measured by a run (see `run::load::runner`).
//!
//! Invariants: every wait has a limit, even if a system does not start or answer. Completed
//! measurements are reported even if later ones fail.

mod client;
mod command;
mod disk;
mod load;
mod options;
mod report;
mod subject;
mod table;

use ::report::exit_code::Tally;
use platform::output;
use runner::run::start::{log_to_stderr, runtime};

pub use client::LoadError;
pub use command::BenchError;
pub(crate) use command::measure;
pub use load::LoadFailure;
pub use options::{BenchArgs, Compared, Operation};
pub use subject::SubjectError;

pub fn run(args: BenchArgs) -> anyhow::Result<Tally> {
    args.check()?;
    if !runner::host::is_optimised() {
        output::note(
            "warning: this build is not optimised, so the metrics understate its speed\n\
             hint: cargo run --release -p harness -- bench",
        );
    }
    log_to_stderr();
    Ok(runtime()?.block_on(measure(args))?)
}
