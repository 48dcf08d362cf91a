//! `--runs N`: several runs, in sequence or, in sealed worlds, one on each core. Ctrl-C ends the current
//! runs in an orderly way, and no other is started.

use platform::output;
use report::exit_code;

use super::args::World;
use super::child_runs::ChildRuns;
use super::command_line;
use super::options::RunOptions;
use super::pool::{Output, Pool, Request, cores};

/// A run could not be started or waited for.
#[derive(Debug, thiserror::Error)]
pub enum RunSeriesError {
    /// Starting the process failed.
    #[error("start a run")]
    Start(#[source] std::io::Error),
    /// Waiting for its end failed.
    #[error("wait for a run")]
    Wait(#[source] std::io::Error),
}

/// Makes all runs, with consecutive seeds, and prints them in that order. Returns the worst exit code.
pub fn run(options: &RunOptions) -> Result<i32, RunSeriesError> {
    let runs = ChildRuns::prepare().map_err(RunSeriesError::Start)?;
    let jobs = match options.args.world {
        World::Real => 1,
        World::Sealed => cores(),
    };
    let request = |number: u64| {
        let mut arguments = command_line::arguments();
        arguments.extend(["--seed".into(), options.seed.wrapping_add(number).to_string().into()]);
        ((), Request { arguments, output: if jobs > 1 { Output::Held } else { Output::Shown } })
    };
    let mut pool = Pool::new(&runs, jobs);
    let mut waiting = 0..u64::from(options.args.runs);
    let mut codes = Vec::new();
    while let Some(((), run)) =
        pool.next_in_order(|| Ok(waiting.next().map(request))).map_err(RunSeriesError::Start)?
    {
        codes.push(run.exit_code);
        if matches!(run.exit_code, exit_code::BAD_USAGE | exit_code::INTERRUPTED_TWICE) {
            waiting = 0..0;
        }
    }
    if !options.args.quiet {
        let line = summary(&codes, options.args.runs as usize);
        if options.args.json { output::note(&line) } else { output::result(&format!("{line}\n")) }
    }
    Ok(if codes.is_empty() { exit_code::UNKNOWN } else { exit_code::worst(codes) })
}

/// Counts the outcomes: `3 runs: 2 valid, 1 invalid, ...` A line before it counts the missing runs.
fn summary(codes: &[i32], asked: usize) -> String {
    let count = |code| codes.iter().filter(|&&found| found == code).count();
    let mut text = String::new();
    if codes.len() < asked {
        text.push_str(&format!("not started: {} of {asked} runs\n", asked - codes.len()));
    }
    let [valid, invalid, unknown, not_recovered, failures] = [
        exit_code::VALID,
        exit_code::INVALID,
        exit_code::UNKNOWN,
        exit_code::NOT_RECOVERED,
        exit_code::HARNESS_FAILURE,
    ]
    .map(count);
    text.push_str(&format!(
        "{}: {valid} valid, {invalid} invalid, {unknown} unknown, {not_recovered} not recovered, \
        {failures} harness failures",
        workloads::plural::counted(codes.len() as u64, "run"),
    ));
    let others = codes.len() - valid - invalid - unknown - not_recovered - failures;
    if others > 0 {
        text.push_str(&format!(", {others} refused or abandoned"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_accounts_for_every_run_that_was_asked_for() {
        assert_eq!(
            summary(&[exit_code::VALID, exit_code::UNKNOWN], 2),
            "2 runs: 1 valid, 0 invalid, 1 unknown, 0 not recovered, 0 harness failures"
        );
        let text = summary(&[exit_code::VALID, exit_code::INTERRUPTED_TWICE], 5);
        assert!(text.starts_with("not started: 3 of 5 runs\n2 runs: 1 valid"), "{text}");
        assert!(text.ends_with(", 1 refused or abandoned"), "{text}");
    }
}
