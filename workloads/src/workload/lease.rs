//! Keys with leases.

use super::{Expectation, Interface, Workload};
use crate::generator::lock::{LockGenerator, Protection};

/// Keys that live as long as the lease of the client that created them.
pub const LEASE: Workload = Workload {
    name: "lease",
    about: "Clients elect a leader with a key: a client that creates the key holds it while it \
            keeps its lease alive, and gives up by revoking the lease. Some holders pause until \
            their lease has run out, and then renew and revoke it. No two clients may surely \
            hold a key at the same time. Finds keep-alives without effect, leases that end early, \
            and keys that vanish before their lease.",
    interface: Interface::Lease,
    required: &["acquire", "release"],
    clients_per_key: 5,
    generator: |options| Box::new(LockGenerator::new(options, Protection::Renewal)),
    total: None,
    expectations: &[
        Expectation { model: "lock", property: "mutual-exclusion" },
        Expectation { model: "lock", property: "fencing" },
    ],
    local_expectations: &[
        Expectation { model: "lock", property: "mutual-exclusion" },
        Expectation { model: "lock", property: "fencing" },
    ],
};
