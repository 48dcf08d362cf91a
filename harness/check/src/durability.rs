//! The check `durability`: after convergence, each acknowledged write is on all nodes, on some or on
//! none. Pure.
//!
//! The evidence is the last read of each written object through each node, which a run
//! gathers at its end. A read proves that a write is missing only if its node has had time to catch up.

use std::collections::BTreeSet;

use record::FaultRecord;
use report::checklist::DURABILITY;
use report::operations::TimedOperation;
use report::results::RunFacts;
use report::words;
use workloads::checker::kinds::{COUNTER_TOO_LOW, LOST_WRITE, REPLICA_BEHIND};
use workloads::checker::{Anomaly, Check, Verdict};
use workloads::history::Event;
use workloads::workload::Workload;

use crate::anomalies::examples;
use crate::visibility::{BehindRead, FinalState, ObjectKind, Visibility};

/// Minimum time in nanoseconds from the recovery to a read that proves a loss. A run waits
/// longer than this, so a run with only earlier reads was cut short or is of an earlier release.
pub(crate) const WAITED_MIN: u64 = 900_000_000;

/// Whether runs of this workload have the check: it is built in, and its clients can read back what they
/// wrote.
pub fn applies_to(workload: &Workload) -> bool {
    ObjectKind::of(workload).is_some()
}

/// The written objects of one workload, by where their acknowledged writes are in the end.
pub struct Durability<'a> {
    visibility: &'a Visibility<'a>,
    /// All writes are on all nodes that answer.
    kept: Vec<FinalState<'a>>,
    /// A write is on some nodes only.
    behind: Vec<FinalState<'a>>,
    /// A write is on no node.
    lost: Vec<FinalState<'a>>,
    /// No final read succeeded, or a node that lacks a write may still get it.
    undecided: Vec<FinalState<'a>>,
}

