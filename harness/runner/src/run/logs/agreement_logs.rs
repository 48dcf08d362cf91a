//! Gives the logs of a run to the checks of `[logs.agree]`, with the restarts and wipes of each node.

use std::path::Path;

use platform::NodeId;
use record::FaultRecord;
use report::node_log::Arrivals;
use systems::LogRules;
use workloads::checker::Check;

use super::agreement::{self, NodeLog};
use super::expected_errors::Expected;
use super::node_logs;
use crate::node_journal::{self, Change, NodeEvent};

/// What a run has recorded up to the time `now`.
pub(in crate::run) struct LogsOfRun<'a> {
    pub folder: &'a Path,
    pub nodes: &'a [NodeId],
    pub journal: &'a [NodeEvent],
    pub faults: &'a [FaultRecord],
    pub now: u64,
}

impl LogsOfRun<'_> {
    /// A check for each agreement rule of the system.
    pub(in crate::run) fn check(&self, rules: &LogRules) -> Vec<Check> {
        let rules = rules.agreement_rules();
        if rules.is_empty() {
            return Vec::new();
        }
        let arrivals = Arrivals::read(self.folder);
        let logs = Vec::from_iter(self.nodes.iter().map(|node| self.node_log(*node, &arrivals)));
        rules.iter().map(|(name, rule)| agreement::check(name, rule, &logs)).collect()
    }

    fn node_log(&self, node: NodeId, arrivals: &Arrivals) -> NodeLog {
        let events = node_journal::of_node(self.journal, node);
        let mut wipes: Vec<(u64, Option<u64>)> = Vec::new();
        for event in events.clone() {
            match (&event.change, wipes.last_mut()) {
                (Change::Wiped, _) => wipes.push((event.log_length, None)),
                (Change::Joining, Some((_, member_again))) => {
                    *member_again = event.time.and_then(|joined| self.member_again(node, joined));
                }
                _ => {}
            }
        }
        let (arrivals, now) = (arrivals.of_node(node), self.now);
        NodeLog {
            node,
            path: node_logs::path(self.folder, node),
            process_starts: Expected::after(events).process_starts,
            time_at: Box::new(move |offset| arrivals.time_of(node, offset).unwrap_or(now)),
            wipes,
        }
    }

    /// The fault that has started a node as a new member is healed once the cluster has added that node.
    fn member_again(&self, node: NodeId, joined: u64) -> Option<u64> {
        let is_under_way = |fault: &&FaultRecord| {
            fault.targets.contains(&node)
                && fault.in_force().is_some_and(|span| span.start <= joined && joined <= span.end)
        };
        let heals = self.faults.iter().filter(is_under_way).map(|it| it.healed_time);
        heals.collect::<Option<Vec<u64>>>()?.into_iter().max()
    }
}
