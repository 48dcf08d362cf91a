//! The subcommand `trace`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::bail;
use campaign::executor::child_runs::ChildRuns;
use campaign::explain::rerun;
use campaign::explain::trace::trace;
use clap::Args;
use platform::output;
use report::exit_code::Tally;
use runner::run::Run;
use runner::run::simulation::repetition;
use runner::usage::{BadUsage, parse_run_time};
use tracer::events::PACKETS;

/// Number of callers in a line on the terminal.
const CALLERS: usize = 3;

/// Options of `trace`.
#[derive(Debug, Args)]
pub struct TraceArgs {
    /// The folder of a simulated run
    run: PathBuf,
    /// A further moment to draw, as a time of the report such as 3.204s; may be repeated
    #[arg(long, value_parser = parse_run_time, value_name = "TIME")]
    at: Vec<Duration>,
}

/// Must be called while the process has one thread.
pub fn run(args: &TraceArgs) -> anyhow::Result<Tally> {
    let run = Run::read(&args.run)?;
    let run = run.recorded()?;
    runner::run::prepare::refusals::check_run(&args.run, &run.info)?;
    if let Some(late) = args.at.iter().find(|at| at.as_nanos() > run.facts.end.into()) {
        let end = report::words::format_time(run.facts.end);
        bail!(BadUsage(format!("--at {late:?}: the run ends at {end}")));
    }
    rerun::RerunOptions::default().restore_files(&args.run)?;
    repetition::warn_of_maker(&args.run);
    repetition::warn_of_changes(
        &args.run,
        rerun::read_original_spec(&args.run)?.adapter.as_deref(),
    );
    let Some(trace) = trace(&ChildRuns::prepare()?, &args.run, &args.at)? else {
        return Ok(Tally::planned(1));
    };
    let faults = trace
        .strikes
        .iter()
        .map(|triggered| output::one_line(&triggered.fault.line(CALLERS)) + "\n");
    let mut text: String = faults.collect();
    if trace.panels.is_empty() {
        text += "the run has no violation or fault to draw\nhint: --at TIME\n";
    }
    let [report, packets] = ["report.html", PACKETS].map(|name| args.run.join(name));
    output::result(&format!(
        "{text}report   {}\npackets  {}\n",
        report.display(),
        packets.display()
    ));
    Ok(Tally::single_success())
}
