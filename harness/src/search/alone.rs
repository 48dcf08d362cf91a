//! Decides whether a missed recovery limit counts. If it may not, the run is made again alone, and only
//! that repetition counts. There are two reasons:
//!
//! - The limit was too short for the times of the system, which the search has measured only since.
//! - Other runs kept the machine busy during a real run. If that excuses one run and a later run misses
//!   its limit too, the cause may be a rare hang, and the search cannot pass.

use std::collections::VecDeque;
use std::time::Duration;

use report::words;

use crate::campaign::jobs::{EndedJob, Job};
use crate::failure::{CRASH, Gap, GapKind, RECOVERY, Signature};

/// The ends of the names of repetitions.
const ALONE: &str = "-alone";
const LONGER: &str = "-longer";

/// The reason why a missed recovery limit may not be the fault of the system.
#[derive(Debug, Clone, Copy)]
pub(super) enum Doubt {
    /// The times of the system call for this longer limit.
    ShortLimit(Duration),
    BusyMachine,
}

/// The runs that wait for an idle machine.
#[derive(Debug, Default)]
pub(super) struct Alone {
    pub(super) waiting: VecDeque<Job>,
    pub(super) is_running: bool,
    has_excused: bool,
}

pub(super) fn is_alone(job: &Job) -> bool {
    job.name.ends_with(ALONE) || job.name.ends_with(LONGER)
}

/// The name under which the ledger keeps a search from passing until this run is made.
pub(super) fn subject(job: &Job) -> String {
    format!("the recovery of seed {}", job.seed)
}

impl Alone {
    pub(super) fn end(&mut self, ended: &EndedJob) {
        self.is_running = false;
        self.has_excused |= ended.job.name.ends_with(ALONE)
            && ended.evidence.failures.iter().all(|failure| failure.check != RECOVERY);
    }

    /// Replaces the failed recovery of a run by a gap, and returns the job that decides about it. A
    /// crash explains a failed recovery, and a failure that `is_settled` needs no further proof.
    pub(super) fn withhold(
        &mut self,
        ended: &mut EndedJob,
        doubt: Doubt,
        is_settled: impl Fn(&Signature) -> bool,
    ) -> Option<&Job> {
        let EndedJob { job, evidence, record, .. } = ended;
        let is_doubted = |failure: &Signature| failure.check == RECOVERY && !is_settled(failure);
        let has_crash = evidence.failures.iter().any(|failure| failure.check == CRASH);
        if is_alone(job) || has_crash || !evidence.failures.iter().any(is_doubted) {
            return None;
        }
        evidence.failures.retain(|failure| !is_doubted(failure));
        let folder = record.folder.as_deref().unwrap_or_default();
        let missed = |how: &str, repetition: &str| {
            let reason = format!(
                "it missed its recovery limit {how}, so only its repetition {repetition} counts; see {folder}"
            );
            Gap::new(GapKind::Missed, RECOVERY, reason)
        };
        let mut spec = job.spec.clone();
        let (gap, suffix) = match doubt {
            Doubt::ShortLimit(limit) => {
                spec.recovery_limit = limit;
                let longer = format!("with {}", words::duration(limit.as_nanos() as u64));
                (missed("before the times of the system were known", &longer), LONGER)
            }
            Doubt::BusyMachine if self.has_excused => {
                let reason = "a further run missed its limit beside other runs; \
                              --jobs 1 tells a busy machine from a rare hang";
                (Gap::new(GapKind::Undecided, RECOVERY, reason.to_owned()), ALONE)
            }
            Doubt::BusyMachine => (missed("beside other runs", "alone"), ALONE),
        };
        evidence.gaps.insert(0, gap);
        let name = format!("{}{suffix}", job.slot);
        self.waiting.push_back(Job::new(&name, spec, job.seed, name.clone()));
        self.waiting.back()
    }
}
