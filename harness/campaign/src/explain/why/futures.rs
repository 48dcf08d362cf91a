//! Runs the branches ("futures") of a run: each repeats the run up to a moment, and then goes on without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, bail};
use nix::sys::signal::Signal;
use record::program;
use report::recorded_run::RecordedRun;
use report::trace::Contrast;
use report::words;
use runner::run::RunSpec;
use runner::run::records::own_files;
use runner::run::spec::observation;
use runner::run::spec::observation::Observation;
use systems::seed::stream_seed;

use super::bisect::{Bounds, bisect};
use super::{FOLDER, contrast};
use crate::executor::pool::{ChildRun, Pool, Request};
use crate::explain::oracle::{Oracle, OracleAnswer};
use crate::explain::{Verbosity, trace};

/// Number of new branches on each side of a moment. If branches fail by chance alone, fewer than 3 % of the
/// moments pass that test.
pub(super) const CONFIRMATIONS: u32 = 4;

/// A branch: a run that repeats the original up to one moment, and then goes on without faults.
struct Future {
    spec: RunSpec,
    out: PathBuf,
}

impl Future {
    /// The request that runs this branch, tagged with the branch's folder.
    fn request(self) -> io::Result<(PathBuf, Request)> {
        own_files::delete_recorded_files(&self.out).map_err(io::Error::other)?;
        let request = Request::new(self.spec, &self.out);
        Ok((self.out, request))
    }
}

/// Runs the branches of a failed run.
pub(super) struct BranchRunner<'a> {
    /// The folder of the run.
    pub(super) folder: &'a Path,
    /// The options of the original run, read from its scenario.
    pub(super) spec: RunSpec,
    pub(super) progress: Verbosity,
    /// Number of branches to run from each moment.
    pub(super) count: u32,
    /// The running branches, each tagged with its folder.
    pub(super) pool: Pool<'a, PathBuf>,
    pub(super) original: &'a RecordedRun,
    pub(super) oracle: &'a Oracle,
    /// The moments that are tried first, the latest first.
    pub(super) first_moments: Vec<u64>,
    pub(super) deadline: Instant,
    /// The folder of the latest branch that avoided the violation.
    pub(super) avoided: Option<PathBuf>,
}

