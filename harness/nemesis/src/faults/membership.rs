//! `membership`: members that leave and return under load.

use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::newcomer::{self, Newcomer};
use super::roster::{Changes, Memberships, check_members_can_change};
use super::selector::Selector;
use super::wipe::{Wiped, kill_and_wipe};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// Membership changes by admin commands.
pub const MEMBERSHIP: FaultKind = FaultKind {
    name: "membership",
    about: "Removes members and adds them again, replaces them by empty nodes, or demotes them for \
            a while. Finds wrongly counted quorums, and removed nodes that still answer.",
    help: "\
How: `shrink`: nodes are removed from the cluster but keep running, and are added again when the \
fault heals. `replace`: a node is removed and killed, and its data is deleted; when the fault \
heals, it is started to join, and added. `demote`: voters become learners, and are promoted when \
the fault heals. Each change is repeated for some seconds until the list of members shows it. If \
another fault prevents a change, it is made when that fault heals.
`newcomer-leads`, with five nodes or more: a voter is killed; another node is replaced by an \
empty one with an id that no other command line has, and gets the leadership. When the fault \
heals, the voter starts with its old command line and must catch up. Only the store gets new ids; \
other systems get `replace` instead. It is chosen only for a slot of 2.8 s without other faults.
Evidence: the leader's list of members, before, during and after the fault.
Finds: removed nodes that still answer, vote or disturb; new members that count before they have \
all data; voters that refuse a leader whose addition they missed; and configurations that are \
lost by a change of leaders or a snapshot.
At most a minority of the nodes is removed or demoted at a time.
Needs the admin commands in [operators], and a platform on which all nodes know a node by the \
same address (not loopback). Needs --storage rocksdb.",
    nodes_min: 3,
    forgets: true,
    requirements: &[],
    variants: |cluster| {
        let all = [
            (ChangeKind::Shrink, Selector::One),
            (ChangeKind::Shrink, Selector::Leader),
            (ChangeKind::Shrink, Selector::Minority),
            (ChangeKind::Replace, Selector::One),
            (ChangeKind::Replace, Selector::Leader),
            (ChangeKind::Demote, Selector::Leader),
            (ChangeKind::Demote, Selector::Minority),
        ];
        let planned = |(what, selector)| Arc::new(Membership { what, selector }) as Arc<dyn Fault>;
        let newcomer = (cluster.nodes >= newcomer::NODES_MIN).then(|| {
            let substitute = planned((ChangeKind::Replace, Selector::One));
            Arc::new(Newcomer { substitute }) as Arc<dyn Fault>
        });
        all.into_iter().map(planned).chain(newcomer).collect()
    },
};

/// Time limit of one change.
const CHANGE_PATIENCE: Duration = Duration::from_secs(4);
/// Time limit of one attempt to undo all changes.
const RETURN_PATIENCE: Duration = Duration::from_secs(8);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChangeKind {
    Shrink,
    Replace,
    Demote,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Membership {
    what: ChangeKind,
    selector: Selector,
}

impl ChangeKind {
    fn make(
        self,
        changes: &mut Changes<'_>,
        nodes: &[NodeId],
        before: &Memberships,
    ) -> Result<(), String> {
        nodes.iter().try_for_each(|&node| match self {
            ChangeKind::Shrink | ChangeKind::Replace => changes.remove(node, before),
            ChangeKind::Demote => changes.demote(node, before),
        })
    }

    fn name(self) -> &'static str {
        match self {
            ChangeKind::Shrink => "shrink",
            ChangeKind::Replace => "replace",
            ChangeKind::Demote => "demote",
        }
    }
}

impl Fault for Membership {
    fn variant(&self) -> String {
        format!("{}, {}", self.what.name(), self.selector.variant())
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::of_operator(self.selector.node_count(nodes))
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let replacement =
            Membership { what: ChangeKind::Replace, selector: self.selector.to_single_node() };
        if context.control.only_replaces_members() && *self != replacement {
            return replacement.install(context, rng, record);
        }
        let nodes = self.selector.select_and_hold(self.what.name(), context, rng, record)?;
        check_members_can_change(context)?;
        if self.what == ChangeKind::Demote && !context.control.has_learners() {
            return Err(Skipped::new("every member of this system votes".to_owned()));
        }
        record.parameters = json!({
            "what": self.what.name(),
            "selector": self.selector,
            "nodes_left": context.nodes_left(nodes.len()),
        });
        context.check_quorum(nodes.len())?;
        let before = Memberships::before_taking(context, &nodes)?;
        let mut changes = Changes::new(context, CHANGE_PATIENCE);
        record.installed_time = Some(context.now());
        let changed = self.what.make(&mut changes, &nodes, &before);
        // A change that failed may still take effect, even after the list of members looked whole.
        // The heal therefore completes the change before it undoes it.
        let fault: Box<dyn ActiveFault> = match (self.what, &changed) {
            (ChangeKind::Replace, Ok(())) => {
                let emptied =
                    nodes.iter().try_for_each(|&node| kill_and_wipe(context, node).map(drop));
                let fault = Box::new(Wiped::new(nodes, before.clone()));
                if let Err(error) = emptied {
                    let observation =
                        Observation::Unconfirmed { reason: error.to_string(), evidence: json!({}) };
                    return Ok(Installed { fault, observation, quorum_left: true });
                }
                fault
            }
            (ChangeKind::Replace, Err(_)) => Box::new(Wiped::new(nodes, before.clone())),
            _ => {
                let unfinished = changed.is_err().then_some(self.what);
                Box::new(Changed { nodes, before: before.clone(), unfinished })
            }
        };
        let during = Memberships::read(context.control.as_ref());
        let observation = match (changed, during) {
            (Ok(()), Ok(during)) => Observation::Confirmed {
                evidence: json!({ "members_before": before, "members_during": during }),
                summary: "seen in the leader's list of members".to_owned(),
            },
            (Err(reason), _) | (Ok(()), Err(reason)) => {
                Observation::Unconfirmed { reason, evidence: json!({ "members_before": before }) }
            }
        };
        Ok(Installed { fault, observation, quorum_left: true })
    }
}

/// Members that were removed or lost their vote; their data is intact.
struct Changed {
    nodes: Vec<NodeId>,
    before: Memberships,
    /// The change, if the list of members has not shown it yet.
    unfinished: Option<ChangeKind>,
}

impl ActiveFault for Changed {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(
        mut self: Box<Self>,
        context: &FaultContext<'_>,
        record: &mut FaultRecord,
    ) -> Observation {
        let mut changes = Changes::for_repair(context, RETURN_PATIENCE);
        if let Some(change) = self.unfinished
            && let Err(reason) = change.make(&mut changes, &self.nodes, &self.before)
        {
            return Observation::Deferred { reason, fault: self };
        }
        self.unfinished = None;
        let restored = self.nodes.iter().try_for_each(|&node| changes.restore(node, &self.before));
        match restored.and_then(|()| Memberships::read(context.control.as_ref())) {
            Ok(after) => {
                record.healed_time = Some(context.now());
                let names: Vec<String> = self.nodes.iter().map(NodeId::to_string).collect();
                Observation::Confirmed {
                    evidence: json!({ "members_after": after }),
                    summary: format!("{} voting again", names.join(", ")),
                }
            }
            Err(reason) => Observation::Deferred { reason, fault: self },
        }
    }
}
