//! The replica of a node: one thread that owns OmniPaxos and the table.

use std::collections::{BTreeMap, HashMap};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use omnipaxos::storage::{StopSign, Storage, StorageResult};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::members::{Change, Configuration, Hello, Members};
use crate::node::NodeError;
use crate::peers::Peers;
use crate::storage::{Disk, LogStorage};
use crate::table::{Answer, Command, Operation, RequestId, Stored, Table};

/// The time between two steps of the clock of OmniPaxos.
const TICK: Duration = Duration::from_millis(20);
/// Election timeout in ticks: half a second.
const ELECTION_TICKS: u64 = 25;
/// Messages without an answer are sent again after a second.
const RESEND_TICKS: u64 = 50;
/// The time between two greetings of the other nodes.
const GREETING: Duration = Duration::from_secs(1);
/// Maximum number of inputs handled between two syncs.
const INPUTS_MAX: usize = 512;

/// Everything that a replica reacts to.
pub(crate) enum Input {
    /// A request of a client, through the log.
    Request(Operation, oneshot::Sender<Answer>),
    /// A read of this node's table, which may be old.
    LocalRead(Vec<u8>, oneshot::Sender<(u64, Option<Stored>)>),
    Status(oneshot::Sender<Status>),
    /// A change of the members. The answer comes when it is complete.
    Change(Change, oneshot::Sender<Result<(), String>>),
    /// Another node should lead: this one, or any if it is 0. The answer is the chosen one.
    Transfer(u64, oneshot::Sender<u64>),
    /// Take a snapshot now. The answer is the number of commands in it.
    Snapshot(oneshot::Sender<u64>),
    Message(Envelope),
    /// There is a new connection to or from this node, and messages of the old one may be lost.
    Connected(u64),
}

/// A message between nodes.
#[derive(Serialize, Deserialize)]
pub(crate) enum Envelope {
    Hello(Hello),
    /// A configuration, and the table with which its log begins.
    Start(Configuration, Table),
    /// The receiver should lead.
    Lead,
    /// A message of OmniPaxos in the configuration of this number.
    Paxos(u32, Message<Command>),
}

/// The state of a replica, for operators.
#[derive(Debug, Clone)]
pub(crate) struct Status {
    /// The leader that this node follows, or 0.
    pub(crate) leader: u64,
    /// Grows with each configuration and with each ballot that this node promised to follow.
    pub(crate) term: u64,
    pub(crate) applied: u64,
    /// Whether this node takes part.
    pub(crate) is_member: bool,
    pub(crate) members: Vec<u64>,
}

/// The parts and limits of a replica.
pub(crate) struct ReplicaOptions {
    pub(crate) node: u64,
    pub(crate) nodes: Vec<u64>,
    pub(crate) disk: Disk,
    pub(crate) peers: Peers,
    /// The number of commands between two snapshots.
    pub(crate) snapshot_entries: usize,
}

pub(crate) struct Replica {
    disk: Disk,
    peers: Peers,
    snapshot_entries: usize,
    members: Members,
    /// None while this node is no member.
    paxos: Option<OmniPaxos<Command, LogStorage>>,
    /// The position in the log up to which the table has its entries.
    position: usize,
    table: Table,
    /// Requests of clients of this node whose commands are not decided yet.
    waiting: HashMap<u64, oneshot::Sender<Answer>>,
    /// Operators who wait for the next configuration.
    changing: Vec<oneshot::Sender<Result<(), String>>>,
    /// Distinguishes the requests of this process from those of earlier ones.
    process: u64,
    next_request: u64,
}

impl Replica {
    pub(crate) fn new(options: ReplicaOptions) -> Result<Replica, NodeError> {
        let ReplicaOptions { node, nodes, disk, peers, snapshot_entries } = options;
        let (identity, current) = (
            disk.identity().map_err(NodeError::storage)?,
            disk.configuration().map_err(NodeError::storage)?,
        );
        let mut replica = Replica {
            disk,
            peers,
            snapshot_entries,
            members: Members { node, identity, nodes, current, heard: BTreeMap::new() },
            paxos: None,
            position: 0,
            table: Table::default(),
            waiting: HashMap::new(),
            changing: Vec::new(),
            process: crate::random(),
            next_request: 1,
        };
        replica.take_part()?;
        Ok(replica)
    }

    /// Starts OmniPaxos with the log on disk, if this node is a member.
    fn take_part(&mut self) -> Result<(), NodeError> {
        let storage = LogStorage::new(self.disk.clone()).map_err(NodeError::storage)?;
        self.table = storage.get_snapshot().map_err(NodeError::storage)?.unwrap_or_default();
        self.position = storage.get_compacted_idx().map_err(NodeError::storage)?;
        self.paxos = match &self.members.current {
            Some(current) if self.members.is_member() => {
                let server = ServerConfig {
                    pid: self.members.node,
                    election_tick_timeout: ELECTION_TICKS,
                    resend_message_tick_timeout: RESEND_TICKS,
                    ..ServerConfig::default()
                };
                let paxos = cluster_config(current).build_for_server(server, storage);
                Some(paxos.map_err(|error| NodeError::Cluster(error.to_string()))?)
            }
            Some(_) | None => None,
        };
        Ok(())
    }

