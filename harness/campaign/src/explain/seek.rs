//! Looks for the failure of a real run in short simulated runs.
//!
//! Variations of a real run seldom bring a rare failure back, because only a few of them fit into a budget. A short
//! simulated run takes a fraction of the time, and once it has failed, it can be shrunk and traced.

use std::path::{Path, PathBuf};
use std::time::Instant;

use runner::failure::FaultsAndSettings;
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::records::own_files;
use runner::scenario::Step;

use super::isolate::{has_system_worked, short_simulations};
use super::oracle::{Oracle, OracleAnswer};
use crate::executor::child_runs::ChildRuns;
use crate::executor::pool::{Pool, Request, cancel_signal};

/// The subfolder of the failed run that holds the simulated runs.
const FOLDER: &str = "simulated";
/// Maximum number of runs for one failure.
const RUNS_MAX: usize = 300;

/// A request to find a failure again.
pub(crate) struct Seek<'a> {
    /// The folder of the real run that has failed.
    pub run: &'a Path,
    pub oracle: &'a Oracle,
    /// The faults that the failure is known to need, so that no run without them is tried.
    pub needs: &'a FaultsAndSettings,
    pub jobs: usize,
    pub deadline: Instant,
}

impl Seek<'_> {
    /// Returns the folder of the first simulated run with the failure, and deletes the others.
    pub(crate) fn first_hit(&self, runs: &ChildRuns) -> anyhow::Result<Option<PathBuf>> {
        let recorded = Run::read(self.run)?;
        let Some(failure) = self.oracle.wanted.iter().find_map(|it| recorded.find(it)) else {
            return Ok(None);
        };
        let has_needed_faults = |spec: &RunSpec| {
            let faults = spec.steps.iter().filter_map(Step::class).collect();
            FaultsAndSettings { faults, ..FaultsAndSettings::default() }
                .meet_faults(&self.needs.faults)
        };
        let mut candidates = short_simulations(&recorded, failure, RUNS_MAX)?;
        candidates.retain(has_needed_faults);
        let Some(signal) = candidates.first().map(cancel_signal) else { return Ok(None) };
        let folder = self.run.join(FOLDER);
        let mut waiting = candidates.iter().enumerate();
        let mut request = || {
            let next = waiting.next().filter(|_| Instant::now() < self.deadline);
            let request = |(number, spec): (usize, &RunSpec)| {
                Ok(((), Request::of_steps(spec, &folder.join(format!("{number:03}")))?))
            };
            next.map(request).transpose()
        };
        let mut pool = Pool::new(runs, self.jobs);
        let mut hit = None;
        while let Some(((), run)) = pool.next_in_order(&mut request)? {
            let evidence = run.evidence();
            let can_be_simulated = has_system_worked(&evidence);
            if can_be_simulated && self.oracle.classify_run(&evidence) == OracleAnswer::Same {
                hit = run.folder;
                break;
            }
            run.remove();
            if !can_be_simulated {
                break;
            }
        }
        pool.cancel(signal)?;
        if hit.is_none() {
            own_files::delete_recorded_files(&folder)?;
        }
        Ok(hit)
    }
}
