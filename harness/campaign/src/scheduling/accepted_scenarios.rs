//! Runs the scenario of an accepted finding, to tell the user whether the known bug still exists.

use std::path::Path;

use report::words;
use runner::failure::FaultEffects;
use runner::run::prepare::subject::Subject;
use runner::run::{RunSpec, World};
use runner::scenario::BegunStep;

use super::Driver;
use crate::acceptance::EntryReport;
use crate::executor::folder::RUNS;
use crate::executor::jobs::{Job, execute_one};
use crate::executor::pool::through_scenario;
use crate::explain::oracle::{Oracle, OracleAnswer};

/// Maximum number of runs of one scenario in a campaign.
const RUNS_MAX: u32 = 4;

/// The system on which the scenarios of accepted findings are run.
pub(crate) struct ScenarioTarget<'a> {
    pub subject: &'a Subject,
    /// The name of the planted bug, from `--bug`.
    pub bug: Option<&'a str>,
    /// The binaries from `--programs`, which replace those that a scenario names.
    pub programs: Option<&'a Path>,
    /// The value of `--world`, which replaces that of a scenario.
    pub world: Option<World>,
}

impl Driver<'_> {
    /// Runs the scenario of the accepted finding at `position` with up to [`RUNS_MAX`] seeds, until it
    /// fails. These runs are only reported and never fail the campaign: they provoke a known bug on
    /// purpose, and that bug may end in any failure.
    pub(crate) fn run_accepted_scenario(
        &mut self,
        position: usize,
        target: &ScenarioTarget<'_>,
    ) -> anyhow::Result<()> {
        let (root, campaign) = (&self.recorder.root, &mut self.recorder.campaign);
        let entry = &campaign.accepted.entries[position];
        let reports = EntryReport::without_duplicates(&campaign.journal.entry_reports);
        // A campaign that is continued may have run the scenario already.
        let report = reports.into_iter().find(|it| it.label == entry.label() && it.runs == 0);
        let Some((mut report, scenario)) = report.zip(entry.scenario.as_ref()) else {
            return Ok(());
        };
        let mut spec = target.subject.applied_to(RunSpec::with_steps_of(scenario)?);
        spec.bug = target.bug.map(str::to_owned);
        spec.programs = target.programs.map(Path::to_owned).or(spec.programs.take());
        // `near` would let a fault fire at a similar event, which does not test this bug.
        spec.near = None;
        spec.world = target.world.unwrap_or(spec.world);
        if !spec.is_simulated() {
            for step in spec.steps.iter_mut().filter(|step| step.is_at_event()) {
                *step = BegunStep { time: step.at, step: step.clone() }.timed();
            }
        }
        let oracle = Oracle {
            wanted: entry.failures.clone(),
            consequences: Vec::new(),
            accepted: campaign.accepted.clone(),
            faults: FaultEffects::Required,
        };
        let mut answers = Vec::new();

        while report.runs < RUNS_MAX
            && !answers.contains(&OracleAnswer::Same)
            && !self.runs.is_stopped()
        {
            let seed = spec.seed.unwrap_or_default().wrapping_add(report.runs.into());
            report.runs += 1;
            let slot = format!("accepted-{}-{}", position + 1, runner::run::spec::random_seed());
            let written = through_scenario(&spec, String::new(), &root.join(RUNS).join(&slot))?;
            let job = Job {
                is_short: spec.is_simulated(),
                ..Job::new(&format!("the scenario of {}", entry.issue), written, seed, slot)
            };
            if let Some(ended) = execute_one(self.runs, root, job)? {
                answers.push(crate::explain::seeds::ask_about_steps(
                    &oracle,
                    &ended.run,
                    &entry.idle_steps,
                ));
                ended.run.remove();
            }
        }
        campaign.journal.entry_reports.push(EntryReport {
            scenario: conclusion(&answers),
            earlier_runs: 0,
            ..report
        });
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
            format!("its scenario no longer tests the defect: {reason}")
        }
        _ => format!(
            "its scenario no longer fails in {}; if `confirm` agrees, delete the entry",
            words::format_count(passed, "run")
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inconclusive_scenario_is_not_said_to_pass() {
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
        assert!(conclusion(&[missed]).unwrap().contains("no longer tests the defect"));
    }
}
