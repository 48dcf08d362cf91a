//! Repeats the scenario of a finding with many seeds, to reproduce its failure and to measure the
//! failure rate.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use runner::run::RunSpec;
use runner::scenario::Rate;

use crate::executor::child_runs::ChildRuns;
use crate::executor::jobs::ends_by;
use crate::executor::pool::{ChildRun, Pool, Request, cancel_signal};
use crate::explain::kept_test;
use crate::explain::oracle::{Oracle, OracleAnswer};

/// A failure rate is precise enough once either this many runs have failed, or this many were
/// conclusive.
const ENOUGH_FOR_RATE: Rate = Rate { failed: 5, runs: 40 };
/// The repetitions stop once the inconclusive runs outnumber the conclusive runs by this much.
const INCONCLUSIVE_SURPLUS_MAX: u32 = 5;

/// A request to run one scenario with consecutive seeds.
pub struct SeedSweep<'a> {
    /// The options of the runs, with the first seed.
    pub spec: RunSpec,
    pub oracle: &'a Oracle,
    /// The folder for the runs. All runs but the first one with the failure are deleted.
    pub folder: &'a Path,
    pub jobs: usize,
    pub deadline: Instant,
}

/// How often a scenario failed when it was run with many seeds.
#[derive(Debug, Default)]
pub struct SeedSweepResult {
    pub rate: Rate,
    /// The folder of the first run with the failure.
    pub failed_run: Option<PathBuf>,
}

/// Whether `rate` rests on enough runs that no further runs are needed.
pub fn is_measured(rate: Rate) -> bool {
    rate.failed >= ENOUGH_FOR_RATE.failed || rate.runs >= ENOUGH_FOR_RATE.runs
}

/// Asks `oracle` about a run of a finding's scenario. The run counts as passed only if every step
/// had an effect, apart from the steps that were `idle` in the original failed run too.
pub(crate) fn ask_about_steps(
    oracle: &Oracle,
    run: &ChildRun,
    idle: &BTreeSet<usize>,
) -> OracleAnswer {
    let answer = oracle.classify_run(&run.evidence());
    let Some(recorded) = run.recorded.as_ref().filter(|_| answer == OracleAnswer::Passed) else {
        return answer;
    };
    match kept_test::idle_steps(recorded) {
        Ok(now) => now
            .difference(idle)
            .next()
            .map_or(answer, |step| OracleAnswer::NotReached(format!("step {step} had no effect"))),
        Err(error) => OracleAnswer::NotReached(error.to_string()),
    }
}

impl SeedSweep<'_> {
    /// Executes runs until `is_enough` holds for the failure rate, the deadline is near, or too
    /// many runs were inconclusive.
    pub fn repeat(
        &self,
        runs: &ChildRuns,
        is_enough: impl Fn(Rate) -> bool,
    ) -> io::Result<SeedSweepResult> {
        let mut pool = Pool::new(runs, self.jobs);
        let spec = RunSpec { near: None, ..self.spec.clone() };
        let mut seeds = (0..).map(|number| spec.seed.unwrap_or_default().wrapping_add(number));
        let mut request = || {
            let Some(seed) =
                seeds.next().filter(|_| ends_by(&spec, spec.is_simulated(), self.deadline))
            else {
                return Ok(None);
            };
            let out = self.folder.join(seed.to_string());
            Ok(Some(((), Request::of_steps(&spec.clone().seed(seed), &out)?)))
        };
        let mut repeated = SeedSweepResult::default();
        let mut undecided = 0;
        while !is_enough(repeated.rate)
            && undecided < repeated.rate.runs + INCONCLUSIVE_SURPLUS_MAX
            && let Some(((), run)) = pool.next_in_order(&mut request)?
        {
            let answer = self.oracle.classify_run(&run.evidence());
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
