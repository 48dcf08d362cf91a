//! Repeats the scenario of a finding with many seeds, to see it fail and to measure how often.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::executor::child_runs::ChildRuns;
use crate::executor::jobs::ends_by;
use crate::executor::pool::{ChildRun, Pool, Request, cancel_signal};
use crate::explain::kept_test;
use crate::explain::oracle::{Oracle, OracleAnswer};
use crate::run::RunSpec;
use crate::scenario::Rate;

/// A rate is known well enough after so many failures, or runs.
const MEASURED: Rate = Rate { failed: 5, runs: 40 };
/// The repetitions end once so many more runs have no verdict than have a verdict.
const UNDECIDED_LEAD: u32 = 5;

/// The repetitions of a scenario.
pub(crate) struct Seeds<'a> {
    /// The run, with the first seed.
    pub(crate) spec: RunSpec,
    pub(crate) oracle: &'a Oracle,
    /// Folder for the runs. Only the first run with the failure stays.
    pub(crate) folder: &'a Path,
    pub(crate) jobs: usize,
    pub(crate) deadline: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Repeated {
    pub(crate) rate: Rate,
    /// The folder of the first run with the failure.
    pub(crate) failed_run: Option<PathBuf>,
}

/// Whether a rate needs no further runs.
pub(crate) fn is_measured(rate: Rate) -> bool {
    rate.failed >= MEASURED.failed || rate.runs >= MEASURED.runs
}

/// Asks about a run of a finding's scenario. It passes only if all steps have acted, apart from those
/// that were `idle` in the failed run too.
pub(crate) fn ask_about_steps(
    oracle: &Oracle,
    run: &ChildRun,
    idle: &BTreeSet<usize>,
) -> OracleAnswer {
    let answer = oracle.ask(&run.evidence());
    let Some(folder) = run.folder.as_deref().filter(|_| answer == OracleAnswer::Passed) else {
        return answer;
    };
    match kept_test::idle_steps(folder) {
        Ok(now) => now
            .difference(idle)
            .next()
            .map_or(answer, |step| OracleAnswer::NotReached(format!("step {step} did not act"))),
        Err(error) => OracleAnswer::NotReached(error.to_string()),
    }
}

impl Seeds<'_> {
    /// Makes runs until `is_enough`, until the time is up, or until too many have no verdict.
    pub(crate) fn repeat(
        &self,
        runs: &ChildRuns,
        is_enough: impl Fn(Rate) -> bool,
    ) -> io::Result<Repeated> {
        let mut pool = Pool::new(runs, self.jobs);
        let spec = RunSpec { near: None, ..self.spec.clone() };
        let mut seeds = (0..).map(|number| spec.seed.unwrap_or_default().wrapping_add(number));
        let mut request = || {
            let Some(seed) =
                seeds.next().filter(|_| ends_by(&spec, spec.is_sealed(), self.deadline))
            else {
                return Ok(None);
            };
            let out = self.folder.join(seed.to_string());
            Ok(Some(((), Request::with_scenario(&spec.clone().seed(seed), String::new(), &out)?)))
        };
        let mut repeated = Repeated::default();
        let mut undecided = 0;
        while !is_enough(repeated.rate)
            && undecided < repeated.rate.runs + UNDECIDED_LEAD
            && let Some(((), run)) = pool.next_in_order(&mut request)?
        {
            let answer = self.oracle.ask(&run.evidence());
            match answer {
                OracleAnswer::Same | OracleAnswer::Passed => repeated.rate.runs += 1,
                OracleAnswer::Other(_) | OracleAnswer::NotReached(_) => undecided += 1,
            }
            repeated.rate.failed += u32::from(answer == OracleAnswer::Same);
            match answer == OracleAnswer::Same && repeated.failed_run.is_none() {
                true => repeated.failed_run = run.folder,
                false => run.remove(),
            }
        }
        pool.cancel(cancel_signal(&spec))?;
        Ok(repeated)
    }
}
