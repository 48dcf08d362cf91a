//! `--runs N`: several runs, in sequence or, in sealed worlds, one on each core. Ctrl-C ends the current
//! runs in an orderly way, and no other is started.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Seek};
use std::process::Child;

use nix::sys::memfd::{MFdFlags, memfd_create};
use platform::output;
use report::exit_code;

use crate::cli::World;
use crate::run::child_runs::{ChildRuns, WaitEnd, code, pass_on};
use crate::run::command_line;
use crate::run::options::RunOptions;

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

/// A run that was started.
struct Started {
    child: Child,
    /// Its stdout and stderr, if they are held back until it has ended.
    held: Option<(File, File)>,
}

impl Started {
    fn new(runs: &ChildRuns, seed: u64, holds_output: bool) -> io::Result<Started> {
        let seed = ["--seed".into(), seed.to_string().into()];
        let arguments = command_line::arguments().into_iter().chain(seed);
        if !holds_output {
            return Ok(Started { child: runs.start(arguments, None)?, held: None });
        }
        let file = || memfd_create("output", MFdFlags::MFD_CLOEXEC).map(File::from);
        let (stdout, stderr) = (file()?, file()?);
        let output = (stdout.try_clone()?.into(), stderr.try_clone()?.into());
        Ok(Started { child: runs.start(arguments, Some(output))?, held: Some((stdout, stderr)) })
    }

    /// The exit code, if the run has ended. Prints its output then.
    fn try_finish(&mut self) -> io::Result<Option<i32>> {
        let Some(status) = self.child.try_wait()? else { return Ok(None) };
        if let Some((mut stdout, mut stderr)) = self.held.take() {
            // A reader that has gone does not change the verdict.
            let _ = stderr.rewind().and_then(|()| io::copy(&mut stderr, &mut io::stderr()));
            let _ = stdout.rewind().and_then(|()| io::copy(&mut stdout, &mut io::stdout()));
        }
        Ok(Some(code(status)))
    }
}

/// Makes all runs, with consecutive seeds, and prints them in that order. Returns the worst exit code.
pub fn run(options: &RunOptions) -> Result<i32, RunSeriesError> {
    let runs = ChildRuns::prepare().map_err(RunSeriesError::Start)?;
    let side_by_side = match options.args.world {
        World::Real => 1,
        World::Sealed => std::thread::available_parallelism().map_or(1, usize::from),
    };
    let mut waiting = 0..u64::from(options.args.runs);
    let mut started = VecDeque::new();
    let mut codes = Vec::new();
    loop {
        for number in waiting.by_ref().take(side_by_side - started.len()) {
            let run = Started::new(&runs, options.seed.wrapping_add(number), side_by_side > 1);
            started.push_back(run.map_err(RunSeriesError::Start)?);
        }
        let Some(first) = started.front_mut() else { break };
        if let Some(code) = first.try_finish().map_err(RunSeriesError::Wait)? {
            started.pop_front();
            codes.push(code);
            if code == exit_code::BAD_USAGE || code == exit_code::INTERRUPTED_TWICE {
                waiting = 0..0;
            }
        } else if let WaitEnd::Stop(signal) = runs.wait().map_err(RunSeriesError::Wait)? {
            waiting = 0..0;
            for run in &started {
                pass_on(&run.child, signal);
            }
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
