//! The judge of a run: one pure function that turns its invalid checks and the failures of its nodes into a flat
//! list of [`Failure`]s, each with one counterexample and one span of time.
//!
//! ```text
//! journal and logs of the nodes ──> crashes, recovery, start ──┐
//! checks of the history ───────────────────────────────────────┼──> failures.json ──> Evidence, Story
//! assertions, test commands, limits, other checks ─────────────┘
//! ```
//!
//! | file | job |
//! |---|---|
//! | `mod.rs` | builds the list |
//! | `history.rs` | turns the named anomalies of a history into failures |
//! | `nodes.rs` | the failures of the nodes, with their times |
//! | `causes.rs` | links failed recoveries and missed limits to the crash that caused them |
//! | `evidence.rs` | adds the inconclusive checks and the conditions of the run |
//! | `remedies.rs` | shows the lines of the adapter file that would allow a failure |
//! | `stacks.rs` | shows the stacks of crashes, or the command that records them |

pub mod causes;
pub mod evidence;
mod history;
mod nodes;
pub(in crate::run) mod remedies;
pub mod stacks;

use report::checklist::SERVING;
use report::exit_code::Exit;
use report::results::Results;
use workloads::checker::Verdict;

use self::history::of_check;
use super::recorded::Run;
use crate::failure::{COMMANDS, CRASH, DURABILITY, Failure, SPIN, is_history_check};
use crate::run::judging::{serving, test_commands};

pub(in crate::run) fn has_failed(results: &Results) -> bool {
    matches!(results.exit(), Exit::Invalid | Exit::NotRecovered)
}

/// The failures of `run`, one per signature. Every invalid check gives at least one failure, and so does a failed
/// recovery. A run that was never checked has only the failures of its nodes.
pub(in crate::run) fn judge(run: &Run) -> Vec<Failure> {
    let results = match &run.results {
        Some(results) if has_failed(results) => results,
        None if !run.was_disk_too_full() => return run.node_failures().to_vec(),
        _ => return Vec::new(),
    };
    let mut invalid =
        Vec::from_iter(results.checks.iter().filter(|check| check.verdict == Verdict::Invalid));
    let mut all = Vec::new();
    if let Ok(recorded) = run.recorded() {
        for part in run.parts() {
            let own = Vec::from_iter(invalid.extract_if(.., |check| {
                (is_history_check(&check.name) || check.name == DURABILITY)
                    && check.workload.as_deref() == part.label()
            }));
            if !own.is_empty() {
                all.extend(history::failures(&own, part, recorded));
            }
        }
        for check in invalid.extract_if(.., |check| check.name == SERVING) {
            all.extend(serving::failures(check, &recorded.events));
        }
        if invalid.iter().any(|check| check.name == COMMANDS) {
            all.extend(test_commands::failures(&recorded.events));
        }
    }
    all.extend(nodes::failures(run, results));
    // These checks only sum up failures that are listed one by one.
    invalid.retain(|check| {
        ![COMMANDS, CRASH, SPIN].contains(&check.name.as_str())
            || all.iter().all(|failure| failure.signature.check != check.name)
    });
    all.extend(invalid.into_iter().flat_map(|check| of_check(check, check.workload.as_deref())));
    causes::link_to_crashes(&mut all, run.info.nodes);
    causes::without_duplicates(all)
}
