//! Times and failures of snapshots: when they are taken, sent and installed. Their content, and the
//! code that receives and installs them, is the store's own.

use std::sync::Arc;

use raft::eraftpb::Message;
use rand::RngExt;
use server::driver::{OutgoingSnapshot, SnapshotCallback};
use server::log_store::LogPosition;
use server::snapshot::{ReceivedSnapshot, SnapshotError, SnapshotSource, SnapshotStaging};
use server::types::GroupId;

use super::coverage::Counter;
use super::disk::Crash;
use super::event::Event;
use super::nemesis::FaultId;
use super::network::Flight;
use super::node::ReplicaId;
use super::observe::DisplayMessage;
use super::options::FaultIntensity;
use super::setup;
use super::story::Topic;
use super::world::World;

/// Time after which a sender without an answer gives up (microseconds).
const SEND_TIMEOUT: u64 = 400_000;
/// Bytes in one message.
const CHUNK_BYTES: usize = 4 << 10;

impl World {
    /// A state machine has begun a snapshot at `position`.
    pub(super) fn see_snapshot_begin(&mut self, at: ReplicaId, position: LogPosition) {
        let Some(observed) = self.observed_mut(at) else { return };
        observed.is_taking_snapshot = true;
        let digest = observed.log.get(position.index.0);
        if let Some(digest) = digest {
            // The first digest stays: a node that has just installed this snapshot may still have
            // its old log, with another entry at this index.
            self.group_mut(at.group).digests.entry(position).or_insert(digest);
        }
        // The store waits long before it tries again, so a failure counts as a fault.
        let fails = self.disk_rng.random_bool(0.05) && self.healed_at.is_none();
        if let Some(process) = self.process(at.node).filter(|_| fails || digest.is_none()) {
            process.spy.fail_snapshot(at.group);
        }
    }

    /// The snapshot at `position` is durable, or has failed.
    pub(super) fn see_snapshot_end(&mut self, at: ReplicaId, position: Option<LogPosition>) {
        self.observed_mut(at).into_iter().for_each(|it| it.is_taking_snapshot = false);
        let Some(LogPosition { index, .. }) = position else {
            self.coverage.count(Counter::SnapshotsFailed);
            let event = format_args!("fails to take a snapshot");
            return self.trace.note(self.now, Topic::Cluster, at, event);
        };
        // Taking it writes the state to disk too.
        self.nodes[at.node].flush_state(Some(at.group));
        self.trace.record_event(self.now, format_args!("{at} snapshot {index}"));
        self.coverage.count(Counter::SnapshotsTaken);
    }

    /// Sends a snapshot for the replica: its files, then its message.
    pub(super) fn send_snapshot(
        &mut self,
        at: ReplicaId,
        send: OutgoingSnapshot,
        done: SnapshotCallback,
    ) {
        let result = self.group_mut(at.group).watch.on_sent(&send.message);
        self.must_hold(result);
        self.coverage.count(Counter::SnapshotsSent);
        let boot = self.nodes[at.node].boot;
        let (to, snapshot) = (send.to.0 as usize - 1, send.source);
        let position = snapshot.position();
        let Some(process) = self.process(at.node) else { return };
        process.sent.push(Sent { route: (at.group, to, position), done });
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

    /// All bytes of a snapshot have arrived.
    pub(super) fn snapshot_arrives(&mut self, flight: Flight, sending: Sending) {
        let Sending { from, boot, to, group, lives, message, snapshot } = sending;
        let at = ReplicaId { node: to, group };
        let arrives = lives == [self.nodes[from].lives, self.nodes[to].lives]
            && self.nodes[to].paused_until <= self.now
            && self.network.admit_arrival(flight, from, to, &mut self.coverage);
        let handle = self.process(to).filter(|_| arrives).map(|it| it.driver.handle().clone());
        let received = handle.and_then(|handle| {
            let received = receive(&*snapshot, &*handle.staging(group)?).ok()?;
            let heard = DisplayMessage(&message);
            self.trace.record_event(self.now, format_args!("{at} hears n{} {heard}", from + 1));
            let meta = received.meta();
            self.observed_mut(at)?.received = Some((meta.position, meta.configuration.clone()));
            self.wake_soon(to);
            handle.deliver_snapshot(group, *message, received).then_some(())
        });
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
        if self.nodes[at.node].boot == boot
            && let Some(process) = self.process(at.node)
            && let Some(sent) =
                process.sent.iter().position(|it| it.route == (at.group, to, position))
        {
            (process.sent.remove(sent).done)(ok);
            self.wake_soon(at.node);
        }
    }

    /// Takes a `step` of the apply thread. If a snapshot is to be installed, the node may crash just before or after it.
    pub(super) fn crashing_at_installs<T>(
        &mut self,
        node: usize,
        step: impl FnOnce(&mut World) -> Option<T>,
    ) -> Option<T> {
        let mut observed = self.nodes[node].hosted.values().flat_map(|it| &it.observed);
        let may_crash = self.healed_at.is_none()
            && self.options.faults == FaultIntensity::Storm
            && observed.any(|it| it.is_installing);
        let moment = may_crash.then(|| self.disk_rng.random_range(0..8));
        let result = (moment != Some(CRASH_BEFORE)).then(|| step(self)).flatten();
        if matches!(moment, Some(CRASH_BEFORE | CRASH_AFTER)) {
            self.observe(node);
            self.crash_for_a_while(node);
        }
        result
    }

    /// A state was replaced by a snapshot.
    pub(super) fn see_install(&mut self, at: ReplicaId, LogPosition { index, .. }: LogPosition) {
        self.observed_mut(at).into_iter().for_each(|it| it.is_installing = false);
        self.nodes[at.node].flush_state(Some(at.group));
        self.coverage.count(Counter::Installs);
        self.trace.record_event(self.now, format_args!("{at} installs {index}"));
        let event = format_args!("installs a snapshot at entry {index}");
        self.trace.note(self.now, Topic::Cluster, at, event);
        self.see_state(at, &[]);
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

/// A snapshot whose sender waits for the result.
pub(super) struct Sent {
    /// Its group, its receiver and its position.
    route: (GroupId, usize, LogPosition),
    done: SnapshotCallback,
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
