//! `slow`: nodes that run only part of the time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::{NodeId, Platform, ProcessState, cpu};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde_json::json;

use super::background::{Background, StopFlag};
use super::selector::Selector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind};
use crate::footprint::Footprint;
use crate::record::FaultRecord;

/// SIGSTOP and SIGCONT in quick alternation.
pub(crate) const SLOW: FaultKind = FaultKind {
    name: "slow",
    about: "Stops and continues nodes in quick alternation, so that they run a tenth or half of \
            the time. Finds code that expects a node to be either healthy or dead.",
    help: "\
How: a node is stopped for a part of every 200 ms: a half, or nine tenths. Each stop is shorter \
than an election timeout (500 ms), so the node mostly keeps its role, but is late in everything.
Evidence: the processor time of the node, as the kernel counts it in /proc, does not grow while \
it is stopped. The record has the share of time in which the node was stopped.
Finds: slow leaders that delay all other nodes, queues without a limit, timeouts that are too \
close to each other, and code that counts ticks instead of time.
With --keep-quorum: at most a minority.",
    nodes_min: 1,
    forgets: false,
    requirements: &[],
    variants: |cluster| {
        let of_selector = |selector| {
            STOPPED_MS.map(|stopped_ms| Arc::new(Slow { selector, stopped_ms }) as Arc<dyn Fault>)
        };
        Selector::variants(cluster).into_iter().flat_map(of_selector).collect()
    },
};

/// Length of one stop and one run together.
const PERIOD: Duration = Duration::from_millis(200);
/// Length of the stop in each period.
const STOPPED_MS: [u64; 2] = [100, 180];
/// Processor time that may show up in a stop, because the kernel had not counted it yet.
const LATE_COUNT_MAX: Duration = Duration::from_millis(10);
/// Number of periods that the install observes.
const WATCHED_PERIODS: u32 = 3;

#[derive(Debug, Clone, Copy)]
struct Slow {
    selector: Selector,
    stopped_ms: u64,
}

impl Fault for Slow {
    fn variant(&self) -> String {
        format!("{}, stopped {} of 200 ms", self.selector.variant(), self.stopped_ms)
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
        let nodes = self.selector.select_and_hold("slow", context, rng, record)?;
        record.parameters = json!({
            "selector": self.selector,
            "stopped_ms": self.stopped_ms,
            "period_ms": PERIOD.as_millis() as u64,
        });
        record.installed_time = Some(context.now());
        let stop = StopFlag::default();
        let mut first = Tally::default();
        for _ in 0..WATCHED_PERIODS {
            self.period(context.platform.as_ref(), &nodes, &stop, &mut first);
        }
        let (slow, platform, its_nodes) = (*self, Arc::clone(context.platform), nodes.clone());
        let seen = first.seen("stopped and continued in turn");
        let background = Background::start("slow", move |stop| {
            let mut done = first;
            let began = Instant::now();
            while !stop.wait(Duration::ZERO) {
                slow.period(platform.as_ref(), &its_nodes, stop, &mut done);
            }
            done.lasted_ms = began.elapsed().as_millis() as u64;
            done
        });
        let (background, seen) = match background {
            Ok(background) => (Some(background), seen),
            Err(error) => {
                let reason = format!("cannot start a thread: {error}");
                (None, Observation::Unconfirmed { reason, evidence: json!({}) })
            }
        };
        let quorum_left = context.leaves_quorum(nodes.len());
        Ok(Installed::new(ActiveSlow { nodes, background }, seen, quorum_left))
    }
}

