//! `revisions`: the history of a store, through watches that stay open and through scans.

use super::{Expectation, Interface, Workload};
use crate::generator::revisions::{CLIENTS_PER_RANGE, RevisionsGenerator};

const EXPECTATIONS: &[Expectation] = &[
    Expectation { model: "watch", property: "revisions" },
    Expectation { model: "watch", property: "watch" },
];

/// Writes, scans and compactions, beside watches that stay open.
pub const REVISIONS: Workload = Workload {
    name: "revisions",
    about: "Half of the clients keep watches open for seconds, some with many others on one stream, \
            and some read them slowly. The other half put, delete, scan in pages, and ask nodes for \
            their revision. If the system keeps old revisions, they also read at those and compact them. \
            The seed chooses among the optional operations compact, old-scan, read-put, old-watch, \
            future-watch and slow-poll. Finds watches that lose or repeat changes when a node catches up, members \
            that disagree on a revision, and pages that skip keys.",
    interface: Interface::Watch,
    required: &["put", "scan", "poll"],
    clients_per_key: CLIENTS_PER_RANGE,
    generator: |options| Box::new(RevisionsGenerator::new(options)),
    total: None,
    expectations: EXPECTATIONS,
    local_expectations: EXPECTATIONS,
};
