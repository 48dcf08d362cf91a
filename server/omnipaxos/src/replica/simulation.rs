//! Clusters in one thread whose messages, restarts and changes of members are drawn at random.

use std::collections::BTreeMap;

use omnipaxos::storage::StorageResult;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};

use super::*;
use crate::node::LogMode;

const NODES: [u64; 3] = [1, 2, 3];
const STEPS: usize = 3_000;
/// Attempts in which a cluster without faults must answer.
const PATIENCE: usize = 1_000;

struct Cluster {
    random: ChaCha8Rng,
    folders: BTreeMap<u64, TempDir>,
    replicas: BTreeMap<u64, Replica>,
    /// The messages on their way, by sender and receiver.
    links: BTreeMap<(u64, u64), mpsc::Receiver<Vec<u8>>>,
    written: u64,
    clients: Vec<(u64, oneshot::Receiver<Answer>)>,
    acknowledged: Vec<u64>,
    /// The write at each revision, as some node applied it.
    decided: BTreeMap<u64, Vec<u8>>,
}

impl Cluster {
    fn new(seed: u64) -> StorageResult<Cluster> {
        let mut cluster = Cluster {
            random: ChaCha8Rng::seed_from_u64(seed),
            folders: BTreeMap::new(),
            replicas: BTreeMap::new(),
            links: BTreeMap::new(),
            written: 0,
            clients: Vec::new(),
            acknowledged: Vec::new(),
            decided: BTreeMap::new(),
        };
        for node in NODES {
            cluster.folders.insert(node, tempfile::tempdir()?);
            cluster.start(node)?;
        }
        Ok(cluster)
    }

    /// Starts a node, again if it runs. Messages that it sent and has not received are lost.
    fn start(&mut self, node: u64) -> StorageResult<()> {
        self.replicas.remove(&node);
        let others = NODES.into_iter().filter(|other| *other != node);
        let mut queues = BTreeMap::new();
        for other in others.clone() {
            let (queue, messages) = mpsc::channel(10_000);
            queues.insert(other, queue);
            self.links.insert((node, other), messages);
        }
        let replica = Replica::new(ReplicaOptions {
            node,
            nodes: NODES.to_vec(),
            disk: Disk::open(self.folders[&node].path(), LogMode::Disk)?,
            peers: Peers::simulated(queues),
            snapshot_entries: 20,
        })?;
        self.replicas.insert(node, replica);
        others.for_each(|other| self.connect(node, other));
        Ok(())
    }

    /// Reconnects two nodes. The messages in flight between them are lost.
    fn connect(&mut self, node: u64, other: u64) {
        for (from, to) in [(node, other), (other, node)] {
            if let Some(link) = self.links.get_mut(&(from, to)) {
                while link.try_recv().is_ok() {}
            }
            self.input(from, Input::Connected(to));
        }
    }

    fn input(&mut self, node: u64, input: Input) {
        if let Some(replica) = self.replicas.get_mut(&node) {
            replica.handle(input).unwrap();
            replica.settle().unwrap();
        }
    }

    /// Delivers the next message, if there is one.
    fn deliver(&mut self, from: u64, to: u64) -> bool {
        let message = self.links.get_mut(&(from, to)).and_then(|link| link.try_recv().ok());
        let Some(message) = message else { return false };
        self.input(to, Input::Message(postcard::from_bytes(&message[8..]).unwrap()));
        true
    }

    fn write(&mut self, node: u64) {
        self.written += 1;
        let (key, (answer, client)) = (self.written.to_be_bytes().to_vec(), oneshot::channel());
        self.clients.push((self.written, client));
        self.input(node, Input::Request(Operation::Put { key, value: Vec::new() }, answer));
    }

    /// Asserts that all nodes have applied the same writes in the same order, as far as each has got.
    fn check(&mut self) {
        self.clients.retain_mut(|(write, client)| match client.try_recv() {
            Ok(_) => {
                self.acknowledged.push(*write);
                false
            }
            Err(error) => error == oneshot::error::TryRecvError::Empty,
        });
        for (node, replica) in &self.replicas {
            for write in 1..=self.written {
                let key = write.to_be_bytes().to_vec();
                if let Some(stored) = replica.table.get(&key) {
                    let known = self.decided.entry(stored.revision).or_insert(key.clone());
                    assert_eq!(*known, key, "node {node}, revision {}", stored.revision);
                }
            }
        }
    }

