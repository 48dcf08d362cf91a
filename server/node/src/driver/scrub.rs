//! The background scrub, which finds damage in files that nothing else reads, before other nodes
//! lose their copies too.
//!
//! ```text
//! a pass: small files ──> log ──> state and snapshots of each group ──> pause
//! ```
//!
//! The core thread only starts the steps, one at a time. The log thread performs those of the log,
//! and the housekeeping thread all others. `scrub_repair.rs` acts on the results.

use std::sync::Arc;
use std::time::{Duration, Instant};

use server_core::medium::Condition;
use server_core::replica::ReplicaConfig;
use server_core::state_machine::{ScrubProgress, ScrubStep};
use server_core::types::GroupId;

use super::core_thread::Outbox;
use super::group::{ApplyTask, LogTask};
use super::hosted::HostedGroups;
use super::scrub_repair::{ScrubRepair, Subject};
use crate::metrics::Metrics;

const BYTES_PER_SECOND: f64 = (4 << 20) as f64;
/// Bytes of the log that one scrub step verifies. Writes wait meanwhile.
const LOG_STEP_BYTES: u64 = 1 << 20;
const STATE_STEP_BYTES: u64 = 4 << 20;
/// The time from the start of the node to its first pass.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// The pause after a pass is this many times as long as the pass, within the two limits.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The scrub's access to the data directory.
pub(crate) trait ScrubbedDirectory: Send {
    /// Checks and repairs the small files. Returns the number of damaged files.
    fn mend_small_files(&self) -> u64;

    /// Makes the next start see the damage that is on the disk, in the log and in these states.
    fn prepare_repair(&self, states: &[GroupId]);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    SmallFiles,
    Log,
    /// The first hosted group with at least this id.
    State(GroupId),
}

/// The schedule of the scrub.
pub(super) struct Scrubber {
    part: Part,
    /// The time of the next step; none while a step runs.
    due: Option<Instant>,
    pass_started: Instant,
    /// The worst result of the steps in this part.
    condition: Condition,
    pub(super) repair: ScrubRepair,
    metrics: Arc<Metrics>,
}

impl Scrubber {
    pub(super) fn new(now: Instant, replica: &ReplicaConfig, metrics: Arc<Metrics>) -> Scrubber {
        let first = now + FIRST_PAUSE;
        Scrubber {
            part: Part::SmallFiles,
            due: Some(first),
            pass_started: first,
            condition: Condition::Intact,
            repair: ScrubRepair::new(now, replica),
            metrics,
        }
    }

    /// Starts the next step if it is due. Called once per tick.
    pub(super) fn tick(
        &mut self,
        now: Instant,
        is_short_of_room: bool,
        groups: &mut HostedGroups,
        outbox: &mut Outbox,
    ) {
        if self.pass_started > now && self.repair.take_wanted_pass() {
            (self.pass_started, self.due) = (now, Some(now));
        }
        if self.due.take_if(|due| *due <= now).is_none() {
            return;
        }
        match self.part {
            Part::SmallFiles => outbox.change_state(ApplyTask::ScrubFiles),
            Part::Log => outbox.change_log(LogTask::Scrub { bytes_max: LOG_STEP_BYTES }),
            Part::State(least) => match groups.iter_mut().find(|(group, _)| *group >= least) {
                Some((group, _)) => {
                    self.part = Part::State(group);
                    let step = ScrubStep {
                        bytes_max: STATE_STEP_BYTES,
                        has_peers: false,
                        is_short_of_room,
                    };
                    outbox.change_state(ApplyTask::Scrub { group, step });
                }
                None => self.end_pass(now),
            },
        }
    }

    pub(super) fn step_ended(&mut self, now: Instant, progress: ScrubProgress) {
        self.metrics.scrub.bytes.add(progress.bytes);
        self.metrics.scrub.damaged.add(progress.damaged);
        self.due = Some(now + Duration::from_secs_f64(progress.bytes as f64 / BYTES_PER_SECOND));
        self.condition = self.condition.max(progress.condition);
        if progress.is_complete {
            let condition = std::mem::take(&mut self.condition);
            let subject = match self.part {
                Part::SmallFiles => None,
                Part::Log => Some(Subject::Log),
                Part::State(group) => Some(Subject::State(group)),
            };
            if let Some(subject) = subject {
                self.repair.record(subject, condition, self.pass_started..now);
            }
            self.part = match self.part {
                Part::SmallFiles => Part::Log,
                Part::Log => Part::State(GroupId(0)),
                Part::State(group) => Part::State(GroupId(group.0.saturating_add(1))),
            };
        }
    }

    fn end_pass(&mut self, now: Instant) {
        self.metrics.scrub.passes.increment();
        let pause = now.duration_since(self.pass_started) * PAUSE_FACTOR;
        self.pass_started = now + pause.clamp(PAUSE_MIN, PAUSE_MAX);
        self.due = Some(self.pass_started);
        self.part = Part::SmallFiles;
    }
}
