//! Finds the moment of a simulated run after which its violation was certain.
//!
//! ```text
//! the run  ────────────┬────────┬──┬─────────────> invalid
//!                      │        │  └── futures ──> all invalid
//!                      │        └───── futures ──> one is valid
//!                      └────────────── futures ──> one is valid
//! ```
//!
//! A future repeats the run up to a moment. There all faults are healed, no other begins, and threads
//! and messages get another order. A valid future proves that the violation could still be avoided.
//! Invalid ones are a sample, and prove nothing about futures that were not tried. A future that is
//! undecided, or fails in another way, counts for neither side.
//!
//! Then new futures on both sides test the moment, and `contrast` compares their records. If they do not
//! confirm it, the result is the interval from the last valid future to the end of the violation.
//!
//! Free cores run the futures that come next if the current ones are all invalid. They are dropped
//! otherwise, so the result does not depend on the number of jobs.

mod bisect;
mod contrast;
mod events;
mod futures;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use platform::output;
use report::exit_code::Tally;
use report::trace::{Contrast, Trace};
use report::{node_log, words};
use runner::failure::{FaultEffects, Signature};
use runner::run::Run;
use runner::run::prepare::refusals;
use runner::run::records::own_files;
use runner::run::simulation::repetition;
use runner::usage::{BadUsage, duration, with_defaults};
use serde::{Deserialize, Serialize};

use self::bisect::Bounds;
use self::futures::BranchRunner;
use super::Verbosity;
use super::rerun::{self, Rerun, RerunOptions};
use super::trace::{self, Moment, NO_RETURN};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::FolderLock;
use crate::executor::pool::{Pool, Request};
use crate::explain::oracle::Oracle;
use crate::grouping;

/// The subfolder of the run that holds all branches.
const FOLDER: &str = "why";
/// Maximum length of a function name or a log line, in characters.
const LINE_MAX: usize = 200;

/// The specification of a search for the moment of no return: the options of `why`.
#[derive(Debug, Clone, Args, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WhySpec {
    /// The folder of an invalid simulated run
    pub run: PathBuf,
    /// Number of branches from a moment that must be invalid before the violation counts as certain
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub futures: u32,
    /// Time after which no further run is started; the result is then less precise
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// The way in which its runs are made.
    #[command(flatten)]
    pub rerun: RerunOptions,
}

impl WhySpec {
    /// Explains the simulated run in this folder, with the defaults of the command line.
    pub fn new(run: impl Into<PathBuf>) -> WhySpec {
        WhySpec { run: run.into(), ..with_defaults(&["RUN"]) }
    }
}

/// The moments between which a violation became certain, as times of the run's report.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explained {
    /// The exit code of `why`: 0 if a moment was found from which all branches have the violation.
    pub exit_code: i32,
    /// The last moment from which a branch was valid. `None` if even the branches from the start failed.
    pub avoidable: Option<Duration>,
    /// The first moment from which all branches were invalid, or the end of the violation if further branches did
    /// not confirm that moment. `None` if no such moment was found.
    pub certain: Option<Duration>,
    /// The path of the run's report, if diagrams of these moments were added to it.
    pub report: Option<PathBuf>,
    /// The lines that the command line prints.
    pub summary: String,
    #[serde(skip)]
    pub tally: Tally,
}

impl Explained {
    fn new(
        runs: &ChildRuns,
        bounds: Option<Bounds>,
        report: Option<PathBuf>,
        summary: String,
    ) -> Explained {
        let avoidable = bounds.and_then(|bounds| bounds.avoidable).map(Duration::from_nanos);
        let certain = bounds.and_then(|bounds| bounds.certain).map(Duration::from_nanos);
        let mut tally = if certain.is_some() { Tally::single_success() } else { Tally::planned(1) };
        if runs.is_stopped() {
            tally.stop();
        }
        Explained { exit_code: tally.exit_code(), avoidable, certain, report, summary, tally }
    }
}

