//! The live status line of a search.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use platform::output;
use report::live::{CLEAR, replace_line_text};
use report::words::{count, duration, format_count};
use runner::run::process::relative_paths;

use super::state::State;
use crate::evaluation::Evaluation;

/// The interval between status lines if stderr is not a terminal.
const PLAIN_INTERVAL: Duration = Duration::from_secs(30);

/// Shows the progress on stderr.
pub(super) struct Status {
    began: Instant,
    budget: Duration,
    /// When the last status line was printed. `None` on a terminal.
    plain: Option<Instant>,
}

impl Status {
    pub(super) fn new(began: Instant, budget: Duration) -> Status {
        Status { began, budget, plain: (!std::io::stderr().is_terminal()).then_some(began) }
    }

    /// Shows a status line such as `40 s of 10 min | 52 runs | functions: 4,100 of 25,427 reached | 1 finding`.
    pub(super) fn show(&mut self, state: &State, evaluation: &Evaluation) {
        let line = || {
            let [used, budget] = [self.began.elapsed(), self.budget]
                .map(|time| duration(time.as_secs() * 1_000_000_000));
            let reached = match state.corpus.function_coverage.totals_text() {
                Some(totals) => format!("functions: {totals}"),
                None => format!("{} behaviours", count(state.corpus.behaviours.len() as u64)),
            };
            let findings = format_count(evaluation.failing_findings().count() as u64, "finding");
            format!(
                "{used} of {budget} | {} | {reached} | {findings}",
                format_count(evaluation.counts.runs, "run")
            )
        };
        match self.plain {
            // Progress that cannot be shown is no reason to stop.
            None => drop(std::io::stderr().write_all(replace_line_text(&line()).as_bytes())),
            Some(last) if last.elapsed() >= PLAIN_INTERVAL => {
                output::note(&line());
                self.plain = Some(Instant::now());
            }
            Some(_) => {}
        }
    }
}

/// Removes the line, so that other output can follow.
pub(super) fn clear() {
    if std::io::stderr().is_terminal() {
        let _ = std::io::stderr().write_all(CLEAR.as_bytes());
    }
}

/// Prints a result in place of the line.
pub(super) fn print(text: &str) {
    clear();
    relative_paths::print(text);
}
