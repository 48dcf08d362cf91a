//! Times and failures of snapshots: when they are taken, sent and installed. Their content, and the
//! code that receives and installs them, is the store's own.

use std::fmt;
use std::sync::Arc;

use raft::eraftpb::Message;
use rand::RngExt;
use server::log_store::LogPosition;
use server::replica::{Input, SendSnapshot};
use server::snapshot::{ReceivedSnapshot, SnapshotError, SnapshotSource, SnapshotStaging};
use server::state_machine::SnapshotWork;
use server::types::GroupId;

use super::coverage::Counter;
use super::disk::Crash;
use super::event::Event;
use super::nemesis::FaultId;
use super::network::Flight;
use super::node::ReplicaId;
use super::options::FaultIntensity;
use super::report::Violation;
use super::setup;
use super::story::Topic;
use super::world::World;

/// Time after which a sender without an answer gives up (microseconds).
const SEND_TIMEOUT: u64 = 400_000;
/// Bytes in one message.
const CHUNK_BYTES: usize = 4 << 10;

impl World {
    /// Schedules a snapshot that the replica requested.
    pub(super) fn take_snapshot_soon(&mut self, at: ReplicaId) {
        let boot = self.nodes[at.node].boot;
        let delay = self.disk_rng.random_range(20..300);
        self.schedule(delay, Event::TakeSnapshot { at, boot });
    }

    /// The state machine begins the snapshot, and continues its work.
    pub(super) fn take_snapshot(&mut self, at: ReplicaId, boot: u64) {
        if !self.can_act(at, boot, Event::TakeSnapshot { at, boot }) {
            return;
        }
        let target = &mut self.nodes[at.node];
        let Some(hosted) = target.hosted.get_mut(&at.group) else { return };
        let first = hosted.first_configuration();
        let Some(running) = &mut hosted.running else { return };
        let position = running.machine.machine().last_applied();
        let digest = running.log.get(position.index.0);
        let work = running.machine.begin_snapshot(&first);
        running.begun = digest.map(|_| BegunSnapshot { position, work });
        if let Some(digest) = digest {
            // The first digest stays: a node that has just installed this snapshot may still have
            // its old log, with another entry at this index.
            self.group_mut(at.group).digests.entry(position).or_insert(digest);
        }
        let delay = if self.disk_rng.random_bool(0.1) {
            self.disk_rng.random_range(20_000..300_000)
        } else {
            self.disk_rng.random_range(300..10_000)
        };
        self.schedule(delay, Event::FinishSnapshot { at, boot });
    }

    /// The snapshot is durable, or failed.
    pub(super) fn finish_snapshot(&mut self, at: ReplicaId, boot: u64) {
        if !self.can_act(at, boot, Event::FinishSnapshot { at, boot }) {
            return;
        }
        let target = &mut self.nodes[at.node];
        // The store waits long before it tries again, so a failure counts as a fault.
        let fails = self.disk_rng.random_bool(0.05) && self.healed_at.is_none();
        let Some(hosted) = target.hosted.get_mut(&at.group) else { return };
        let Some(running) = &mut hosted.running else { return };
        let begun = running.begun.take().filter(|_| !fails);
        let taken = begun.and_then(|begun| {
            running.snapshots = (begun.work)().ok()?;
            running.snapshots.first().cloned()
        });
        let Some(newest) = taken else {
            self.coverage.count(Counter::SnapshotsFailed);
            self.trace.note(self.now, Topic::Cluster, at, format_args!("fails to take a snapshot"));
            return self.step(at, Input::SnapshotFailed);
        };
        // Taking it writes the state to disk too.
        hosted.flush();
        let (position, configuration) = (newest.position(), newest.configuration().clone());
        self.trace.record_event(self.now, format_args!("{at} snapshot {}", position.index));
        self.coverage.count(Counter::SnapshotsTaken);
        self.step(at, Input::SnapshotTaken { position, configuration });
    }

    /// Sends a snapshot for the replica: its files, then its message.
    pub(super) fn send_snapshot(&mut self, at: ReplicaId, send: SendSnapshot) {
        let result = self.group_mut(at.group).watch.on_sent(&send.message);
        self.must_hold(result);
        self.coverage.count(Counter::SnapshotsSent);
        let boot = self.nodes[at.node].boot;
        let to = send.to.0 as usize - 1;
        let position = send.position;
        let Some(snapshot) = self.kept_snapshot(at, position) else {
            return self.schedule(1_000, Event::SnapshotSent { at, boot, to, position, ok: false });
        };
        let least = self.setup.get(&setup::SEND_MS) * 1_000;
        let transfer = least + self.disk_rng.random_range(1_000..80_000);
        let [first, second] = self.arriving_copies(at.node, &send.message);
        if first.is_none() {
            self.coverage.count(Counter::SnapshotsLost);
            return self
                .schedule(SEND_TIMEOUT, Event::SnapshotSent { at, boot, to, position, ok: false });
        }
        for flight in [first, second].into_iter().flatten() {
            let lives = [self.nodes[at.node].lives, self.nodes[to].lives];
            let message = Box::new(send.message.clone());
            let snapshot = Arc::clone(&snapshot);
            let delay = flight.arrival - self.now + transfer;
            let (from, group) = (at.node, at.group);
            let sending = Sending { from, boot, to, group, lives, message, snapshot };
            self.schedule(delay, Event::SnapshotArrives { flight, sending });
        }
    }