impl Slow {
    /// Stops all nodes, and lets them run for the rest of the period.
    fn period(&self, platform: &dyn Platform, nodes: &[NodeId], stop: &StopFlag, done: &mut Tally) {
        let began = Instant::now();
        let mut before = BTreeMap::new();
        for &node in nodes {
            match platform.process().pause(node) {
                Ok(ProcessState::Stopped { pid }) => {
                    before.insert(node, (pid, cpu::time_of_process(pid), Instant::now()));
                }
                Ok(state) => done.problem(format!("{node} is {state:?}")),
                Err(error) => done.problem(format!("cannot stop {node}: {error}")),
            }
        }
        stop.wait(Duration::from_millis(self.stopped_ms));
        for &node in nodes {
            if let Some((pid, used, since)) = before.get(&node) {
                let of_node = done.nodes.entry(node).or_default();
                of_node.stops += 1;
                of_node.stopped_ms += since.elapsed().as_millis() as u64;
                let more = cpu::time_of_process(*pid).saturating_sub(*used);
                of_node.used_while_stopped_ms += more.as_millis() as u64;
            }
            if let Err(error) = platform.process().resume(node) {
                done.problem(format!("continue {node}: {error}"));
            }
        }
        stop.wait(PERIOD.saturating_sub(began.elapsed()).max(PERIOD / 20));
    }
}

/// Counts and problems, for the record.
#[derive(Debug, Default, Serialize)]
struct Tally {
    nodes: BTreeMap<NodeId, Stops>,
    lasted_ms: u64,
    problems: Vec<String>,
}

/// Measurements of one node.
#[derive(Debug, Default, Serialize)]
struct Stops {
    stops: u64,
    stopped_ms: u64,
    used_while_stopped_ms: u64,
}

impl Tally {
    /// Records a problem, up to a limit.
    fn problem(&mut self, problem: String) {
        const KEPT_MAX: usize = 8;
        if self.problems.len() < KEPT_MAX {
            self.problems.push(problem);
        }
    }

    fn seen(&self, what: &str) -> Observation {
        let evidence = json!(self);
        let mut problems = self.problems.clone();
        if self.nodes.is_empty() {
            problems.push("no node was stopped".to_owned());
        }
        for (node, stops) in &self.nodes {
            let late_ms = LATE_COUNT_MAX.as_millis() as u64 * stops.stops;
            if stops.used_while_stopped_ms > late_ms {
                let used = stops.used_while_stopped_ms;
                problems.push(format!("{node} used {used} ms of CPU time while it was stopped"));
            }
        }
        if !problems.is_empty() {
            return Observation::Unconfirmed { reason: problems.join("; "), evidence };
        }
        let of_node = |(node, stops): (&NodeId, &Stops)| {
            let Stops { stops, stopped_ms, used_while_stopped_ms } = stops;
            format!(
                "{node} {stops} times for {stopped_ms} ms with {used_while_stopped_ms} ms of work"
            )
        };
        let nodes: Vec<String> = self.nodes.iter().map(of_node).collect();
        Observation::Confirmed { evidence, summary: format!("{what}: {}", nodes.join(", ")) }
    }
}

/// Nodes that are slowed down.
struct ActiveSlow {
    nodes: Vec<NodeId>,
    background: Option<Background<Tally>>,
}

impl ActiveFault for ActiveSlow {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let done = self.background.and_then(Background::stop);
        let mut problems = Vec::new();
        for &node in &self.nodes {
            match context.platform.process().resume(node) {
                Ok(ProcessState::Running { .. }) => {}
                Ok(state) => problems.push(format!("{node} is {state:?}")),
                Err(error) => {
                    let reason = format!("continue {node}: {error}");
                    record.heal_failure = Some(reason.clone());
                    problems.push(reason);
                }
            }
        }
        record.healed_time = Some(context.now());
        match done {
            Some(mut done) => {
                done.problems.extend(problems);
                done.seen("in all stopped")
            }
            None => Observation::Unconfirmed {
                reason: "the thread that slowed the nodes exited unexpectedly".to_owned(),
                evidence: json!({}),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_in_a_stop_shows_that_there_was_none() {
        let stops = |used_while_stopped_ms| Tally {
            nodes: [(NodeId(1), Stops { stops: 10, stopped_ms: 1_800, used_while_stopped_ms })]
                .into(),
            ..Tally::default()
        };
        assert!(matches!(stops(0).seen("stopped"), Observation::Confirmed { .. }));
        let Observation::Unconfirmed { reason, .. } = stops(900).seen("stopped") else {
            panic!("900 ms of work in 10 stops is no delay of the kernel's count")
        };
        assert!(reason.contains("n1 used 900 ms"), "{reason}");
        assert!(matches!(Tally::default().seen("stopped"), Observation::Unconfirmed { .. }));
    }
}
