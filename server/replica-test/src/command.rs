//! The subcommand `simulate`.

use std::io::{self, Write};
use std::ops::Range;
use std::time::Instant;

use planted_bugs::Bug;
use report::exit_code::Tally;

use super::options::{Checks, SimulationOptions, TraceMode};
use super::seeds::run_seeds;
use super::world::run;
use systems::setup::SetupSpec;

/// Options of the subcommand.
#[derive(Debug, Clone)]
pub struct SimulateCommand {
    /// Seeds to run.
    pub seeds: Range<u64>,
    /// Fixed parameters of the setup; the others are drawn from the seed.
    pub setup: SetupSpec,
    /// Threads that run seeds.
    pub threads: usize,
    /// The planted bug in every node, if any.
    pub bug: Option<Bug>,
    /// Which checks judge the runs.
    pub checks: Checks,
    /// Print the whole trace; for one seed.
    pub trace: bool,
}

/// Runs the seeds and writes a table. The result is unknown if a run is undecided or no operation
/// was answered.
pub(crate) fn write_simulation(
    command: &SimulateCommand,
    out: &mut impl Write,
) -> io::Result<Tally> {
    let mut options = SimulationOptions::standard(command.seeds.start);
    options.setup = command.setup.clone();
    options.bug = command.bug;
    options.checks = command.checks;
    if command.trace {
        options.trace = TraceMode::Text;
        let report = run(&options);
        let verdict = report.verdict();
        writeln!(out, "setup: {}", report.setup)?;
        out.write_all(report.trace.unwrap_or_default().as_bytes())?;
        writeln!(out, "trace hash: {:016x}", report.trace_hash)?;
        if let Some(violation) = report.violation {
            writeln!(out, "{violation}")?;
        }
        out.flush()?;
        return Ok(Tally::from(verdict));
    }
    let start = Instant::now();
    let summary = run_seeds(command.seeds.clone(), &options, command.threads);
    let elapsed = start.elapsed().as_secs_f64();
    write!(out, "{summary}")?;
    let speed = summary.cluster_time.as_secs_f64() / elapsed.max(f64::EPSILON);
    writeln!(out, "speed:           {speed:.0} cluster-seconds a second")?;
    if command.checks == Checks::History {
        writeln!(out, "checked:         the history only")?;
    }
    out.flush()?;
    Ok(Tally::from(summary.verdict()))
}