impl BranchRunner<'_> {
    /// Bisects the run. `None` if the branches from `first_moments` gave no answer.
    pub(super) fn search(&mut self) -> anyhow::Result<Option<Bounds>> {
        let began = self.original.facts.began_at.context("the run has no start time")?;
        let mut answers = BTreeMap::new();
        loop {
            // The moments that are still to be tried, if none of them has a valid future.
            let mut open = Vec::new();
            let bounds = bisect(&self.first_moments, self.original.facts.end, |at| {
                answers.get(&at).copied().unwrap_or_else(|| {
                    open.push(at);
                    Some(false)
                })
            });
            if open.is_empty() {
                return Ok(bounds);
            }
            let mut requests = self.futures(began, &open, 0..self.count).into_iter();
            for at in open {
                let answer = self.is_avoidable(at, &mut requests)?;
                answers.insert(at, answer);
                if answer != Some(false) {
                    break;
                }
            }
            self.pool.cancel(Signal::SIGKILL)?;
        }
    }

    /// Tests a moment with new seeds, because the bisection ends at some moment even if each branch fails by chance.
    /// Returns `None` unless nearly all new branches from `avoidable` pass, and all from `certain` fail. Otherwise
    /// compares the two sides, without the functions that the start of the cluster calls, as every restart does.
    pub(super) fn compare_branches(
        &mut self,
        avoidable: u64,
        certain: u64,
    ) -> anyhow::Result<Option<Contrast>> {
        let began = self.original.facts.began_at.context("the run has no start time")?;
        // The first one tells the functions of the start.
        let seeds = self.count..self.count + CONFIRMATIONS;
        let of_start = self.futures(began, &[avoidable], 0..1).into_iter();
        let all = of_start.chain(self.futures(began, &[avoidable, certain], seeds)).enumerate();
        let folder = self.folder.join(FOLDER);
        let mut requests = all.map(|(number, future)| {
            let functions_from = (number > 0).then_some(avoidable);
            let spec =
                future.spec.observe(Observation { functions_from, ..Observation::default() });
            Future { spec, out: folder.join(format!("compared-{number}")) }.request()
        });
        let mut names = None;
        let mut failing = Vec::new();
        let mut good = Vec::new();
        let mut number = 0;
        while let Some((_, run)) = self.pool.next_in_order(|| requests.next().transpose())? {
            if run.interrupted {
                return self.pool.cancel(Signal::SIGKILL).map(|()| None).map_err(Into::into);
            }
            let observed = observation::observed(run.with_results()?.folder())?;
            let outcome = self.oracle.classify_run(&run.evidence());
            run.remove();
            let Some(names) = &names else {
                let early = observed.calls.iter().filter(|call| call.time < 0);
                let early: BTreeSet<_> = early.map(|call| call.function).collect();
                let mut all = trace::function_names(&observed);
                all.retain(|function, _| !early.contains(function));
                names = Some(all);
                continue;
            };
            number += 1;
            let is_later = number > CONFIRMATIONS;
            match outcome {
                OracleAnswer::Passed if !is_later => {
                    good.push(contrast::traits(&observed, names, avoidable))
                }
                OracleAnswer::Same => failing.push(contrast::traits(&observed, names, avoidable)),
                _ => {}
            }
            let has_exception = is_later && outcome != OracleAnswer::Same;
            if has_exception || number.min(CONFIRMATIONS) as usize > good.len() + 1 {
                return self.pool.cancel(Signal::SIGKILL).map(|()| None).map_err(Into::into);
            }
        }
        Ok(Some(contrast::contrast(avoidable, &failing, &good)))
    }

    /// The branches with these `numbers` from each of these moments.
    fn futures(&self, began: u64, moments: &[u64], numbers: Range<u32>) -> Vec<Future> {
        let future = |at: u64, number: u32| {
            let seed = stream_seed(self.original.info.seed, &format!("future {number}"));
            Future {
                spec: self.spec.clone().branch([began + at, seed]),
                out: self.folder.join(FOLDER).join(format!("{at}-{number}")),
            }
        };
        let futures = |&at| numbers.clone().map(move |number| future(at, number));
        moments.iter().flat_map(futures).collect()
    }

    /// Whether any branch from this moment avoids the violation; `None` if the search must end. The moment's branches
    /// must be the next runs in the pool, followed by those in `requests`.
    fn is_avoidable(
        &mut self,
        at: u64,
        requests: &mut impl Iterator<Item = Future>,
    ) -> anyhow::Result<Option<bool>> {
        let mut outcomes = Vec::new();
        for _ in 0..self.count {
            let request = || match requests.next() {
                Some(future) if Instant::now() < self.deadline => future.request().map(Some),
                Some(_) | None => Ok(None),
            };
            let ended = self.pool.next_in_order(request)?;
            if self.pool.is_stopped() {
                return Ok(None);
            }
            let Some((out, run)) = ended else {
                self.progress.note("the time budget is used up");
                return Ok(None);
            };
            let outcome = self.outcome(at, &run)?;
            let is_valid = outcome == OracleAnswer::Passed;
            if !is_valid && outcome != OracleAnswer::Same {
                self.progress.note(&format!("{:>10}  a branch: {outcome}", words::format_time(at)));
            }
            outcomes.push(outcome);
            if is_valid {
                if let Some(earlier) = self.avoided.replace(out) {
                    own_files::delete_recorded_files(&earlier)?;
                }
                break;
            }
            run.remove();
        }
        let is_avoidable = avoidability(&outcomes);
        let answer = match is_avoidable {
            Some(true) => "can still be avoided",
            Some(false) => "every branch is invalid",
            None => {
                "no branch from this moment is valid, but not all have the original violation; \
                 the search ends"
            }
        };
        self.progress.note(&format!("{:>10}  {answer}", words::format_time(at)));
        Ok(is_avoidable)
    }

    /// The outcome of a branch. Fails if the branch does not repeat the original run up to its branching point.
    fn outcome(&self, at: u64, run: &ChildRun) -> anyhow::Result<OracleAnswer> {
        let history = &run.with_results()?.recorded()?.events;
        let past = self.original.events.partition_point(|event| event.time < at);
        if !history.starts_with(&self.original.events[..past]) {
            bail!(
                "the run does not repeat up to {}\nhint: restore any file that has changed since the run, \
                 or give --adapter with a copy; `{} replay` names the first difference",
                words::format_time(at),
                program::command()
            );
        }
        Ok(self.oracle.classify_run(&run.evidence()))
    }
}

/// Whether the failure was avoidable: true if a branch passed, false if all had the failure, and otherwise `None`.
fn avoidability(futures: &[OracleAnswer]) -> Option<bool> {
    if futures.contains(&OracleAnswer::Passed) {
        return Some(true);
    }
    let all_fail =
        !futures.is_empty() && futures.iter().all(|future| *future == OracleAnswer::Same);
    all_fail.then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_future_avoids_a_violation_and_only_the_same_violation_confirms_it() {
        let same = || OracleAnswer::Same;
        assert_eq!(avoidability(&[same(), OracleAnswer::Passed]), Some(true));
        assert_eq!(avoidability(&[same(), same()]), Some(false));
        assert_eq!(avoidability(&[]), None);
        for other in [OracleAnswer::NotReached(String::new()), OracleAnswer::Other(String::new())] {
            assert_eq!(avoidability(&[same(), other]), None);
        }
    }
}
