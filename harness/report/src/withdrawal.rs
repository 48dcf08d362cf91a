//! Withdraws the verdict of a run whose nodes the machine or Breakwater has disturbed.
//!
//! Nobody can tell whether the disturbance has caused a failure of such a run, so each failure becomes an unknown check
//! that keeps its evidence. A further unknown check names the disturbance. No waiver applies to it, so a real violation
//! cannot become a pass.

use record::output::one_line;
use workloads::checker::{Check, Verdict};

use crate::checklist::{DISK_SPACE, TRACED, unknown_check};
use crate::numbers::{Recovery, RecoveryOutcome};
use crate::results::{RunFacts, RunInfo};

/// The reason of the check `disk-space`.
pub const DISK_TOO_FULL: &str = "the machine's disk was too full during the run";
const WAS_TRACED: &str = "--crash-stacks traced the nodes, which can interrupt their system calls";

/// Changes `checks` and `recovery` if the run was disturbed.
pub(crate) fn apply(
    run: &RunInfo,
    facts: &RunFacts,
    checks: &mut Vec<Check>,
    recovery: &mut Recovery,
) {
    let (name, reason) = if facts.was_disk_too_full {
        (DISK_SPACE, DISK_TOO_FULL)
    } else if run.options.traces_crashes {
        (TRACED, WAS_TRACED)
    } else {
        return;
    };
    let mut withdrawn = Vec::new();
    // The runs before this one, such as a negative control, have their own verdicts.
    let is_own = |check: &Check| run.checklist.earlier.iter().all(|it| it.name != check.name);
    for check in checks.iter_mut().filter(|it| it.verdict == Verdict::Invalid && is_own(it)) {
        withdrawn.push(format!(
            "the check `{}` failed: {}",
            check.name,
            check.with_workload(&check.summary)
        ));
        check.verdict = Verdict::Unknown;
        check.reason = Some(format!("{}, but {reason}", check.summary));
    }
    if recovery.outcome == RecoveryOutcome::NotRecovered {
        recovery.outcome = RecoveryOutcome::NotMeasured;
        withdrawn.push(std::mem::replace(&mut recovery.summary, format!("not measured: {reason}")));
    }
    let reason = match withdrawn.first() {
        Some(failure) => format!("{reason}; that may be why this happened: {}", one_line(failure)),
        None => reason.to_owned(),
    };
    checks.insert(0, unknown_check(name, "the run has no verdict".to_owned(), reason));
}
