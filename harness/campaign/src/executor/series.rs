//! Implements `--runs N`: real runs execute one after the other, and simulated runs one per core.
//! Ctrl-C ends the current runs in an orderly way, and no further run is started.

use platform::output;
use report::exit_code::{Exit, Tally};
use report::terminal::{self, Colour};
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::spec::Repeat;
use runner::run::{RunSpec, command_line};
use workloads::checker::Verdict;

use super::child_runs::ChildRuns;
use super::pool::{Pool, Request, cores};

/// A run could not be started or waited for.
#[derive(Debug, thiserror::Error)]
pub enum RunSeriesError {
    /// Starting the process failed.
    #[error("cannot start a run")]
    Start(#[source] std::io::Error),
    /// Waiting for the end of the process failed.
    #[error("cannot wait for a run")]
    Wait(#[source] std::io::Error),
}

/// Executes the number of runs that `--runs` asks for, with consecutive seeds from that of `first`,
/// and prints their output in that order.
pub fn run(first: &ResolvedRun) -> Result<Tally, RunSeriesError> {
    let runs = ChildRuns::prepare().map_err(RunSeriesError::Start)?;
    let jobs = if first.spec.is_simulated() { cores() } else { 1 };
    let request = |number: u64| {
        let seed = first.seed.wrapping_add(number);
        let repeat = Repeat::Command(command_line::repeat_command(seed));
        let spec = RunSpec { repeat, ..first.spec.clone().seed(seed).runs(1) };
        ((), Request::Shown { spec: Box::new(spec), is_held: jobs > 1 })
    };
    let mut pool = Pool::new(&runs, jobs);
    let planned = u64::from(first.spec.runs);
    let mut waiting = 0..planned;
    let mut tally = Tally::planned(planned);
    while let Some(((), run)) =
        pool.next_in_order(|| Ok(waiting.next().map(request))).map_err(RunSeriesError::Start)?
    {
        tally.add(run.exit);
        if matches!(run.exit, Exit::BadUsage | Exit::Abandoned) {
            waiting = 0..0;
        }
    }
    let mut lines = vec![summary(&tally)];
    for check in first.earlier_checks.iter().filter(|check| check.verdict != Verdict::Valid) {
        lines.push(terminal::check_text(check, Colour::Never));
        tally.add(check.verdict.into());
    }
    if !first.spec.quiet {
        let text = lines.join("\n");
        if first.spec.json { output::note(&text) } else { output::result(&format!("{text}\n")) }
    }
    Ok(tally)
}

/// Formats the counts of outcomes: `3 runs: 2 valid, 1 invalid, ...`. If runs were not started, a
/// line before that says how many.
fn summary(tally: &Tally) -> String {
    let mut text = match tally.not_started() {
        0 => String::new(),
        missing => format!("not started: {missing} of {} runs\n", missing + tally.total()),
    };
    text += &format!(
        "{}: {} valid, {} invalid, {} unknown, {} not recovered, {} harness failures",
        workloads::plural::format_count(tally.total(), "run"),
        tally.count(Exit::Valid),
        tally.count(Exit::Invalid),
        tally.count(Exit::Unknown),
        tally.count(Exit::NotRecovered),
        tally.count(Exit::HarnessFailure),
    );
    let others = tally.count(Exit::BadUsage) + tally.count(Exit::Abandoned);
    if others > 0 {
        text += &format!(", {others} refused or abandoned");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_accounts_for_every_run_that_was_asked_for() {
        let summary = |results: [Exit; 2], planned| {
            let mut tally = Tally::planned(planned);
            tally.extend(results);
            summary(&tally)
        };
        assert_eq!(
            summary([Exit::Valid, Exit::Unknown], 2),
            "2 runs: 1 valid, 0 invalid, 1 unknown, 0 not recovered, 0 harness failures"
        );
        let text = summary([Exit::Valid, Exit::Abandoned], 5);
        assert!(text.starts_with("not started: 3 of 5 runs\n2 runs: 1 valid"), "{text}");
        assert!(text.ends_with(", 1 refused or abandoned"), "{text}");
    }
}
