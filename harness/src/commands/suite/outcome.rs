//! Reads the outcome of a run from the files in its folder.

use std::path::{Path, PathBuf};

use nemesis::record::FaultOutcome;
use report::numbers::{LatencyRow, LatencyScope, longest_recovery};
use report::{exit_code, recorded_run};
use workloads::checker::Verdict;

use super::record::RunRecord;
use crate::commands::hunt::violation_kind;
use crate::run::command_line;
use crate::run::pool::ChildRun;

/// Facts about a run that are not in its files.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) case: String,
    /// The command that repeats the run, for one without `run.json`.
    pub(super) command: String,
    pub(super) seed: u64,
    pub(super) repetition: bool,
    pub(super) started: String,
    /// The last output on stderr, for a run without results.
    pub(super) last_words: String,
}

/// Reads the results of the run that wrote to `out`, which is a separate folder in `root`.
pub(super) fn outcome(root: &Path, out: &Path, run: ChildRun, ended: Ended) -> RunRecord {
    let ChildRun { folder, results, .. } = run;
    let info = folder.as_deref().and_then(|folder| recorded_run::info(folder).ok());
    let mut record = RunRecord {
        case: ended.case,
        seed: ended.seed,
        repetition: ended.repetition,
        started: ended.started,
        seconds: run.took.as_secs_f64(),
        exit_code: run.exit_code,
        folder: folder.and_then(|folder| relative(root, &folder)),
        command: info.map_or(ended.command, |info| without_out(&info.command, out)),
        summary: ended.last_words,
        availability: None,
        p99: None,
        recovery: None,
        operations: 0,
        faults_installed: 0,
        coverage: Vec::new(),
        violation: None,
    };
    if let Some(results) = results {
        record.coverage.clone_from(&results.coverage);
        record.summary = results.summary.clone();
        record.violation = results
            .checks
            .iter()
            .find(|check| check.verdict == Verdict::Invalid)
            .map(violation_kind);
        let share = results.availability.overall;
        record.availability =
            (share.windows > 0).then(|| share.available as f64 / share.windows as f64);
        let all = |row: &&LatencyRow| row.f.is_none() && row.scope == LatencyScope::All;
        record.p99 = results.latency.iter().find(all).map(|row| row.percentiles.p99);
        record.recovery = longest_recovery(&results.fault_recoveries, &results.recovery);
        record.operations = results.operations.iter().map(|counts| counts.invoked).sum();
        record.faults_installed = results
            .fault_windows
            .iter()
            .filter(|window| window.outcome == FaultOutcome::Installed)
            .count() as u64;
    } else if record.exit_code == exit_code::VALID {
        // Without results, even exit code 0 proves nothing.
        record.exit_code = exit_code::HARNESS_FAILURE;
        record.summary = "the run ended with exit code 0, but left no results".to_owned();
    }
    record
}

/// Removes the suite's folder from the command, so that a repetition writes to the default one.
fn without_out(command: &str, out: &Path) -> String {
    command.replace(&format!(" --out {}", command_line::quoted(out.as_os_str())), "")
}

fn relative(root: &Path, folder: &Path) -> Option<String> {
    let root: PathBuf = std::fs::canonicalize(root).ok()?;
    Some(folder.strip_prefix(root).ok()?.to_string_lossy().into_owned())
}
