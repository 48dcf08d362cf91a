//! Workloads: each has a generator, the interface that it uses, and the properties that must hold.

mod append;
mod bank;
mod cas_register;
mod counter;
mod hot_key;
mod kv;
mod kv_append;
mod lease;
mod lock;
mod lock_set;
mod log;
mod long_fork;
mod mixed_sizes;
mod monotonic;
mod multi_register;
mod queue;
mod register;
mod revisions;
mod sequential;
mod session;
mod set;
mod set_full;
mod unique_ids;
mod watch;
mod wr;

#[cfg(test)]
mod tests;

use std::time::Duration;

pub use append::APPEND;
pub use bank::BANK;
pub(crate) use cas_register::CAS_REGISTER;
pub(crate) use counter::COUNTER;
pub(crate) use hot_key::HOT_KEY;
pub use kv::KV;
pub(crate) use kv_append::KV_APPEND;
pub use lease::LEASE;
pub use lock::LOCK;
pub(crate) use lock_set::LOCK_SET;
pub use log::LOG;
pub(crate) use long_fork::LONG_FORK;
pub(crate) use mixed_sizes::MIXED_SIZES;
pub use monotonic::MONOTONIC;
pub(crate) use multi_register::MULTI_REGISTER;
pub use queue::QUEUE;
pub use register::REGISTER;
pub use revisions::REVISIONS;
pub(crate) use sequential::SEQUENTIAL;
pub use session::SESSION;
pub use set::SET;
pub(crate) use set_full::SET_FULL;
pub(crate) use unique_ids::UNIQUE_IDS;
pub use watch::WATCH;
pub use wr::WR;

use crate::generator::{Generator, GeneratorOptions};

/// A property that the history of a workload must have for a model. The harness finds the checker
/// in [`checker::CHECKERS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expectation {
    /// The model, such as `register`.
    pub model: &'static str,
    /// The property, such as `linearizable`.
    pub property: &'static str,
}

/// The operations that clients ask of a system: the functions of a history, and their meaning.
///
/// Each system declares the interfaces that it supports, and implements them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Interface {
    /// One value per key: `read`, `write` and `cas` (value `[expected, new]`).
    Register,
    /// As [`Interface::Register`], with values of very different sizes.
    SizedRegister,
    /// As [`Interface::Register`], with `delete`, after which a key has no value.
    KeyValue,
    /// A text per key: `read` or `scan` it, `write` one, `append` to it, `delete` it.
    Text,
    /// A few registers per key: `txn` with a list of `["r", register, null]` and
    /// `["w", register, value]`.
    MultiRegister,
    /// A growing set per key: `add` an element, `read` all of them.
    Set,
    /// As [`Interface::Set`], with each set stored as one value.
    SetValue,
    /// As [`Interface::SetValue`], changed under a lock.
    LockSet,
    /// `txn` with a list of `["r", key, null]` and `["append", key, element]`.
    ListAppend,
    /// `txn` with a list of `["r", key, null]` and `["w", key, value]`.
    ReadWrite,
    /// As [`Interface::ReadWrite`]: each key is written once, or groups of keys are read.
    WriteOnce,
    /// `read` all balances, `transfer` `{"from": _, "to": _, "amount": _}`.
    Bank,
    /// A counter per key: `add` a number, `read` the sum.
    Counter,
    /// An unordered queue per key: `enqueue` an element, `dequeue` one, or nothing if the queue is
    /// empty.
    Queue,
    /// Logs: `send` `[["send", log, message]]`, whose result has `[offset, message]` for the
    /// message; `poll` `[["poll", {log: []}]]`, whose result has `[offset, message]` pairs.
    Log,
    /// A lock per key: `acquire` gives `{"token": _, "lease-ms": _, "lease": _}`. `release` and
    /// `use` take that result.
    Lock,
    /// As [`Interface::Lock`], without `use`; `acquire` with `{"lease": _}` keeps that lease alive.
    Lease,
    /// `generate` a unique number.
    UniqueIds,
    /// `put` `[key, value]` and `delete` a key, both with the result `{"revision": _}`; `watch`
    /// `{"prefix": _, "from": _}` with a list of responses. The workload `revisions` also uses the
    /// functions that [`crate::generator::revisions`] lists.
    Watch,
    /// Rows per key: `add` the next number, with the result `[number, revision]`; `read` `"rows"`,
    /// with a list of such pairs, or `"greatest"`, with a number.
    Monotonic,
    /// Subkeys per key: `write` a number of them in sequence; `read` a number of them in reverse
    /// order.
    Sequential,
}

