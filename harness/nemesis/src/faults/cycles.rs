//! Faults that end and start nodes repeatedly until they are healed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::{NodeId, Platform, ProcessState};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde_json::json;

use super::background::{Background, StopFlag};
use super::selector::Selector;
use crate::context::{FaultContext, Installed, NodeControl, Observation, Skipped};
use crate::fault::{ActiveFault, Fault};
use crate::footprint::Footprint;
use crate::network::Network;
use crate::record::FaultRecord;

/// Status of a process that ended by SIGTERM. Some programs, such as etcd, send it to themselves when
/// they have finished.
const ENDED_BY_SIGTERM: i32 = 128 + 15;

/// Status of a process that ended by SIGKILL.
const ENDED_BY_SIGKILL: i32 = 128 + 9;

/// The timeout for a node to exit after SIGTERM, as in Kubernetes.
pub const END_PATIENCE: Duration = Duration::from_secs(30);
/// Time for a started node to answer, before the next node's turn comes.
const SERVE_PATIENCE: Duration = Duration::from_secs(10);
/// Maximum number of restart rounds in one fault.
const ROUNDS_MAX: u32 = 1_000;
/// Maximum number of process ids, and of problems, in the fault's record.
const KEPT_MAX: usize = 20;

/// The way in which a node is ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// SIGKILL.
    Kill,
    /// SIGTERM; the node should exit by itself.
    Terminate,
}

/// Order in which the chosen nodes are restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// All at once.
    Together,
    /// One after the other, each when the previous one answers again.
    InTurn,
}

/// A fault that ends and starts nodes repeatedly.
#[derive(Debug, Clone)]
pub(super) struct Cycles {
    /// The fault in words, before the names of the nodes: `crash loop of`.
    pub(super) verb: &'static str,
    pub(super) selector: Selector,
    pub(super) end: End,
    pub(super) order: Order,
    /// Range of the time for which nodes run between two rounds, in milliseconds.
    pub(super) run_ms: (u64, u64),
}

impl Fault for Cycles {
    fn variant(&self) -> String {
        self.selector.variant().to_owned()
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        Footprint::holding(self.selector.node_count(nodes))
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let nodes = self.selector.select_and_hold(self.verb, context, rng, record)?;
        let quorum_left = context.leaves_quorum(match self.order {
            Order::Together => nodes.len(),
            Order::InTurn => 1,
        });
        record.parameters = json!({ "selector": self.selector, "run_ms": self.run_ms });
        let mut worker = Worker {
            cycles: self.clone(),
            platform: Arc::clone(context.platform),
            control: Arc::clone(context.control),
            network: Arc::clone(context.network),
            all_nodes: context.nodes.to_vec(),
            nodes: nodes.clone(),
            has_hung: false,
            done: Tally::default(),
        };
        record.installed_time = Some(context.now());
        // The first round runs on this thread, so that its result is evidence for the install.
        worker.first();
        let evidence = json!(worker.done);
        let problems = worker.done.problems.join("; ");
        let first = worker.done.rounds_of_nodes();
        let mut random = ChaCha8Rng::from_rng(rng);
        let background = Background::start("cycles", move |stop| {
            worker.go_on(stop, &mut random);
            worker.done
        });
        let background = match background {
            Ok(background) => background,
            Err(error) => {
                let reason = format!("cannot start a thread: {error}");
                let fault = ActiveCycles { cycles: self.clone(), nodes, background: None };
                return Ok(Installed::new(
                    fault,
                    Observation::Unconfirmed { reason, evidence },
                    quorum_left,
                ));
            }
        };
        let seen = if problems.is_empty() {
            Observation::Confirmed {
                evidence,
                summary: format!("ended and started again: {first}"),
            }
        } else {
            Observation::Unconfirmed { reason: problems, evidence }
        };
        let fault = ActiveCycles { cycles: self.clone(), nodes, background: Some(background) };
        Ok(Installed::new(fault, seen, quorum_left))
    }
}

/// The thread that restarts the nodes.
struct Worker {
    cycles: Cycles,
    platform: Arc<dyn Platform>,
    control: Arc<dyn NodeControl>,
    network: Arc<Network>,
    all_nodes: Vec<NodeId>,
    nodes: Vec<NodeId>,
    /// Whether a node has hung in its shutdown. Further rounds then kill, so that the run ends in time.
    has_hung: bool,
    done: Tally,
}

