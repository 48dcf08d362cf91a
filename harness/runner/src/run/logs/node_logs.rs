//! Formats lines from the logs of nodes for display.

use std::collections::VecDeque;
use std::path::Path;

use report::log_lines;
use report::log_text::log_text;
use report::words::shorten;
use tracer::RUN;

use crate::failure::Failure;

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

/// Whether a node's finding quotes this line of its log.
pub fn finding_quotes_line(finding: &str, line: &str) -> bool {
    let quote = finding.rsplit_once(RAISED_IN).map_or(finding, |(quote, _)| quote);
    let quote = quote.rsplit_once(CONTINUED).map_or(quote, |(first, _)| first);
    let quote = quote.split_once(": ").map_or("", |(_, quote)| quote).trim_end_matches('…');
    // The findings of a simulated run have all paths below the run's folder.
    let line = normalize_line(line).replace(&format!("{RUN}/"), "");
    // The bar is the frame around a Python exception group.
    !quote.is_empty()
        && [&line, line.trim_start_matches("| ")]
            .iter()
            .any(|it| it.starts_with(&normalize_line(quote)))
}

/// The part of a log around the line that reports a crash.
pub fn excerpt(run: &Path, crash: &Failure) -> Option<Vec<String>> {
    let mut lines = log_lines::all(&run.join("nodes").join(crash.node?.to_string()).join("log"));
    let mut before = VecDeque::new();
    let quoted = loop {
        let line = lines.next()?;
        if line.offset >= crash.log_offset? {
            break line.text;
        }
        if before.len() == CONTEXT {
            before.pop_front();
        }
        before.push_back(line.text);
    };
    let context = |line: String| shorten(&log_text(&line), LINE_MAX);
    let mut shown: Vec<String> = before.into_iter().map(context).collect();
    // A line in JSON has its stack trace in a field.
    shown.push(shorten(&quoted, 2 * SENTENCE_MAX));
    shown.extend(lines.take(CONTEXT).map(|line| context(line.text)));
    Some(shown)
}

/// The last lines of a log.
pub fn tail(log: &Path, lines: usize) -> String {
    let lines: Vec<String> = log_lines::last(log, lines).map(|line| line.text).collect();
    lines.join("\n")
}
