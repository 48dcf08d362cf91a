//! The state of a node as the model stores it: the disk at the start of its process, and the inputs
//! since then.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use protobuf::Message as _;
use raft::eraftpb::{Entry, HardState, Message};
use server::log_store::LogPosition;
use server::state_machine::MemoryStateStore;
use server::types::Role;

/// A message between replicas. Equal messages have equal `digest`s.
#[derive(Debug)]
pub(super) struct Envelope {
    pub(super) digest: u64,
    pub(super) message: Message,
    /// The state that comes with a snapshot.
    pub(super) state: Option<MemoryStateStore>,
}

/// An input of a node.
#[derive(Debug, Clone)]
pub(super) enum NodeInput {
    /// A message arrives.
    Message(Arc<Envelope>),
    /// A client writes this value.
    Write { request: u64, value: u8 },
    /// A client reads.
    Read { request: u64 },
    /// This many ticks pass.
    Ticks(usize),
    /// All writes are synced.
    Sync,
    /// The machine loses power. The first `keep` of the unsynced batches survive.
    Crash { keep: usize },
    /// The process starts again.
    Start,
}

/// The answer to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// The write took effect.
    Written,
    /// The read's value; 0 for none.
    Value(u8),
    /// The operation certainly had no effect.
    Refused,
    /// The outcome is unknown.
    Unknown,
}

/// Outputs of a node after an input.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Outputs {
    pub(super) messages: Vec<Arc<Envelope>>,
    pub(super) answers: Vec<(u64, Answer)>,
}

/// The disk as a process finds it when it starts.
#[derive(Debug, Clone, Default)]
pub(super) struct Image {
    pub(super) hard_state: HardState,
    /// The entry before the first one of `entries`.
    pub(super) base: LogPosition,
    pub(super) entries: Vec<Entry>,
    /// The state of the newest snapshot, taken or installed. Other states are not written to disk.
    pub(super) state: MemoryStateStore,
    /// Whether it was installed.
    pub(super) installed: bool,
    /// Number of processes that this node has had.
    pub(super) boots: u64,
}

/// A list that shares its tail with the states from which it was derived.
#[derive(Debug)]
pub(super) struct InputList {
    pub(super) before: Option<Arc<InputList>>,
    pub(super) input: NodeInput,
}

/// Facts about a node that the model can use without replaying it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeView {
    /// No process runs.
    Down,
    /// A process runs.
    Up {
        role: Role,
        term: u64,
        /// Ticks since the last sign of a leader.
        elapsed: usize,
        /// Number of batches that a crash may lose.
        unsynced: usize,
        /// Whether a sync would have an effect.
        sync_awaited: bool,
        /// Whether the process ever switched to a leader's snapshot.
        has_installed: bool,
    },
    /// The replica panicked.
    Panicked,
}

/// The state of one node.
#[derive(Debug)]
pub(super) struct NodeState {
    pub(super) fingerprint: u64,
    pub(super) view: NodeView,
    /// The disk on which the current process started, or the next one will.
    pub(super) image: Arc<Image>,
    /// Inputs of the current process, newest first.
    pub(super) inputs: Option<Arc<InputList>>,
}

impl PartialEq for Envelope {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Envelope {
    pub(super) fn new(message: Message, state: Option<MemoryStateStore>) -> Envelope {
        let bytes = message.write_to_bytes().expect("a message in memory can be encoded");
        let mut hasher = DefaultHasher::new();
        (bytes, &state).hash(&mut hasher);
        Envelope { digest: hasher.finish(), message, state }
    }
}

impl NodeInput {
    /// The digest; equal inputs have equal digests.
    pub(super) fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        match self {
            NodeInput::Message(envelope) => (0, envelope.digest).hash(&mut hasher),
            NodeInput::Write { request, value } => (1, request, value).hash(&mut hasher),
            NodeInput::Read { request } => (2, request).hash(&mut hasher),
            NodeInput::Ticks(ticks) => (3, ticks).hash(&mut hasher),
            NodeInput::Sync => 4.hash(&mut hasher),
            NodeInput::Crash { keep } => (5, keep).hash(&mut hasher),
            NodeInput::Start => 6.hash(&mut hasher),
        }
        hasher.finish()
    }
}

impl NodeState {
    /// A node without a process.
    pub(super) fn down(image: Image) -> NodeState {
        let mut hasher = DefaultHasher::new();
        0.hash(&mut hasher);
        image.fingerprint(&mut hasher);
        NodeState {
            fingerprint: hasher.finish(),
            view: NodeView::Down,
            image: Arc::new(image),
            inputs: None,
        }
    }

    /// Inputs of the current process, oldest first.
    pub(super) fn history(&self) -> Vec<&NodeInput> {
        let mut history = Vec::new();
        let mut at = self.inputs.as_deref();
        while let Some(list) = at {
            history.push(&list.input);
            at = list.before.as_deref();
        }
        history.reverse();
        history
    }
}

impl Image {
    pub(super) fn fingerprint(&self, hasher: &mut impl Hasher) {
        let HardState { term, vote, commit, .. } = self.hard_state;
        (self.boots, term, vote, commit, self.entries.len()).hash(hasher);
        (self.base, &self.state, self.installed).hash(hasher);
        for entry in &self.entries {
            (entry.index, entry.term, &entry.data[..]).hash(hasher);
        }
    }
}
