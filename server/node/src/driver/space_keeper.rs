//! The core thread's part in keeping within the disk and the quota; see [`crate::space`].

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use prost::Message as _;
use raft::eraftpb;
use server_core::command::{Command, LogCommand, RevokeLease};
use server_core::replica::{Input, Rejection, ReplicaConfig};
use server_core::state_machine::StateSize;
use server_core::types::{GroupId, NodeId};

use super::core_thread::{Outbox, RequestIds};
use super::group::ApplyTask;
use super::hosted::{Hosted, HostedGroups};
use super::reclaimer::{Parts, Reclaimer};
use crate::metrics::Metrics;
use crate::space::{
    Report, Room, SpaceConfig, SpaceLedger, SpaceLimit, adds_data, disk_room, quota_room,
};

/// Interval at which the states are measured.
const MEASURE_INTERVAL: Duration = Duration::from_millis(100);
/// Number of election timeouts after which a silent peer counts as down, and its lack of disk space is ignored.
const REPORT_LIFETIME_TIMEOUTS: u32 = 4;
/// Interval between entries that are proposed only because a replica awaits one.
const ENTRY_INTERVAL: Duration = Duration::from_millis(500);

/// Tracks the free space of this node and its followers, and reclaims space when it is low.
pub(super) struct SpaceKeeper {
    config: SpaceConfig,
    metrics: Arc<Metrics>,
    /// The space left for writes under the tighter limit, of disk and quota.
    room: Option<Room>,
    ledger: SpaceLedger,
    pub(super) reclaimer: Reclaimer,
    /// The time of the next measurement; `None` while the apply thread is measuring.
    next_measurement: Option<Instant>,
    /// The sizes that the apply thread has reported since the last tick.
    sizes: Option<BTreeMap<GroupId, StateSize>>,
    /// Groups in which a replica awaits another entry.
    entries_awaited: BTreeSet<GroupId>,
    next_entries: Instant,
}

impl SpaceKeeper {
    /// `sizes` are those of the states at the start.
    pub(super) fn new(
        config: SpaceConfig,
        replica: &ReplicaConfig,
        metrics: Arc<Metrics>,
        sizes: BTreeMap<GroupId, StateSize>,
    ) -> SpaceKeeper {
        let now = Instant::now();
        let election_ticks = u32::try_from(replica.election_ticks).unwrap_or(u32::MAX);
        let lifetime_ticks = election_ticks.saturating_mul(REPORT_LIFETIME_TIMEOUTS);
        metrics.space.quota_bytes.set(config.limits.quota_bytes);
        let mut keeper = SpaceKeeper {
            ledger: SpaceLedger::new(replica.id, replica.tick.saturating_mul(lifetime_ticks)),
            reclaimer: Reclaimer::new(now, config.clone()),
            config,
            metrics,
            room: None,
            next_measurement: Some(now),
            sizes: None,
            entries_awaited: BTreeSet::new(),
            next_entries: now,
        };
        keeper.on_sizes_measured(now, sizes);
        keeper
    }

    /// Refuses a write that adds data, if this node leads and a voter has no space for it.
    pub(super) fn admit(
        &mut self,
        hosted: &mut Hosted,
        command: &LogCommand,
    ) -> Result<(), Rejection> {
        if !hosted.is_leader() || !adds_data(command) {
            return Ok(());
        }
        let failed = self.dispensable(hosted);
        let members = hosted.configuration();
        let is_voter = |node: NodeId| {
            members.voters.contains(&node.0) || members.voters_outgoing.contains(&node.0)
        };
        let waived = self.config.addition.waived_limit(command);
        let applies =
            |node, limit| is_voter(node) && !failed.contains(&node) && Some(limit) != waived;
        self.ledger.admit(command.encoded_len() as u64, applies)
    }

    /// The nodes with exhausted disks that writes can do without, because the other active voters are a majority.
    fn dispensable(&self, hosted: &mut Hosted) -> Vec<NodeId> {
        let exhausted = self.ledger.exhausted_nodes();
        if exhausted.is_empty() {
            return exhausted;
        }
        let members = hosted.replica().status().members;
        let is_healthy = |voter: NodeId| {
            let progress = members
                .iter()
                .find(|member| member.node == voter)
                .and_then(|member| member.progress);
            !exhausted.contains(&voter) && progress.is_some_and(|progress| progress.active)
        };
        if hosted.configuration().has_majority(is_healthy) { exhausted } else { Vec::new() }
    }

