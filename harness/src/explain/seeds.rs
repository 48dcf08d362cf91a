//! Repeats the scenario of a finding with many seeds: to measure how often it fails, or to show that
//! it no longer does.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::Progress;
use super::rerun::cancel_signal;
use super::sighting::{Sighting, sightings};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::jobs::ends_by;
use crate::campaign::outcome::{Faults, Outcome};
use crate::campaign::pool::{ChildRun, Pool, Request};
use crate::run::RunSpec;
use crate::scenario::{Rate, Symptom};

/// The greatest chance that a defect which is still there passes for repaired.
const RISK: f64 = 0.01;
/// Least number of valid runs for that.
const RUNS_MIN: u32 = 5;
/// A rate is known well enough after so many failures, or runs.
const MEASURED: Rate = Rate { failed: 5, runs: 40 };
/// The repetitions end once so many more runs have no verdict than have one.
const UNDECIDED_LEAD: u32 = 5;
/// Lines of stderr that explain a run without results.
const STDERR_LINES: usize = 4;

/// The repetitions of a scenario.
pub(crate) struct Seeds<'a> {
    /// The run, with the first seed.
    pub(crate) spec: RunSpec,
    /// The symptoms of the finding; none if every violation is it.
    pub(crate) symptoms: &'a [Symptom],
    /// Whether another violation is a known one, whose runs are passed over.
    pub(crate) is_known: &'a dyn Fn(&Symptom) -> bool,
    /// Folder for the runs. Only those in [`Repeated`] stay.
    pub(crate) folder: &'a Path,
    pub(crate) jobs: usize,
    pub(crate) deadline: Instant,
    pub(crate) progress: Progress,
}

/// The result of the repetitions.
#[derive(Debug, Default)]
pub(crate) struct Repeated {
    pub(crate) rate: Rate,
    /// Number of runs that were neither valid nor had the finding.
    pub(crate) undecided: u32,
    /// The reason of the first of those.
    pub(crate) reason: Option<String>,
    /// The first run with the finding.
    pub(crate) failure: Option<Example>,
    /// The first run with another violation that is not known.
    pub(crate) other: Option<Example>,
    /// Number of valid runs in which a fault struck near an event that never came.
    pub(crate) struck_near: u32,
}

/// A run with a violation.
#[derive(Debug)]
pub(crate) struct Example {
    pub(crate) title: String,
    pub(crate) folder: PathBuf,
}

/// Whether a rate needs no further runs.
pub(crate) fn is_measured(rate: Rate) -> bool {
    rate.failed >= MEASURED.failed || rate.runs >= MEASURED.runs
}

/// The number of valid runs in a row that a defect with this rate has at most with the chance
/// [`RISK`]. The rate is an estimate, so this is the rule of succession, not a power.
pub(crate) fn runs_needed(rate: Rate) -> u32 {
    // The run that found it has failed, although no other seed did.
    let failed = f64::from(rate.failed.max(1));
    let runs = f64::from(rate.runs.max(rate.failed) + u32::from(rate.failed == 0));
    let mut chance = 1.0;
    let mut needed = 0;
    while chance > RISK {
        chance *= (runs - failed + 1.0 + f64::from(needed)) / (runs + 2.0 + f64::from(needed));
        needed += 1;
    }
    needed.max(RUNS_MIN)
}

impl Seeds<'_> {
    /// Makes runs until `is_enough`, until the time is up, or until too many have no verdict.
    pub(crate) fn repeat(
        &self,
        runs: &ChildRuns,
        is_enough: impl Fn(&Repeated) -> bool,
    ) -> io::Result<Repeated> {
        let mut pool = Pool::new(runs, self.jobs);
        let mut seeds = (0..).map(|number| self.spec.seed.unwrap_or_default().wrapping_add(number));
        let mut request = || {
            let is_in_time = ends_by(&self.spec, self.spec.is_sealed(), self.deadline);
            let Some(seed) = seeds.next().filter(|_| is_in_time) else { return Ok(None) };
            let out = self.folder.join(seed.to_string());
            Ok(Some((
                seed,
                Request::with_scenario(&self.spec.clone().seed(seed), String::new(), &out)?,
            )))
        };
        let mut repeated = Repeated::default();
        while !is_enough(&repeated)
            && repeated.undecided < repeated.rate.runs + UNDECIDED_LEAD
            && let Some((seed, run)) = pool.next_in_order(&mut request)?
        {
            let word = self.count(&mut repeated, &run);
            self.progress.note(&format!("seed {seed}: {word}"));
        }
        pool.cancel(cancel_signal(&self.spec))?;
        Ok(repeated)
    }

    /// Counts a run, and removes it unless it is an example. Returns its outcome in words.
    fn count(&self, repeated: &mut Repeated, run: &ChildRun) -> String {
        let outcome = run.outcome(Faults::Required);
        let judged = run.folder.as_ref().zip(run.results.as_ref());
        let seen = judged.map(|(folder, results)| sightings(folder, results)).unwrap_or_default();
        let is_finding = |sighting: &&Sighting| {
            self.symptoms.is_empty()
                || self.symptoms.iter().any(|symptom| symptom.is_repeated_by(&sighting.symptom))
        };
        let unknown = seen.first().filter(|first| !(self.is_known)(&first.symptom));
        let example = if let Some(sighting) = seen.iter().find(is_finding) {
            repeated.rate.runs += 1;
            repeated.rate.failed += 1;
            Some((&mut repeated.failure, sighting))
        } else if outcome == Outcome::Valid {
            repeated.rate.runs += 1;
            repeated.struck_near +=
                u32::from(run.folder.as_deref().is_some_and(|folder| self.has_moved(folder)));
            None
        } else {
            repeated.undecided += 1;
            let reason = match outcome.is_not_made() {
                true => run.stderr_tail(STDERR_LINES),
                false => outcome.to_string(),
            };
            repeated.reason.get_or_insert(reason);
            unknown.map(|sighting| (&mut repeated.other, sighting))
        };
        match example.zip(run.folder.clone()) {
            Some(((first @ None, sighting), folder)) => {
                *first = Some(Example { title: sighting.title.clone(), folder });
            }
            _ => run.remove(),
        }
        outcome.to_string()
    }

    /// Whether the run in this folder has other events than it was given.
    fn has_moved(&self, run: &Path) -> bool {
        let is_given =
            |variant: &Option<String>| self.spec.steps.iter().any(|step| step.variant == *variant);
        let steps = RunSpec::from_run(run).map(|made| made.steps).unwrap_or_default();
        self.spec.near.is_some()
            && steps.iter().any(|step| step.is_at_event() && !is_given(&step.variant))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_or_hardly_measured_defect_needs_more_runs() {
        let needed = |failed, runs| runs_needed(Rate { failed, runs });
        assert_eq!(needed(1000, 7000), 30);
        assert_eq!([needed(5, 5), needed(5, 25), needed(1, 5)], [5, 28, 50]);
        assert!(needed(0, 40) > 300);
    }
}
