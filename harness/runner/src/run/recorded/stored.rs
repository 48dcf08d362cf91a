//! Converts what earlier releases have recorded about the nodes of a run.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use nemesis::FaultClass;
use nix::libc::{EIO, ENOSPC, SIGKILL};
use platform::NodeId;
use report::log_lines;
use report::results::RunFacts;
use serde::Deserialize;
use systems::LogRules;

use super::Run;
use crate::failure::{Failure, RECOVERY, Signature};
use crate::node_journal::{Change, DeclaredExit, Exit, NodeEvent};
use crate::run::logs::crashes::{self, ProcessLog};
use crate::run::logs::expected_errors::Expected;
use crate::run::logs::node_logs;
use crate::run::records::NODE_NOTES;

/// The crashes and failed recoveries of a run of version 0.3.0, which recorded them only as sentences.
pub(super) fn of_sentences(run: &Path, facts: &RunFacts) -> Vec<Failure> {
    let crashes = facts.node_findings.iter().map(|sentence| {
        crash(run, sentence).unwrap_or_else(|| crashes::reported(sentence.clone()))
    });
    // These sentences lack the last answer.
    let unrecovered = facts.unrecovered.iter().map(|sentence| {
        Failure::new(Signature::any_of_check(RECOVERY), first_node(sentence), sentence.clone())
    });
    crashes.chain(unrecovered).collect()
}

fn first_node(sentence: &str) -> Option<NodeId> {
    sentence.split(' ').next()?.to_owned().try_into().ok()
}

fn exit(status: i32) -> Exit {
    Exit { status, declared: Vec::new(), stack: None }
}

fn crash(run: &Path, sentence: &str) -> Option<Failure> {
    let node = first_node(sentence)?;
    let log = node_logs::path(run, node);
    let (_, deed) = sentence.split_once(' ')?;
    let rules = &LogRules::default();
    if let Some(rest) = deed.strip_prefix("ended by itself with status ") {
        let status = rest.split(':').next()?.parse().ok()?;
        let process = ProcessLog { log: &log, from: 0, until: u64::MAX, rules };
        return Some(process.exit(node, &exit(status)).stays_down());
    }
    if let Some(rest) = deed.strip_prefix("had a child process that died of ") {
        let (signal, program) = rest.split_once(": ")?;
        let signal = signal.parse::<nix::sys::signal::Signal>().ok()?;
        return Some(crashes::of_child(node, program, &exit(128 + signal as i32)));
    }
    let signature = crashes::reported(deed.strip_prefix("logged: ")?.to_owned()).signature;
    let logged = crashes::of_node(node, &log, Vec::new(), &Expected::default(), rules);
    let same = logged.into_iter().find(|failure| failure.sentence().starts_with(sentence));
    Some(same.unwrap_or_else(|| Failure::new(signature, Some(node), sentence.to_owned())))
}

/// A node in the file [`NODE_NOTES`], which a real run of version 0.4.0 kept until it was complete.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Notes {
    expected: NotedParts,
    was_wiped: bool,
    exit: Option<Failure>,
    crashes: Vec<Failure>,
}

/// Parts of a node's log.
#[derive(Default, Deserialize)]
#[serde(default)]
struct NotedParts {
    after_disk_faults: Vec<Range<u64>>,
    gave_up: Vec<Range<u64>>,
    first_damage: Option<u64>,
    process_starts: Vec<u64>,
}

/// For a run that was cut off and has no journal: events without times that excuse the same lines of the logs, and
/// the exits that the run has already found to be failures.
pub(super) fn journal_of_cut_off(run: &Run, nodes: &[NodeId]) -> (Vec<NodeEvent>, Vec<Failure>) {
    let mut all: BTreeMap<u16, Notes> = run.read_json(NODE_NOTES).unwrap_or_default();
    let (mut journal, mut failures) = (Vec::new(), Vec::new());
    for &node in nodes {
        let notes = all.remove(&node.0).unwrap_or_else(|| estimate(run, node));
        let parts = &notes.expected;
        // A fault that is still in force might have excused the exit when it was healed.
        let is_in_force = parts.after_disk_faults.iter().any(|part| part.end == u64::MAX)
            || run.faults.iter().any(|it| it.targets.contains(&node) && it.healed_time.is_none());
        if !is_in_force {
            failures.extend(notes.exit.clone());
        }
        failures.extend(notes.crashes.iter().cloned());
        let event = |(log_length, change)| NodeEvent { node, time: None, log_length, change };
        journal.extend(changes(&notes).into_iter().map(event));
    }
    (journal, failures)
}

