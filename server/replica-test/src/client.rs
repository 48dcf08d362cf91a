//! A simulated client: it has one open operation at a time, which it retries in its session.

use server::types::NodeId;

/// A function of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Function {
    /// Opens the session; not part of the history.
    Open,
    /// Keeps the session alive; not part of the history.
    Keep,
    /// Reads the register.
    Read,
    /// Sets the register.
    Write(u64),
    /// Sets the register if it holds the first value.
    Cas(u64, u64),
    /// Grants a lease with this time to live in milliseconds; not part of the history.
    Grant(u64),
    /// Keeps a lease alive; not part of the history.
    KeepAlive(u64),
}

impl Function {
    /// The name in the history.
    pub(super) fn name(self) -> &'static str {
        match self {
            Function::Open => "open",
            Function::Keep => "keep",
            Function::Read => "read",
            Function::Write(_) => "write",
            Function::Cas(..) => "cas",
            Function::Grant(_) => "grant",
            Function::KeepAlive(_) => "keep-alive",
        }
    }
}

/// A request to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) client: usize,
    pub(super) attempt: u64,
    pub(super) key: u64,
    pub(super) function: Function,
    pub(super) session: u64,
    pub(super) sequence: u64,
    pub(super) no_forward: bool,
}

/// A response to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    /// The value of a read.
    Value(Option<u64>),
    /// A command took effect. For a new session or lease: its id.
    Done(u64),
    /// A compare-and-set found another value.
    Mismatch,
    /// The lease lives for this many milliseconds after the request was sent.
    KeptAlive(u64),
    /// The lease has ended, or is about to.
    LeaseGone,
    /// The session no longer knows the outcome of this sequence number.
    SessionLost,
    /// This attempt certainly has no effect. May name another node to try.
    Refused(Option<NodeId>),
    /// This attempt may have an effect.
    Unknown,
}

/// The open operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Open {
    pub(super) function: Function,
    /// Time at which the client gives up (virtual microseconds).
    pub(super) deadline: u64,
    /// Whether an attempt ended without a definite answer.
    pub(super) doubtful: bool,
    /// Whether an attempt is in flight.
    pub(super) awaiting: bool,
    /// Whether it was invoked after the heal.
    pub(super) after_heal: bool,
    /// The node of the current attempt, from 0.
    pub(super) node: usize,
    pub(super) attempts: u32,
}

/// A client. Its waits are numbered, so that outdated wake-ups are recognised.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) key: u64,
    /// The node that it asks first, from 0.
    pub(super) home: usize,
    /// Whether it first asks the node that answered last.
    pub(super) follows: bool,
    /// Whether a node may forward its requests to the leader.
    pub(super) allows_forwarding: bool,
    /// Without a session it cannot repeat a write that may have had an effect, and nothing hides a node that does.
    pub(super) uses_sessions: bool,
    /// Its process id in the history; a new one after an indeterminate operation.
    pub(super) process: u64,
    pub(super) session: Option<u64>,
    /// Whether it will keep its session alive. Only once, because each session left behind is
    /// stored for a minute.
    pub(super) will_keep: bool,
    pub(super) sequence: u64,
    pub(super) open: Option<Open>,
    /// Number of the current attempt or wait.
    pub(super) attempt: u64,
    /// The last value that this client saw in the register.
    pub(super) seen: Option<u64>,
    /// Number of answered operations that were invoked after the heal.
    pub(super) served_after_heal: u32,
}

impl Client {
    /// Whether it has written and read since the heal.
    pub(super) fn has_recovered(&self) -> bool {
        self.served_after_heal >= 2
    }

    pub(super) fn new(key: u64, home: usize, process: u64, follows: bool) -> Client {
        Client {
            key,
            home,
            follows,
            allows_forwarding: process % 3 == 2,
            uses_sessions: process % 5 != 3,
            process,
            session: None,
            will_keep: process.is_multiple_of(5),
            sequence: 0,
            open: None,
            attempt: 0,
            seen: None,
            served_after_heal: 0,
        }
    }

    /// The request of the current attempt.
    pub(super) fn request(&self, client: usize, open: &Open) -> Request {
        Request {
            client,
            attempt: self.attempt,
            key: self.key,
            function: open.function,
            session: self.session.unwrap_or(0),
            sequence: if self.uses_sessions { self.sequence } else { 0 },
            no_forward: !self.allows_forwarding,
        }
    }

    /// Continues as a new logical process, which knows nothing of the old session.
    pub(super) fn retire(&mut self, process: u64) {
        self.process = process;
        self.session = None;
        self.sequence = 0;
    }
}
