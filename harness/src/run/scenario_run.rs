//! Runs a scenario in a child process.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use crate::run::child_runs::{ChildRuns, code};

/// The outcome of the run.
#[derive(Debug)]
pub(crate) struct ScenarioRun {
    pub(crate) exit_code: i32,
    /// Its folder, if it created one.
    pub(crate) folder: Option<PathBuf>,
    /// Whether this process was asked to stop meanwhile.
    pub(crate) interrupted: bool,
    /// The last lines that it wrote to stderr.
    pub(crate) last_words: String,
}

/// Number of lines that are kept.
const LAST_WORDS: usize = 4;

/// Runs the scenario, with results in the existing, empty folder `out`.
pub(crate) fn make(runs: &ChildRuns, scenario: &Path, out: &Path) -> io::Result<ScenarioRun> {
    make_with(runs, scenario, out, &[])
}

/// The same with further arguments.
pub(crate) fn make_with(
    runs: &ChildRuns,
    scenario: &Path,
    out: &Path,
    more: &[String],
) -> io::Result<ScenarioRun> {
    let stderr = out.join("stderr.txt");
    let output = (File::create(out.join("stdout.txt"))?.into(), File::create(&stderr)?.into());
    let arguments: [OsString; 4] =
        ["--scenario".into(), scenario.into(), "--out".into(), out.into()];
    let arguments = arguments.into_iter().chain(more.iter().map(OsString::from));
    let child = runs.start(arguments, Some(output))?;
    let (status, interrupted) = runs.supervise(child)?;
    let words = std::fs::read(&stderr).unwrap_or_default();
    let words = String::from_utf8_lossy(&words).into_owned();
    let lines: Vec<&str> = words.lines().collect();
    Ok(ScenarioRun {
        exit_code: code(status),
        folder: std::fs::canonicalize(out.join("latest")).ok(),
        interrupted,
        last_words: lines[lines.len().saturating_sub(LAST_WORDS)..].join("\n"),
    })
}
