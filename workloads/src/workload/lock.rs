//! Locks with fencing tokens.

use super::{Expectation, Interface, Workload};
use crate::generator::lock::{LockGenerator, Protection};

/// Locks with fencing tokens, used by clients that may outlive their leases.
pub const LOCK: Workload = Workload {
    name: "lock",
    about: "Clients take locks that live as long as their leases, use the protected resource with \
            the token of the lock, and release the lock. Some holders pause for up to four times the \
            reported lease, and then go on as if they still had the lock. No two \
            clients may surely hold a lock at the same time, tokens must grow, and no token may be \
            accepted after a newer one. Finds leases that end early, locks with two holders, and \
            tokens in the wrong order.",
    interface: Interface::Lock,
    required: &["acquire", "release", "use"],
    clients_per_key: 5,
    generator: |options| Box::new(LockGenerator::new(options, Protection::Token)),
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