    /// Whether tables that are kept beyond their compaction could fill the disk.
    pub(super) fn is_short_of_disk(&self) -> bool {
        let metrics = &self.metrics.space;
        let needed = metrics.disk_reserve_bytes.get().saturating_add(metrics.state_bytes.get());
        self.config.disk.free_bytes().is_some_and(|free| free < needed)
    }

    /// Adds this node's report of its free space to an outgoing message.
    pub(super) fn attach_report(&self, group: GroupId, message: &mut eraftpb::Message) {
        if Report::travels_on(message)
            && let Some(room) = self.room
            && let Some(report) = Report::new(room, self.reclaimer.awaits_entry() == Some(group))
        {
            report.add_to(message);
        }
    }

    /// Reads the report of free space in a peer's message.
    pub(super) fn record_peer_report(&mut self, group: GroupId, message: &eraftpb::Message) {
        if Report::travels_on(message) {
            let report = Report::of(message);
            self.ledger.set_room(Instant::now(), NodeId(message.from), report.map(Report::room));
            if report.is_some_and(|report| report.awaits_entry) {
                self.entries_awaited.insert(group);
            }
        }
    }

    /// Computes the space left for writes from the sizes of the states.
    pub(super) fn on_sizes_measured(&mut self, now: Instant, sizes: BTreeMap<GroupId, StateSize>) {
        let states = sizes.values().copied().sum();
        let disk = disk_room(self.config.limits, self.config.disk.free_bytes(), states);
        let quota = quota_room(self.config.limits, states);
        let room = disk.into_iter().chain(quota).min_by_key(|room| room.bytes);
        let is_used_up = |room: Option<Room>| room.is_some_and(|room| room.bytes == 0);
        if is_used_up(room) != is_used_up(self.room) {
            log_change(room.filter(|room| room.bytes == 0));
        }
        let metrics = &self.metrics.space;
        metrics.state_bytes.set(states.bytes());
        metrics.disk_reserve_bytes.set(disk.map_or(0, |room| room.limit_bytes));
        metrics.disk_is_used_up.set(is_used_up(disk).into());
        metrics.quota_is_used_up.set(is_used_up(quota).into());
        self.room = room;
        let largest = sizes.values().map(|size| size.bytes()).max();
        self.config.addition.record_measurement(room, largest.unwrap_or(0));
        self.ledger.record_measurement(now, room);
        self.sizes = Some(sizes);
        self.next_measurement = Some(now + MEASURE_INTERVAL);
    }

    /// Starts the work that is due. Called once per tick.
    pub(super) fn tick(
        &mut self,
        now: Instant,
        groups: &mut HostedGroups,
        outbox: &mut Outbox,
        request_ids: &mut RequestIds,
    ) {
        if self.next_measurement.take_if(|next| *next <= now).is_some() {
            outbox.change_state(ApplyTask::Measure);
        }
        if let Some(sizes) = self.sizes.take() {
            let room_bytes = self.room.map_or(u64::MAX, |room| room.bytes);
            self.reclaimer.go_on(now, room_bytes, &sizes, Parts { groups, outbox, request_ids });
            self.entries_awaited.extend(self.reclaimer.awaits_entry());
        }
        let awaited = mem::take(&mut self.entries_awaited);
        if !awaited.is_empty() && self.next_entries <= now {
            self.next_entries = now + ENTRY_INTERVAL;
            for group in awaited {
                if let Some(hosted) =
                    groups.get_for_input(group).filter(|hosted| hosted.is_leader())
                {
                    // No lease has this id, so the command changes nothing, in any version.
                    let nothing = Command::RevokeLease(RevokeLease { lease: 0 });
                    let command = LogCommand::new(0, 0, nothing);
                    hosted.step(Input::Write { request: request_ids.next(), command });
                }
            }
        }
    }
}

fn log_change(used_up: Option<Room>) {
    match used_up {
        Some(Room { limit: SpaceLimit::Disk, limit_bytes, .. }) => tracing::warn!(
            reserve_bytes = limit_bytes,
            "the disk is nearly full; writes that add data are refused"
        ),
        Some(Room { limit: SpaceLimit::Quota, limit_bytes, .. }) => tracing::warn!(
            quota_bytes = limit_bytes,
            "the quota is reached; writes that add data are refused"
        ),
        None => tracing::info!("there is room again; writes are accepted"),
    }
}