    fn draw(&mut self) -> u64 {
        NODES[self.random.random_range(0..NODES.len())]
    }

    fn step(&mut self) -> StorageResult<()> {
        let (node, other) = (self.draw(), self.draw());
        match self.random.random_range(0..1_000) {
            0..5 => self.start(node)?,
            5..15 if node != other => self.connect(node, other),
            15..25 => {
                let is_member = self.replicas[&other].members.is_member();
                let change = if is_member { Change::Remove(other) } else { Change::Add(other) };
                self.input(node, Input::Change(change, oneshot::channel().0));
            }
            25..30 => self.input(node, Input::Transfer(0, oneshot::channel().0)),
            30..80 => self.write(node),
            80..200 => self.pass_time(node),
            _ => {
                self.deliver(node, other);
            }
        }
        Ok(())
    }

    fn pass_time(&mut self, node: u64) {
        if let Some(replica) = self.replicas.get_mut(&node) {
            replica.tick();
            replica.greet();
            replica.settle().unwrap();
        }
    }

    /// Advances time and delivers messages in a random order, without losing any.
    fn run(&mut self) {
        for _ in 0..self.random.random_range(1..200) {
            let (from, to) = (self.draw(), self.draw());
            if self.random.random_bool(0.1) {
                self.pass_time(to);
            } else {
                self.deliver(from, to);
            }
        }
        self.check();
    }

    /// A member of the latest configuration that has applied the most.
    fn latest(&self) -> &Replica {
        let members = self.replicas.values().filter(|replica| replica.members.is_member());
        members.max_by_key(|it| (it.members.hello().configuration, it.table.applied())).unwrap()
    }

    /// Changes the members as an operator would, retrying until it is done.
    fn change(&mut self, change: Change) {
        for _ in 0..PATIENCE {
            let members = self.latest().status().members;
            let is_done = match change {
                Change::Add(node) => members.contains(&node),
                Change::Remove(node) => !members.contains(&node),
            };
            if is_done {
                return;
            }
            let asked = self.latest().members.node;
            let (answer, mut operator) = oneshot::channel();
            self.input(asked, Input::Change(change, answer));
            for _ in 0..PATIENCE {
                self.run();
                if operator.try_recv().is_ok() {
                    break;
                }
            }
        }
        panic!("{change:?} had no effect: {:?}", self.states());
    }

    /// Checks that without faults every node answers, and that no acknowledged write is missing.
    fn recover(&mut self) -> StorageResult<()> {
        // The processes forget the changes that were not proposed yet.
        NODES.into_iter().try_for_each(|node| self.start(node))?;
        // No write succeeds while a change is under way.
        self.answers(|cluster| cluster.latest().members.node);
        NODES.into_iter().for_each(|node| self.change(Change::Add(node)));
        NODES.into_iter().for_each(|node| self.answers(|_| node));
        let table = &self.latest().table;
        let lost = self.acknowledged.iter().find(|it| table.get(&it.to_be_bytes()).is_none());
        assert_eq!(lost, None, "an acknowledged write is gone");
        Ok(())
    }

    fn answers(&mut self, asked: impl Fn(&Cluster) -> u64) {
        for _ in 0..PATIENCE {
            let node = asked(self);
            self.write(node);
            let write = self.written;
            self.run();
            if self.acknowledged.contains(&write) {
                return;
            }
        }
        panic!("no answer: {:?}", self.states());
    }

    fn states(&self) -> Vec<Status> {
        self.replicas.values().map(Replica::status).collect()
    }

    /// A node loses its data, and returns as a new member.
    fn replace(&mut self, node: u64) -> StorageResult<()> {
        self.replicas.remove(&node);
        self.folders.insert(node, tempfile::tempdir()?);
        self.change(Change::Remove(node));
        self.start(node)?;
        self.change(Change::Add(node));
        Ok(())
    }
}

#[test_tiers::tier(quick = 1, ci = 3, full = 20)]
fn nodes_agree_under_lost_messages_restarts_and_changes_of_members(seeds: u64) {
    nodes_agree(seeds).unwrap();
}

fn nodes_agree(seeds: u64) -> StorageResult<()> {
    for seed in 0..seeds {
        eprintln!("seed {seed}");
        let mut cluster = Cluster::new(seed)?;
        for _ in 0..STEPS {
            cluster.step()?;
        }
        cluster.recover()?;
        for node in NODES {
            cluster.replace(node)?;
            cluster.recover()?;
        }
    }
    Ok(())
}
