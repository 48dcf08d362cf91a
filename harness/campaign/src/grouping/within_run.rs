//! Groups the failures of one run that probably have the same cause. Each group gets one report
//! page, and `accept` writes one entry for it.

use runner::failure::{
    AGREEMENT, CRASH, Failure, IMPOSSIBLE_RESULT, RECOVERY, REPLICA_BEHIND, REPLICAS, STALE_READ,
    Signature, TERMS, WENT_BACK,
};
use runner::run::Run;
use runner::run::detection::evidence;

use crate::acceptance::Accepted;

/// Anomalies in causal order: each may cause those after it. For example, a refused write that
/// takes effect can make replicas differ, and then a watch seems to miss changes.
const CAUSAL_ORDER: [&str; 7] =
    ["failed-write", "bookmarkable", "unique", "ordered", "filter", "reliable", "resumable"];

/// Failures of one run that probably have the same cause.
#[derive(Debug, Clone)]
pub struct FailureGroup {
    /// The primary failure: the one that says most about the cause, and gives the group its title.
    pub lead: Failure,
    pub others: Vec<Failure>,
}

/// Groups the failures of one run by their probable cause. Stale reads form one group, reads that went
/// back form another, and all other wrong data a third. Each crash forms a group with its consequences.
/// Every other failure is a group of its own.
pub fn group_failures(mut failures: Vec<Failure>) -> Vec<FailureGroup> {
    failures.sort_by_key(|failure| (!failure.caused_by.is_empty(), rank(&failure.signature)));
    let mut groups: Vec<FailureGroup> = Vec::new();
    for failure in failures {
        let takes = |group: &&mut FailureGroup| {
            group.signatures().iter().any(|own| failure.caused_by.contains(own))
                || failure.caused_by.is_empty() && group.shares_cause_with(&failure.signature)
                || group.has_same_end(&failure)
                || is_logged_after_crash(&failure, &group.lead)
        };
        match groups.iter_mut().find(takes) {
            Some(group) => group.others.push(failure),
            None => groups.push(FailureGroup { lead: failure, others: Vec::new() }),
        }
    }
    groups
}

/// The group of failures of `run` on which commands such as `shrink` and `why` work: the first group that is not
/// accepted, or else the first accepted group.
pub fn first_group(run: &Run, accepted: &Accepted) -> anyhow::Result<Option<FailureGroup>> {
    let evidence = evidence::of_finished(run)?;
    let all = run.failures().to_vec();
    let mut unaccepted = all.clone();
    unaccepted.retain(|failure| accepted.entry_for(&failure.signature, &evidence).is_none());
    Ok(group_failures(unaccepted).into_iter().chain(group_failures(all)).next())
}

/// The sort key that puts likely causes before their consequences.
fn rank(signature: &Signature) -> usize {
    let cause = CAUSAL_ORDER.iter().position(|cause| signature.anomaly.as_deref() == Some(cause));
    let later = match signature.check.as_str() {
        _ if signature.is_loss() => return 0,
        _ if signature.has_anomaly(&[REPLICA_BEHIND]) => return 1,
        REPLICAS => 2,
        _ if signature.is_stale_read() => 3,
        // In a run with stale reads, these are the same reads as another checker sees them.
        _ if is_form_of_staleness(signature) => 4,
        _ if signature.is_wrong_data() => usize::from(signature.is_whole_check()),
        CRASH if signature.is_silent_crash() => 6,
        CRASH => 4 + usize::from(signature.ended.is_some()),
        RECOVERY => 7,
        AGREEMENT => 9,
        _ => 8,
    };
    2 + cause.unwrap_or(CAUSAL_ORDER.len() + later)
}

/// Whether stale reads alone can cause this anomaly, such as a cycle that needs real-time order.
fn is_form_of_staleness(signature: &Signature) -> bool {
    signature.has_anomaly(&[STALE_READ, "stale-revision", "unbounded-staleness"])
        || signature.anomaly.as_ref().is_some_and(|it| it.ends_with("-realtime"))
}

/// Whether `line` is a plain error line that a node logged between `crash` and the exit that it caused.
fn is_logged_after_crash(line: &Failure, crash: &Failure) -> bool {
    line.node == crash.node
        && line.signature.location.is_none()
        && line.exit_status().is_none()
        && crash.final_exit().is_some()
        && line
            .logged_line()
            .zip(crash.logged_line())
            .is_some_and(|(line, crash)| line.offset > crash.offset)
}

