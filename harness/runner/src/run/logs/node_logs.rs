//! Formats lines from the logs of nodes for display.

use std::ops::Range;
use std::path::{Path, PathBuf};

use platform::NodeId;
use report::log_lines::{self, Line};
use report::log_text::log_text;
use report::words::shorten;

/// Maximum length of a line around a crash, in characters.
const LINE_MAX: usize = 240;
/// Stands between a crash and its function.
pub(super) const RAISED_IN: &str = " [in ";
/// Stands between the first line of a crash and the rest of its message.
pub(super) const CONTINUED: &str = " | ";
/// Maximum length of a line in the sentence of a failure, in characters.
pub(super) const SENTENCE_MAX: usize = 1_000;
/// Stands between a run's folder and the name of a node in the paths of its files.
const NODES: &str = "/nodes/";
/// Number of lines that are shown before and after the line of a finding. They hold its stack trace.
const CONTEXT: usize = 16;

/// A line as text, in which the paths of a node's files begin at the run's folder. They are then short,
/// and the same in every run.
pub(super) fn normalize_line(line: &str) -> String {
    let text = log_text(line.trim());
    let mut rest = text.trim();
    let mut plain = String::new();
    while let Some((before, after)) = rest.split_once(NODES) {
        let below = after.split_once('/').map_or("", |(_, below)| below);
        let word =
            before.rsplit(|sign: char| sign.is_whitespace() || "\"'`=([".contains(sign)).next();
        let is_of_node = below.starts_with("data") || below.starts_with("disk");
        plain.extend(match word.filter(|folder| is_of_node && folder.starts_with('/')) {
            Some(folder) => [&before[..before.len() - folder.len()], &NODES[1..]],
            None => [before, NODES],
        });
        rest = after;
    }
    plain + rest
}

/// The log of `node` in the folder `run`.
pub fn path(run: &Path, node: NodeId) -> PathBuf {
    run.join(format!("nodes/{node}/log"))
}

/// The lines of `log` around the one at `offset`, and the position of that line among them. They all lie in the part
/// `process` of the log.
pub fn excerpt(log: &Path, process: Range<u64>, offset: u64) -> Option<(Vec<String>, usize)> {
    let context = |line: Line| shorten(&log_text(&line.text), LINE_MAX);
    let before = log_lines::last_within(log, process.start..offset, CONTEXT);
    let mut shown = Vec::from_iter(before.map(context));
    let position = shown.len();
    let mut lines =
        log_lines::read_from_offset(log, offset).take_while(|it| it.offset < process.end);
    // A line in JSON has its stack trace in a field.
    shown.push(shorten(&lines.next()?.text, 2 * SENTENCE_MAX));
    shown.extend(lines.take(CONTEXT).map(context));
    Some((shown, position))
}

/// The last lines of a log.
pub fn tail(log: &Path, lines: usize) -> String {
    let lines: Vec<String> = log_lines::last(log, lines).map(|line| line.text).collect();
    lines.join("\n")
}
