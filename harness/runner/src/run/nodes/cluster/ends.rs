//! The check `ends`: whether the services that have ended without a crash were meant to.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use platform::NodeId;
use report::words;
use systems::Adapter;
use workloads::checker::{Check, Verdict};

use super::Cluster;
use crate::node_journal::Change;

impl Cluster {
    fn finished(&self) -> BTreeSet<NodeId> {
        self.nodes.iter().copied().filter(|node| self.has_finished(*node)).collect()
    }

    fn report_covered_exits(&self) -> Check {
        let exits = Vec::from_iter(self.covered_exits.lock().iter().map(|(&node, &count)| {
            format!(
                "{node} of {} ({})",
                self.service_of(node).name,
                words::format_count(count, "time")
            )
        }));
        let summary = match exits.join(", ").as_str() {
            "" => "no service has ended that should stay up".to_owned(),
            exits => {
                format!("restarted under their restart policy after an exit with an error: {exits}")
            }
        };
        Check::new(crate::failure::ENDS, Verdict::Valid, summary)
    }

    pub(super) fn note_fault(&self) {
        self.finished_before_faults.get_or_init(|| {
            self.note_for_restart_policies(Change::FirstFault);
            self.finished()
        });
        self.note_fault_in_lives();
    }

    pub(super) fn note_strike(&self) {
        if !self.had_triggered_fault.swap(true, Ordering::Relaxed) {
            self.note_for_restart_policies(Change::TriggeredFault);
        }
    }

    /// Records a fault, which may explain the later exits of services with a restart policy.
    fn note_for_restart_policies(&self, fault: Change) {
        if let Some(&node) = self.nodes.first().filter(|_| self.has_restart_policies()) {
            self.note(node, fault);
        }
    }

    /// An unknown check if the verdict depends on something that the adapter file does not say. Must be
    /// called before the nodes are stopped.
    pub(in crate::run) async fn check_ends(&self, adapter_file: &Adapter) -> Check {
        let follows_fault = |node: NodeId| match self.finished_before_faults.get() {
            Some(early) => !early.contains(&node),
            None => self.had_triggered_fault.load(Ordering::Relaxed),
        };
        let finished = self.finished().into_iter().map(|node| (node, follows_fault(node)));
        let doubts = adapter_file.doubtful_ends(&finished.collect()).await;
        if doubts.is_empty() {
            return self.report_covered_exits();
        }
        report::checklist::unknown_check(
            crate::failure::ENDS,
            "a server may be gone",
            doubts.join("; "),
        )
    }
}
