//! The findings of simulated clusters.

use std::path::Path;

use super::finding::{CONFIRMATIONS, Finding};
use super::occurrences::FEW_RUNS;
use crate::failure::Signature;
use crate::run::logs::pattern::pattern;
use crate::simulation::{self, Found};

impl Finding {
    /// The violation of a simulated cluster. The plans of the first runs of its kind are written to
    /// this folder. `earlier` returns the number of earlier runs with a finding.
    pub(super) fn simulated(
        mut found: Found,
        folder: &Path,
        earlier: impl FnOnce(&Finding) -> u64,
    ) -> Finding {
        // A full disk must not hide the violation.
        let write = |found: &Found| {
            found.write(folder).unwrap_or_else(|error| {
                format!("# the plan is lost: {}", platform::output::chain(&error))
            })
        };
        let kind = format!("simulated: {}", simulated_kind(&found.violation));
        let mut finding = Finding::of(Signature::of_check(&kind));
        let earlier = earlier(&finding);
        if earlier > 0 {
            if earlier < FEW_RUNS as u64 {
                finding.further_plans.insert(write(&found), found.violation.to_string());
            }
            return finding;
        }
        found.shorten();
        "The invariants of Raft hold, and the history is linearizable."
            .clone_into(&mut finding.promise);
        finding.summary = format!("in a simulated cluster: {}", found.violation);
        finding.operations = found.last_events();
        finding.command = write(&found);
        finding.repeated = CONFIRMATIONS;
        finding.confirmed = (0..CONFIRMATIONS).map(|_| u32::from(found.repeats())).sum();
        finding
    }
}

/// The kind of a violation. Clients that are not served and tasks that do not end are
/// different kinds of `liveness`.
fn simulated_kind(violation: &simulation::Violation) -> String {
    match violation {
        simulation::Violation::Crash { .. } | simulation::Violation::Recovery { .. } => {
            pattern(&violation.to_string())
        }
        simulation::Violation::Liveness { summary } => {
            pattern(&format!("liveness: {}", summary.split(':').next().unwrap_or_default()))
        }
        other => other.check().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_does_not_hide_a_task_that_does_not_end() {
        let kind = |text: &str| {
            simulated_kind(&simulation::Violation::Liveness {
                summary: format!("5 ms after the heal {text}"),
            })
        };
        let outage = kind("these processes were not served: p0 p1");
        assert_eq!(kind("these processes were not served: p4"), outage);
        assert_ne!(kind("this is not over: node 3 is not replaced"), outage);
    }

    #[test]
    fn a_simulated_violation_is_a_finding_although_its_plan_cannot_be_written() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let finding = Finding::simulated(Found::example(1), file.path(), |_| 1);
        assert!(finding.lead.check.starts_with("simulated: "), "{}", finding.lead);
        let command = finding.further_plans.keys().next().unwrap();
        assert!(command.starts_with("# the plan is lost: "), "{command}");
    }

    #[test]
    fn the_plans_of_three_simulated_runs_are_kept_although_they_share_a_seed() {
        let folder = tempfile::tempdir().unwrap();
        let mut findings = crate::search::findings::Findings::default();
        for run in 1..=5 {
            let found = Found::example(run);
            let finding = Finding::simulated(found, folder.path(), |finding| {
                findings.page_for(finding).map_or(0, |known| known.times)
            });
            findings.add(finding, 1.0);
        }
        let [finding] = &findings.0[..] else { panic!("they are of one kind") };
        assert_eq!((finding.times, finding.further_plans.len()), (5, 2));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3);
    }
}