/// Finds the moment at which the violation became certain, and writes the events around it to `why.txt`.
pub fn why(runs: &ChildRuns, spec: &WhySpec, progress: Verbosity) -> anyhow::Result<Explained> {
    let deadline = Instant::now() + spec.budget;
    let rerun = spec.rerun.open(&spec.run)?;
    refusals::check_run(&spec.run, &rerun.info)?;
    let _lock = FolderLock::create(&spec.run.join(FOLDER))?;
    let Some(folder) = run_to_explain(runs, &spec.run, &rerun, progress)? else {
        return Ok(Explained::new(runs, None, None, "unknown: it was stopped\n".to_owned()));
    };
    let run = Run::read(&folder)?;
    let (original, results) = (run.recorded()?, run.checked()?);
    let accepted = rerun::accepted_findings_for(&folder)?;
    let Some(group) = grouping::first_group(&run, &accepted)? else {
        bail!(BadUsage(format!(
            "{} is not an invalid run, so there is no violation to explain",
            folder.display()
        )));
    };
    // A future ends the faults, so those that were still planned never act.
    let oracle = Oracle {
        consequences: Vec::new(),
        wanted: group
            .signatures()
            .iter()
            .filter(|seen| seen.check == group.lead.signature.check)
            .flat_map(Signature::and_milder)
            .collect(),
        accepted,
        faults: FaultEffects::Optional,
    };
    repetition::warn_of_maker(&folder);
    let unchanged = rerun::read_original_spec(&folder)?;
    repetition::warn_of_changes(&folder, unchanged.adapter.as_deref());

    let span = group.lead.span.exact();
    let mut futures = BranchRunner {
        folder: &folder,
        spec: unchanged,
        progress,
        count: spec.futures,
        pool: Pool::new(runs, rerun.jobs),
        original,
        oracle: &oracle,
        first_moments: span.iter().flat_map(|it| [it.end + bisect::PRECISION, it.start]).collect(),
        deadline,
        avoided: None,
    };
    let Some(mut bounds) = futures.search()? else {
        let reason = match Instant::now() >= deadline {
            true => "--budget ended before a branch had avoided the violation",
            false => "a branch was inconclusive before any had avoided the violation",
        };
        return Ok(Explained::new(
            runs,
            None,
            None,
            format!(
                "unknown: {reason}
"
            ),
        ));
    };
    let mut contrast = None;
    if let Some((avoidable, certain)) = bounds.avoidable.zip(bounds.certain) {
        if certain - avoidable <= bisect::PRECISION {
            contrast = futures.compare_branches(avoidable, certain)?;
        }
        let shown = span.as_ref().map_or(original.facts.end, |span| span.end.max(certain));
        bounds.certain = Some(if contrast.is_some() { certain } else { shown });
    }
    let logs = node_log::of_run(&folder, &original.facts);
    let branches = spec.futures + contrast.as_ref().map_or(0, |_| futures::CONFIRMATIONS);
    let finding = events::Conclusion { bounds, branches, is_moment: contrast.is_some() };
    let mut text = events::explain(original, results, &logs, finding);
    text.extend(contrast.iter().map(contrast_lines));
    let no_return = bounds.avoidable.map(|time| Moment::new(time, NO_RETURN));
    let mut report = None;
    if let Some(gathered) = trace::replay_and_trace(runs, &folder, no_return.as_slice())? {
        trace::publish(&folder, &Trace { contrast, ..gathered })?;
        text += &format!("\ndiagrams: {}", report.insert(folder.join("report.html")).display());
        text.extend(futures.avoided.is_none().then_some('\n'));
    }
    if let Some(avoided) = &futures.avoided {
        let report = avoided.join("latest/report.html");
        text += &format!("\nlast branch without the violation: {}\n", report.display());
    }
    own_files::write(&folder.join("why.txt"), text.as_bytes())?;
    Ok(Explained::new(runs, Some(bounds), report, format!("\n{text}")))
}

/// The folder of the run to branch from; `None` if the user stopped the command. The adapter file is an input of the
/// simulation, so with `--adapter` the branches need a new base run to repeat.
fn run_to_explain(
    runs: &ChildRuns,
    run: &Path,
    rerun: &Rerun,
    progress: Verbosity,
) -> anyhow::Result<Option<PathBuf>> {
    if rerun.subject.is_none() {
        return Ok(Some(run.to_owned()));
    }
    let out = run.join(FOLDER).join("with-adapter");
    let request = Request::of_steps(&rerun.spec, &out)?;
    let Some(again) = Pool::new(runs, 1).one((), request)? else { return Ok(None) };
    let folder = again.with_results()?.folder().to_owned();
    progress.note(&format!(
        "with this adapter the run is {}",
        again.evidence_of_history(FaultEffects::Required)
    ));
    Ok(Some(folder))
}

fn contrast_lines(contrast: &Contrast) -> String {
    let mut text = String::new();
    for (heading, rows) in contrast.lists().into_iter().filter(|(_, rows)| !rows.is_empty()) {
        text += &format!("\n{heading}:\n");
        for row in rows {
            text += &format!("  {}\n", output::one_line(&words::shorten(&row.line(0), LINE_MAX)));
        }
    }
    text
}