impl Interface {
    /// All interfaces.
    pub const ALL: &[Interface] = &[
        Interface::Register,
        Interface::SizedRegister,
        Interface::KeyValue,
        Interface::Text,
        Interface::MultiRegister,
        Interface::Set,
        Interface::SetValue,
        Interface::LockSet,
        Interface::ListAppend,
        Interface::ReadWrite,
        Interface::WriteOnce,
        Interface::Bank,
        Interface::Counter,
        Interface::Queue,
        Interface::Log,
        Interface::Lock,
        Interface::Lease,
        Interface::UniqueIds,
        Interface::Watch,
        Interface::Monotonic,
        Interface::Sequential,
    ];
}

/// A workload. Each has its own file, and one line in [`crate::registry::WORKLOADS`].
pub struct Workload {
    /// The name on the command line.
    pub name: &'static str,
    /// One paragraph about its operations, and the defects that it finds.
    pub about: &'static str,
    /// The interface that it uses.
    pub interface: Interface,
    /// Functions of which at least one operation must succeed; otherwise the run is inconclusive.
    pub required: &'static [&'static str],
    /// Number of clients that must share a key, so that a violation can be observed.
    pub clients_per_key: usize,
    /// Creates the generator.
    pub generator: fn(&GeneratorOptions) -> Box<dyn Generator>,
    /// The sum of all accounts, if the workload has accounts.
    pub total: Option<i64>,
    /// Expected properties with linearizable reads; not empty.
    pub expectations: &'static [Expectation],
    /// Expected properties with local reads; not empty.
    pub local_expectations: &'static [Expectation],
}

impl Workload {
    /// The operations that the seed of a run turns on or off, unless its options name them.
    pub fn optional_operations(&self) -> &'static [crate::generator::OptionalOperation] {
        if self.name == REVISIONS.name { crate::generator::revisions::OPTIONAL } else { &[] }
    }

    /// The shortest timeout of its operations. Clients wait on purpose for a lock or in a watch, for up to half a second,
    /// so with a shorter timeout a healthy system would seem to fail.
    pub fn shortest_timeout(&self) -> Duration {
        match self.interface {
            // The watches of `revisions` stay open between its operations.
            Interface::Watch if self.name == REVISIONS.name => Duration::ZERO,
            Interface::Watch | Interface::Lock | Interface::LockSet | Interface::Lease => {
                Duration::from_secs(1)
            }
            _ => Duration::ZERO,
        }
    }

    /// Whether it is one of [`crate::registry::WORKLOADS`], and not defined by an adapter file or a program.
    pub fn is_built_in(&self) -> bool {
        crate::registry::WORKLOADS.iter().any(|built_in| built_in.name == self.name)
    }

    /// A workload whose operations an adapter file defines, or whose run was recorded.
    /// Only the adapter file can make its generator; the field [`Workload::generator`] panics.
    pub fn of_adapter_file(
        name: &'static str,
        about: &'static str,
        required: &'static [&'static str],
        expectations: &'static [Expectation],
    ) -> Workload {
        Workload {
            name,
            about,
            interface: Interface::Register,
            required,
            clients_per_key: crate::generator::weighted::CLIENTS_PER_KEY,
            generator: |_| panic!("the description of the system has this workload's generator"),
            total: None,
            expectations,
            local_expectations: expectations,
        }
    }
}
