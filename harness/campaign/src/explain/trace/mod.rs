//! Replays a simulated run with records of all events, and adds them to its report.
//!
//! ```text
//! RUN ── replay ──> events with stacks, messages ── panels ──> trace.json ──> report.html
//!     └─ replay without its last fault at an event ──┘         trace.pcap
//! ```

mod losses;
mod panels;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use record::program;
use report::files;
use report::recorded_run::RecordedRun;
use report::trace::{self, Trace};
use runner::failure::FaultEffects;
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::records::own_files;
use runner::run::spec::observation;
use runner::run::spec::observation::Observation;
use runner::run::story::shown;
use runner::scenario::triggered_at;
use tracer::events::{Observed, PACKETS};

use self::panels::ReplayWithoutLastFault;
pub use self::panels::row;
pub(crate) use self::panels::{Moment, NO_RETURN, call_row, function_names};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::FolderLock;
use crate::executor::pool::{ChildRun, Pool, Request};

/// Replays a simulated run, and adds its trace to its report. `asked` are further moments to draw. `None` if the user
/// stopped the command.
pub fn trace(runs: &ChildRuns, folder: &Path, asked: &[Duration]) -> anyhow::Result<Option<Trace>> {
    let contrast = Trace::read(folder).and_then(|earlier| earlier.contrast);
    let asked = asked.iter().map(|at| Moment::new(at.as_nanos() as u64, "The requested moment"));
    let no_return = contrast.iter().map(|contrast| Moment::new(contrast.moment, NO_RETURN));
    let moments: Vec<Moment> = asked.chain(no_return).collect();
    let trace = replay_and_trace(runs, folder, &moments)?.map(|trace| Trace { contrast, ..trace });
    trace.iter().try_for_each(|trace| publish(folder, trace))?;
    Ok(trace)
}

/// Replays the run in this folder, and saves its packets there. `moments` are drawn in addition to those of its faults
/// and its violation. `None` if the user stopped the command.
pub(crate) fn replay_and_trace(
    runs: &ChildRuns,
    folder: &Path,
    moments: &[Moment],
) -> anyhow::Result<Option<Trace>> {
    let whole = Run::read(folder)?;
    let run = whole.recorded()?;
    let spec =
        whole.spec()?.clone().observe(Observation { has_details: true, ..Observation::default() });
    let work = folder.join("trace");
    let _lock = FolderLock::create(&work)?;
    let without = without_last_triggered(&spec, run);
    let mut requests = [spec]
        .into_iter()
        .chain(without)
        .zip(["same", "without"])
        .map(|(spec, name)| Ok(((), Request::of_steps(&spec, &work.join(name))?)));
    let mut pool = Pool::new(runs, 2);
    let mut replays: Vec<ChildRun> = Vec::new();
    while let Some(((), replay)) = pool.next_in_order(|| requests.next().transpose())? {
        replays.push(replay);
    }
    let trace = (!pool.is_stopped()).then(|| {
        let (same, observed) = records(&replays[0])?;
        if same.recorded()?.events != run.events {
            bail!(
                "the replay produced a different history\n\
                 hint: restore any file that has changed since the run; `{} replay` names the \
                 first difference",
                program::command()
            );
        }
        own_files::move_in(&same.folder().join(PACKETS), &folder.join(PACKETS))
            .context("cannot save the packet capture")?;
        let without = replays.get(1).and_then(|replay| {
            let outcome = replay.evidence_of_history(FaultEffects::Optional);
            let (_, observed) = records(replay).ok()?;
            Some(ReplayWithoutLastFault { outcome: outcome.to_string(), observed })
        });
        Ok(panels::trace(&whole, run, &observed, without.as_ref(), moments))
    });
    own_files::delete_recorded_files(&work)?;
    trace.transpose()
}

fn records(replay: &ChildRun) -> anyhow::Result<(&Run, Observed)> {
    let run = replay.with_results()?;
    let folder = run.folder();
    Ok((run, observation::observed(folder)?))
}

/// The run's options without the last event-triggered step that fired. `None` if no such step fired.
fn without_last_triggered(spec: &RunSpec, run: &RecordedRun) -> Option<RunSpec> {
    let triggered = |position| Some((triggered_at(&spec.steps, position, &run.faults)?, position));
    let (_, position) = (0..spec.steps.len()).filter_map(triggered).max()?;
    let mut without = spec.clone();
    without.steps.remove(position);
    Some(without)
}

/// Writes the trace into the folder of its run, and rewrites the run's report to include it.
pub(crate) fn publish(folder: &Path, trace: &Trace) -> anyhow::Result<()> {
    own_files::write_json(&folder.join(trace::FILE), trace)?;
    let run = Run::read(folder)?;
    files::write_report(
        folder,
        run.recorded()?,
        run.checked()?,
        &shown::failures(&run),
        own_files::write,
    )?;
    Ok(())
}
