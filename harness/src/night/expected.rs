//! The scenario of an accepted finding is an expected failure. A night runs it, and reports on each entry.

use std::path::Path;

use report::words;
use serde::{Deserialize, Serialize};

use crate::acceptance::{Accepted, Entry, Label};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::RUNS;
use crate::executor::jobs::{Job, JobLimits, execute};
use crate::executor::pool::through_scenario;
use crate::explain::oracle::{Oracle, OracleAnswer};
use crate::failure::FaultEffects;
use crate::run::prepare::subject::Subject;
use crate::run::{RunSpec, World};
use crate::scenario::BegunStep;

/// Most runs of one scenario in a night.
const RUNS_MAX: u32 = 4;

/// The things that a night has to say about an entry.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EntryReport {
    pub(crate) label: Label,
    /// Number of runs of its scenario.
    pub(crate) runs: u32,
    /// Their result, in words.
    #[serde(default)]
    pub(crate) scenario: Option<String>,
    #[serde(default)]
    pub(crate) remarks: Vec<String>,
    /// Its occurrences in a suite of an earlier release, which have no finding.
    #[serde(default)]
    pub(crate) earlier_runs: u64,
}

/// The place and the system on which scenarios are run.
pub(crate) struct Stage<'a> {
    pub(crate) runs: &'a ChildRuns,
    /// The folder of the night.
    pub(crate) night: &'a Path,
    pub(crate) subject: &'a Subject,
    pub(crate) bug: Option<&'a str>,
    /// The programs, if they are not those of each scenario.
    pub(crate) programs: Option<&'a Path>,
    /// The only world that the user has asked for.
    pub(crate) world: Option<World>,
    pub(crate) accepted: &'a Accepted,
}

impl EntryReport {
    /// `mismatch` is the reason why the entry holds for no run of the night.
    pub(crate) fn new(entry: &Entry, mismatch: Option<String>) -> EntryReport {
        let remark = mismatch
            .map(|reason| format!("it does not apply: {reason}"))
            .or_else(|| entry.too_wide_warning());
        EntryReport {
            label: entry.label(),
            runs: 0,
            scenario: None,
            remarks: Vec::from_iter(remark),
            earlier_runs: 0,
        }
    }

    /// Adds a report to those of other shards.
    pub(crate) fn add_to(self, all: &mut Vec<EntryReport>) {
        match all.iter_mut().find(|known| known.label == self.label) {
            Some(known) if known.runs < self.runs => {
                *known =
                    EntryReport { earlier_runs: known.earlier_runs + self.earlier_runs, ..self }
            }
            Some(known) => known.earlier_runs += self.earlier_runs,
            None => all.push(self),
        }
    }

    /// Such as `occurred in 3 runs; its scenario still fails`.
    pub(crate) fn words(&self, occurrences: u64) -> String {
        let mut parts = vec![match occurrences {
            0 => "not seen".to_owned(),
            runs => format!("occurred in {}", words::counted(runs, "run")),
        }];
        parts.extend(
            self.scenario.iter().chain(&self.remarks).map(|part| platform::output::one_line(part)),
        );
        parts.join("; ")
    }

    /// Runs the scenario of the entry at this position with several seeds, until it fails. These runs
    /// only report on the entry, because its defect may end in any failure.
    pub(crate) fn try_scenario(
        &mut self,
        position: usize,
        stage: &Stage<'_>,
    ) -> anyhow::Result<()> {
        let entry = &stage.accepted.entries[position];
        let Some(scenario) = &entry.scenario else { return Ok(()) };
        let mut spec = stage.subject.applied_to(RunSpec::with_steps_of(scenario)?);
        spec.bug = stage.bug.map(str::to_owned);
        spec.programs = stage.programs.map(Path::to_owned).or(spec.programs.take());
        // A fault at another event is no test of this defect.
        spec.near = None;
        spec.world = stage.world.unwrap_or(spec.world);
        if !spec.is_sealed() {
            for step in spec.steps.iter_mut().filter(|step| step.is_at_event()) {
                *step = BegunStep { time: step.at, step: step.clone() }.timed();
            }
        }
        let oracle = Oracle {
            wanted: entry.failures.clone(),
            accepted: stage.accepted.clone(),
            faults: FaultEffects::Required,
        };
        let mut answers = Vec::new();

        while self.runs < RUNS_MAX
            && !answers.contains(&OracleAnswer::Same)
            && !stage.runs.is_stopped()
        {
            let seed = spec.seed.unwrap_or_default().wrapping_add(self.runs.into());
            self.runs += 1;
            let slot = format!("accepted-{}-{}", position + 1, crate::run::random_seed());
            let written =
                through_scenario(&spec, String::new(), &stage.night.join(RUNS).join(&slot))?;
            let job = Job {
                is_short: spec.is_sealed(),
                ..Job::new(&format!("the scenario of {}", entry.issue), written, seed, slot)
            };
            execute(
                stage.runs,
                stage.night,
                vec![job],
                JobLimits::ONE_AT_A_TIME,
                Vec::new,
                |ended| {
                    answers.push(crate::explain::seeds::ask_about_steps(
                        &oracle,
                        &ended.run,
                        &entry.idle_steps,
                    ));
                    ended.run.remove();
                    Ok(())
                },
            )?;
        }
        self.scenario = conclusion(&answers);
        Ok(())
    }
}

fn conclusion(answers: &[OracleAnswer]) -> Option<String> {
    let passed = answers.iter().filter(|answer| **answer == OracleAnswer::Passed).count() as u64;
    let other = answers.iter().find(|answer| matches!(answer, OracleAnswer::Other(_)));
    Some(match other.or(answers.last())? {
        _ if answers.contains(&OracleAnswer::Same) => "its scenario still fails".to_owned(),
        OracleAnswer::Other(failure) => format!("its scenario now fails in another way: {failure}"),
        OracleAnswer::NotReached(reason) if passed == 0 => {
            format!("its scenario no longer tests it: {reason}")
        }
        _ => format!(
            "its scenario no longer fails in {}; if `confirm` agrees, delete the entry",
            words::counted(passed, "run")
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_that_misses_is_not_said_to_pass() {
        let missed = OracleAnswer::NotReached("no event".to_owned());
        assert_eq!(
            conclusion(&[OracleAnswer::Passed, OracleAnswer::Same]).unwrap(),
            "its scenario still fails"
        );
        assert!(
            conclusion(&[OracleAnswer::Passed, missed.clone()])
                .unwrap()
                .contains("no longer fails in 1 run")
        );
        assert!(conclusion(&[missed]).unwrap().contains("no longer tests it"));
    }
}
