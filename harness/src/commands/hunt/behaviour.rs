//! The behaviour of a system in a run, as a set of texts that can be compared with other runs.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use report::recorded_run::RecordedRun;

/// Most bytes that are read from the log of a node.
const LOG_MAX: u64 = 4 << 20;
/// Longest text of a behaviour in characters.
const TEXT_MAX: usize = 120;

/// The behaviour in a run: kinds of log lines, answers of each function, and changes of the nodes'
/// roles under each kind of fault. Only the logs are read from its folder.
pub(super) fn behaviour(folder: &Path, run: &RecordedRun) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    for event in &run.events {
        let error = event.error.as_deref().map_or_else(String::new, shape);
        seen.insert(format!("answer {} {:?} {error}", event.f, event.kind));
    }
    for pair in run.facts.roles.windows(2) {
        let time = pair[1].time;
        let active = run.faults.iter().find(|fault| {
            fault.installed_time.is_some_and(|installed| installed <= time)
                && fault.healed_time.is_none_or(|healed| healed > time)
        });
        let fault = active.map_or("no fault", |fault| fault.kind.as_str());
        for (node, now) in &pair[1].nodes {
            if let Some(before) = pair[0].nodes.get(node).filter(|it| it.role != now.role) {
                seen.insert(format!("role {} to {} under {fault}", before.role, now.role));
            }
        }
    }
    let nodes = std::fs::read_dir(folder.join("nodes")).into_iter().flatten().flatten();
    for log in nodes.filter_map(|node| std::fs::File::open(node.path().join("log")).ok()) {
        let lines = BufReader::new(log.take(LOG_MAX)).split(b'\n').map_while(Result::ok);
        seen.extend(lines.map(|line| format!("log {}", shape(&String::from_utf8_lossy(&line)))));
    }
    seen
}

/// A text without its numbers, and without words that contain one, such as names of nodes.
pub(super) fn shape(text: &str) -> String {
    let words = text.split([' ', '\t', ',']).filter(|word| !word.is_empty()).take(24);
    let words =
        words.map(|word| if word.contains(|c: char| c.is_ascii_digit()) { "#" } else { word });
    let mut shape = words.collect::<Vec<_>>().join(" ");
    if let Some((end, _)) = shape.char_indices().nth(TEXT_MAX) {
        shape.truncate(end);
    }
    shape
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_differ_in_numbers_only_have_one_shape() {
        let line =
            |term, node| format!("2026-12-24T10:00:0{term}Z  INFO leads in term {term} n{node}");
        assert_eq!(shape(&line(4, 1)), "# INFO leads in term # #");
        assert_eq!(shape(&line(4, 1)), shape(&line(7, 3)));
        assert_eq!(shape(&"é ".repeat(500)).chars().count(), 47);
    }
}
