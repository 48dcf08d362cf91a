//! `crash-loop`: nodes that are killed again shortly after each start.

use super::cycles::{Cycles, End, Order, of_selectors};
use super::selector::Selector;
use crate::fault::FaultKind;

/// Repeated SIGKILL and start.
pub(crate) const CRASH_LOOP: FaultKind = FaultKind {
    name: "crash-loop",
    about: "Kills and restarts nodes over and over until the fault heals. Finds defects of \
            interrupted starts, and state that grows with every start.",
    help: "\
How: SIGKILL to all processes of the nodes, an immediate start, and the same again after 50 to \
800 ms, until the fault heals. Some starts are killed while the node reads its log, some just \
after the node voted or received a vote.
Evidence: each time the node is gone, and then runs under another process id. The record has the \
number of rounds.
Finds: recovery that is not safe to interrupt; data directories that grow with every start; and \
peers that do not notice that a node is a new process.
With --keep-quorum: at most a minority. Needs --storage rocksdb.",
    nodes_min: 1,
    forgets: true,
    requirements: &[],
    variants: |cluster| of_selectors(Selector::variants(cluster), &CYCLES),
};

const CYCLES: Cycles = Cycles {
    verb: "crash loop of",
    selector: Selector::One,
    end: End::Kill,
    order: Order::Together,
    run_ms: (50, 800),
};
