//! The checks that a run must pass. Its options fix the list before it starts, and `run.json` stores it.
//!
//! Each listed check starts as unknown. Only evidence changes that, or a waiver that the result names.
//! So a check that never got its turn, for example because the cluster was down, cannot pass by its absence.

mod table;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use workloads::checker::{Check, Omission, Verdict};

pub use self::table::*;

/// The waiver for all checks of the kind [`LIMIT`].
pub const LIMITS: &str = "limits";
/// The file in which a negative control says what it saw. A run that has this file was broken on purpose.
pub const CONTROL_FILE: &str = "control.json";
/// The summary of a check that the run never made.
const NOT_CHECKED: &str = "not checked";
/// The start of the reason of a waived check.
const WAIVED: &str = "waived: ";

/// The row of the check or failure `name`, such as `limit p99 under 1s`. `None` for the check of a history.
pub fn row(name: &str) -> Option<&'static RunCheck> {
    OF_RUN.iter().chain(OF_CLUSTER).find(|row| row.name == kind(name))
}

/// Whether `name` is that of a check in [`OF_RUN`].
pub fn is_of_run(name: &str) -> bool {
    OF_RUN.iter().any(|row| row.name == kind(name))
}

/// The names of the checks in [`OF_RUN`] that a run with these traits has, each once.
pub fn listed_checks(run: &RunTraits) -> Vec<String> {
    let mut names = Vec::new();
    for row in OF_RUN {
        match row.listed {
            Listed::If(applies) if applies(run) => names.push(row.name.to_owned()),
            Listed::ForEach(texts) => {
                names.extend(texts(run).iter().map(|text| format!("{} {text}", row.name)));
            }
            Listed::If(_) | Listed::Never => {}
        }
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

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

/// A check that the run never made, for this `reason`.
pub fn not_checked(name: &str, reason: impl Into<String>) -> Check {
    Check { omission: Some(Omission::NotChecked), ..unknown_check(name, NOT_CHECKED, reason) }
}

/// Marks an unknown check as waived. `why` names the waiver, for example `--waive cluster`.
pub fn mark_waived(check: Check, why: &str) -> Check {
    let summary = check.reason.clone().unwrap_or_else(|| check.summary.clone());
    let reason = Some(format!("{WAIVED}{why}"));
    Check { summary, reason, omission: Some(Omission::Waived), ..check }
}

fn is_waived(check: &Check) -> bool {
    check.verdict == Verdict::Unknown && check.omission == Some(Omission::Waived)
}

/// Converts a stored check. Earlier releases had no field `omission`, and told it by their sentences.
pub(crate) fn with_stored_omission(mut check: Check) -> Check {
    if check.verdict == Verdict::Unknown && check.omission.is_none() {
        if check.reason.as_ref().is_some_and(|reason| reason.starts_with(WAIVED)) {
            check.omission = Some(Omission::Waived);
        } else if check.summary == NOT_CHECKED {
            check.omission = Some(Omission::NotChecked);
        }
    }
    check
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
        let is_of_history = |name: &str| !is_of_run(name);
        let has_history = made.iter().any(|check| is_of_history(&check.name));
        for name in self.required.iter().filter(|name| !(has_history && is_of_history(name))) {
            if made.iter().all(|check| check.name != *name) {
                let reason = "the run did not get as far as this check";
                let is_waived = self.waiver_of(name).is_some();
                made.push(not_checked(name, if is_waived { NOT_CHECKED } else { reason }));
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
    fn a_row_is_found_by_the_kind_of_its_check_and_listed_once() {
        let limits = vec!["p99 under 1s".to_owned(); 2];
        let listed = listed_checks(&RunTraits { has_clients: true, limits, ..Default::default() });
        assert_eq!(listed, [FINAL_READS, SERVING, COMPLETE, FAULTS, "limit p99 under 1s"]);
        let rows = [&listed[4], RECOVERY, "linearizable"].map(|name| row(name).map(|it| it.name));
        assert_eq!(rows, [Some(LIMIT), Some(RECOVERY), None]);
    }

    #[test]
    fn the_sentences_of_an_earlier_release_tell_why_a_check_was_omitted() {
        let read = |summary, reason| with_stored_omission(unknown_check("a", summary, reason));
        assert_eq!(read("b", "waived: --waive a").omission, Some(Omission::Waived));
        assert_eq!(read("not checked", "b").omission, Some(Omission::NotChecked));
        assert_eq!(read("b", "c").omission, None);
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
