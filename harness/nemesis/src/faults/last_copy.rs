//! The variant of `corrupt-file` that damages the only member of a cluster that has shrunk.
//!
//! Its command line still names the other nodes, but none of them has a copy. It may refuse to start,
//! and must have all its data when the damage is gone.

use std::time::{Duration, Instant};

use platform::NodeId;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::corrupt_file::{NOTICE_PATIENCE, NodesRefusingToStart, describe_reaction, has_ended};
use super::lost_copy::{LAG, LENGTH_MIN, join_node_names, kill, start, take_all};
use super::roster::{Changes, Memberships, check_members_can_change};
use super::spread_damage::{SpreadDamage, full_roster};
use super::state_files::{Flips, take_snapshots};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// Time limit for the removal of a member, and for its addition.
const TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub(super) struct LastCopy;

impl Fault for LastCopy {
    fn variant(&self) -> String {
        "last-copy".to_owned()
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::damaging(nodes)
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
        let roster = full_roster(context).filter(|_| check_members_can_change(context).is_ok());
        let Some(before) = roster else { return SpreadDamage.install(context, rng, record) };
        let mut others = take_all(context, rng)?;
        let last = others.pop().ok_or("there is no node")?;
        context.begin_damage(context.nodes)?;
        record.description =
            format!("damage the state of {last} after removing {}", join_node_names(&others));
        record.targets = context.nodes.to_vec();
        record.parameters = json!({ "damaged": last, "removed": others });
        record.installed_time = Some(context.now());

        let remove = |&node: &NodeId| Changes::new(context, TIMEOUT).remove(node, &before);
        let shrunk = others.iter().try_for_each(remove);
        let mut problems =
            Vec::from_iter(shrunk.and_then(|()| take_snapshots(context, last, &before)).err());
        let mut flips = Flips::default();
        if problems.is_empty() {
            // The compaction of a log may reach the disk only with the next writes.
            std::thread::sleep(LAG);
            problems.extend(kill(&[last], context));
            // A node that overlooks damage may make it permanent.
            let noticed = &context.control.state_files()[..1];
            problems.extend(flips.flip_file_bit(context, last, noticed, rng).err());
            problems.extend(start(&[last], context));
        }
        let seen = flips.observe_reactions(context, &problems);
        let nodes = context.nodes.to_vec();
        Ok(Installed::new(Shrunk { nodes, last, others, before, flips }, seen, false))
    }
}

/// A cluster that was shrunk to one damaged member.
struct Shrunk {
    nodes: Vec<NodeId>,
    last: NodeId,
    others: Vec<NodeId>,
    before: Memberships,
    flips: Flips,
}

impl ActiveFault for Shrunk {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(
        mut self: Box<Self>,
        context: &FaultContext<'_>,
        record: &mut FaultRecord,
    ) -> Observation {
        let problems = self.flips.put_right(context);
        if !problems.is_empty() {
            let reason = problems.join("; ");
            record.heal_failure = Some(reason.clone());
            return Observation::Unconfirmed { reason, evidence: json!({}) };
        }
        let reaction = describe_reaction(self.last, context, Instant::now() + NOTICE_PATIENCE);
        if has_ended(self.last, context) {
            return Box::new(NodesRefusingToStart(vec![self.last])).heal(context, record);
        }
        let restore = |&node: &NodeId| Changes::new(context, TIMEOUT).restore(node, &self.before);
        if let Err(reason) = self.others.iter().try_for_each(restore) {
            let reason = format!("cannot add the members again: {reason}");
            return Observation::Deferred { reason, fault: self };
        }
        record.healed_time = Some(context.now());
        Observation::Confirmed {
            evidence: json!({ self.last.to_string(): { "reaction": reaction } }),
            summary: format!(
                "the bit was restored, and {} vote again",
                join_node_names(&self.others)
            ),
        }
    }
}
