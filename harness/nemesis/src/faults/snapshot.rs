//! `snapshot`: forced snapshots.

use std::sync::Arc;

use rand::seq::IndexedRandom;
use systems::{AdminAction, Operator};

use super::admin_loop::{AdminLoop, random_non_leader};
use crate::fault::{Fault, FaultKind};

/// Snapshots by admin commands.
pub const SNAPSHOT: FaultKind = FaultKind {
    name: "snapshot",
    about: "Makes nodes take a snapshot and compact their log, again and again. Finds writes that \
            get lost during a snapshot, and followers that need a compacted entry.",
    help: "\
How: a node of each group is told to take a snapshot of its state and to compact its log, again \
every 100 to 500 ms until the fault heals. `any`: a random node; `leader`: the leader; \
`followers`: a random node that is not the leader.
Evidence: the answer has the last entry in the snapshot. The record has the last answers and \
errors, and the number of each.
Finds: writes that are lost during a snapshot; followers that need compacted entries (together \
with a partition or a pause); and wrong restarts from a snapshot and the log after it (together \
with a kill).
Nodes keep running, so a quorum is always left. Works together with every other fault. Needs the \
admin commands in [operators].",
    nodes_min: 1,
    forgets: false,
    requirements: &[],
    variants: |_| {
        let commands = |variant, next| {
            let verb = "snapshots";
            Arc::new(AdminLoop {
                verb,
                operator: Operator::Snapshot,
                variant,
                next,
                pause_ms: (100, 500),
            }) as Arc<dyn Fault>
        };
        vec![
            commands("any", |nodes, _, random| {
                let node = *nodes.choose(random)?;
                Some(AdminAction::Snapshot { node })
            }),
            commands("leader", |_, leader, _| Some(AdminAction::Snapshot { node: leader? })),
            commands("followers", |nodes, leader, random| {
                let node = random_non_leader(nodes, leader, random)?;
                Some(AdminAction::Snapshot { node })
            }),
        ]
    },
};
