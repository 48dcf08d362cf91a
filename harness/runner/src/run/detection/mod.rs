//! Detects the failures of one run: turns its invalid checks and the crashes of its nodes into a
//! flat list of [`Failure`]s, which is stored as `failures.json`.
//!
//! ```text
//! nodes: crashes, recovery, start ──> node-failures.json ──┐
//! checks of the history ── history ────────────────────────┼──> failures.json ──> Evidence
//! assertions, test commands, other checks ─────────────────┘
//! ```
//!
//! | file | job |
//! |---|---|
//! | `mod.rs` | builds, writes and reads the list |
//! | `history.rs` | turns the named anomalies of a history into failures |
//! | `causes.rs` | links exits and failed recoveries to the crash that caused them |
//! | `evidence.rs` | adds the inconclusive checks and the conditions of the run |
//! | `stacks.rs` | shows the stacks of crashes, or the command that records them |
//! | `stored.rs` | reconstructs the failures of nodes for runs of earlier releases |

pub mod causes;
pub mod evidence;
mod history;
pub mod stacks;
mod stored;

use std::collections::BTreeSet;
use std::path::Path;

use check::promise;
use platform::output::one_line;
use report::analysis::Judged;
use report::exit_code::Exit;
use report::html::ShownFailure;
use report::numbers::RecoveryOutcome;
use report::recorded_run::{self, RecordedRun};
use report::results::Results;
use report::{files, node_log, terminal};
use workloads::checker::Verdict;
use workloads::history::{Event, EventKind};

use self::history::of_check;
use super::logs::crashes::OF_NODES;
use super::logs::node_logs;
use crate::failure::{
    COMMANDS, CRASH, DURABILITY, Failure, RECOVERY, SPIN, START, Signature, TERMS,
    is_history_check, title,
};
use crate::run::judging::test_commands;
use crate::run::phases::terms;

const FILE: &str = "failures.json";
/// Maximum number of counterexamples in the summary of a run, and (below) of the failures that it names.
const EXAMPLES_MAX: usize = 3;
const FOUND_MAX: usize = 10;

/// Writes `failures.json` into the folder `run`, whose checks have just given `results`.
pub fn write(run: &Path, results: &Results) -> Result<(), files::WriteError> {
    super::records::own_files::write_json(&run.join(FILE), &list(run, results)).map(drop)
}

/// Reads the failures of the run in the folder `run`. Without a `failures.json`, as in runs of
/// earlier releases, the failures are derived from the other files.
pub fn read(run: &Path) -> Vec<Failure> {
    let listed = || Some(list(run, &recorded_run::results(run).ok()?));
    read_file(&run.join(FILE))
        .or_else(listed)
        .or_else(|| read_file(&run.join(OF_NODES)).filter(|_| !was_disk_too_full(run)))
        .unwrap_or_default()
}

/// Whether the machine's disk was too full during the run in the folder `run`, which then has no failures.
pub fn was_disk_too_full(run: &Path) -> bool {
    run.join(recorded_run::DISK_WAS_TOO_FULL).exists()
}

/// The first failure of the run in the folder `run` that matches `wanted`.
pub fn find(run: &Path, wanted: &Signature) -> Option<Failure> {
    read(run).into_iter().find(|failure| wanted.matches_failure(&failure.signature))
}

/// The failures of the run in the folder `run` for its report, the most serious first.
pub fn shown(run: &Path) -> Vec<ShownFailure> {
    let mut failures = read(run);
    failures.sort_by_key(|Failure { signature, .. }| match signature {
        _ if signature.is_loss() => 0,
        _ if signature.is_wrong_data() && !signature.is_stale_read() => 1,
        _ if signature.check == CRASH => 2,
        _ if signature.is_stale_read() => 3,
        _ => 4,
    });
    let faults = recorded_run::faults(run).unwrap_or_default();
    let show = |failure: Failure| ShownFailure {
        title: one_line(&title::of(&failure, &faults)),
        times: failure.times(&faults),
        is_consequence: !failure.caused_by.is_empty(),
        is_verified: failure.is_verified,
        example: (!failure.operations().is_empty()).then_some(failure.check),
    };
    failures.into_iter().map(show).collect()
}

/// The summary of the run in the folder `run` for the terminal. It is built from the run's failures, because
/// the checks alone do not tell a lost write from a stale read.
pub fn summary(run: &Path, judged: &Judged<'_>, report: &str) -> String {
    let mut failures = shown(run);
    failures.retain(|failure| !failure.is_consequence);
    let examples = failures.iter().filter_map(|failure| failure.example.clone());
    let examples = Vec::from_iter(examples.take(EXAMPLES_MAX));
    let colour = terminal::Colour::for_stream(&std::io::stdout());
    let summary = terminal::summary_of(judged, &examples, report, colour);
    let labels = ["found"].into_iter().chain(std::iter::repeat(""));
    let line = |(label, failure): (_, &ShownFailure)| format!("{label:12}{}\n", failure.title);
    summary + &labels.zip(failures.iter().take(FOUND_MAX)).map(line).collect::<String>()
}