impl<'a> Durability<'a> {
    /// Sorts the objects of a workload by their final reads.
    pub fn of(
        visibility: &'a Visibility<'a>,
        events: &[Event],
        faults: &[FaultRecord],
        facts: &RunFacts,
    ) -> Durability<'a> {
        let recovered = facts.final_heal.map_or(u64::MAX, |it| it + facts.recovery.unwrap_or(0));
        let has_waited = |it: &BehindRead<'_>| {
            let since = recovered.max(it.write.end().unwrap_or(0));
            it.read.invocation.time.saturating_sub(since) >= WAITED_MIN.min(facts.recovery_limit)
        };
        // Without a recovery a node may lag, and a node that is down may have the write. But a majority
        // that has accepted new writes since the last fault would have that write too.
        let nodes = BTreeSet::from_iter(events.iter().filter_map(|it| it.node.as_deref())).len();
        let last_heal = faults.iter().filter_map(|it| it.healed_time).max().unwrap_or(0);
        let needed = if visibility.has_write_since(last_heal) { nodes / 2 + 1 } else { nodes };
        let [kept, behind, lost, undecided] = Default::default();
        let mut all = Durability { visibility, kept, behind, lost, undecided };
        for state in visibility.final_states(recovered) {
            let is_proved = state.behind.iter().any(has_waited)
                && (facts.recovery.is_some() || state.is_lost && state.behind.len() >= needed);
            match is_proved {
                true if state.is_lost => all.lost.push(state),
                true => all.behind.push(state),
                false if state.reads.is_empty() || !state.behind.is_empty() => {
                    all.undecided.push(state)
                }
                false => all.kept.push(state),
            }
        }
        all
    }

    /// The check `durability`.
    pub fn check(&self) -> Check {
        let anomalies = self.anomalies();
        if !anomalies.is_empty() {
            let groups = self.groups().into_iter().filter(|(_, states, _)| !states.is_empty());
            let summaries = groups.map(|(_, states, which)| {
                let keys = words::format_count(states.len() as u64, "key");
                format!("{which} an acknowledged write, in {keys}")
            });
            let summary = Vec::from_iter(summaries).join("; ");
            // Such a key is left out of the other checks. Those of collections and messages tell their
            // other anomalies from a loss by themselves.
            let is_all = [ObjectKind::Register, ObjectKind::Counter]
                .contains(&self.visibility.kind)
                && self.kept.is_empty()
                && self.undecided.is_empty();
            let reason = is_all.then(|| "no other key was left to check".to_owned());
            return Check {
                reason,
                anomalies,
                ..Check::new(DURABILITY, Verdict::Invalid, summary)
            };
        }
        let writes = |states: &[FinalState<'_>]| {
            words::format_count(
                states.iter().map(|it| it.writes as u64).sum::<u64>(),
                "acknowledged write",
            )
        };
        let reason = match self.undecided.iter().find_map(|it| it.behind.first()) {
            Some(behind) => format!(
                "{} lacks an acknowledged write, and the run ended before the cluster had converged",
                behind.read.node().unwrap_or("a node")
            ),
            None if !self.undecided.is_empty() => {
                format!("no final read shows what became of {}", writes(&self.undecided))
            }
            None if self.kept.is_empty() => "no write was acknowledged".to_owned(),
            None => {
                let reads = self.kept.iter().flat_map(|it| &it.reads);
                let nodes = BTreeSet::from_iter(reads.map(TimedOperation::node)).len();
                let (writes, nodes) =
                    (writes(&self.kept), words::format_count(nodes as u64, "node"));
                let summary = format!("final reads through {nodes} lack none of {writes}");
                return Check::new(DURABILITY, Verdict::Valid, summary);
            }
        };
        let summary = "a lost write may have gone unnoticed".to_owned();
        Check { reason: Some(reason), ..Check::new(DURABILITY, Verdict::Unknown, summary) }
    }

    /// The objects with a write that stays missing on some node.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &FinalState<'a>> {
        self.lost.iter().chain(&self.behind)
    }

    fn groups(&self) -> [(&'static str, &[FinalState<'a>], &'static str); 2] {
        let is_counter = self.visibility.kind == ObjectKind::Counter;
        [
            (if is_counter { COUNTER_TOO_LOW } else { LOST_WRITE }, &self.lost, "no node shows"),
            (REPLICA_BEHIND, &self.behind, "not every node shows"),
        ]
    }

    /// The lost write and the write on only some nodes that a read has missed first. An example shows
    /// that read, and a final read.
    pub(crate) fn anomalies(&self) -> Vec<Anomaly> {
        if self.missing().next().is_none() {
            return Vec::new();
        }
        let late = self.visibility.behind_reads().into_iter().filter(|it| it.arrives_later);
        let lagging = BTreeSet::from_iter(late.map(|it| it.read.node()));
        let example = |(kind, states, which): (&str, &[FinalState<'a>], &str)| {
            // A node that lags gives no sign of a loss.
            let is_sign =
                |it: &BehindRead<'_>| kind == REPLICA_BEHIND || !lagging.contains(&it.read.node());
            let misses = states.iter().flat_map(|state| {
                let earlier = self.visibility.last_misses(state).into_iter().filter(is_sign);
                earlier.chain(state.behind.iter().copied()).map(move |miss| (miss, state))
            });
            let (first, state) =
                misses.min_by_key(|(it, _)| it.read.completion.map(|end| end.index))?;
            let conclusion = format!("In the end, {which} {}.", examples::missing_part(&first));
            let example = examples::of_missed_write(kind, &first, conclusion);
            let is_same =
                |it: &&BehindRead<'_>| it.write.invocation.index == first.write.invocation.index;
            let last = state.behind.iter().rfind(is_same).or(state.behind.last())?.read;
            Some(match last.invocation.index > first.read.invocation.index {
                true => examples::with_last_read(example, &last),
                false => example,
            })
        };
        self.groups().into_iter().filter_map(example).collect()
    }
}

#[cfg(test)]
pub(crate) mod tests;
