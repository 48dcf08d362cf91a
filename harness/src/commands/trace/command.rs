//! The subcommand `trace`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use platform::output;
use record::program;
use report::recorded_run::{self, RecordedRun};
use report::trace::{self, Trace};
use report::{exit_code, files};
use sealed::events::{Observed, PACKETS};

use super::panels::{self, Moment};
use crate::commands::debug::time;
use crate::commands::rerun::STDERR_LINES;
use crate::run::child_runs::ChildRuns;
use crate::run::outcome::{Faults, Outcome};
use crate::run::pool::{ChildRun, Pool, Request, empty_folder};
use crate::run::recorded_images;
use crate::scenario::Scenario;
use crate::sealed_world::{self, Observation, repetition};
use crate::usage::BadUsage;

/// Number of callers in a line on the terminal.
const CALLERS: usize = 3;

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Args)]
pub(crate) struct TraceArgs {
    /// The folder of a run in a sealed world
    run: PathBuf,
    /// A further moment to draw, as a time of the report such as 3.204s; may be repeated
    #[arg(long, value_parser = time, value_name = "TIME")]
    at: Vec<Duration>,
}

/// Must be called while the process has one thread.
pub(crate) fn run(args: &TraceArgs) -> anyhow::Result<i32> {
    let run = RecordedRun::read(&args.run).map_err(|error| BadUsage(error.to_string()))?;
    sealed_world::check_run(&args.run, &run.info)?;
    if let Some(late) = args.at.iter().find(|at| at.as_nanos() > run.facts.end.into()) {
        let end = report::words::moment(run.facts.end);
        bail!(BadUsage(format!("--at {late:?}: the run ends at {end}")));
    }
    recorded_images::pin(&run.info);
    repetition::warn_of_maker(&args.run);
    repetition::warn_of_changes(&args.run);
    let contrast = Trace::read(&args.run).and_then(|earlier| earlier.contrast);
    let asked = args.at.iter().map(|at| (at.as_nanos() as u64, "The moment that was asked for"));
    let moments = asked.chain(contrast.iter().map(|contrast| (contrast.moment, panels::NO_RETURN)));
    let runs = ChildRuns::prepare()?;
    let Some(trace) = gather(&runs, &args.run, &Vec::from_iter(moments))? else {
        return Ok(exit_code::UNKNOWN);
    };
    let trace = Trace { contrast, ..trace };
    publish(&args.run, &trace)?;
    let mut text: String = trace
        .strikes
        .iter()
        .map(|strike| output::one_line(&strike.fault.line(CALLERS)) + "\n")
        .collect();
    if trace.panels.is_empty() {
        text += "the run has no violation or fault to draw\nhint: --at TIME\n";
    }
    let [report, packets] = ["report.html", PACKETS].map(|name| args.run.join(name));
    output::result(&format!(
        "{text}report   {}\npackets  {}\n",
        report.display(),
        packets.display()
    ));
    Ok(exit_code::VALID)
}

/// Replays the run in this folder, and leaves its packets there. `moments` are drawn beside those of
/// its faults and its violation. None if the user stopped the command.
pub(crate) fn gather(
    runs: &ChildRuns,
    folder: &Path,
    moments: &[Moment],
) -> anyhow::Result<Option<Trace>> {
    let run = RecordedRun::read(folder)?;
    let results = recorded_run::results(folder)?;
    let scenario = Scenario::read(&folder.join("scenario.toml"))?;
    let work = folder.join("trace");
    let mut pool = Pool::new(runs, 2);
    let mut start = |name: &str, scenario: &Scenario| -> anyhow::Result<()> {
        let out = work.join(name);
        empty_folder(&out)?;
        scenario.write(&out.join("scenario.toml"))?;
        let mut request = Request::scenario(&out.join("scenario.toml"), &out);
        request
            .arguments
            .push(Observation { has_details: true, ..Observation::default() }.argument()?);
        Ok(pool.start((), request)?)
    };
    start("same", &scenario)?;
    if let Some(without) = without_last_strike(&scenario, &run) {
        start("without", &without)?;
    }
    let mut replays: Vec<ChildRun> = Vec::new();
    while let Some(((), replay)) = pool.next_in_order(|| Ok(None))? {
        replays.push(replay);
    }
    let trace = (!pool.is_stopped()).then(|| {
        let (same, observed) = records(&replays[0])?;
        if RecordedRun::read(same)?.events != run.events {
            bail!(
                "the replay has another history\nhint: `{} replay` names the first difference",
                program::command()
            );
        }
        fs::rename(same.join(PACKETS), folder.join(PACKETS)).context("keep the packets")?;
        let without = replays.get(1).and_then(|replay| {
            let outcome: Outcome = replay.outcome(Faults::Optional);
            Some((outcome.to_string(), records(replay).ok()?.1))
        });
        Ok(panels::trace(&run, &results, &observed, without.as_ref(), moments))
    });
    fs::remove_dir_all(&work)?;
    trace.transpose()
}

fn records(replay: &ChildRun) -> anyhow::Result<(&Path, Observed)> {
    let folder = replay.folder.as_deref().filter(|_| replay.results.is_some());
    let folder = folder
        .with_context(|| format!("the replay failed:\n{}", replay.stderr_tail(STDERR_LINES)))?;
    Ok((folder, sealed_world::observed(folder)?))
}

/// The scenario without the step at an event that began last; none if no such step began.
fn without_last_strike(scenario: &Scenario, run: &RecordedRun) -> Option<Scenario> {
    let struck = |position| Some((scenario.struck_at(position, &run.faults)?, position));
    let (_, position) = (0..scenario.steps.len()).filter_map(struck).max()?;
    let mut without = scenario.clone();
    without.steps.remove(position);
    Some(without)
}

/// Writes the trace into the folder of its run, and the report with it.
pub(crate) fn publish(folder: &Path, trace: &Trace) -> anyhow::Result<()> {
    files::write_json(&folder.join(trace::FILE), trace)?;
    let run = RecordedRun::read(folder)?;
    let results = recorded_run::results(folder)?;
    files::write_report(folder, &run.info, &run.facts, &results, &run.events, &run.faults)?;
    Ok(())
}
