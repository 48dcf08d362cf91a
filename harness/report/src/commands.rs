//! The test commands of a run, with their output.

use std::path::Path;

use record::commands::{CommandRecord, FILE, FOLDER};

use crate::log_text::log_text;
use crate::{log_lines, recorded_run, words};

const LINE_MAX: usize = 400;

/// The end of the stdout or the stderr of one execution.
#[derive(Debug)]
pub struct OutputEnd {
    /// `stdout` or `stderr`.
    pub stream: &'static str,
    /// The file with the whole output, relative to the run's folder.
    pub file: String,
    /// The last lines of the output.
    pub lines: Vec<String>,
}

/// All executions, in the order of their starts; none for a run without test commands.
pub fn executions(run: &Path) -> Vec<CommandRecord> {
    let mut all: Vec<CommandRecord> =
        recorded_run::read_json_lines(&run.join(FILE)).unwrap_or_default();
    all.sort_by_key(|execution| execution.number);
    all
}

/// The last lines of each output that is not empty.
pub fn outputs(run: &Path, execution: &CommandRecord, lines: usize) -> Vec<OutputEnd> {
    let end = |stream| {
        let file = format!("{FOLDER}/{}.{stream}", execution.number);
        let path = run.join(&file);
        path.symlink_metadata().ok().filter(std::fs::Metadata::is_file)?;
        let lines = log_lines::last(&path, lines)
            .map(|line| words::shorten(&log_text(&line.text), LINE_MAX))
            .collect();
        Some(OutputEnd { stream, file, lines })
    };
    ["stdout", "stderr"].into_iter().filter_map(end).collect()
}
