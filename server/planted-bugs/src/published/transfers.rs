//! The bugs `snapshot-unreported` and `transfer-sticks`, of snapshots on their way between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use raft::eraftpb::Message;
use server::driver::{OutgoingSnapshot, PeerSender, SnapshotCallback};
use server::snapshot::{
    FilePosition, ReceivedSnapshot, SnapshotError, SnapshotMeta, SnapshotSink, SnapshotStaging,
};
use server::types::{GroupId, NodeId};

use super::Switch;
use crate::benchmark::{SNAPSHOT_UNREPORTED, TRANSFER_STICKS};
use crate::planted::lock;

/// Reports only the transfers that fail. After the others the follower's answer lets the leader
/// go on.
pub(super) struct ReportsFailures {
    pub(super) switch: Arc<Switch>,
    pub(super) peers: Box<dyn PeerSender>,
}

impl PeerSender for ReportsFailures {
    fn send(&mut self, group: GroupId, message: Message) -> bool {
        self.peers.send(group, message)
    }

    fn members(&mut self, addresses: &BTreeMap<u64, String>) {
        self.peers.members(addresses);
    }

    fn voters(&mut self, group: GroupId, voters: BTreeSet<NodeId>) {
        self.peers.voters(group, voters);
    }

    fn send_snapshot(&mut self, snapshot: OutgoingSnapshot, done: SnapshotCallback) {
        let switch = Arc::clone(&self.switch);
        let report = move |is_sent: bool| {
            if !is_sent || !switch.may_act(SNAPSHOT_UNREPORTED) {
                done(is_sent);
            }
        };
        self.peers.send_snapshot(snapshot, Box::new(report));
    }
}

/// The snapshot whose transfer was begun and not finished.
type Unfinished = Arc<Mutex<Option<SnapshotMeta>>>;

/// Lets a group finish one transfer before it begins another.
#[derive(Debug)]
pub(super) struct OneTransfer {
    switch: Arc<Switch>,
    staging: Arc<dyn SnapshotStaging>,
    unfinished: Unfinished,
}

impl OneTransfer {
    pub(super) fn new(switch: Arc<Switch>, staging: Arc<dyn SnapshotStaging>) -> OneTransfer {
        OneTransfer { switch, staging, unfinished: Arc::default() }
    }
}

impl SnapshotStaging for OneTransfer {
    fn begin(&self, meta: SnapshotMeta) -> Result<Box<dyn SnapshotSink>, SnapshotError> {
        let mut unfinished = lock(&self.unfinished);
        if unfinished.as_ref().is_some_and(|earlier| *earlier != meta)
            && self.switch.may_act(TRANSFER_STICKS)
        {
            return Err(SnapshotError::Busy);
        }
        let sink = self.staging.begin(meta.clone())?;
        *unfinished = Some(meta);
        Ok(Box::new(Sink { sink, unfinished: Arc::clone(&self.unfinished) }))
    }
}

struct Sink {
    sink: Box<dyn SnapshotSink>,
    unfinished: Unfinished,
}

impl SnapshotSink for Sink {
    fn position(&self) -> FilePosition {
        self.sink.position()
    }

    fn write(&mut self, at: FilePosition, data: &[u8]) -> Result<(), SnapshotError> {
        self.sink.write(at, data)
    }

    fn finish(self: Box<Self>) -> Result<ReceivedSnapshot, SnapshotError> {
        *lock(&self.unfinished) = None;
        self.sink.finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use server::layers::{Layers, NoLayers};
    use server::log_store::LogPosition;
    use server::membership::Configuration;
    use server::snapshot::SnapshotSource;
    use server::state_machine::{Changes, MemoryStateStore, SnapshotStore, StateStore};
    use server::types::{LogIndex, NodeId, Term};

    use super::*;
    use crate::{Bug, Planted};

    const GROUP: GroupId = GroupId(1);

    fn planted(bug: Bug) -> Planted {
        Planted::new(bug, NodeId(1), Duration::from_millis(50))
    }

    fn snapshot_at(index: u64) -> Arc<dyn SnapshotSource> {
        let mut state = MemoryStateStore::default();
        let applied = LogPosition { index: LogIndex(index), term: Term(1) };
        state.write(Changes { applied, ..Changes::default() }).unwrap();
        let addresses = BTreeMap::from([(NodeId(1), "127.0.0.1:1".to_owned())]);
        state.take_snapshot(&Configuration::initial(&addresses)).unwrap()
    }

    /// Ends each transfer at once, with this result.
    struct Ends(bool);

    impl PeerSender for Ends {
        fn send(&mut self, _group: GroupId, _message: Message) -> bool {
            true
        }

        fn members(&mut self, _addresses: &BTreeMap<u64, String>) {}

        fn send_snapshot(&mut self, _snapshot: OutgoingSnapshot, done: SnapshotCallback) {
            done(self.0);
        }
    }

    fn report(layers: &dyn Layers, is_sent: bool) -> Option<bool> {
        let (sender, reports) = channel();
        let snapshot = OutgoingSnapshot {
            group: GROUP,
            to: NodeId(2),
            message: Message::default(),
            source: snapshot_at(5),
        };
        let done: SnapshotCallback = Box::new(move |result| sender.send(result).unwrap());
        layers.peer_sender(Box::new(Ends(is_sent))).send_snapshot(snapshot, done);
        reports.try_recv().ok()
    }

    #[test]
    fn a_snapshot_that_was_sent_is_reported_only_without_the_bug() {
        assert_eq!(report(&NoLayers, true), Some(true));
        assert_eq!(report(&planted(Bug::SnapshotUnreported), true), None);
        assert_eq!(report(&planted(Bug::SnapshotUnreported), false), Some(false));
    }

    fn receive(
        staging: &dyn SnapshotStaging,
        source: &dyn SnapshotSource,
    ) -> Result<(), SnapshotError> {
        let meta = source.describe()?;
        let mut sink = staging.begin(SnapshotMeta::clone(&meta))?;
        while sink.position() != meta.end() {
            let at = sink.position();
            sink.write(at, &source.read(at, 1 << 10)?)?;
        }
        sink.finish().map(drop)
    }

    #[test]
    fn an_interrupted_transfer_blocks_other_snapshots_only_with_the_bug() {
        let earlier = snapshot_at(5);
        let later = snapshot_at(9);
        let interrupted = |layers: &dyn Layers| {
            let staging = MemoryStateStore::default().staging();
            let staging = layers.state_machine(GROUP).staging(staging);
            drop(staging.begin(SnapshotMeta::clone(&earlier.describe().unwrap())).unwrap());
            staging
        };
        receive(&*interrupted(&NoLayers), &*later).unwrap();

        let staging = interrupted(&planted(Bug::TransferSticks));
        std::assert_matches!(receive(&*staging, &*later), Err(SnapshotError::Busy));
        receive(&*staging, &*earlier).unwrap();
        receive(&*staging, &*later).unwrap();
    }
}