/// Counts and samples of the restarts, for the record.
#[derive(Debug, Default, Serialize)]
struct Tally {
    /// Number of restarts of each node.
    rounds: BTreeMap<NodeId, u32>,
    /// The first process ids of each node.
    pids: BTreeMap<NodeId, Vec<i32>>,
    /// Number of exits by status.
    statuses: BTreeMap<i32, u32>,
    problems: Vec<String>,
    /// The first exit after SIGTERM that nothing declares or explains, as a sentence.
    #[serde(skip)]
    undeclared_exit: Option<String>,
}

impl Tally {
    fn problem(&mut self, problem: String) {
        if self.problems.len() < KEPT_MAX {
            self.problems.push(problem);
        }
    }

    fn pid(&mut self, node: NodeId, pid: i32) {
        let pids = self.pids.entry(node).or_default();
        if pids.len() < KEPT_MAX && pids.last() != Some(&pid) {
            pids.push(pid);
        }
    }

    /// The nodes with their process ids: `n1 (pids 7, 9), n2 ...`
    fn rounds_of_nodes(&self) -> String {
        let of_node = |(node, pids): (&NodeId, &Vec<i32>)| {
            let pids: Vec<String> = pids.iter().map(i32::to_string).collect();
            format!("{node} (pids {})", pids.join(", "))
        };
        self.pids.iter().map(of_node).collect::<Vec<_>>().join(", ")
    }
}

impl Worker {
    fn go_on(&mut self, stop: &StopFlag, random: &mut ChaCha8Rng) {
        let (least, most) = self.cycles.run_ms;
        for _ in 0..ROUNDS_MAX {
            if stop.wait(Duration::from_millis(random.random_range(least..most))) {
                return;
            }
            self.round(stop);
        }
    }

    /// The first round, without the time for which nodes run after it.
    fn first(&mut self) {
        match self.cycles.order {
            Order::Together => self.round(&StopFlag::default()),
            Order::InTurn => {
                if let Some(&node) = self.nodes.first() {
                    self.end(node);
                    self.start(node);
                }
            }
        }
    }

    fn round(&mut self, stop: &StopFlag) {
        match self.cycles.order {
            Order::Together => {
                for node in self.nodes.clone() {
                    self.end(node);
                }
                for node in self.nodes.clone() {
                    self.start(node);
                }
            }
            Order::InTurn => {
                for node in self.nodes.clone() {
                    self.end(node);
                    self.start(node);
                    let control = &self.control;
                    let serves = stop.wait_until(SERVE_PATIENCE, || control.serves(node));
                    if !serves && stop.wait(Duration::ZERO) {
                        return;
                    }
                    if !serves {
                        let problem = format!("{node} did not answer within {SERVE_PATIENCE:?}");
                        self.done.problem(problem);
                    }
                }
            }
        }
    }

    fn end(&mut self, node: NodeId) {
        let process = self.platform.process();
        match process.state(node) {
            ProcessState::Running { pid } => self.done.pid(node, pid),
            ProcessState::Gone { status } => {
                return self.done.problem(format!("{node} had ended by itself, status {status:?}"));
            }
            ProcessState::Stopped { .. } => {
                return self.done.problem(format!("{node} was stopped"));
            }
        }
        let patience = self.control.stop_timeout(node).unwrap_or(END_PATIENCE);
        let terminates = self.cycles.end == End::Terminate && !self.has_hung;
        let (began, was_hindered) = (Instant::now(), self.may_wait_for_peer());
        let ended = if terminates { process.terminate(node, patience) } else { process.kill(node) };
        // Another fault may kill the node during its shutdown, but then before the timeout.
        let is_late = terminates && began.elapsed() >= patience;
        match ended {
            Ok(ProcessState::Gone { status }) => {
                *self.done.statuses.entry(status.unwrap_or(-1)).or_default() += 1;
                let ended = [0, ENDED_BY_SIGTERM, self.control.shutdown_status()]
                    .map(Some)
                    .contains(&status);
                if !ended && is_late && status == Some(ENDED_BY_SIGKILL) {
                    self.done.problem(format!("{node} did not end within {patience:?} of SIGTERM"));
                    if !was_hindered && !self.may_wait_for_peer() {
                        self.has_hung = true;
                        self.control.note_hung_stop(node, patience);
                    }
                } else if terminates && !ended && status == Some(ENDED_BY_SIGKILL) {
                    self.done.problem(format!("{node} was killed during its shutdown"));
                } else if terminates && !ended {
                    let status = status.unwrap_or(-1);
                    let problem = format!(
                        "{node} ended with status {status} on SIGTERM (if that is its ordinary stop, \
                         write `shutdown = {status}` in [exits]; if only its first process may get the \
                         signal, write `stop-signal = \"SIGTERM\"` in [node])"
                    );
                    if status < 128 && !was_hindered && !self.control.may_exit_with(node, status) {
                        self.done.undeclared_exit.get_or_insert_with(|| problem.clone());
                    }
                    self.done.problem(problem);
                }
            }
            Ok(state) => self.done.problem(format!("{node} is {state:?}")),
            Err(error) => self.done.problem(format!("end {node}: {error}")),
        }
    }

