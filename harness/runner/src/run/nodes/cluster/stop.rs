//! The end of a cluster, and the failures of its nodes.

use platform::{NodeId, ProcessState};
use systems::LogRules;
use systems::service::CRASH_STATUSES;
use tracer::requests::Request;

use super::{Cluster, ClusterError, STOP_TIMEOUT};
use crate::failure::{Failure, START, Signature, sentences};
use crate::run::logs::crashes::{self, ProcessLog};

impl Cluster {
    /// Stops all nodes. Describes each node that had ended by itself, or logged something that a
    /// healthy node never logs.
    pub fn stop(&self) -> Vec<String> {
        sentences(&self.stop_with_failures())
    }

    pub(in crate::run) fn stop_with_failures(&self) -> Vec<Failure> {
        let process = self.platform.process();
        let exits = Vec::from_iter(self.nodes.iter().map(|&node| {
            self.note_crashed_children(node);
            let is_expected = self.may_be_gone(node);
            let ProcessState::Gone { status } = process.state(node) else { return None };
            (!is_expected).then(|| self.exit_failure(node, status))
        }));
        self.killed().extend(&self.nodes);
        self.tell_world(&Request::End);
        std::thread::scope(|scope| {
            for &node in &self.nodes {
                // The platform reports nodes that it could not stop; they end with the harness.
                scope.spawn(move || {
                    let state = process.terminate(node, STOP_TIMEOUT);
                    state.map(|state| self.note_end(node, state))
                });
            }
        });
        let mut failures = Vec::new();
        for (&node, exit) in self.nodes.iter().zip(exits) {
            let mut ends = self.crashes_of(node);
            ends.retain(|it| exit.as_ref().is_none_or(|exit| exit.signature != it.signature));
            ends.splice(..0, exit);
            let expected = self.expected(node);
            failures.extend(self.read_log(node, |ProcessLog { log, rules, .. }| {
                crashes::of_node(node, log, ends, &expected, rules)
            }));
        }
        failures.extend(self.disks.remove().into_iter().map(crashes::reported));
        failures
    }

    /// The nodes that have exited by themselves, and will not be started again. SIGKILL does not count,
    /// because it may come from a triggered fault that is not known yet.
    pub(crate) fn crashed_nodes(&self) -> Vec<NodeId> {
        let _turn = self.restarting.lock();
        let has_crashed = |&node: &NodeId| {
            let ProcessState::Gone { status: Some(status) } = self.platform.process().state(node)
            else {
                return false;
            };
            status != 128 + nix::libc::SIGKILL && !self.may_be_gone(node)
        };
        self.nodes.iter().copied().filter(has_crashed).collect()
    }

    pub fn has_crashed_node(&self) -> bool {
        !self.crashed_nodes().is_empty()
    }

    /// A sentence for each of the [`Cluster::crashed_nodes`], with its exit status and its error.
    pub fn crash_sentences(&self) -> Vec<String> {
        let failure = |node: NodeId| {
            let ProcessState::Gone { status } = self.platform.process().state(node) else {
                return None;
            };
            self.flush_log(node);
            let failure = self.exit_failure(node, status);
            let mut sentence = failure.sentence().to_owned();
            let signal = failure.exit.filter(|ended| ended.starts_with("SIG"));
            sentence.extend(signal.map(|signal| format!(" ({signal})")));
            Some(sentence)
        };
        self.crashed_nodes().into_iter().filter_map(failure).collect()
    }

    fn may_be_gone(&self, node: NodeId) -> bool {
        self.killed().contains(&node) || self.has_expected_end(node)
    }

    pub(super) fn exit_failure(&self, node: NodeId, status: Option<i32>) -> Failure {
        let signal = status.filter(|it| CRASH_STATUSES.contains(it)).map(|status| status - 128);
        let stack = signal.and_then(|it| self.platform.process().crash_stack(node, it, None));
        crashes::with_stack(self.read_log(node, |log| log.exit(node, status)), stack)
    }

    pub(super) fn log_start(&self, node: NodeId) -> u64 {
        self.log_starts.lock().get(&node).copied().unwrap_or(0)
    }

    /// Reads the output of the node's latest process.
    pub(super) fn read_log<T>(&self, node: NodeId, read: impl FnOnce(ProcessLog<'_>) -> T) -> T {
        let usual = LogRules::default();
        let rules = self.system.log_rules().unwrap_or(&usual);
        read(ProcessLog { log: &self.log(node), from: self.log_start(node), rules })
    }

    /// The failure of a cluster that has not started; none if the platform is to blame.
    pub(in crate::run) fn start_failure(&self, error: &ClusterError) -> Option<Failure> {
        match error {
            ClusterError::Platform(_) => None,
            ClusterError::NodeDied { node, status, .. } => {
                let exit = self.exit_failure(*node, Some(*status));
                let signature =
                    Signature { check: START.to_owned(), ended: exit.exit, ..exit.signature };
                let failure = Failure::new(signature, exit.node, exit.check.summary);
                Some(Failure { stack: exit.stack, ..failure })
            }
            ClusterError::NotFormed { reason } | ClusterError::NotReady { detail: reason, .. } => {
                Some(Failure::new(
                    Signature::of_check(START),
                    None,
                    format!("the cluster never served: {reason}"),
                ))
            }
        }
    }
}
