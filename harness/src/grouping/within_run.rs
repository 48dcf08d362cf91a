//! Divides the failures of a run into those that probably have one cause. A group gets one page, and
//! `accept` makes one entry of it.

use std::path::Path;

use crate::acceptance::Accepted;
use crate::failure::{CRASH, Failure, RECOVERY, REPLICAS, Signature};
use crate::run::detection;
use crate::run::detection::evidence;

/// Anomalies, each before its possible consequences. A refused write that takes effect can make replicas
/// differ, for example, and then a watch seems to miss changes.
const CAUSES: [&str; 7] =
    ["failed-write", "bookmarkable", "unique", "ordered", "filter", "reliable", "resumable"];

/// Failures of one run, the most telling first.
#[derive(Debug, Clone)]
pub(crate) struct FailureGroup {
    pub(crate) lead: Failure,
    pub(crate) others: Vec<Failure>,
}

/// All wrong data is one group, and so is each crash with its exit and the lines between them.
/// A failed recovery goes with the first exit. Every other failure stands alone.
pub(crate) fn group_failures(mut failures: Vec<Failure>) -> Vec<FailureGroup> {
    failures.sort_by_key(|failure| rank(&failure.signature));
    let mut groups: Vec<FailureGroup> = Vec::new();
    let exits = Vec::from_iter(failures.iter().filter(|it| it.signature.ended.is_some()).cloned());
    for failure in failures {
        let takes = |group: &&mut FailureGroup| {
            group.takes(&failure.signature)
                || group.has_exit_after(&failure)
                || is_last_word(&failure, &group.lead, &exits)
        };
        match groups.iter_mut().find(takes) {
            Some(group) => group.others.push(failure),
            None => groups.push(FailureGroup { lead: failure, others: Vec::new() }),
        }
    }
    groups
}

/// The groups of a recorded run that are not accepted.
fn unaccepted_groups(run: &Path, accepted: &Accepted) -> anyhow::Result<Vec<FailureGroup>> {
    let evidence = evidence::of_run(run)?;
    let mut failures = detection::read(run);
    failures.retain(|failure| accepted.entry_for(&failure.signature, &evidence).is_none());
    Ok(group_failures(failures))
}

/// The group that a command about a recorded run is about: its first, and an accepted group only if it
/// has no other.
pub(crate) fn first_group(run: &Path, accepted: &Accepted) -> anyhow::Result<Option<FailureGroup>> {
    Ok(unaccepted_groups(run, accepted)?
        .into_iter()
        .chain(group_failures(detection::read(run)))
        .next())
}

fn rank(signature: &Signature) -> usize {
    let cause = CAUSES.iter().position(|cause| signature.anomaly.as_deref() == Some(cause));
    let later = match signature.check.as_str() {
        REPLICAS => 2,
        _ if signature.is_stale_read() => 3,
        _ if signature.is_of_data() => usize::from(signature.is_whole_check()),
        CRASH => 4 + usize::from(signature.ended.is_some()),
        RECOVERY => 6,
        _ => 7,
    };
    cause.unwrap_or(CAUSES.len() + later)
}

/// Whether a log line has the message of a crash with further fields, as Go's structured loggers write it
/// before they panic.
fn announces(line: &Signature, crash: &Signature) -> bool {
    let fields = || line.message.as_ref()?.strip_prefix(crash.message.as_ref()?);
    line.location.is_none()
        && crash.location.is_some()
        && fields().is_some_and(|fields| fields.starts_with([';', ':']))
}

/// Whether a node has logged this plain line after the report of a crash that ended the node.
fn is_last_word(line: &Failure, crash: &Failure, exits: &[Failure]) -> bool {
    let is_its_exit = |exit: &Failure| {
        exit.node == crash.node
            && crash.signature == Signature { ended: None, ..exit.signature.clone() }
    };
    line.node == crash.node
        && line.signature.location.is_none()
        && line.signature.ended.is_none()
        && crash.log_offset.is_some()
        && line.log_offset > crash.log_offset
        && exits.iter().any(is_its_exit)
}

impl FailureGroup {
    pub(crate) fn signatures(&self) -> Vec<Signature> {
        [&self.lead]
            .into_iter()
            .chain(&self.others)
            .map(|failure| failure.signature.clone())
            .collect()
    }

    /// Whether its node has ended with the signal of this child process, as a shell does.
    fn has_exit_after(&self, child: &Failure) -> bool {
        let is_its_exit = |exit: &Failure| {
            exit.node == child.node
                && exit.signature.name.is_none()
                && exit.signature.ended == child.signature.ended
        };
        child.signature.check == CRASH
            && child.signature.name.is_some()
            && [&self.lead].into_iter().chain(&self.others).any(is_its_exit)
    }

    fn takes(&self, other: &Signature) -> bool {
        let lead = &self.lead.signature;
        match other.check.as_str() {
            CRASH => {
                lead.ended.is_none()
                    && (*lead == Signature { ended: None, ..other.clone() }
                        || announces(lead, other))
            }
            RECOVERY => {
                lead.check == RECOVERY
                    || self.signatures().iter().any(|own| own.check == CRASH && own.ended.is_some())
            }
            _ => lead.is_of_data() && other.is_of_data(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_between_a_panic_and_its_exit_goes_with_the_panic() {
        let panic = "check = 'crash', message = 'x', location = 'a.rs'";
        let at = |fields: &str, offset| Failure {
            log_offset: Some(offset),
            ..Failure::new(Signature::example(fields), None, String::new())
        };
        let count = |offset, has_exit: bool| {
            let exit = has_exit.then(|| at(&format!("{panic}, ended = 'SIGABRT'"), 5));
            group_failures(
                [at(panic, 5), at("check = 'crash', message = 'stopping'", offset)]
                    .into_iter()
                    .chain(exit)
                    .collect(),
            )
            .len()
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
        ];
        assert_eq!(grouped(&all[..3]), ["stale-read", "crash: a", "recovery"]);
        assert_eq!(
            grouped(&all),
            ["G1a + stale-read", "crash: a", "crash: b + crash: SIGABRT: b + recovery"]
        );
        let panic = "check = 'crash', message = 'panic: gone', location = 'main.f'";
        assert_eq!(grouped(&["check = 'crash', message = 'panic: gone; id=#'", panic]).len(), 1);
        assert_eq!(grouped(&["check = 'crash', message = 'panic: gone twice'", panic]).len(), 2);
    }
}
