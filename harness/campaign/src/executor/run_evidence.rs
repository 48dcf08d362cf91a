//! Reads the [`Evidence`] of a child run, and adds what the exit of its process shows.

use report::exit_code::Exit;
use runner::failure::{
    Evidence, FaultEffects, HARNESS, InconclusiveCheck, InconclusiveKind, RECOVERY, USAGE,
};
use runner::run::detection::evidence;

use super::pool::ChildRun;

/// Number of lines of stderr that are quoted for a run without results.
const STDERR_LINES: usize = 4;

impl ChildRun {
    pub fn evidence(&self) -> Evidence {
        let mut evidence = self.recorded.as_ref().map(evidence::of).unwrap_or_default();
        let reason =
            || format!("exit code {}: {}", self.exit.code(), self.stderr_tail(STDERR_LINES));
        if !self.has_results() {
            let check = if self.exit == Exit::BadUsage { USAGE } else { HARNESS };
            evidence.inconclusive.push(InconclusiveCheck::new(
                InconclusiveKind::NothingTested,
                check,
                reason(),
            ));
        }
        if self
            .recorded
            .as_ref()
            .is_some_and(|run| run.has_load() && (run.results.is_none() || !run.has_ended()))
        {
            let reason =
                format!("the run ended before its cluster was seen to recover; {}", reason());
            evidence
                .inconclusive
                .insert(0, InconclusiveCheck::new(InconclusiveKind::Undecided, RECOVERY, reason));
        }
        evidence
    }

    /// The [`Evidence`] for a command that needs a checked history. A run without results gives no
    /// failures, only inconclusive checks. `faults` decides whether faults without an effect make
    /// the run inconclusive.
    pub fn evidence_of_history(&self, faults: FaultEffects) -> Evidence {
        let mut evidence = self.evidence();
        evidence.failures.retain(|_| self.has_results());
        evidence.inconclusive.retain(|gap| faults.requires_check(&gap.check));
        evidence
    }
}
