//! `transfer`: leadership that is transferred repeatedly.

use std::sync::Arc;

use systems::{AdminAction, Operator};

use super::admin_loop::{AdminLoop, random_non_leader};
use crate::fault::{Fault, FaultKind};

/// Transfers of leadership by admin commands.
pub const TRANSFER: FaultKind = FaultKind {
    name: "transfer",
    about: "Hands leadership over, again and again, with admin commands. Finds requests and \
            leases that get lost between two leaders.",
    help: "\
How: the leader of each group is told to hand leadership over, again every 0.2 to 1.2 s until the \
fault heals. `furthest`: to the voter with the longest log; `anybody`: to a random other node, \
which may be far behind or down.
Evidence: the answer names the new leader. The record has the last answers and errors, and the \
number of each.
Finds: reads and writes that are lost in flight when the leader changes without a failure; leases \
that the old leader does not give up; and refused requests that take effect all the same.
Nodes keep running, so a quorum is always left. Works together with every other fault; some \
commands then fail, which the record counts. Needs the admin commands in [operators].",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants: |_| {
        vec![
            Arc::new(AdminLoop {
                verb: "transfer of leadership",
                operator: Operator::Transfer,
                variant: "furthest",
                next: |_, _, _| Some(AdminAction::Transfer { to: None }),
                pause_ms: PAUSE_MS,
            }) as Arc<dyn Fault>,
            Arc::new(AdminLoop {
                verb: "transfer of leadership",
                operator: Operator::Transfer,
                variant: "anybody",
                next: |nodes, leader, random| {
                    let to = random_non_leader(nodes, leader, random)?;
                    Some(AdminAction::Transfer { to: Some(to) })
                },
                pause_ms: PAUSE_MS,
            }),
        ]
    },
};

const PAUSE_MS: (u64, u64) = (200, 1_200);
