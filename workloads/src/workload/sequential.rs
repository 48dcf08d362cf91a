//! `sequential`: the order of one client's writes.

use super::{Expectation, Interface, Workload};
use crate::generator::sequential::SequentialGenerator;

/// Subkeys that are written in sequence, and read in reverse order.
pub(crate) const SEQUENTIAL: Workload = Workload {
    name: "sequential",
    about: "A client writes five subkeys one after the other, and other clients read them in the \
            opposite order. A client that finds one must find all that were written before it, \
            also with stale reads. Finds replicas and caches that show writes in the wrong order.",
    interface: Interface::Sequential,
    required: &["write", "read"],
    clients_per_key: 2,
    generator: |options| Box::new(SequentialGenerator::new(options)),
    total: None,
    expectations: &[Expectation { model: "sequential", property: "sequential" }],
    local_expectations: &[Expectation { model: "sequential", property: "sequential" }],
};
