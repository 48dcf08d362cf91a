//! Prepares the findings for a maintainer after a search: shrinks each, and gathers its cause.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;
use report::exit_code;

use super::finding::Finding;
use super::letter::Letter;
use super::state::State;
use crate::commands::suite::End;
use crate::run::child_runs::ChildRuns;
use crate::run::outcome::{Faults, Outcome};
use crate::run::pool::{Output, Pool, Request};

/// Least time in which a sealed run, and a real one, can be shrunk.
const SHRINKING_MIN: (Duration, Duration) = (Duration::from_secs(8), Duration::from_secs(120));
/// Least time for `why`.
const WHY_MIN: Duration = Duration::from_secs(15);

/// Runs subcommands on the runs of findings.
struct Commands<'a> {
    pool: Pool<'a, ()>,
    jobs: usize,
}

impl Commands<'_> {
    /// Runs a subcommand on a run, unless the user has stopped the search. Its output goes into a
    /// folder of its name. Returns whether it succeeded.
    fn run(
        &mut self,
        name: &str,
        run: &Path,
        budget: Option<Duration>,
        more: &[&str],
    ) -> std::io::Result<bool> {
        if self.pool.is_stopped() {
            return Ok(false);
        }
        let mut arguments: Vec<OsString> = vec![name.into(), run.into()];
        if let Some(budget) = budget {
            arguments.push(format!("--budget={}s", budget.as_secs()).into());
            arguments.push(format!("--jobs={}", self.jobs).into());
        }
        arguments.extend(more.iter().map(Into::into));
        let output = Output::Files(run.join("explained").join(name));
        Ok(self.pool.one((), Request { arguments, output })?.exit_code == exit_code::VALID)
    }
}

/// The folder of the shrunk run below `root`, with its violation, if that is still the same.
fn shrunk(root: &Path, run: &Path, finding: &Finding) -> Option<(PathBuf, Finding)> {
    let folder = std::fs::canonicalize(run.join("shrink/result/001/latest")).ok()?;
    let below = folder.strip_prefix(std::fs::canonicalize(root).ok()?).ok()?.to_str()?;
    let code = report::recorded_run::results(&folder).ok()?.exit_code;
    let outcome = Outcome::read(code, Some(&folder), Faults::Optional);
    let found = Finding::of_run(root, below, "", finding.seed, &outcome);
    Some((root.join(below), found.into_iter().find(|found| found.is_like(finding))?))
}

/// Explains the findings that have no shrunk run yet within about `budget`, and writes the page and
/// the text of every finding.
pub(super) fn explain(
    runs: &ChildRuns,
    root: &Path,
    state: &mut State,
    budget: Duration,
    jobs: usize,
) -> anyhow::Result<End> {
    let deadline = Instant::now() + budget;
    let mut commands = Commands { pool: Pool::new(runs, 1), jobs };
    let mut open =
        state.findings.0.iter().filter(|finding| finding.awaits_explanation()).count() as u32;
    for (number, finding) in (1..).zip(&mut state.findings.0) {
        let Some(folder) =
            finding.folder.clone().filter(|_| finding.awaits_explanation() && !budget.is_zero())
        else {
            continue;
        };
        let began = Instant::now();
        let share = deadline.saturating_duration_since(began) / open;
        open -= 1;
        let mut run = root.join(folder);
        let (time, least) = if finding.is_sealed() {
            (share / 2, SHRINKING_MIN.0)
        } else {
            (share, SHRINKING_MIN.1)
        };
        if time >= least {
            let candidates = run.join("shrink/candidates");
            output::note(&format!("shrinking finding {number}"));
            if commands.run("shrink", &run, Some(time), &["--tries=2", "--runs=1"])?
                && let Some((folder, smaller)) = shrunk(root, &run, finding)
            {
                run = folder;
                finding.shrunk = Some(Box::new(smaller));
            }
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(candidates);
        }
        let left = share.saturating_sub(began.elapsed());
        if finding.is_sealed() {
            output::note(&format!("gathering the cause of finding {number}"));
            let is_traced =
                left >= WHY_MIN && commands.run("why", &run, Some(left), &["--futures=2"])?;
            if !is_traced {
                commands.run("trace", &run, None, &[])?;
            }
        }
    }
    for (number, finding) in (1..).zip(&state.findings.0) {
        Letter::new(root, number, finding, state).write(root)?;
    }
    Ok(if commands.pool.is_stopped() { End::Stopped } else { End::Finished })
}
