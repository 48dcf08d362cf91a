//! Sets that are protected by locks.

use super::{Expectation, Interface, Workload};
use crate::generator::elements::ElementsGenerator;

/// Sets that are changed under a lock: read, then written back with one more element.
pub(crate) const LOCK_SET: Workload = Workload {
    name: "lock-set",
    about: "As set-full, but a client takes a lock, reads the set, writes it back with one more \
            element, without a condition, and releases the lock. If two clients ever do so at the \
            same time, elements are lost. Finds locks with two holders, and leases that end \
            without the holder's knowledge: a client that pauses between its read and its write \
            (fault client-pause) overwrites the elements of the next holders, unless the protected \
            resource refuses former holders.",
    interface: Interface::LockSet,
    required: &["add", "read"],
    clients_per_key: 5,
    generator: |options| Box::new(ElementsGenerator::for_set(options)),
    total: None,
    expectations: &[
        Expectation { model: "set-full", property: "linearizable" },
        Expectation { model: "set-full", property: "set-full" },
    ],
    local_expectations: &[Expectation { model: "set-full", property: "bounded-staleness" }],
};
