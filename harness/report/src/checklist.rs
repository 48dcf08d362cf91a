//! The checks that a run must pass. Its options fix the list before it starts, and `run.json` stores it.
//!
//! Each listed check starts as unknown. Only evidence changes that, or a waiver that the result names.
//! So a check that never got its turn, for example because the cluster was down, cannot pass by its absence.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use workloads::checker::{Check, Verdict};

pub const AGREEMENT: &str = "agree";
pub const ASSERTIONS: &str = "assertions";
pub const BASELINE: &str = "baseline";
pub const CLIENTS: &str = "clients";
pub const CLUSTER: &str = "cluster";
pub const COMMANDS: &str = "commands";
pub const COMPLETE: &str = "complete";
pub const CONTROL: &str = "control";
pub const CRASH: &str = "crash";
pub const DISK_SPACE: &str = "disk-space";
pub const DURABILITY: &str = "durability";
pub const ENDS: &str = "ends";
pub const EVENTS: &str = "events";
pub const EXERCISED: &str = "exercised";
pub const EXERCISED_UNDER_FAULT: &str = "exercised-under-fault";
pub const EXPIRY: &str = "expiry";
pub const FAULTS: &str = "faults";
pub const FINAL_READS: &str = "final-reads";
pub const LEADERS: &str = "leaders";
pub const LIMIT: &str = "limit";
pub const PROGRESS: &str = "progress";
pub const RATE_PROBE: &str = "rate-probe";
pub const REPLICAS: &str = "replicas";
pub const STARVED: &str = "starved";
pub const TERMS: &str = "terms";
pub const TRACED: &str = "traced";
pub const UPGRADE: &str = "upgrade";

/// The kinds of check that look at the run itself. Any other check looks at the history of a workload,
/// and has the name of its property, such as `linearizable`.
pub const OF_RUN: [&str; 27] = [
    AGREEMENT,
    ASSERTIONS,
    BASELINE,
    CLIENTS,
    CLUSTER,
    COMMANDS,
    COMPLETE,
    CONTROL,
    CRASH,
    DISK_SPACE,
    DURABILITY,
    ENDS,
    EVENTS,
    EXERCISED,
    EXERCISED_UNDER_FAULT,
    EXPIRY,
    FAULTS,
    FINAL_READS,
    LEADERS,
    LIMIT,
    PROGRESS,
    RATE_PROBE,
    REPLICAS,
    STARVED,
    TERMS,
    TRACED,
    UPGRADE,
];

/// The waiver for all checks of the kind [`LIMIT`].
pub const LIMITS: &str = "limits";
/// The file in which a negative control says what it saw. A run that has this file was broken on purpose.
pub const CONTROL_FILE: &str = "control.json";
/// The summary of a listed check that the run never made.
pub const NOT_CHECKED: &str = "not checked";
const WAIVED: &str = "waived: ";

/// The kind of a check, for example `limit` for `limit p99 under 1s`.
pub fn kind(name: &str) -> &str {
    name.split(' ').next().unwrap_or(name)
}

/// The name by which `--waive` knows the check `name`.
pub fn waiver(name: &str) -> &str {
    if kind(name) == LIMIT { LIMITS } else { kind(name) }
}

/// A check that lacks evidence for this `reason`.
pub fn unknown_check(name: &str, summary: impl Into<String>, reason: impl Into<String>) -> Check {
    Check { reason: Some(reason.into()), ..Check::new(name, Verdict::Unknown, summary.into()) }
}

/// Marks an unknown check as waived. `why` names the waiver, for example `--waive cluster`.
pub fn mark_waived(check: Check, why: &str) -> Check {
    let summary = check.reason.clone().unwrap_or_else(|| check.summary.clone());
    Check { summary, reason: Some(format!("{WAIVED}{why}")), ..check }
}

fn is_waived(check: &Check) -> bool {
    check.verdict == Verdict::Unknown
        && check.reason.as_ref().is_some_and(|reason| reason.starts_with(WAIVED))
}

