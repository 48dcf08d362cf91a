//! `restart` and `rolling-restart`: nodes that are stopped with SIGTERM and started again, as by an
//! operator.

use super::cycles::{Cycles, End, Order, of_selectors};
use super::selector::Selector;
use crate::fault::FaultKind;

/// Repeated SIGTERM and start.
pub const RESTART: FaultKind = FaultKind {
    name: "restart",
    about: "Stops nodes with SIGTERM and restarts them, every second or two. Finds requests that \
            are answered wrongly during a shutdown.",
    help: "\
How: SIGTERM to the nodes, a start as soon as they have ended, and the same again after 0.8 to 2 \
s, until the fault heals.
Evidence: the node exits with status 0 within 30 s, and then runs under another process id.
Finds: wrong answers to requests during a shutdown, wrong state that is written only by an \
orderly shutdown, and nodes that do not end.
With --keep-quorum: at most a minority. Needs --storage rocksdb.",
    nodes_min: 1,
    forgets: true,
    requirements: &[],
    variants: |cluster| of_selectors(Selector::variants(cluster), &AGAIN),
};

/// SIGTERM and start of all nodes in turn.
pub(crate) const ROLLING_RESTART: FaultKind = FaultKind {
    name: "rolling-restart",
    about: "Restarts all nodes in turn with SIGTERM, each when the previous one answers again, as \
            in an upgrade. Finds state that exists only in the memory of the processes.",
    help: "\
How: as restart, one node after the other. The next node is restarted when the previous one \
answers a status request, or after 10 s. After the last node it begins again, until the fault \
heals.
Evidence: each node exits with status 0 within 30 s, and then runs under another process id.
Finds: state that a majority keeps only in memory: sessions, leases, votes; and leaders that stop \
without handing over.
With --keep-quorum: allowed, one node at a time. Needs --storage rocksdb.",
    nodes_min: 2,
    forgets: true,
    requirements: &[],
    variants: |_| {
        let cycles = Cycles {
            verb: "rolling restart of",
            order: Order::InTurn,
            run_ms: (100, 500),
            ..AGAIN
        };
        of_selectors(vec![Selector::All], &cycles)
    },
};

const AGAIN: Cycles = Cycles {
    verb: "restart",
    selector: Selector::One,
    end: End::Terminate,
    order: Order::Together,
    run_ms: (800, 2_000),
};
