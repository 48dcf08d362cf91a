//! Prepares the findings for a maintainer after a search: shrinks each, and gathers its cause.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;
use report::exit_code::Exit;
use report::recorded_run;

use super::bug_report::BugReport;
use super::finding::{Finding, JudgedRun};
use super::state::State;
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::outcome::{Faults, Outcome};
use crate::campaign::run_record::relative;
use crate::explain::shrink::{self, ShrinkSpec};
use crate::explain::why::{self, WhySpec};
use crate::explain::{Progress, trace};

/// Least time in which a sealed run, and a real one, can be shrunk.
const SEALED_SHRINKING_MIN: Duration = Duration::from_secs(8);
const REAL_SHRINKING_MIN: Duration = Duration::from_secs(120);
/// Least time for `why`.
const WHY_MIN: Duration = Duration::from_secs(15);

/// Explains the findings of the search in `root`.
struct Explainer<'a> {
    runs: &'a ChildRuns,
    root: &'a Path,
    jobs: u16,
}

impl Explainer<'_> {
    /// Shrinks a finding and gathers its cause, in about this time.
    fn explain(&self, number: usize, finding: &mut Finding, mut run: PathBuf, time: Duration) {
        let deadline = Instant::now() + time;
        let shrinking = match finding.is_sealed() {
            true => Some(time / 2).filter(|time| *time >= SEALED_SHRINKING_MIN),
            false => Some(time).filter(|time| *time >= REAL_SHRINKING_MIN),
        };
        if let Some(budget) = shrinking {
            output::note(&format!("shrinking finding {number}"));
            if let Some(smaller) = warned(self.shrink(finding, &run, budget)).flatten() {
                run = smaller.folder.as_ref().map_or(run, |folder| self.root.join(folder));
                finding.shrunk = Some(Box::new(smaller));
            }
        }
        if finding.is_sealed() && !self.runs.is_stopped() {
            output::note(&format!("gathering the cause of finding {number}"));
            warned(self.gather(&run, deadline.saturating_duration_since(Instant::now())));
        }
    }

    /// The violation in a smaller run, if that is still the same.
    fn shrink(
        &self,
        finding: &Finding,
        run: &Path,
        budget: Duration,
    ) -> anyhow::Result<Option<Finding>> {
        let mut spec = ShrinkSpec { budget, tries: 2, runs: 1, ..ShrinkSpec::new(run) };
        spec.rerun.jobs = self.jobs;
        let shrunk = shrink::shrink(self.runs, &spec, Progress::Silent);
        // The user may delete a folder that is left.
        let _ = std::fs::remove_dir_all(shrink::candidates(run));
        let shrunk = shrunk?;
        let Some(smallest) = shrunk.run.filter(|_| shrunk.tally.exit() == Exit::Valid) else {
            return Ok(None);
        };
        let Some(folder) = relative(self.root, &smallest) else { return Ok(None) };
        let results = recorded_run::results(&smallest)?;
        let run = JudgedRun {
            root: self.root,
            folder: &folder,
            results: &results,
            command: "",
            seed: finding.seed,
        };
        let found = Finding::from_run(&run, &Outcome::from_results(&results, Faults::Optional));
        Ok(found.into_iter().find(|found| found.is_like(finding)))
    }

    /// Adds a trace to the report of a sealed run, with its point of no return if there is time.
    fn gather(&self, run: &Path, budget: Duration) -> anyhow::Result<()> {
        let mut spec = WhySpec { budget, futures: 2, ..WhySpec::new(run) };
        spec.rerun.jobs = self.jobs;
        let why = (budget >= WHY_MIN)
            .then(|| warned(why::why(self.runs, &spec, Progress::Silent)))
            .flatten();
        if why.is_none_or(|explained| explained.report.is_none()) {
            trace::trace(self.runs, run, &[])?;
        }
        Ok(())
    }
}

/// A finding stays one if it cannot be explained.
fn warned<T>(result: anyhow::Result<T>) -> Option<T> {
    result
        .map_err(|error| output::note(&format!("warning: {}", output::chain(error.as_ref()))))
        .ok()
}

/// Explains the findings that have no shrunk run yet within about `budget`, unless the user stops
/// that, and writes the page and the text of every finding.
pub(super) fn explain(
    runs: &ChildRuns,
    root: &Path,
    state: &mut State,
    budget: Duration,
    jobs: usize,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + budget;
    let explainer = Explainer { runs, root, jobs: u16::try_from(jobs).unwrap_or(u16::MAX) };
    let mut open =
        state.findings.0.iter().filter(|finding| finding.awaits_explanation()).count() as u32;
    for (number, finding) in (1..).zip(&mut state.findings.0) {
        let is_due = finding.awaits_explanation() && !budget.is_zero() && !runs.is_stopped();
        let Some(run) = finding.folder.as_ref().filter(|_| is_due).map(|folder| root.join(folder))
        else {
            continue;
        };
        explainer.explain(
            number,
            finding,
            run,
            deadline.saturating_duration_since(Instant::now()) / open,
        );
        open -= 1;
    }
    for (number, finding) in (1..).zip(&state.findings.0) {
        BugReport::new(root, number, finding, state).write(root)?;
    }
    Ok(())
}
