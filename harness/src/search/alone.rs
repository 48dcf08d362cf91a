//! A real cluster can miss its recovery limit only because other runs kept the machine busy. So such a
//! run is made again alone, and its failed recovery counts only if it fails again. If that
//! excuses one run and a later run misses its limit too, the cause may be a rare hang, and the search
//! cannot pass.

use std::collections::VecDeque;

use crate::campaign::jobs::{EndedJob, Job};
use crate::failure::{CRASH, Gap, GapKind, RECOVERY, Signature};

const SUFFIX: &str = "-alone";

/// The runs that wait for an idle machine.
#[derive(Debug, Default)]
pub(super) struct Alone {
    pub(super) waiting: VecDeque<Job>,
    pub(super) is_running: bool,
    has_excused: bool,
}

pub(super) fn is_alone(job: &Job) -> bool {
    job.name.ends_with(SUFFIX)
}

/// The name under which the ledger keeps a search from passing until this run is made.
pub(super) fn subject(job: &Job) -> String {
    format!("the recovery of seed {}", job.seed)
}

impl Alone {
    pub(super) fn end(&mut self, ended: &EndedJob) {
        self.is_running = false;
        self.has_excused |= ended.evidence.failures.iter().all(|failure| failure.check != RECOVERY);
    }

    /// Replaces the failed recovery of a run by a gap, and returns the job that decides about it. A
    /// crash explains a failed recovery, and a failure that `is_settled` needs no further proof.
    pub(super) fn withhold(
        &mut self,
        ended: &mut EndedJob,
        is_settled: impl Fn(&Signature) -> bool,
    ) -> Option<&Job> {
        let EndedJob { job, evidence, record, .. } = ended;
        let is_doubted = |failure: &Signature| failure.check == RECOVERY && !is_settled(failure);
        let has_crash = evidence.failures.iter().any(|failure| failure.check == CRASH);
        if job.spec.is_sealed()
            || is_alone(job)
            || has_crash
            || !evidence.failures.iter().any(is_doubted)
        {
            return None;
        }
        evidence.failures.retain(|failure| !is_doubted(failure));
        let folder = record.folder.as_deref().unwrap_or_default();
        let gap = if self.has_excused {
            let reason = "a further run missed its limit beside other runs; \
                          --jobs 1 tells a busy machine from a rare hang";
            Gap::new(GapKind::Undecided, RECOVERY, reason.to_owned())
        } else {
            let reason = format!(
                "it missed its recovery limit beside other runs, \
                 so only its repetition alone counts; see {folder}"
            );
            Gap::new(GapKind::Missed, RECOVERY, reason)
        };
        evidence.gaps.insert(0, gap);
        let name = format!("{}{SUFFIX}", job.slot);
        self.waiting.push_back(Job::new(&name, job.spec.clone(), job.seed, name.clone()));
        self.waiting.back()
    }
}
