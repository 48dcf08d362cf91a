//! Compares the replicas during a run. By its end a snapshot or a later write may have repaired a
//! difference.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::NodeId;
use report::words;
use systems::System;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use workloads::checker::{Check, Verdict};

use crate::run::nodes::member_lists::{self, SeenMembers};
use crate::run::nodes::replicas::{States, compare};

/// Time limit for reading one state. A node under a fault must not hold up the others for long.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Number of earlier states that are kept for nodes that lag.
const KEPT: usize = 16;
/// Attempts to compare every node while operations run, and the pause between two.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_millis(20);

/// The comparisons so far.
#[derive(Default)]
pub(in crate::run) struct Compared {
    /// Number of times that two nodes had the same state.
    equal: u64,
    difference: Option<Check>,
    members: SeenMembers,
}

/// A running comparison.
pub(in crate::run) struct ReplicaWatch {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Compared>,
}

impl ReplicaWatch {
    pub(in crate::run) fn start(
        system: Arc<dyn System>,
        nodes: BTreeMap<NodeId, SocketAddr>,
        pause: Duration,
        began: Instant,
    ) -> ReplicaWatch {
        let (stop, mut stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            let mut compared = Compared::default();
            let mut earlier = States::new();
            while compared.difference.is_none()
                && tokio::time::timeout(pause, &mut stopped).await.is_err()
            {
                let states = read(system.as_ref(), &nodes).await;
                compared.add(&mut earlier, states, began.elapsed());
                compared.add_members(system.as_ref(), &nodes).await;
            }
            compared
        });
        ReplicaWatch { stop, task }
    }

    /// Stops, and adds the result to the check at the end of the run.
    pub(in crate::run) async fn finish(self, at_end: Option<Check>) -> Option<Check> {
        drop(self.stop);
        self.task.await.unwrap_or_default().add_to(at_end, "during the run")
    }
}

async fn read(system: &dyn System, nodes: &BTreeMap<NodeId, SocketAddr>) -> States {
    let read = || systems::ask_all(nodes, TIMEOUT, |address| system.replica(address));
    let mut states = read().await;
    if states.values().any(|state| state.is_digest()) {
        // A command may read the position and the digest at different moments.
        let again = read().await;
        states.retain(|node, state| again.get(node) == Some(state));
    }
    states.into_iter().collect()
}

impl Compared {
    /// Reads the states until all nodes have reported one of the same revision, or for a few attempts.
    pub(in crate::run) async fn compare_all(
        &mut self,
        system: &dyn System,
        nodes: &BTreeMap<NodeId, SocketAddr>,
        began: Instant,
    ) {
        let mut earlier = States::new();
        for _ in 0..ATTEMPTS {
            let states = read(system, nodes).await;
            let is_done = states.is_empty()
                || states.len() == nodes.len()
                    && states.windows(2).all(|pair| pair[0].1.revision == pair[1].1.revision);
            self.add(&mut earlier, states, began.elapsed());
            if is_done {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.add_members(system, nodes).await;
    }

    /// Adds the result to the check at the end of the run. `when` says when the comparisons were made.
    pub(in crate::run) fn add_to(self, at_end: Option<Check>, when: &str) -> Option<Check> {
        self.difference.or_else(|| {
            let mut check = at_end?;
            if check.verdict != Verdict::Invalid {
                let comparisons = words::format_count(self.equal, "comparison");
                check.summary += &format!("; {when} {comparisons} showed no difference");
            }
            Some(check)
        })
    }

    async fn add_members(&mut self, system: &dyn System, nodes: &BTreeMap<NodeId, SocketAddr>) {
        let lists = member_lists::read(system, nodes, TIMEOUT).await;
        if self.difference.is_none() {
            self.difference = self.members.add(&lists);
        }
    }

    /// Compares new states with each other, and with the earlier ones of other nodes.
    fn add(&mut self, earlier: &mut States, states: States, now: Duration) {
        for new in states {
            let (new_node, new_state) = &new;
            let other = earlier
                .iter()
                .find(|(node, state)| node != new_node && state.revision == new_state.revision);
            match other.and_then(|other| compare(&vec![other.clone(), new.clone()])) {
                Some(mut check) if check.verdict == Verdict::Invalid => {
                    check.span = Some(0..now.as_nanos() as u64);
                    check.summary +=
                        &format!(" (seen at {})", words::format_time(now.as_nanos() as u64));
                    self.difference.get_or_insert(check);
                }
                Some(_) => self.equal += 1,
                None => earlier.push(new),
            }
        }
        earlier.drain(..earlier.len().saturating_sub(KEPT));
    }
}

#[cfg(test)]
mod tests {
    use systems::ReplicaState;

    use super::*;

    #[test]
    fn a_node_that_lags_is_compared_with_an_earlier_state() {
        let state = |node, revision, value: &str| {
            let mut state = ReplicaState { revision, ..ReplicaState::default() };
            state.insert(b"x", 1, value);
            (NodeId(node), state)
        };
        let mut compared = Compared::default();
        let mut earlier = States::new();
        compared.add(
            &mut earlier,
            vec![state(1, 5, "a"), state(2, 5, "a"), state(3, 4, "old")],
            Duration::ZERO,
        );
        assert!(compared.equal == 1 && compared.difference.is_none());
        compared.add(
            &mut earlier,
            vec![state(1, 9, "c"), state(3, 5, "b")],
            Duration::from_secs(2),
        );
        let summary = compared.difference.unwrap().summary;
        assert!(
            summary.starts_with("at revision 5") && summary.ends_with("(seen at 2.000 s)"),
            "{summary}"
        );
    }
}
