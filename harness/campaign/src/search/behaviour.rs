//! The coverage states ("behaviours") that a run reached, as a set of strings to compare with other runs.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use logs::pattern::strip_numbers;
use report::recorded_run::RecordedRun;

/// Maximum number of bytes that are read from the log of a node.
const LOG_MAX: u64 = 4 << 20;
/// The text that a planted bug logs when it would act. Such lines must not guide a search.
pub(super) const WOULD_ACT: &str = "planted bug would act";

/// The coverage states of a run: kinds of log line, responses to each kind of operation, and role changes under each
/// kind of fault. Only the logs are read from `folder`.
pub(super) fn coverage_states(folder: &Path, run: &RecordedRun) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    for event in &run.events {
        let error = event.error.as_deref().map_or_default(strip_numbers);
        seen.insert(format!("answer {} {:?} {error}", event.f, event.kind));
    }
    for pair in run.facts.roles.windows(2) {
        let time = pair[1].time;
        let active = run
            .faults
            .iter()
            .find(|fault| fault.in_force().is_some_and(|span| span.contains(&time)));
        let fault = active.map_or("no fault", |fault| fault.kind.as_str());
        for (node, now) in &pair[1].nodes {
            if let Some(before) = pair[0].nodes.get(node).filter(|before| before.role != now.role) {
                seen.insert(format!("role {} to {} under {fault}", before.role, now.role));
            }
        }
    }
    let nodes = std::fs::read_dir(folder.join("nodes")).into_iter().flatten().flatten();
    for log in nodes.filter_map(|node| std::fs::File::open(node.path().join("log")).ok()) {
        let lines = BufReader::new(log.take(LOG_MAX)).split(b'\n').map_while(Result::ok);
        seen.extend(
            lines.map(|line| format!("log {}", strip_numbers(&String::from_utf8_lossy(&line)))),
        );
    }
    seen
}
