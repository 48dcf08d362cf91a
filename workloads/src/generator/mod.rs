//! Generators: pure, seeded sources of operations.

pub mod bank;
pub mod counter;
pub mod elements;
pub(crate) mod hot_key;
mod key_groups;
pub mod lock;
pub mod log;
pub mod long_fork;
pub mod monotonic;
pub mod multi_register;
pub mod register;
pub mod revisions;
pub mod sequential;
pub mod texts;
pub mod transactions;
pub mod unique_ids;
pub mod watch;
pub mod weighted;

use std::time::Duration;

use history::effect::Effects;
use history::{Event, Value};

/// An operation that a worker should invoke.
#[derive(Debug, Clone, PartialEq)]
pub struct Invocation {
    /// The function, such as `read`.
    pub f: &'static str,
    /// The object that the operation is on, if the workload has several.
    pub key: Option<Value>,
    /// The argument, as written in the invocation event.
    pub value: Value,
}

/// Whether an operation with this function and value only reads, by the default for its name.
pub fn only_reads(f: &str, value: &Value) -> bool {
    Effects::FAMILIAR.only_reads(f, value)
}

/// A kind of operation that only some runs of a workload have.
#[derive(Debug, Clone, Copy)]
pub struct OptionalOperation {
    /// Its name in `--with-operations` and `--without-operations`.
    pub name: &'static str,
    /// Its function in a history.
    pub f: &'static str,
}

/// The switch with which `bank` reads the balances before its first transfer, because an earlier run may
/// have changed them.
pub const OPENING_READ: &str = "opening-read";
/// The switch with which `watch` ends with scans of its ranges, which need no old revisions.
pub const FINAL_SCANS: &str = "final-scans";

/// Options of a generator.
#[derive(Debug, Clone)]
pub struct GeneratorOptions {
    /// Number of workers; each has one open operation at a time.
    pub concurrency: usize,
    /// Number of keys in use at the same time.
    pub keys: usize,
    /// Seed of the generator's random stream.
    pub seed: u64,
}

/// A source of operations. Synchronous; the same calls give the same operations.
pub trait Generator: Send {
    /// The next operation for `worker`, in `0..concurrency`.
    fn next(&mut self, worker: usize) -> Invocation;

    /// Whether it has an operation for `worker` now. Only `next` and `observe` may change that.
    fn is_ready(&self, _worker: usize) -> bool {
        true
    }

    /// The time of the run from which it needs further operations to complete its test, even after the time limit.
    /// For example, the holder of a lock is still waiting for its lease to run out.
    fn unfinished_until(&self) -> Option<Duration> {
        None
    }

    /// Turns one of the [optional operations](crate::workload::Workload::optional_operations), or
    /// [`OPENING_READ`] or [`FINAL_SCANS`], on or off.
    fn switch(&mut self, _name: &str, _is_on: bool) {}

    /// A new key for an operation with this function, which only the final reads will use again; none if
    /// the operation must keep its key. On a shared key, the next write hides the loss of a slow write.
    fn lone_key(&mut self, _f: &str) -> Option<Value> {
        None
    }

    /// Asks the generator to write `key` no more, because a read of it has missed an acknowledged write.
    /// The final reads can then tell whether that write is lost or only late. The key of a range is its prefix.
    fn retire_key(&mut self, _key: &Value) {}

    /// Reports the completion of an operation of `worker`, so that later operations can build on
    /// it.
    fn observe(&mut self, worker: usize, completion: &Event);

    /// Operations of the final phase, after the heal, for `worker`: usually one read of each key.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation>;

    /// Reads of all keys whose values further operations may replace. Any worker can make them. They come
    /// first after all nodes were down, so that no write hides a loss.
    fn current_reads(&mut self) -> Vec<Invocation> {
        Vec::new()
    }
}