    /// Enters a configuration. The requests that wait may have been decided in the one before.
    fn enter(&mut self, next: Configuration, table: &Table) -> Result<(), NodeError> {
        tracing::info!("configuration {}: {:?}", next.number, next.members.keys());
        self.disk.start_configuration(&next, table).map_err(NodeError::storage)?;
        // A removed node may return without the data of which it spoke.
        self.members.heard.retain(|node, _| next.members.contains_key(node));
        self.members.current = Some(next);
        self.waiting.clear();
        for operator in self.changing.drain(..) {
            // The operator may have given up.
            let _ = operator.send(Ok(()));
        }
        self.take_part()
    }

    /// Runs until all senders of inputs are gone, or the disk fails.
    pub(crate) fn run(mut self, inputs: &Receiver<Input>) -> Result<(), NodeError> {
        let (mut next_tick, mut next_greeting) = (Instant::now() + TICK, Instant::now());
        loop {
            let patience = next_tick.saturating_duration_since(Instant::now());
            match inputs.recv_timeout(patience) {
                Ok(first) => {
                    self.handle(first)?;
                    inputs.try_iter().take(INPUTS_MAX).try_for_each(|input| self.handle(input))?;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
            let now = Instant::now();
            if now >= next_tick {
                self.tick();
                // A process that stood still does not make up for the time.
                next_tick = now + TICK;
            }
            if now >= next_greeting {
                self.greet();
                next_greeting = now + GREETING;
            }
            self.settle()?;
        }
    }

    fn tick(&mut self) {
        if let Some(paxos) = &mut self.paxos {
            paxos.tick();
        }
        self.waiting.retain(|_, client| !client.is_closed());
    }

    fn greet(&self) {
        let others = self.members.nodes.iter().filter(|node| **node != self.members.node);
        others.for_each(|&node| self.peers.send(node, &Envelope::Hello(self.members.hello())));
    }

    /// Processes the effects of the inputs: first syncs their writes, and then sends the messages.
    fn settle(&mut self) -> Result<(), NodeError> {
        self.disk.sync()?;
        self.send();
        self.apply()?;
        self.compact(self.snapshot_entries);
        Ok(())
    }

    fn handle(&mut self, input: Input) -> Result<(), NodeError> {
        match input {
            Input::Request(operation, client) => self.propose(operation, client),
            // The clients of these two may have gone.
            Input::LocalRead(key, client) => {
                let found = self.table.get(&key).cloned();
                let _ = client.send((self.table.applied(), found));
            }
            Input::Status(client) => {
                let _ = client.send(self.status());
            }
            Input::Change(change, operator) => self.change(change, operator),
            Input::Transfer(node, operator) => {
                let members = self.members.current.iter().flat_map(|it| it.members.keys());
                let other = members.copied().find(|&member| member != self.members.node);
                let next = if node == 0 { other.unwrap_or_default() } else { node };
                self.peers.send(next, &Envelope::Lead);
                let _ = operator.send(next);
            }
            Input::Snapshot(operator) => {
                self.compact(0);
                let _ = operator.send(self.table.applied());
            }
            Input::Message(Envelope::Lead) => {
                if let Some(paxos) = &mut self.paxos {
                    paxos.try_become_leader();
                }
            }
            Input::Connected(node) => {
                // It may have lost its data since it was heard.
                self.members.heard.remove(&node);
                if let Some(paxos) = &mut self.paxos {
                    paxos.reconnected(node);
                }
            }
            Input::Message(Envelope::Paxos(number, mut message)) => {
                let is_current = number == self.members.hello().configuration;
                // A decided stop sign ends the log. The next configuration is entered at once.
                let paxos = self.paxos.as_mut().filter(|it| it.is_reconfigured().is_none());
                if let Some(paxos) = paxos.filter(|_| is_current) {
                    let end = || LogStorage::new(self.disk.clone()).map(|log| log.entry_count());
                    keep_within_log(&mut message, end).map_err(NodeError::storage)?;
                    paxos.handle_incoming(message);
                }
            }
            Input::Message(Envelope::Hello(hello)) => {
                self.members.heard.insert(hello.node, hello);
                if self.members.misses_current(&hello)
                    && let Some(current) = &self.members.current
                {
                    let start = self.disk.start().map_err(NodeError::storage)?;
                    self.peers.send(hello.node, &Envelope::Start(current.clone(), start));
                }
                if let Some(first) = self.members.make_first_configuration() {
                    self.enter(first, &Table::default())?;
                }
            }
            Input::Message(Envelope::Start(next, table)) => {
                if next.number > self.members.hello().configuration {
                    self.enter(next, &table)?;
                }
            }
        }
        Ok(())
    }

    /// Appends a command. If that is not possible, the client's channel is closed at once.
    fn propose(&mut self, operation: Operation, client: oneshot::Sender<Answer>) {
        let number = self.next_request;
        self.next_request += 1;
        let request = RequestId { node: self.members.node, process: self.process, number };
        let paxos = self.paxos.as_mut();
        if paxos.is_some_and(|paxos| paxos.append(Command { request, operation }).is_ok()) {
            self.waiting.insert(number, client);
        }
    }

    /// Proposes the next configuration as the last entry of this one's log.
    fn change(&mut self, change: Change, operator: oneshot::Sender<Result<(), String>>) {
        let proposed = self.members.configuration_after(change).and_then(|next| {
            let identities = postcard::to_vec(&next.members).map_err(|it| it.to_string())?;
            let paxos = self.paxos.as_mut().ok_or("this node is no member")?;
            paxos
                .reconfigure(cluster_config(&next), Some(identities))
                .map_err(|_| "another change is under way".to_owned())
        });
        match proposed {
            Ok(()) => self.changing.push(operator),
            Err(reason) => {
                let _ = operator.send(Err(reason));
            }
        }
    }

    fn send(&mut self) {
        let Some(paxos) = &mut self.paxos else { return };
        let number = self.members.hello().configuration;
        let mut messages = Vec::new();
        paxos.take_outgoing_messages(&mut messages);
        for message in messages {
            let receiver = match &message {
                Message::SequencePaxos(message) => message.to,
                Message::BLE(message) => message.to,
            };
            self.peers.send(receiver, &Envelope::Paxos(number, message));
        }
    }

    /// Applies the decided commands, and answers those of this node's clients.
    fn apply(&mut self) -> Result<(), NodeError> {
        let paxos = self.paxos.as_ref();
        let decided = paxos.and_then(|paxos| paxos.read_decided_suffix(self.position));
        for entry in decided.unwrap_or_default() {
            match entry {
                LogEntry::Decided(Command { request, operation }) => {
                    let answer = self.table.apply(&operation);
                    self.position += 1;
                    let is_own =
                        (request.node, request.process) == (self.members.node, self.process);
                    if is_own && let Some(client) = self.waiting.remove(&request.number) {
                        // The client may have given up.
                        let _ = client.send(answer);
                    }
                }
                // This node was behind, and the others have compacted their logs. Its own requests
                // in that part are never answered, and end by their time limit.
                LogEntry::Snapshotted(snapshot) => {
                    self.table = snapshot.snapshot;
                    self.position = snapshot.trimmed_idx;
                }
                LogEntry::StopSign(StopSign { next_config, metadata }, true) => {
                    let members = postcard::from_bytes(&metadata.unwrap_or_default());
                    let members = members.map_err(NodeError::storage)?;
                    let number = next_config.configuration_id;
                    let table = std::mem::take(&mut self.table);
                    return self.enter(Configuration { number, members }, &table);
                }
                LogEntry::Undecided(_) | LogEntry::Trimmed(_) | LogEntry::StopSign(_, false) => {
                    unreachable!("only decided entries were read, and snapshots replace old ones")
                }
            }
        }
        Ok(())
    }

    /// Takes a snapshot if the log has at least `entries` decided entries.
    fn compact(&mut self, entries: usize) {
        let position = self.position;
        if let Some(paxos) = &mut self.paxos
            && position >= paxos.get_compacted_idx() + entries
            && let Err(error) = paxos.snapshot(Some(position), true)
        {
            tracing::warn!("take a snapshot: {error}");
        }
    }

    fn status(&self) -> Status {
        let paxos = self.paxos.as_ref();
        let ballot = paxos.map_or(0, |paxos| paxos.get_promise().n);
        let earlier = self.members.hello().configuration.saturating_sub(1);
        let current = self.members.current.as_ref();
        Status {
            leader: paxos.and_then(OmniPaxos::get_current_leader).map_or(0, |(leader, _)| leader),
            term: (u64::from(earlier) << 32) + u64::from(ballot),
            applied: self.table.applied(),
            is_member: paxos.is_some(),
            members: current.map_or_default(|it| it.members.keys().copied().collect()),
        }
    }
}

/// Corrects the start of a log that another node sends.
///
/// OmniPaxos counts the stop sign, with which a log ends, among the entries, and stores it elsewhere.
/// Nodes that both have it are synchronised from behind it, and the receiver then counts it twice
/// (omnipaxos 0.2.4, `create_log_sync`). Its log would have a gap.
fn keep_within_log(
    message: &mut Message<Command>,
    end: impl FnOnce() -> StorageResult<usize>,
) -> StorageResult<()> {
    let Message::SequencePaxos(PaxosMessage { msg, .. }) = message else { return Ok(()) };
    let sync = match msg {
        PaxosMsg::AcceptSync(accept) => Some(&mut accept.log_sync),
        PaxosMsg::Promise(promise) => promise.log_sync.as_mut(),
        _ => None,
    };
    if let Some(sync) = sync.filter(|it| it.stopsign.is_some() && it.decided_snapshot.is_none()) {
        sync.sync_idx = sync.sync_idx.min(end()?);
    }
    Ok(())
}

fn cluster_config(configuration: &Configuration) -> ClusterConfig {
    ClusterConfig {
        configuration_id: configuration.number,
        nodes: configuration.members.keys().copied().collect(),
        flexible_quorum: None,
    }
}

#[cfg(test)]
mod simulation;
