//! The check `ends`: whether the services that have ended with status 0 were meant to.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use platform::NodeId;
use systems::Adapter;
use workloads::checker::{Check, Verdict};

use super::Cluster;

impl Cluster {
    fn finished(&self) -> BTreeSet<NodeId> {
        self.nodes.iter().copied().filter(|node| self.has_finished(*node)).collect()
    }

    pub(super) fn note_fault(&self) {
        self.finished_before_faults.get_or_init(|| self.finished());
    }

    /// An unknown check if the verdict depends on something that the description does not say. Must be
    /// called before the nodes are stopped.
    pub(in crate::run) async fn check_ends(&self, description: &Adapter) -> Option<Check> {
        let follows_fault = |node: NodeId| match self.finished_before_faults.get() {
            Some(early) => !early.contains(&node),
            None => self.had_triggered_fault.load(Ordering::Relaxed),
        };
        let finished = self.finished().into_iter().map(|node| (node, follows_fault(node)));
        let doubts = description.doubtful_ends(&finished.collect()).await;
        (!doubts.is_empty()).then(|| Check {
            reason: Some(doubts.join("; ")),
            ..Check::new(crate::failure::ENDS, Verdict::Unknown, "a server may be gone".to_owned())
        })
    }
}
