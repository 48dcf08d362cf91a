//! The end of a cluster, and the failures of its nodes.

use std::path::Path;
use std::time::Instant;

use nemesis::faults::END_PATIENCE;
use platform::{NodeId, ProcessState};
use record::FaultRecord;
use systems::LogRules;
use tracer::requests::Request;
use workloads::checker::Check;

use super::{Cluster, ClusterError, STOP_TIMEOUT};
use crate::failure::{Failure, START, Signature, sentences};
use crate::node_journal::Change;
use crate::run::logs::agreement_logs::LogsOfRun;
use crate::run::logs::crashes::{self, CrashScanner, ProcessLog};
use crate::run::logs::node_failures;

/// The status of a process that SIGKILL has ended.
const KILLED: i32 = 128 + nix::libc::SIGKILL;

/// The recorded part of a run, from which log lines get their times.
pub(crate) struct Timeline<'a> {
    pub folder: &'a Path,
    pub began: Instant,
    pub faults: &'a [FaultRecord],
}

impl Cluster {
    /// Stops all nodes. Describes each node that had ended by itself, or logged something that a
    /// healthy node never logs.
    pub fn stop(&self) -> Vec<String> {
        sentences(&self.stop_with_failures(false))
    }

    /// With `must_end`, each node gets its whole `stop-timeout`, and has hung if it does not end by then.
    pub(in crate::run) fn stop_with_failures(&self, must_end: bool) -> Vec<Failure> {
        for &node in &self.nodes {
            let _seen = self.observe(node);
            self.note(node, Change::Stopping);
        }
        self.killed().extend(&self.nodes);
        self.tell_world(&Request::End);
        std::thread::scope(|scope| {
            for &node in &self.nodes {
                scope.spawn(move || self.stop_node(node, must_end));
            }
        });
        let journal = self.events();
        let of_node = |&node: &NodeId| {
            self.with_log_rules(|it| node_failures::judge(node, &journal, &[], &self.log(node), it))
        };
        let mut failures = Vec::from_iter(self.nodes.iter().flat_map(of_node));
        failures.sort_by_key(|failure| failure.span.end());
        failures.extend(self.disks.remove().into_iter().map(crashes::reported));
        failures
    }

    fn stop_node(&self, node: NodeId, must_end: bool) {
        let must_end = must_end && self.system.shutdown_status() != KILLED;
        let own_timeout = self.service_of(node).stop_timeout.unwrap_or(END_PATIENCE);
        let patience = if must_end { own_timeout } else { STOP_TIMEOUT };
        let began = Instant::now();
        // The platform reports nodes that it could not stop; they end with the harness.
        let state = self.platform.process().terminate(node, patience);
        let was_killed = matches!(state, Ok(ProcessState::Gone { status: Some(KILLED) }));
        if must_end && was_killed && began.elapsed() >= patience {
            self.note(node, Change::HungAtStop { seconds: patience.as_secs() });
        }
        drop(self.observe(node));
    }

    /// A check for each agreement rule of the system, on the logs as they are now.
    pub(crate) fn check_agreement(&self, timeline: &Timeline<'_>) -> Vec<Check> {
        self.nodes.iter().for_each(|node| self.flush_log(*node));
        let logs = LogsOfRun {
            folder: timeline.folder,
            nodes: &self.nodes,
            journal: &self.events(),
            faults: timeline.faults,
            now: timeline.began.elapsed().as_nanos() as u64,
        };
        self.with_log_rules(|rules| logs.check(rules))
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
            status != KILLED && !self.may_be_gone(node)
        };
        self.nodes.iter().copied().filter(has_crashed).collect()
    }

    pub fn has_crashed_node(&self) -> bool {
        !self.crashed_nodes().is_empty()
    }

    /// Whether the current process of `node` has logged a crash, which fails the run whatever follows.
    pub(in crate::run) fn has_logged_crash(&self, node: NodeId) -> bool {
        self.flush_log(node);
        let (log, expected) = (self.log(node), self.expected(node));
        self.with_log_rules(|rules| CrashScanner::has_crashed(&log, &expected, rules))
    }

    /// A sentence for each of the [`Cluster::crashed_nodes`], with its exit status and its error.
    pub fn crash_sentences(&self) -> Vec<String> {
        let sentence = |node: NodeId| {
            let ProcessState::Gone { status } = self.platform.process().state(node) else {
                return None;
            };
            self.flush_log(node);
            let failure = self.exit_failure(node, status?);
            let signal = failure.exit_status().filter(|ended| ended.starts_with("SIG"));
            let signal = signal.map(|signal| format!(" ({signal})"));
            Some(failure.sentence().to_owned() + &signal.unwrap_or_default())
        };
        self.crashed_nodes().into_iter().filter_map(sentence).collect()
    }

    fn may_be_gone(&self, node: NodeId) -> bool {
        self.killed().contains(&node) || self.has_expected_end(node)
    }

    fn exit_failure(&self, node: NodeId, status: i32) -> Failure {
        self.read_log(node, |log| log.exit(node, &self.exit(node, status)).stays_down())
    }

    fn with_log_rules<T>(&self, act: impl FnOnce(&LogRules) -> T) -> T {
        act(self.system.log_rules().unwrap_or(&LogRules::default()))
    }

    /// Reads the output of the node's latest process.
    pub(super) fn read_log<T>(&self, node: NodeId, read: impl FnOnce(ProcessLog<'_>) -> T) -> T {
        let (log, from) = (&self.log(node), self.expected(node).process_start());
        self.with_log_rules(|rules| read(ProcessLog { log, from, until: u64::MAX, rules }))
    }

    /// The failure of a cluster that has not started; none if the platform is to blame.
    pub(in crate::run) fn start_failure(&self, error: &ClusterError) -> Option<Failure> {
        match error {
            ClusterError::Platform(_) => None,
            ClusterError::NodeDied { node, status, .. } => {
                Some(self.exit_failure(*node, *status).at_first_start())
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
