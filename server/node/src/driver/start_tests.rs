//! A node that starts from a stored log, with an empty state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft::eraftpb::{Entry, HardState};
use server_core::command::{Command, LogCommand, Put};
use server_core::log_store::{LogBatch, LogStore, Repair, SimulatedLog, fails_checksum};
use server_core::replica::{Effects, Replica, ReplicaConfig};
use server_core::state_machine::MemoryStateStores;
use server_core::types::{GroupId, LogIndex, Role};

use super::tests::{NoPeers, eventually, nodes, replica_config};
use super::{Fsync, Node, NodeConfig};
use crate::layers::{Layers, NoLayers, ReplicaLayer};

const GROUP: GroupId = GroupId(0);

/// Observes the replica of [`GROUP`].
#[derive(Debug, Clone, Default)]
struct Observer(Arc<Mutex<Observed>>);

#[derive(Debug, Default)]
struct Observed {
    /// The greatest size of the log in memory and the entries to apply.
    peak_bytes: u64,
    commands: u64,
    last: LogIndex,
    leads: bool,
}

impl Layers for Observer {
    fn replica(&self, group: GroupId) -> Box<dyn ReplicaLayer> {
        if group == GROUP { Box::new(self.clone()) } else { Box::new(NoLayers) }
    }
}

impl ReplicaLayer for Observer {
    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let effects = replica.take_effects();
        let sizes = effects.committed.iter().map(|entry| entry.data.len() as u64);
        let mut seen = self.0.lock().unwrap();
        seen.peak_bytes =
            seen.peak_bytes.max(replica.log_memory_bytes() + sizes.clone().sum::<u64>());
        seen.commands += sizes.filter(|size| *size > 0).count() as u64;
        seen.last = replica.status().last_index;
        seen.leads = replica.role() == Role::Leader;
        effects
    }
}

fn put(bytes: usize) -> LogCommand {
    let put = Put { key: "key".into(), value: vec![7; bytes].into(), lease: 0 };
    LogCommand::new(0, 0, Command::Put(put))
}

fn batch(index: u64, bytes: usize) -> LogBatch {
    let entry =
        Entry { index, term: 1, data: put(bytes).encode_entry().into(), ..Entry::default() };
    let hard_state = Some(HardState { term: 1, commit: index - 1, ..HardState::default() });
    LogBatch { hard_state, entries: vec![entry], ..LogBatch::default() }
}

fn stored_log(members: u64, entries: u64, bytes: usize) -> SimulatedLog {
    let log = SimulatedLog::default();
    let mut store = log.open().unwrap();
    store.bootstrap(GROUP, &nodes(members).to_conf_state()).unwrap();
    (1..=entries).for_each(|index| store.write(&[batch(index, bytes)], true).unwrap());
    log
}

async fn run_until(
    log: &SimulatedLog,
    is_single: bool,
    groups: u32,
    condition: impl Fn(&Observed) -> bool,
) -> (Node, Observer) {
    let observer = Observer::default();
    let config = NodeConfig {
        replica: ReplicaConfig { is_single, ..replica_config() },
        bootstrap: (0..groups).map(|id| (GroupId(id), nodes(1))).collect(),
        addresses: BTreeMap::new(),
        tick: Duration::from_millis(5),
        fsync: Fsync::Always,
        sessions_max: 10,
        metrics: Arc::default(),
        layers: Arc::new(observer.clone()),
    };
    let store = Box::new(log.open().unwrap());
    let node = Node::start(config, store, MemoryStateStores, Box::new(NoPeers)).unwrap();
    eventually("the replica gets there", || condition(&observer.0.lock().unwrap())).await;
    (node, observer)
}

#[tokio::test]
async fn a_long_log_is_applied_within_the_share_of_its_group() {
    for is_single in [false, true] {
        // 6 MiB of log. Each of 64 groups may load 1 MiB, and reads pages of that size.
        let log = stored_log(1, 24, 256 << 10);
        let (_node, observer) = run_until(&log, is_single, 64, |seen| seen.commands == 24).await;
        let peak_bytes = observer.0.lock().unwrap().peak_bytes;
        assert!(peak_bytes <= 3 << 20, "single: {is_single}: {peak_bytes}");
    }
}

#[tokio::test]
async fn a_replica_without_a_leader_takes_back_more_fragments_than_fit_into_a_page() {
    let log = stored_log(3, 18, 1 << 20);
    // The damaged entry was replaced, so all entries are intact, but their files are set aside.
    let mut store = log.open().unwrap();
    store.write(&[batch(19, 1_000), batch(20, 1_000)], true).unwrap();
    drop(store);
    let replaced = log.record_of(GROUP, LogIndex(20)).unwrap();
    log.open().unwrap().write(&[batch(20, 10)], true).unwrap();
    log.flip_bit(&replaced);
    assert_eq!(log.open().unwrap().load(GROUP).unwrap().entries, []);
    run_until(&log, false, 1, |seen| seen.last == LogIndex(20)).await;
}

#[tokio::test]
async fn the_only_member_ends_its_doubt_and_gives_new_entries_a_checksum() {
    for is_single in [false, true] {
        let log = stored_log(1, 1, 10);
        log.tear_write(log.open().unwrap(), batch(2, 10));
        let stored = || log.open().unwrap().load(GROUP).unwrap();
        assert!(Repair::of(&stored().hard_state).is_some());
        let (node, _) = run_until(&log, is_single, 1, |seen| seen.leads).await;
        node.handle().write(GROUP, put(10)).await.unwrap();
        drop(node);
        assert_eq!(Repair::of(&stored().hard_state), None, "single: {is_single}");
        let entry = stored().entries.pop().unwrap();
        assert!(fails_checksum(&Entry { data: "other".into(), ..entry }), "single: {is_single}");
    }
}
