//! The events and conditions of a replica. Rules react to them, and the search counts their combinations as the
//! coverage of a run.

use raft::eraftpb::{Message, MessageType};
use serde::{Deserialize, Serialize};
use server::replica::Input;

/// Declares an enum with a list of all its variants.
macro_rules! listed {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $variant:ident,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub(super) enum $name { $($(#[$about])* $variant,)* }

        impl $name {
            pub(super) const ALL: &'static [$name] = &[$($name::$variant,)*];
        }
    };
}
pub(super) use listed;

listed! {
    /// An input or an effect of a replica. The first variants are incoming messages.
    ReplicaEvent {
        PreVoteRequest,
        PreVoteGrant,
        VoteRequest,
        VoteGrant,
        VoteRefusal,
        Append,
        AppendAck,
        AppendRefusal,
        Heartbeat,
        HeartbeatAck,
        Snapshot,
        TimeoutNow,
        Write,
        Read,
        KeepAlive,
        ChangeRequest,
        TransferRequest,
        Synced,
        Applied,
        LeaseChanged,
        Installed,
        SnapshotTaken,
        SnapshotFailed,
        SnapshotDelivered,
        SnapshotLost,
        Start,
        Crash,
        Vote,
        Truncation,
        Compaction,
        ChangeAppended,
        ChangeCommitted,
        StepDown,
    }
}

listed! {
    /// A fact about a replica. The last variants are about the message that it receives.
    Condition {
        Leader,
        PreCandidate,
        Candidate,
        Leaderless,
        /// The replica is a member without a vote.
        Learner,
        NoMember,
        Joint,
        /// The log has a change of members that is not applied.
        Changing,
        Transferring,
        /// A write of the log is in progress.
        Syncing,
        UnsyncedEntries,
        UncommittedEntries,
        UnappliedEntries,
        /// The last entry is from an earlier term.
        OldLastEntry,
        /// No entry of the current term is committed.
        OldCommit,
        EmptyLog,
        TakingSnapshot,
        SendingSnapshot,
        Installing,
        /// A client or the operator waits for an answer.
        Asked,
        OlderTerm,
        NewerTerm,
        /// The message names an index below the commit index.
        OldIndex,
        FromNonVoter,
    }
}

/// A moment in the life of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Signal {
    Event(ReplicaEvent),
    Enters(Condition),
    Leaves(Condition),
}

/// A set of conditions and of recent events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Facts(pub(super) u64);

const EVENTS: usize = ReplicaEvent::ALL.len();
const CONDITIONS: usize = Condition::ALL.len();
/// Number of different facts, and of different signals.
pub(super) const FACTS: usize = CONDITIONS + EVENTS;
pub(super) const SIGNALS: usize = EVENTS + 2 * CONDITIONS;
const _: () = assert!(FACTS <= u64::BITS as usize);

impl ReplicaEvent {
    /// The events that are the arrival of a message.
    pub(super) const MESSAGES: &[ReplicaEvent] = Self::ALL.split_at(Self::Write as usize).0;

    pub(super) fn of_input(input: &Input) -> Option<ReplicaEvent> {
        Some(match input {
            Input::Tick | Input::Idle | Input::Unreachable(_) => return None,
            Input::Message(message) => return Self::of_message(message),
            Input::TakeSnapshot { .. } => return None,
            Input::Write { .. } => Self::Write,
            Input::Read { .. } => Self::Read,
            Input::KeepAlive { .. } => Self::KeepAlive,
            Input::ChangeMembers { .. } => Self::ChangeRequest,
            Input::TransferLeader { .. } => Self::TransferRequest,
            Input::Persisted(_) => Self::Synced,
            Input::Applied { leases, .. } if leases.is_empty() => Self::Applied,
            Input::Applied { .. } => Self::LeaseChanged,
            Input::Installed { .. } => Self::Installed,
            Input::SnapshotTaken { .. } => Self::SnapshotTaken,
            Input::SnapshotFailed => Self::SnapshotFailed,
            Input::SnapshotSent { ok: true, .. } => Self::SnapshotDelivered,
            Input::SnapshotSent { .. } => Self::SnapshotLost,
        })
    }

    pub(super) fn of_message(message: &Message) -> Option<ReplicaEvent> {
        use MessageType as Kind;
        Some(match (message.get_msg_type(), message.reject) {
            (Kind::MsgRequestPreVote, _) => Self::PreVoteRequest,
            (Kind::MsgRequestVote, _) => Self::VoteRequest,
            (Kind::MsgRequestPreVoteResponse | Kind::MsgRequestVoteResponse, true) => {
                Self::VoteRefusal
            }
            (Kind::MsgRequestPreVoteResponse, _) => Self::PreVoteGrant,
            (Kind::MsgRequestVoteResponse, _) => Self::VoteGrant,
            (Kind::MsgAppend, _) => Self::Append,
            (Kind::MsgAppendResponse, true) => Self::AppendRefusal,
            (Kind::MsgAppendResponse, _) => Self::AppendAck,
            (Kind::MsgHeartbeat, _) => Self::Heartbeat,
            (Kind::MsgHeartbeatResponse, _) => Self::HeartbeatAck,
            (Kind::MsgSnapshot, _) => Self::Snapshot,
            (Kind::MsgTimeoutNow, _) => Self::TimeoutNow,
            _ => return None,
        })
    }

    /// Whether a healthy cluster has this event all the time.
    pub(super) fn is_routine(self) -> bool {
        use ReplicaEvent::{Append, AppendAck, Applied, Heartbeat, HeartbeatAck};
        use ReplicaEvent::{Read, Synced, Write};
        matches!(
            self,
            Append | AppendAck | Heartbeat | HeartbeatAck | Write | Read | Synced | Applied
        )
    }
}

impl Signal {
    /// Its position among all signals.
    pub(super) fn index(self) -> usize {
        match self {
            Signal::Event(event) => event as usize,
            Signal::Enters(condition) => EVENTS + condition as usize,
            Signal::Leaves(condition) => EVENTS + CONDITIONS + condition as usize,
        }
    }

    pub(super) fn from_number(number: usize) -> Signal {
        match number.checked_sub(EVENTS) {
            None => Signal::Event(ReplicaEvent::ALL[number]),
            Some(rest) if rest < CONDITIONS => Signal::Enters(Condition::ALL[rest]),
            Some(rest) => Signal::Leaves(Condition::ALL[rest - CONDITIONS]),
        }
    }
}

impl Facts {
    pub(super) fn new(conditions: &[Condition], recent: &[ReplicaEvent]) -> Facts {
        let conditions = conditions.iter().map(|&it| it as usize);
        let recent = recent.iter().map(|&it| CONDITIONS + it as usize);
        Facts(conditions.chain(recent).fold(0, |bits, bit| bits | 1 << bit))
    }

    /// The conditions that hold.
    pub(super) fn of_tests<const N: usize>(tests: [(Condition, bool); N]) -> Facts {
        Facts(tests.iter().fold(0, |bits, &(it, holds)| bits | u64::from(holds) << it as usize))
    }

    pub(super) fn with(self, other: Facts) -> Facts {
        Facts(self.0 | other.0)
    }

    pub(super) fn without(self, other: Facts) -> Facts {
        Facts(self.0 & !other.0)
    }

    pub(super) fn includes(self, other: Facts) -> bool {
        self.0 & other.0 == other.0
    }

    /// The position of each fact, ascending.
    pub(super) fn indices(self) -> impl Iterator<Item = usize> {
        let rests = std::iter::successors(Some(self.0), |bits| Some(bits & bits.wrapping_sub(1)));
        rests.take_while(|bits| *bits != 0).map(|bits| bits.trailing_zeros() as usize)
    }

    pub(super) fn conditions(self) -> impl Iterator<Item = Condition> {
        self.indices().map_while(|number| Condition::ALL.get(number).copied())
    }

    pub(super) fn recent_events(self) -> impl Iterator<Item = ReplicaEvent> {
        Facts(self.0 >> CONDITIONS).indices().map(|number| ReplicaEvent::ALL[number])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_and_facts_come_back_from_their_numbers() {
        assert!((0..SIGNALS).all(|number| Signal::from_number(number).index() == number));
        let conditions = [Condition::Leader, Condition::FromNonVoter];
        let recent = [ReplicaEvent::PreVoteRequest, ReplicaEvent::StepDown];
        let facts = Facts::new(&conditions, &recent);
        assert!(facts.conditions().eq(conditions) && facts.recent_events().eq(recent));
        assert_eq!(facts.indices().last(), Some(FACTS - 1));
    }
}