    fn kept_snapshot(
        &self,
        at: ReplicaId,
        position: LogPosition,
    ) -> Option<Arc<dyn SnapshotSource>> {
        let mut kept = self.running_replica(at)?.snapshots.iter();
        kept.find(|kept| kept.position() == position).cloned()
    }

    /// All bytes of a snapshot have arrived.
    pub(super) fn snapshot_arrives(&mut self, flight: Flight, sending: Sending) {
        let Sending { from, boot, to, group, lives, message, snapshot } = sending;
        let at = ReplicaId { node: to, group };
        let arrives = lives == [self.nodes[from].lives, self.nodes[to].lives]
            && self.nodes[to].paused_until <= self.now
            && self.network.admit_arrival(flight, from, to, &mut self.coverage);
        let running = self.running_mut(at).filter(|_| arrives);
        let received = running.and_then(|running| {
            let received = receive(&*snapshot, &*running.staging).ok()?;
            running.received = Some(received);
            Some(())
        });
        if received.is_some() {
            self.deliver_message(from, at, *message);
        }
        // The answer may be lost.
        let (ok, delay) = match self.network.client_delay().filter(|_| received.is_some()) {
            Some(delay) => (true, delay),
            None => (false, SEND_TIMEOUT),
        };
        self.coverage.add(Counter::SnapshotsLost, u64::from(!ok));
        let (at, position) = (ReplicaId { node: from, group }, snapshot.position());
        self.schedule(delay, Event::SnapshotSent { at, boot, to, position, ok });
    }

    pub(super) fn snapshot_sent(
        &mut self,
        at: ReplicaId,
        boot: u64,
        to: usize,
        position: LogPosition,
        ok: bool,
    ) {
        if self.nodes[at.node].boot == boot {
            let to = self.nodes[to].id;
            self.step(at, Input::SnapshotSent { to, position, ok });
        }
    }

    /// Installs the snapshot, once everything before it is applied.
    pub(super) fn install_snapshot(&mut self, at: ReplicaId) {
        let moment = match self.healed_at {
            None if self.options.faults == FaultIntensity::Storm => {
                self.disk_rng.random_range(0..8)
            }
            _ => 8,
        };
        if moment == CRASH_BEFORE {
            return self.crash_for_a_while(at.node);
        }
        let Some(hosted) = self.hosted_mut(at) else { return };
        let Some(running) = &mut hosted.running else { return };
        let Some((install, received)) = running.install.take() else { return };
        assert_eq!(
            install.configuration,
            received.meta().configuration,
            "a snapshot and its message agree"
        );
        if let Err(error) = running.machine.install(received) {
            let node = self.nodes[at.node].id.0;
            return self.report_violation(Violation::Crash {
                node,
                message: error.to_string(),
                location: None,
            });
        }
        // The snapshots belong to the state that was replaced.
        running.snapshots.clear();
        let position = running.machine.machine().last_applied();
        let leases = running.machine.machine().living_leases().unwrap_or_default();
        hosted.flush();
        if moment == CRASH_AFTER {
            return self.crash_for_a_while(at.node);
        }
        self.coverage.count(Counter::Installs);
        let index = position.index;
        self.trace.record_event(self.now, format_args!("{at} installs {index}"));
        self.trace.note(
            self.now,
            Topic::Cluster,
            at,
            format_args!("installs a snapshot at entry {index}"),
        );
        self.see_state(at, &[]);
        self.step(at, Input::Installed { position, leases });
        self.apply_soon(at);
    }

    fn crash_for_a_while(&mut self, node: usize) {
        let crash = [Crash::Kill, Crash::PowerLoss][self.disk_rng.random_range(0..2)];
        self.crash_node(node, crash);
        let later = self.disk_rng.random_range(1_000..100_000);
        self.schedule(later, Event::Undo(FaultId::Down(node)));
    }
}

/// Copies a snapshot to the receiver's staging area.
fn receive(
    source: &dyn SnapshotSource,
    staging: &dyn SnapshotStaging,
) -> Result<ReceivedSnapshot, SnapshotError> {
    let meta = source.describe()?;
    let mut sink = staging.begin((*meta).clone())?;
    while sink.position() != meta.end() {
        let at = sink.position();
        sink.write(at, &source.read(at, CHUNK_BYTES)?)?;
    }
    sink.finish()
}

/// A snapshot that a state machine has begun.
pub(super) struct BegunSnapshot {
    position: LogPosition,
    work: SnapshotWork,
}

impl fmt::Debug for BegunSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BegunSnapshot").field("position", &self.position).finish_non_exhaustive()
    }
}

/// The moments at which a node may crash while it installs a snapshot, each in one of eight cases.
const CRASH_BEFORE: u32 = 0;
const CRASH_AFTER: u32 = 1;

/// A snapshot in flight. Nodes are numbered from 0.
#[derive(Debug)]
pub(super) struct Sending {
    from: usize,
    /// The process that sent it.
    boot: u64,
    pub(super) to: usize,
    group: GroupId,
    lives: [u64; 2],
    message: Box<Message>,
    snapshot: Arc<dyn SnapshotSource>,
}