    /// Whether another fault has cut links or paused a node, for which a correct shutdown may wait.
    fn may_wait_for_peer(&self) -> bool {
        let is_paused = |node: &NodeId| {
            matches!(self.platform.process().state(*node), ProcessState::Stopped { .. })
        };
        self.network.has_cuts() || self.all_nodes.iter().any(is_paused)
    }

    fn start(&mut self, node: NodeId) {
        if !matches!(self.platform.process().state(node), ProcessState::Gone { .. }) {
            return;
        }
        match self.control.restart(node) {
            Ok(ProcessState::Running { pid }) => {
                self.done.pid(node, pid);
                *self.done.rounds.entry(node).or_default() += 1;
            }
            Ok(state) => self.done.problem(format!("{node} is {state:?}")),
            Err(error) => self.done.problem(format!("cannot start {node}: {error}")),
        }
    }
}

/// An active fault whose restarts are still going on.
struct ActiveCycles {
    cycles: Cycles,
    nodes: Vec<NodeId>,
    background: Option<Background<Tally>>,
}

impl ActiveFault for ActiveCycles {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let done = self.background.and_then(Background::stop);
        let mut problems = match &done {
            Some(done) => done.problems.clone(),
            None => vec!["the thread that restarted the nodes exited unexpectedly".to_owned()],
        };
        for &node in &self.nodes {
            let state = match context.platform.process().state(node) {
                ProcessState::Gone { .. } => context.control.restart(node),
                state => Ok(state),
            };
            match state {
                Ok(ProcessState::Running { .. }) => {}
                Ok(state) => problems.push(format!("{node} is {state:?}")),
                Err(error) => {
                    let reason = format!("cannot restart {node}: {error}");
                    record.heal_failure = Some(reason.clone());
                    problems.push(reason);
                }
            }
        }
        record.healed_time = Some(context.now());
        let done = done.unwrap_or_default();
        if let Some(exit) = &done.undeclared_exit {
            record.parameters[record::UNDECLARED_EXIT] = json!(exit);
        }
        // The fault may heal before each node has had its turn.
        if self.cycles.order == Order::InTurn && !done.pids.is_empty() {
            let Cycles { verb, selector, .. } = self.cycles;
            record.targets = done.pids.keys().copied().collect();
            record.description = selector.describe(verb, &record.targets, context.nodes, None);
        }
        let rounds: Vec<String> =
            done.rounds.iter().map(|(node, rounds)| format!("{node} {rounds} times")).collect();
        let evidence = json!(done);
        if problems.is_empty() {
            Observation::Confirmed {
                evidence,
                summary: format!("in all {}, and running at the end", rounds.join(", ")),
            }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        }
    }
}

/// One variant for each selector.
pub(super) fn of_selectors(selectors: Vec<Selector>, cycles: &Cycles) -> Vec<Arc<dyn Fault>> {
    let of_selector = |selector| Arc::new(Cycles { selector, ..cycles.clone() }) as Arc<dyn Fault>;
    selectors.into_iter().map(of_selector).collect()
}
