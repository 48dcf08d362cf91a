//! `unique-ids`: unique numbers.

use super::{Expectation, Interface, Workload};
use crate::generator::unique_ids::UniqueIdsGenerator;

/// Requests unique numbers.
pub(crate) const UNIQUE_IDS: Workload = Workload {
    name: "unique-ids",
    about: "Clients ask for numbers, and no number may be given twice. Finds histories that \
            forked: two leaders that continue from the same number, or a node that forgot the \
            numbers it had given out.",
    interface: Interface::UniqueIds,
    required: &["generate"],
    clients_per_key: 1,
    generator: |_| Box::new(UniqueIdsGenerator),
    total: None,
    expectations: &[Expectation { model: "unique-ids", property: "unique-ids" }],
    local_expectations: &[Expectation { model: "unique-ids", property: "unique-ids" }],
};
