//! Gives the logs of a cluster to the checks of `[logs.agree]`, with the restarts and wipes of each node.

use std::path::Path;
use std::time::Instant;

use platform::NodeId;
use record::FaultRecord;
use report::node_log;
use workloads::checker::Check;

use super::Cluster;
use crate::run::logs::agreement::{self, NodeLog};

/// The deletion of a node's data.
pub(super) struct Wipe {
    node: NodeId,
    /// The length that the node's log had.
    offset: u64,
    /// The time at which the node was started as a new member of the old cluster.
    joined: Option<Instant>,
}

/// The recorded part of a run, from which log lines get their times.
pub(crate) struct Timeline<'a> {
    pub folder: &'a Path,
    pub began: Instant,
    pub faults: &'a [FaultRecord],
}

impl Cluster {
    pub(super) fn note_wipe(&self, node: NodeId) {
        let offset = self.log_length(node);
        self.wipes.lock().push(Wipe { node, offset, joined: None });
        self.change_notes(node, |notes| notes.was_wiped = true);
    }

    pub(super) fn note_join(&self, node: NodeId) {
        if let Some(wipe) = self.wipes.lock().iter_mut().rfind(|wipe| wipe.node == node) {
            wipe.joined = Some(Instant::now());
        }
    }

    /// A check for each agreement rule of the system, on the logs as they are now.
    pub(crate) fn check_agreement(&self, timeline: &Timeline<'_>) -> Vec<Check> {
        let rules = self.system.log_rules().map(|rules| rules.agreement_rules());
        let Some(rules) = rules.filter(|rules| !rules.is_empty()) else { return Vec::new() };
        let logs = Vec::from_iter(self.nodes.iter().map(|node| self.node_log(*node, timeline)));
        rules.iter().map(|(name, rule)| agreement::check(name, rule, &logs)).collect()
    }

    fn node_log(&self, node: NodeId, timeline: &Timeline<'_>) -> NodeLog {
        self.flush_log(node);
        let since_start = |time: Instant| time.duration_since(timeline.began).as_nanos() as u64;
        // The fault that has started a node as a new member is healed once the cluster has added that node.
        let member_again = |joined: Instant| {
            let joined = since_start(joined);
            let is_under_way = |fault: &&FaultRecord| {
                fault.targets.contains(&node)
                    && fault.installed_time.is_some_and(|time| time <= joined)
                    && fault.healed_time.is_none_or(|time| time >= joined)
            };
            let heals = timeline.faults.iter().filter(is_under_way).map(|it| it.healed_time);
            heals.collect::<Option<Vec<u64>>>()?.into_iter().max()
        };
        let wipes = self.wipes.lock();
        let wipes = wipes.iter().filter(|wipe| wipe.node == node);
        let (arrival, now) =
            (node_log::arrival_times(timeline.folder, node), since_start(Instant::now()));
        NodeLog {
            node,
            path: self.log(node),
            process_starts: self.expected(node).process_starts,
            time_at: Box::new(move |offset| arrival(offset).unwrap_or(now)),
            wipes: wipes.map(|wipe| (wipe.offset, wipe.joined.and_then(member_again))).collect(),
        }
    }
}
