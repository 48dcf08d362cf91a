//! The check `durability`: after convergence, each acknowledged write is on all nodes, on some or on
//! none. Pure.
//!
//! The evidence is the last read of each written object through each node, which `phases::convergence`
//! gathers. A read proves that a write is missing only if its node has had time to catch up.

use std::collections::BTreeSet;

use record::FaultRecord;
use report::operations::TimedOperation;
use report::results::RunFacts;
use report::words;
use workloads::checker::{Anomaly, Check, Verdict};
use workloads::history::{Event, EventKind};
use workloads::workload::Workload;

use crate::failure::{DURABILITY, LOST_WRITE, REPLICA_BEHIND};
use crate::run::judging::test_commands::one_operation;
use crate::run::visibility::{BehindRead, FinalState, Lack, ObjectKind, Visibility};

/// Minimum time in nanoseconds from the recovery to a read that proves a loss. `convergence` waits
/// longer than this, so a run with only earlier reads was cut short or is of an earlier release.
pub(in crate::run) const WAITED_MIN: u64 = 900_000_000;

/// Whether runs of this workload have the check: it is built in, and its clients can read back what they
/// wrote.
pub(crate) fn applies_to(workload: &Workload) -> bool {
    ObjectKind::of(workload).is_some()
}

/// The written objects of one workload, by where their acknowledged writes are in the end.
#[derive(Default)]
pub(in crate::run) struct Durability<'a> {
    /// All writes are on all nodes that answer.
    kept: Vec<FinalState<'a>>,
    /// A write is on some nodes only.
    pub(in crate::run) behind: Vec<FinalState<'a>>,
    /// A write is on no node.
    pub(in crate::run) lost: Vec<FinalState<'a>>,
    /// No final read succeeded, or a node that lacks a write may still get it.
    undecided: Vec<FinalState<'a>>,
    /// Whether a missing write makes the other operations on its key meaningless.
    leaves_keys_out: bool,
}

impl<'a> Durability<'a> {
    pub(in crate::run) fn of(
        visibility: &Visibility<'a>,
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
        let leaves_keys_out =
            [ObjectKind::Register, ObjectKind::Counter].contains(&visibility.kind);
        let mut all = Durability { leaves_keys_out, ..Durability::default() };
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

    pub(in crate::run) fn check(&self) -> Check {
        let mut found = self.missing().map(|(check, _)| check);
        if let Some(mut check) = found.next() {
            for other in found {
                check.summary = format!("{}; {}", check.summary, other.summary);
                check.anomalies.extend(other.anomalies);
            }
            // Such a key is left out of the other checks. Those of collections and messages tell their
            // other anomalies from a loss by themselves.
            let is_all = self.kept.is_empty() && self.undecided.is_empty() && self.leaves_keys_out;
            check.reason = is_all.then(|| "no other key was left to check".to_owned());
            return check;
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

    /// An invalid check for the lost writes and one for the replicas that are behind, each with its objects.
    pub(in crate::run) fn missing(&self) -> impl Iterator<Item = (Check, &[FinalState<'a>])> {
        let kinds = [
            (LOST_WRITE, &self.lost[..], "no node shows"),
            (REPLICA_BEHIND, &self.behind[..], "not every node shows"),
        ];
        kinds.into_iter().filter_map(|(anomaly, states, which)| {
            let all = states.iter().flat_map(|state| &state.behind);
            let first = all.min_by_key(|it| it.write.invocation.index)?;
            let keys = words::format_count(states.len() as u64, "key");
            let summary = format!("{which} an acknowledged write, in {keys}");
            let mut check = Check::new(DURABILITY, Verdict::Invalid, summary);
            let conclusion =
                format!("The final reads were repeated, and {which} {}.", missing_part(first));
            check.anomalies.push(example(anomaly, first, conclusion));
            Some((check, states))
        })
    }
}

/// What a read lacks of the write A. A read may well show the other parts of a transaction.
fn missing_part(BehindRead { write, lack, .. }: &BehindRead<'_>) -> String {
    match (lack, write.invocation.f == "txn") {
        (Lack::Write(Some(element)), true) => format!("A's element {element}"),
        (Lack::Write(None), true) => "all of A".to_owned(),
        (Lack::Write(_), false) => "A".to_owned(),
        (Lack::Value, true) => "A or a later write in one of A's keys".to_owned(),
        (Lack::Value, false) => "A or a later write".to_owned(),
        (Lack::Additions(_) | Lack::Transfers, _) => "all acknowledged writes".to_owned(),
    }
}

/// A read with the write that it has missed, or alone if its result does not tell which write that is.
pub(in crate::run) fn example(
    anomaly: &str,
    behind @ BehindRead { read, write, lack, .. }: &BehindRead<'_>,
    conclusion: String,
) -> Anomaly {
    let shown = |it: &TimedOperation<'_>| one_operation(anomaly, it, it.text(), String::new());
    let mut example = shown(read);
    let missed = match lack {
        Lack::Additions(sum) => format!(
            "The additions that were acknowledged before A began add up to {sum}, but A read less."
        ),
        Lack::Transfers => {
            "The balances that A read lack a transfer that was acknowledged before A began, \
                            whichever transfers of unknown outcome took effect."
                .to_owned()
        }
        Lack::Write(_) | Lack::Value => {
            "B".clone_into(&mut example.operations[0].label);
            example.operations.splice(..0, shown(write).operations);
            example.wrong = vec![1];
            let is_acknowledged = write
                .completion
                .is_some_and(|it| it.kind == EventKind::Ok && it.index < read.invocation.index);
            let effect = match is_acknowledged {
                true => "A was acknowledged",
                false => "Another read had returned the value of A",
            };
            let miss = match read.invocation.f.as_str() {
                "cas" => "B succeeded on an older value".to_owned(),
                _ => format!("the result of B does not show {}", missing_part(behind)),
            };
            format!("{effect} before B began, but {miss}.")
        }
    };
    example.explanation = vec![missed, conclusion];
    example
}

#[cfg(test)]
pub(in crate::run) mod tests;