/// The checks that a run must pass. Empty in the runs of releases that had no such list.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checklist {
    /// The names of the checks.
    pub required: Vec<String>,
    /// The checks that may stay unknown, by their name or their [`waiver`], each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub waivers: BTreeMap<String, String>,
    /// The checks that earlier runs of the same command have decided, such as a negative control.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Check>,
}

impl Checklist {
    pub fn has(&self, name: &str) -> bool {
        self.required.iter().any(|required| required == name)
    }

    /// The reason why the check `name` may stay unknown, if there is one.
    pub fn waiver_of(&self, name: &str) -> Option<&str> {
        self.waivers.get(name).or_else(|| self.waivers.get(waiver(name))).map(String::as_str)
    }

    /// Matches the list against the checks that a run has `made`. Returns the checks that decide the verdict, and those
    /// that were waived. A violation counts even if its check is waived or not listed.
    pub(crate) fn reconcile_checks(&self, mut made: Vec<Check>) -> (Vec<Check>, Vec<Check>) {
        made.extend(self.earlier.iter().cloned());
        // A checker may name its check after its anomaly, such as `long-fork`, and not after the property.
        // The properties of a history are checked together, so one such check stands for all.
        let is_of_history = |name: &str| !OF_RUN.contains(&kind(name));
        let has_history = made.iter().any(|check| is_of_history(&check.name));
        for name in self.required.iter().filter(|name| !(has_history && is_of_history(name))) {
            if made.iter().all(|check| check.name != *name) {
                let reason = "the run did not get as far as this check";
                let is_waived = self.waiver_of(name).is_some();
                made.push(unknown_check(
                    name,
                    NOT_CHECKED,
                    if is_waived { NOT_CHECKED } else { reason },
                ));
            }
        }
        let apply = |check: Check| match self.waiver_of(&check.name) {
            Some(why) if check.verdict == Verdict::Unknown && !is_waived(&check) => {
                mark_waived(check, why)
            }
            _ => check,
        };
        made.into_iter().map(apply).partition(|check| !is_waived(check))
    }
}

#[cfg(test)]
mod tests {
    use Verdict::{Invalid, Unknown, Valid};

    use super::*;

    /// The verdicts that count, and the number of waived checks.
    fn settle(made: Option<Verdict>, waiver: &str) -> (Vec<Verdict>, usize) {
        let name = "limit p99 under 1s";
        let list = Checklist {
            required: vec![name.to_owned()],
            waivers: [(waiver.to_owned(), "--waive".to_owned())].into(),
            earlier: Vec::new(),
        };
        let made = made.map(|verdict| Check::new(name, verdict, String::new()));
        let (checks, waived) = list.reconcile_checks(Vec::from_iter(made));
        (checks.iter().map(|check| check.verdict).collect(), waived.len())
    }

    #[test]
    fn a_checker_may_give_its_check_another_name_than_the_property() {
        let required = vec!["parallel-snapshot-isolation".to_owned()];
        let list = Checklist { required, ..Checklist::default() };
        let verdicts =
            |made| Vec::from_iter(list.reconcile_checks(made).0.iter().map(|it| it.verdict));
        assert_eq!(verdicts(vec![Check::new("long-fork", Valid, String::new())]), [Valid]);
        assert_eq!(verdicts(Vec::new()), [Unknown]);
    }

    #[test]
    fn a_check_that_was_not_made_is_unknown_and_a_waiver_hides_no_violation() {
        assert_eq!(settle(None, CLUSTER), (vec![Unknown], 0));
        assert_eq!(settle(Some(Valid), CLUSTER), (vec![Valid], 0));
        assert_eq!(settle(None, LIMITS), (vec![], 1));
        assert_eq!(settle(Some(Unknown), LIMITS), (vec![], 1));
        assert_eq!(settle(Some(Invalid), LIMITS), (vec![Invalid], 0));
    }
}
