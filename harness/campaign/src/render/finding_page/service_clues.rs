//! Collects the context of a failure in a system of several services: the output of the test
//! command that failed, and the unusual log lines of every service.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use logs::pattern::strip_numbers;
use platform::NodeId;
use record::commands::CommandRecord;
use report::assertions::Assertions;
use report::node_log::{self, Level, LogLine};
use report::{commands, words};
use runner::failure::Failure;
use runner::run::story::Story;

use super::clues::Excerpt;

const OUTPUT_LINES_MAX: usize = 15;
/// Maximum number of distinct unusual log lines to show per service.
const UNUSUAL_MAX: usize = 6;
/// For how long after a failure log lines are still considered, in nanoseconds. A service may log
/// the cause a moment late.
const LATE_LOG_NANOS: u64 = 1_000_000_000;

/// The end of the output of the test command that failed, or that violated the assertion of
/// `failure`.
pub(super) fn command_output(folder: &Path, failure: &Failure) -> Vec<Excerpt> {
    let Some(name) = &failure.signature.name else { return Vec::new() };
    let violating = Assertions::read(folder)
        .iter()
        .find(|assertion| assertion.name() == name)
        .and_then(|assertion| assertion.violating_command());
    let is_it = |execution: &CommandRecord| {
        let ended = execution.status.map(|status| format!("status {status}"));
        violating == Some(execution.number)
            || execution.name == *name && ended == failure.signature.ended
    };
    let Some(execution) = commands::executions(folder).into_iter().find(is_it) else {
        return Vec::new();
    };
    let excerpt = |output: commands::OutputEnd| Excerpt {
        heading: format!("The {} of {}", output.stream, execution.name),
        lines: output.lines,
        marked: None,
    };
    commands::outputs(folder, &execution, OUTPUT_LINES_MAX).into_iter().map(excerpt).collect()
}

/// One excerpt per service, with its errors and the lines unlike any that it logged before the
/// first fault.
pub(super) fn unusual_lines(story: &Story<'_>, lines: &[LogLine], end: u64) -> Vec<Excerpt> {
    let (folder, run) = (story.run.folder(), story.run);
    let healthy_until = story.faults.first().and_then(|fault| fault.install_began()).unwrap_or(0);
    let of_service = |legend: &str| {
        let (service, nodes) = legend.split_once(": ")?;
        let nodes = Vec::from_iter(nodes.split(", "));
        let ids = nodes.iter().filter_map(|node| NodeId::try_from((*node).to_owned()).ok());
        let usual = BTreeSet::from_iter(
            ids.flat_map(|node| node_log::texts_until(folder, node, healthy_until))
                .map(|text| strip_numbers(&text)),
        );
        let mut alike: BTreeMap<String, Vec<&LogLine>> = BTreeMap::new();
        for line in lines
            .iter()
            .filter(|line| nodes.contains(&line.node.as_str()) && line.time <= end + LATE_LOG_NANOS)
        {
            alike.entry(strip_numbers(&line.text)).or_default().push(line);
        }
        alike.retain(|pattern, lines| !usual.contains(pattern) || lines[0].level == Level::Error);
        excerpt(service, alike.into_values().collect())
    };
    run.info.services_text().unwrap_or_default().split("; ").filter_map(of_service).collect()
}

/// Builds the excerpt of `service` from groups of similar log lines, showing the first line of each
/// group. If there are too many groups, the most severe and then the latest are kept.
fn excerpt(service: &str, mut kinds: Vec<Vec<&LogLine>>) -> Option<Excerpt> {
    kinds.sort_by_key(|lines| Reverse((lines[0].level, lines.last().map(|line| line.time))));
    kinds.truncate(UNUSUAL_MAX);
    kinds.sort_by_key(|lines| lines[0].time);
    let text = |lines: &Vec<&LogLine>| {
        let again = if lines.len() > 1 { "  [and more such lines]" } else { "" };
        format!(
            "{}  {}  {}{again}",
            words::format_time(lines[0].time),
            lines[0].node,
            lines[0].text
        )
    };
    (!kinds.is_empty()).then(|| Excerpt {
        heading: format!("Unusual log lines of {service}"),
        lines: kinds.iter().map(text).collect(),
        marked: kinds.iter().rposition(|lines| lines[0].level == Level::Error),
    })
}
