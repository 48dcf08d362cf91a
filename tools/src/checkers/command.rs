//! Runs the cases in sequence.

use std::io::{self, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use platform::output;
use report::exit_code::Tally;
use serde::Serialize;
use thiserror::Error;
use workloads::checker::Verdict;

use super::case::{self, CaseError, Measured};
use super::grid::{Case, grid, same_series};
use super::options::CheckerBenchArgs;
use super::porcupine::Porcupine;
use super::table::{Row, format_row, format_table, tally};

/// Additional time for generating the history.
const GENERATION_MAX: Duration = Duration::from_secs(300);
/// Interval at which a child process is checked.
const POLL: Duration = Duration::from_millis(5);

/// The checkers could not be measured.
#[derive(Debug, Error)]
pub(crate) enum CheckerBenchError {
    /// The case on the command line is invalid.
    #[error("cannot read the case")]
    Case(#[source] serde_json::Error),
    /// A case could not be judged.
    #[error("cannot measure the case")]
    Measure(#[source] CaseFailure),
    /// A child process could not be started or waited for.
    #[error("cannot run the process of a case")]
    Process(#[source] io::Error),
    /// The results could not be written.
    #[error("cannot write the results")]
    Json(#[source] serde_json::Error),
}

/// The error of a case.
#[derive(Debug, Error)]
#[error(transparent)]
pub(crate) struct CaseFailure(#[from] CaseError);

/// All results.
#[derive(Serialize)]
struct Report<'a> {
    format: u32,
    rows: &'a [Row],
    missing: &'a [String],
    porcupine: Option<String>,
}

/// Measures the checkers. A wrong verdict counts as a violation.
pub(crate) fn measure(args: &CheckerBenchArgs) -> Result<Tally, CheckerBenchError> {
    let CheckerBenchArgs { seed, json, .. } = *args;
    if let Some(case) = &args.case {
        let case: Case = serde_json::from_str(case).map_err(CheckerBenchError::Case)?;
        let measured = case::measure(&case, args.case_time_limit, args.case_memory_limit)
            .map_err(|error| CheckerBenchError::Measure(error.into()))?;
        let text = serde_json::to_string(&measured).map_err(CheckerBenchError::Json)?;
        output::result(&format!("{text}\n"));
        return Ok(Tally::single_success());
    }
    let (cases, missing) = grid(args, seed);
    let porcupine = Porcupine::find();
    let mut rows: Vec<Row> = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        let measured = in_process(args, case)?;
        let third_party = porcupine.as_ref().and_then(|porcupine| porcupine.measure(case, args));
        let mut row = Row::new(case.clone(), measured, third_party);
        let last = cases[number + 1..].iter().all(|later| !same_series(later, case));
        if last {
            let series: Vec<&Row> = rows
                .iter()
                .filter(|earlier| same_series(&earlier.case, case))
                .chain(std::iter::once(&row))
                .collect();
            row.growth = growth(&series);
        }
        if !json {
            output::note(&format_row(&row));
        }
        rows.push(row);
    }
    let path = porcupine.map(|porcupine| porcupine.path().display().to_string());
    if json {
        let report = Report { format: 2, rows: &rows, missing: &missing, porcupine: path };
        let text = serde_json::to_string_pretty(&report).map_err(CheckerBenchError::Json)?;
        output::result(&format!("{text}\n"));
    } else {
        output::result(&format_table(&rows, &missing, path.as_deref()));
    }
    Ok(tally(&rows))
}

/// Exponent of the growth of time with size, by least squares over the logarithms.
///
/// Times below the resolution of the kernel are ignored.
fn growth(series: &[&Row]) -> Option<f64> {
    let points: Vec<(f64, f64)> = series
        .iter()
        .filter_map(|row| {
            let measured = row.measured.as_ref()?;
            let counts =
                measured.verdict != Some(Verdict::Unknown) && measured.cpu_seconds >= 0.005;
            counts.then(|| ((measured.operations as f64).ln(), measured.cpu_seconds.ln()))
        })
        .collect();
    slope(&points)
}

fn slope(points: &[(f64, f64)]) -> Option<f64> {
    if points.len() < 2 {
        return None;
    }
    let count = points.len() as f64;
    let mean_x = points.iter().map(|(x, _)| x).sum::<f64>() / count;
    let mean_y = points.iter().map(|(_, y)| y).sum::<f64>() / count;
    let covariance: f64 = points.iter().map(|(x, y)| (x - mean_x) * (y - mean_y)).sum();
    let variance: f64 = points.iter().map(|(x, _)| (x - mean_x).powi(2)).sum();
    (variance > 0.0).then(|| covariance / variance)
}

/// Measures a case in a separate process. Returns an error text if the process failed.
fn in_process(
    args: &CheckerBenchArgs,
    case: &Case,
) -> Result<Result<Measured, String>, CheckerBenchError> {
    let text = serde_json::to_string(case).map_err(CheckerBenchError::Json)?;
    let binary = std::env::current_exe().map_err(CheckerBenchError::Process)?;
    let child = Command::new(binary)
        .args(["bench-checkers", "--case", &text])
        .args(["--case-budget", &format!("{}ms", args.case_time_limit.as_millis())])
        .args(["--case-memory-budget", &format!("{}B", args.case_memory_limit)])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(CheckerBenchError::Process)?;
    let mut guard = Killed(child);
    let limit = args.case_time_limit + args.case_time_limit + GENERATION_MAX;
    let Some(status) = wait(&mut guard.0, limit).map_err(CheckerBenchError::Process)? else {
        return Ok(Err(format!("no answer within {} s", limit.as_secs())));
    };
    // The output is one line, which fits into the pipe.
    let mut text = String::new();
    if let Some(stdout) = guard.0.stdout.as_mut() {
        stdout.read_to_string(&mut text).map_err(CheckerBenchError::Process)?;
    }
    Ok(match serde_json::from_str(&text) {
        Ok(measured) if status.success() => Ok(measured),
        _ => Err("the process ended without an answer".to_owned()),
    })
}

/// Kills the process when dropped.
pub(super) struct Killed(pub(super) Child);

impl Drop for Killed {
    fn drop(&mut self) {
        // The process may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Waits for a child process. None if it still runs after the limit.
pub(super) fn wait(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        std::thread::sleep(POLL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slope_is_the_exponent() {
        let square: Vec<(f64, f64)> =
            [10.0_f64, 100.0, 1000.0].iter().map(|size| (size.ln(), size.powi(2).ln())).collect();
        assert!(slope(&square).is_some_and(|slope| (slope - 2.0).abs() < 1e-9));
        assert_eq!(slope(&square[..1]), None);
    }
}