impl FailureGroup {
    fn failures(&self) -> impl Iterator<Item = &Failure> {
        [&self.lead].into_iter().chain(&self.others)
    }

    pub fn signatures(&self) -> Vec<Signature> {
        self.failures().map(|failure| failure.signature.clone()).collect()
    }

    /// Whether `crash` and a crash of the group are the ends of a node and of its child process, by the same
    /// signal. A wrapper shell exits like that when its child dies.
    fn has_same_end(&self, crash: &Failure) -> bool {
        self.failures().any(|own| {
            [own, crash].iter().all(|it| it.signature.check == CRASH)
                && own.node == crash.node
                && own.signature.name.is_some() != crash.signature.name.is_some()
                && own.exit_status() == crash.exit_status()
        })
    }

    /// Whether a failure with the signature `other` probably has the same cause as this group.
    fn shares_cause_with(&self, other: &Signature) -> bool {
        let lead = &self.lead.signature;
        match other.check.as_str() {
            CRASH => other.message.is_some() && *lead == Signature { ended: None, ..other.clone() },
            RECOVERY if other.follows_exit() => {
                self.failures().any(|own| own.exit_status() == other.ended.as_ref())
            }
            RECOVERY => lead.check == RECOVERY,
            // Broken consensus shows in the logs, in the status and in the history of the same run.
            AGREEMENT => {
                [AGREEMENT, TERMS].contains(&lead.check.as_str())
                    || lead.is_wrong_data() && !lead.is_old_read()
            }
            _ if lead.has_anomaly(&[WENT_BACK]) || other.has_anomaly(&[WENT_BACK]) => {
                lead.anomaly == other.anomaly
            }
            // Detection leaves out the keys with a loss, so this result is about another key.
            _ if lead.is_loss() && other.has_anomaly(&[IMPOSSIBLE_RESULT]) => false,
            _ if lead.is_stale_read() => is_form_of_staleness(other),
            _ => lead.is_wrong_data() && other.is_wrong_data() && !other.is_stale_read(),
        }
    }
}

#[cfg(test)]
mod tests {
    use runner::failure::{Crash, Kind};

    use super::*;

    #[test]
    fn a_line_between_a_panic_and_its_exit_goes_with_the_panic() {
        let panic = "check = 'crash', message = 'x', location = 'a.rs'";
        let at = |fields: &str, offset| {
            Failure::logged(Signature::example(fields), record::NodeId(1), String::new(), offset)
        };
        let count = |offset, has_exit: bool| {
            let mut crash = at(panic, 5);
            if has_exit {
                let (exit, last_words) = ("SIGABRT".to_owned(), crash.logged_line());
                crash.kind = Kind::Crash(Crash { exit, stays_down: true, last_words, stack: None });
            }
            group_failures(vec![crash, at("check = 'crash', message = 'stopping'", offset)]).len()
        };
        assert_eq!([count(9, true), count(1, true), count(9, false)], [1, 2, 2]);
    }

    #[test]
    fn a_failed_recovery_goes_only_with_a_node_that_exited() {
        let grouped = |failures: &[&str]| {
            let failures = failures
                .iter()
                .map(|fields| Failure::new(Signature::example(fields), None, String::new()));
            let words = |group: FailureGroup| {
                Vec::from_iter(group.signatures().iter().map(ToString::to_string)).join(" + ")
            };
            Vec::from_iter(group_failures(failures.collect()).into_iter().map(words))
        };
        let all = [
            "check = 'recovery'",
            "check = 'crash', message = 'a'",
            "anomaly = 'stale-read'",
            "check = 'crash', message = 'b'",
            "check = 'crash', message = 'b', ended = 'SIGABRT'",
            "anomaly = 'G1a'",
            "check = 'recovery', ended = 'SIGABRT'",
        ];
        assert_eq!(grouped(&all[..3]), ["stale-read", "crash: a", "recovery"]);
        assert_eq!(
            grouped(&all),
            [
                "G1a",
                "stale-read",
                "crash: a",
                "crash: b + crash: SIGABRT: b + recovery: SIGABRT",
                "recovery"
            ]
        );
        assert_eq!(grouped(&["anomaly = 'lost-write'", "anomaly = 'impossible-result'"]).len(), 2);
    }
}
