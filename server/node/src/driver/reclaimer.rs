//! Frees the space of deleted and overwritten data while a node has little room.
//!
//! Such data stays in the log, in the files of the state, and in the snapshots that share these
//! files. A pass visits the groups that have changed, one at a time, because the reserve has space
//! for one compaction:
//!
//! ```text
//! compact a part of the state ──> take a snapshot ──> drop older snapshots, cut the log behind it
//!          ^──────────────────────────── next part, next group ──────────────────────┘
//! ```
//!
//! A pass begins when more was written or deleted since the last one than there is room left. So
//! passes become more frequent as the room shrinks, and without any room each delete causes
//! one.
//!
//! A snapshot is named after its last entry, so a new one needs a new entry. In an idle group the
//! replica asks the leader for one.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::core_thread::{Outbox, RequestIds};
use super::group::ApplyTask;
use super::hosted::{Hosted, HostedGroups};
use crate::space::SpaceConfig;
use server_core::replica::Input;
use server_core::state_machine::{Compacted, StateSize};
use server_core::types::{GroupId, LogIndex};

/// Free space above which garbage from writes is left to the ordinary snapshots and compactions. Garbage from deletes
/// is not, because deletes are too small to trigger those.
const ROOM_BYTES_MAX: u64 = 1 << 30;
/// Minimum growth of a log that is worth a reclaiming pass.
const LOG_GROWTH_BYTES_MIN: u64 = 1 << 20;
/// The pause after a pass is as long as the pass, within these limits.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pause after a pass that could not be completed.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(2);
/// Time limit for a snapshot, which may need a leader.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);

/// The parts of the core thread that a pass uses.
pub(super) struct Parts<'a> {
    pub(super) groups: &'a mut HostedGroups,
    pub(super) outbox: &'a mut Outbox,
    pub(super) request_ids: &'a mut RequestIds,
}

/// Frees the space of deleted and overwritten data, in passes over the groups.
pub(super) struct Reclaimer {
    config: SpaceConfig,
    step: Step,
    /// The groups that this pass has still to visit, each with the key at which to go on.
    visits: VecDeque<(GroupId, Option<Bytes>)>,
    began: Instant,
    has_failed: bool,
    /// The counts of each group when its last visit began.
    baselines: BTreeMap<GroupId, Baseline>,
    /// The index up to which each log is compacted as soon as the followers have those entries.
    cuts: BTreeMap<GroupId, LogIndex>,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Pause {
        until: Instant,
    },
    NextVisit,
    Compaction {
        group: GroupId,
    },
    /// Waits for a snapshot that is newer than the one at `after`.
    Snapshot {
        group: GroupId,
        after: LogIndex,
        deadline: Instant,
        is_requested: bool,
    },
}

#[derive(Debug, Clone, Copy)]
struct Baseline {
    size: StateSize,
    log_bytes: u64,
}

impl Reclaimer {
    pub(super) fn new(now: Instant, config: SpaceConfig) -> Reclaimer {
        Reclaimer {
            config,
            step: Step::Pause { until: now },
            visits: VecDeque::new(),
            began: now,
            has_failed: false,
            baselines: BTreeMap::new(),
            cuts: BTreeMap::new(),
        }
    }

    /// The group that cannot take its snapshot before it has another entry.
    pub(super) fn awaits_entry(&self) -> Option<GroupId> {
        match self.step {
            Step::Snapshot { group, is_requested: false, .. } => Some(group),
            Step::Snapshot { .. }
            | Step::Pause { .. }
            | Step::NextVisit
            | Step::Compaction { .. } => None,
        }
    }

    /// Takes the next steps, after a measurement.
    pub(super) fn go_on(
        &mut self,
        now: Instant,
        room_bytes: u64,
        sizes: &BTreeMap<GroupId, StateSize>,
        mut parts: Parts<'_>,
    ) {
        match self.step {
            Step::Pause { until } if until <= now => {
                self.begin_if_due(now, room_bytes, sizes, parts.groups);
            }
            Step::Snapshot { .. } => self.await_snapshot(now, &mut parts),
            Step::Pause { .. } | Step::NextVisit | Step::Compaction { .. } => {}
        }
        if matches!(self.step, Step::NextVisit) {
            self.visit_next(now, sizes, &mut parts);
        }
        self.cut_logs(&mut parts);
    }

    /// A compaction has ended.
    pub(super) fn on_compacted(
        &mut self,
        now: Instant,
        compacted: Compacted,
        mut parts: Parts<'_>,
    ) {
        let Step::Compaction { group } = self.step else { return };
        self.step = Step::NextVisit;
        let Some(hosted) = parts.groups.get_mut(group) else { return };
        match &compacted {
            Compacted::All => {}
            Compacted::Until(key) => self.visits.push_front((group, Some(key.clone()))),
            Compacted::OnlyFlushed | Compacted::Nothing => self.fail(group),
        }
        // A snapshot flushes the state, and a flush that fails ends the node.
        if compacted != Compacted::Nothing {
            let after = newest_snapshot(hosted);
            let deadline = now + SNAPSHOT_TIMEOUT;
            self.step = Step::Snapshot { group, after, deadline, is_requested: false };
            self.await_snapshot(now, &mut parts);
        }
    }