/// The changes that lead to these `notes`, each with its offset in the log.
fn changes(Notes { expected: parts, was_wiped, .. }: &Notes) -> Vec<(u64, Change)> {
    let mut changes = Vec::from_iter([ENOSPC, EIO].map(|errno| (0, Change::DiskFails { errno })));
    changes.extend(parts.first_damage.map(|offset| (offset, Change::DamagePossible)));
    changes.extend(was_wiped.then_some((0, Change::Wiped)));
    for part in &parts.after_disk_faults {
        changes.extend([(part.start, Change::DiskFaultBegan), (part.end, Change::DiskFaultEnded)]);
    }
    changes.push((0, Change::Started));
    let mut start = 0;
    for &next in parts.process_starts.iter().filter(|next| (1..u64::MAX).contains(next)) {
        let end = match parts.gave_up.iter().any(|part| part.start < next && start < part.end) {
            true => Exit { declared: vec![DeclaredExit::AfterDiskFault], ..exit(1) },
            false => exit(128 + SIGKILL),
        };
        changes.extend([(next, Change::Exited(end)), (next, Change::Started)]);
        start = next;
    }
    changes
}

/// Estimates the notes of a simulated run from its faults, in favour of the node.
fn estimate(run: &Run, node: NodeId) -> Notes {
    let log = node_logs::path(run.folder(), node);
    let offsets = Vec::from_iter(log_lines::all(&log).map(|line| line.offset));
    let class = |fault: &record::FaultRecord| FaultClass::of(&fault.kind);
    // The times of lines are too rough to tell whether a repair came just before such a fault.
    let may_be_damaged = run.faults.iter().filter_map(class).any(FaultClass::may_damage_files);
    let mut parts =
        NotedParts { first_damage: may_be_damaged.then_some(0), ..NotedParts::default() };
    let own = run.faults.iter().filter(|fault| fault.targets.contains(&node));
    for (class, span) in own.filter_map(|fault| class(fault).zip(fault.in_force())) {
        let is_earlier =
            |it: &u64| run.arrivals().time_of(node, *it).is_some_and(|it| it <= span.start);
        let offset = offsets.get(offsets.partition_point(is_earlier)).copied().unwrap_or(u64::MAX);
        if class.and_milder().any(|class| class == FaultClass::Restart) {
            parts.process_starts.push(offset);
        }
        if [FaultClass::DiskFull, FaultClass::DiskError, FaultClass::DamagedFile].contains(&class) {
            parts.after_disk_faults.push(offset..u64::MAX);
            parts.gave_up.push(offset..u64::MAX);
        }
    }
    parts.process_starts.sort_unstable();
    // Whether the node has kept its data is unknown.
    Notes { expected: parts, was_wiped: true, ..Notes::default() }
}

#[cfg(test)]
mod tests {
    use record::FaultOutcome;
    use report::{fixtures, node_log};

    use super::*;
    use crate::run::logs::node_failures;

    /// For each failure in the log of n1 in a run with one fault, whether it is the first of the last process.
    fn judged(kind: &str, time: u64, notes: &str) -> Vec<bool> {
        let (folder, node) = (tempfile::tempdir().unwrap(), NodeId(1));
        let text = "serving\nthread 'a' panicked at a.rs:1:1:\nsync: EIO\nFATAL no peer\n";
        let log = node_logs::path(folder.path(), node);
        std::fs::create_dir_all(log.parent().unwrap()).unwrap();
        std::fs::write(&log, text).unwrap();
        std::fs::write(folder.path().join(NODE_NOTES), notes).unwrap();
        let mut fault = fixtures::fault(kind, FaultOutcome::Installed);
        (fault.targets, fault.installed_time) = (vec![node], Some(time));
        let mut run = Run::new(folder.path(), fixtures::run(&[]), vec![fault]);
        let arrivals = [(0, 8), (20, text.len() as u64)];
        run.arrivals = node_log::Arrivals::from_iter(
            arrivals.map(|(time, length)| node_log::Arrival::new(node, time, length)),
        )
        .into();
        let (journal, _) = journal_of_cut_off(&run, &[node]);
        let found = node_failures::judge(node, &journal, &run.faults, &log, &LogRules::default());
        found.iter().map(Failure::is_first_of_last_process).collect()
    }

    #[test]
    fn without_notes_the_faults_tell_the_restarts_and_the_excuses() {
        assert_eq!([judged("kill", 10, ""), judged("pause", 30, "")], [[true, false]; 2]);
        assert!(judged("disk-error", 10, "").is_empty());
    }

    #[test]
    fn the_notes_of_a_killed_run_still_excuse_its_lines() {
        let notes = |parts| {
            format!(
                r#"{{"1":{{"expected":{{"after_disk_faults":[{parts}],"process_starts":[0]}}}}}}"#
            )
        };
        assert_eq!(judged("disk-error", 10, &notes("")), [true, false]);
        assert!(judged("pause", 10, &notes(r#"{"start":8,"end":99}"#)).is_empty());
    }
}
