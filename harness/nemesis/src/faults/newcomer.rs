//! The variant of `membership` in which a voter misses the addition of its next leader.

use std::sync::Arc;
use std::time::Duration;

use platform::{NodeId, ProcessState};
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::roster::{Changes, Memberships, check_members_can_change};
use super::wipe::{Wiped, kill_and_wipe};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// Minimum cluster size: the others must have a majority without the replaced node and the absent one.
pub(super) const NODES_MIN: u16 = 5;
/// Time for a removal, an addition and a transfer of leadership.
const LENGTH_MIN: Duration = Duration::from_millis(2_800);
/// Time limit of each of these changes.
const TIMEOUT: Duration = Duration::from_secs(8);

/// A node is replaced by one with a new id, which leads when a voter that was down returns.
#[derive(Debug)]
pub(super) struct Newcomer {
    /// The fault for systems whose nodes cannot get a new id.
    pub(super) substitute: Arc<dyn Fault>,
}

impl Fault for Newcomer {
    fn variant(&self) -> String {
        "newcomer-leads".to_owned()
    }

    fn footprint(&self, _nodes: usize) -> Footprint {
        Footprint::of_operator(2)
    }

    fn length_min(&self) -> Option<Duration> {
        Some(LENGTH_MIN)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        if !context.control.can_renumber() {
            return self.substitute.install(context, rng, record);
        }
        let leader = context.control.leader();
        let nodes = context.holds.choose_and_hold(context.index, |held| {
            let is_free = |node: &NodeId| !held.contains(node) && Some(*node) != leader;
            let mut free: Vec<NodeId> = context.nodes.iter().copied().filter(is_free).collect();
            free.shuffle(rng);
            free.get(..2)
                .map(<[NodeId]>::to_vec)
                .ok_or("there are no two followers without a fault".to_owned())
        })?;
        let new = nodes[0];
        let absent = nodes[1];
        record.description =
            format!("make {new} the leader under a new member id while {absent} is down");
        record.targets.clone_from(&nodes);
        record.parameters = json!({
            "what": "newcomer-leads",
            "new": new,
            "absent": absent,
            "nodes_left": context.nodes_left(nodes.len()),
        });
        check_members_can_change(context)?;
        context.check_quorum(nodes.len())?;
        let before = Memberships::before_taking(context, &nodes)?;

        context.platform.process().kill(absent)?;
        record.installed_time = Some(context.now());
        let changes = || Changes::new(context, TIMEOUT);
        let replaced = changes().remove(new, &before).and_then(|()| {
            kill_and_wipe(context, new).map_err(|error| format!("wipe {new}: {error}"))?;
            context.control.renumber(new);
            let started = context.control.restart_joining(new);
            started.map_err(|error| format!("cannot start {new}: {error}"))?;
            changes().restore(new, &before)
        });
        let unfinished = replaced.is_err().then(|| Wiped::new(vec![new], before.clone()));
        let during = replaced
            .and_then(|()| changes().let_lead(new, &before))
            .and_then(|()| Memberships::read(context.control.as_ref()));
        let observation = match during {
            Ok(during) => Observation::Confirmed {
                evidence: json!({ "members_before": before, "members_during": during }),
                summary: format!("{new} leads according to its list of members"),
            },
            Err(reason) => {
                Observation::Unconfirmed { reason, evidence: json!({ "members_before": before }) }
            }
        };
        Ok(Installed::new(Absent { nodes, absent, unfinished }, observation, true))
    }
}

/// A voter that has missed the addition of a member.
struct Absent {
    nodes: Vec<NodeId>,
    absent: NodeId,
    /// The new member, if it has no vote yet.
    unfinished: Option<Wiped>,
}

impl ActiveFault for Absent {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let node = self.absent;
        let state = match context.control.restart(node) {
            Ok(state) => state,
            Err(error) => {
                let reason = format!("cannot restart {node}: {error}");
                record.heal_failure = Some(reason.clone());
                return Observation::Unconfirmed { reason, evidence: json!({}) };
            }
        };
        if let Some(unfinished) = self.unfinished {
            return Box::new(unfinished).heal(context, record);
        }
        // Another change of members could bring back a leader that the node knows, and so hide from
        // the recovery check that it does not follow this one.
        context.lagging_nodes().insert(node);
        record.healed_time = Some(context.now());
        let evidence = json!({ node.to_string(): state });
        match state {
            ProcessState::Running { pid } => {
                let summary = format!("started again as {node} (pid {pid})");
                Observation::Confirmed { evidence, summary }
            }
            _ => Observation::Unconfirmed { reason: format!("{node} is {state:?}"), evidence },
        }
    }
}