pub fn has_not_started(run: &Path) -> bool {
    read(run).iter().any(|failure| failure.signature.check == START)
}

fn read_file(path: &Path) -> Option<Vec<Failure>> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Derives the failures of a run from its `results`, one per signature. Every invalid check gives
/// at least one failure, and so does a failed recovery.
fn list(folder: &Path, results: &Results) -> Vec<Failure> {
    if !matches!(results.exit(), Exit::Invalid | Exit::NotRecovered) {
        return Vec::new();
    }
    let mut invalid =
        Vec::from_iter(results.checks.iter().filter(|check| check.verdict == Verdict::Invalid));
    let mut all = Vec::new();
    let run = RecordedRun::read(folder).ok();
    if let Some(run) = &run {
        for part in promise::parts_of_run(folder, &run.info).unwrap_or_default() {
            let own = Vec::from_iter(invalid.extract_if(.., |check| {
                (is_history_check(&check.name) || check.name == DURABILITY)
                    && check.workload.as_deref() == part.label()
            }));
            if own.is_empty() {
                continue;
            }
            all.extend(history::failures(&own, &part, run));
        }
        if invalid.iter().any(|check| check.name == COMMANDS) {
            all.extend(test_commands::failures(&run.events));
        }
    }
    all.extend(of_nodes(folder, results, run.as_ref().map_or(&[], |run| &run.events)));
    invalid.retain(|check| {
        ![COMMANDS, CRASH, SPIN].contains(&check.name.as_str())
            || all.iter().all(|failure| failure.signature.check != check.name)
    });
    all.extend(invalid.into_iter().flat_map(|check| of_check(check, check.workload.as_deref())));
    if let Some(failure) = all.iter_mut().find(|failure| failure.signature.check == TERMS) {
        failure.span = terms::count(&results.facts.roles).err().map(|conflict| conflict.span);
    }
    causes::without_duplicates(all)
}

/// The crashes, endless loops, failed starts and failed recoveries of the run in `folder`.
fn of_nodes(folder: &Path, results: &Results, events: &[Event]) -> Vec<Failure> {
    let facts = &results.facts;
    let mut all =
        read_file(&folder.join(OF_NODES)).unwrap_or_else(|| stored::of_nodes(folder, facts));
    // A failure of the harness may be why the cluster is down.
    if results.recovery.outcome != RecoveryOutcome::NotRecovered
        || !facts.harness_failures.is_empty()
    {
        all.retain(|failure| failure.signature.check != RECOVERY);
    } else if all.iter().all(|failure| failure.signature.check != RECOVERY) {
        all.push(Failure::unrecovered(
            None,
            "within the limit",
            None,
            results.recovery.summary.clone(),
        ));
    }
    // Nodes that do not recover together are one outage, even if their errors differ.
    let is_down = |failure: &Failure| failure.signature.check == RECOVERY && failure.node.is_some();
    let down = BTreeSet::from_iter(all.iter().filter(|it| is_down(it)).flat_map(Failure::nodes));
    for failure in all.iter_mut().filter(|it| is_down(it) && down.len() > 1) {
        failure.all_nodes = down.iter().copied().collect();
    }
    causes::link_to_crashes(
        &mut all,
        recorded_run::info(folder).map_or(u16::MAX, |info| info.nodes),
    );
    if all.iter().any(|failure| failure.log_offset.is_some()) {
        let lines = node_log::of_run(folder, facts);
        for failure in all.iter_mut().filter(|failure| failure.log_offset.is_some()) {
            let node = failure.node.map(|node| node.to_string());
            let mut own = lines.iter().filter(|line| Some(&line.node) == node.as_ref());
            let quoted =
                own.find(|line| node_logs::finding_quotes_line(failure.sentence(), &line.text));
            let time = quoted.map(|line| line.time).or_else(|| arrival(folder, failure, events));
            failure.span = time.map(|time| time..time);
        }
        // Of the same crash on several nodes, the first is the example.
        all.sort_by_key(|failure| failure.span.as_ref().map_or(u64::MAX, |span| span.start));
    }
    all
}

/// The time at which the line that reports `crash` was logged. `None` if the node went on to answer, because the
/// line may then be much older than the exit.
fn arrival(folder: &Path, crash: &Failure, events: &[Event]) -> Option<u64> {
    let time = node_log::arrival_times(folder, crash.node?)(crash.log_offset?)?;
    let node = crash.node?.to_string();
    let mut later = events.iter().filter(|it| it.time > time && it.node.as_deref() == Some(&node));
    later
        .find(|it| it.kind != EventKind::Invoke)
        .is_none_or(|it| it.kind != EventKind::Ok)
        .then_some(time)
}