    fn begin_if_due(
        &mut self,
        now: Instant,
        room_bytes: u64,
        sizes: &BTreeMap<GroupId, StateSize>,
        groups: &mut HostedGroups,
    ) {
        self.baselines.retain(|group, _| sizes.contains_key(group));
        let mut changed = VecDeque::new();
        let mut total = 0;
        for (group, size) in sizes {
            let Some(hosted) = groups.get_mut(*group) else { continue };
            let log_bytes = hosted.replica().log_bytes();
            let (written, deleted) = match self.baselines.get_mut(group) {
                Some(baseline) => {
                    baseline.log_bytes = baseline.log_bytes.min(log_bytes);
                    let growth = log_bytes - baseline.log_bytes;
                    let written = size.written_bytes.abs_diff(baseline.size.written_bytes);
                    let written = written.max(growth.saturating_sub(LOG_GROWTH_BYTES_MIN));
                    (written, size.deleted_bytes(baseline.size.deleted_keys))
                }
                // An earlier process may have left any part of it as garbage.
                None => (size.bytes().max(log_bytes), size.deleted_bytes(0)),
            };
            let bytes = if room_bytes < ROOM_BYTES_MAX { written + deleted } else { deleted };
            if bytes > 0 {
                changed.push_back((*group, None));
                total += bytes;
            }
        }
        if total > room_bytes {
            self.visits = changed;
            self.began = now;
            self.has_failed = false;
            self.step = Step::NextVisit;
        }
    }

    fn visit_next(
        &mut self,
        now: Instant,
        sizes: &BTreeMap<GroupId, StateSize>,
        parts: &mut Parts<'_>,
    ) {
        while let Some((group, from)) = self.visits.pop_front() {
            let Some((hosted, size)) = parts.groups.get_mut(group).zip(sizes.get(&group)) else {
                continue;
            };
            if from.is_none() {
                let log_bytes = hosted.replica().log_bytes();
                let baseline = Baseline { size: *size, log_bytes };
                self.baselines.insert(group, baseline);
            }
            self.release(group, hosted, parts.outbox);
            let free_bytes = self.config.disk.free_bytes().unwrap_or(u64::MAX);
            parts.outbox.change_state(ApplyTask::Compact { group, from, free_bytes });
            self.step = Step::Compaction { group };
            return;
        }
        let least = if self.has_failed { PAUSE_AFTER_FAILURE } else { PAUSE_MIN };
        let pause = now.saturating_duration_since(self.began).clamp(least, PAUSE_MAX);
        self.step = Step::Pause { until: now + pause };
    }

    fn await_snapshot(&mut self, now: Instant, parts: &mut Parts<'_>) {
        let Step::Snapshot { group, after, deadline, is_requested } = self.step else { return };
        let Some(hosted) = parts.groups.get_for_input(group) else {
            self.step = Step::NextVisit;
            return;
        };
        if newest_snapshot(hosted) > after {
            self.release(group, hosted, parts.outbox);
            self.step = Step::NextVisit;
        } else if deadline <= now {
            self.fail(group);
            self.step = Step::NextVisit;
        } else if hosted.replica().status().applied > after && !is_requested {
            hosted.step(Input::TakeSnapshot { request: parts.request_ids.next() });
            self.step = Step::Snapshot { group, after, deadline, is_requested: true };
        }
    }

    /// Drops the snapshots before the newest one, and the log entries that it covers.
    fn release(&mut self, group: GroupId, hosted: &mut Hosted, outbox: &mut Outbox) {
        hosted.snapshots.truncate(1);
        let retained = self.config.snapshots_retained;
        outbox.change_state(ApplyTask::DropOldSnapshots { group, retained });
        self.cuts.insert(group, newest_snapshot(hosted));
    }

    /// Leaves a group to the next pass.
    fn fail(&mut self, group: GroupId) {
        self.baselines.remove(&group);
        self.visits.retain(|(visited, _)| *visited != group);
        self.has_failed = true;
    }

    fn cut_logs(&mut self, parts: &mut Parts<'_>) {
        self.cuts.retain(|group, index| {
            let Some(hosted) = parts.groups.get_for_input(*group) else { return false };
            let replica = hosted.replica();
            let before = replica.log_bytes();
            let is_done = replica.drop_log_tail(*index);
            if replica.log_bytes() < before {
                // The log store reuses a file only when the cut is durable.
                parts.outbox.sync_next_write();
            }
            !is_done
        });
    }
}

fn newest_snapshot(hosted: &Hosted) -> LogIndex {
    hosted.snapshots.first().map_or(LogIndex(0), |newest| newest.position().index)
}
