//! Admin commands, such as membership changes. A system may lack them.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use serde::{Deserialize, Serialize};

use super::BoxFuture;

/// Role of a member in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberRole {
    /// Leads and votes.
    Leader,
    /// Votes.
    Voter,
    /// Replicates without a vote.
    Learner,
    /// Joins or leaves by a change that is not complete.
    Changing,
}

impl MemberRole {
    /// Whether the member votes, both now and after a change in progress.
    pub fn is_voter(self) -> bool {
        matches!(self, MemberRole::Leader | MemberRole::Voter)
    }
}

/// The members of a group.
pub type Members = BTreeMap<NodeId, MemberRole>;

/// A kind of admin command. A system may have only some of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// Lists, removes and adds members.
    Members,
    /// Transfers the leadership.
    Transfer,
    /// Makes a node take a snapshot.
    Snapshot,
}

/// An admin command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdminAction {
    /// Transfer leadership; to the most advanced voter if no node is named.
    Transfer {
        /// The new leader.
        to: Option<NodeId>,
    },
    /// Take a snapshot of the state now, and compact the log.
    Snapshot {
        /// The node that takes it.
        node: NodeId,
    },
    /// Change the members.
    ChangeMembers(MemberChange),
}

/// A change of the members of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberChange {
    /// A voter becomes a learner.
    Demote {
        /// The node.
        node: NodeId,
    },
    /// A learner becomes a voter.
    Promote {
        /// The node.
        node: NodeId,
    },
    /// A member is removed.
    Remove {
        /// The node.
        node: NodeId,
    },
    /// A node is added: as a learner until it has caught up, then as a voter.
    Add {
        /// The node.
        node: NodeId,
        /// Address at which the other nodes reach it.
        address: SocketAddr,
    },
}

impl fmt::Display for AdminAction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AdminAction::Transfer { to: Some(node) } => write!(formatter, "let {node} lead"),
            AdminAction::Transfer { to: None } => formatter.write_str("let another node lead"),
            AdminAction::Snapshot { node } => write!(formatter, "let {node} take a snapshot"),
            AdminAction::ChangeMembers(change) => match change {
                MemberChange::Demote { node } => write!(formatter, "demote {node}"),
                MemberChange::Promote { node } => write!(formatter, "promote {node}"),
                MemberChange::Remove { node } => write!(formatter, "remove {node}"),
                MemberChange::Add { node, .. } => write!(formatter, "add {node}"),
            },
        }
    }
}

/// One call of an administrative command of an adapter file.
#[derive(Debug, Clone)]
pub struct CommandCall {
    /// The name of the command's `[[fault]]`.
    pub name: String,
    /// The client addresses of all nodes.
    pub nodes: BTreeMap<NodeId, SocketAddr>,
    /// The node that the command is about.
    pub target: NodeId,
    /// The node that leads, if one does.
    pub leader: Option<NodeId>,
    /// Its time limit.
    pub timeout: Duration,
}

impl CommandCall {
    /// A call in a cluster without a leader.
    pub fn new(
        name: &str,
        nodes: BTreeMap<NodeId, SocketAddr>,
        target: NodeId,
        timeout: Duration,
    ) -> CommandCall {
        CommandCall { name: name.to_owned(), nodes, target, leader: None, timeout }
    }
}

/// An admin command that failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}: {reason}")]
pub struct AdminError {
    /// The command, as a verb phrase.
    pub what: String,
    /// The reason, which also says whether the command may have had its effect.
    pub reason: String,
}

/// The admin commands of a system. Each call ends within a small multiple of the timeout `patience`.
pub trait Admin: Send + Sync {
    /// Number of groups at the start. They are numbered from 0, and each has its own members.
    fn groups(&self) -> u32;

    /// The numbers of the groups that were added since the start.
    ///
    /// # Errors
    /// Fails until the run has added all its groups, because members must not change before that.
    fn added_groups<'a>(
        &'a self,
        _nodes: &'a BTreeMap<NodeId, SocketAddr>,
        _patience: Duration,
    ) -> BoxFuture<'a, Result<Vec<u32>, AdminError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Whether the system has the commands for this task.
    fn has_operator(&self, _operator: Operator) -> bool {
        true
    }

    /// Whether members can lose their vote and stay members.
    fn has_learners(&self) -> bool {
        true
    }

    /// Whether a new member is added before its process starts.
    fn adds_before_start(&self) -> bool {
        self.only_replaces_members()
    }

    /// Whether the only change is to replace one member by an empty node, because a removed member
    /// cannot return.
    fn only_replaces_members(&self) -> bool {
        false
    }

    /// Whether a node can get a new id; see [`Self::renumber`].
    fn can_renumber(&self) -> bool {
        false
    }

    /// Gives a node that was removed and has no data an id that no other node has heard of. Commands
    /// and lists of members still name it by its [`NodeId`].
    fn renumber(&self, _node: NodeId) {}

    /// The files of a node's state, if the system promises to repair a damaged state from other nodes
    /// and to keep its log meanwhile. They are patterns for paths in one folder of the data directory,
    /// with at most one `*` in each name. A start must notice any damage to those of the first pattern.
    fn state_files(&self) -> &'static [&'static str] {
        &[]
    }

    /// Called before a node without data starts to join. Its command line may change only then.
    fn prepare_join(&self, _node: NodeId) {}

    /// The members of a group, as its leader knows them. `nodes` has the client addresses of all
    /// nodes.
    fn members<'a>(
        &'a self,
        nodes: &'a BTreeMap<NodeId, SocketAddr>,
        group: u32,
        patience: Duration,
    ) -> BoxFuture<'a, Result<Members, AdminError>>;

    /// Runs a command once, and waits until it is done. Returns a description of its result.
    fn perform<'a>(
        &'a self,
        nodes: &'a BTreeMap<NodeId, SocketAddr>,
        group: u32,
        action: AdminAction,
        patience: Duration,
    ) -> BoxFuture<'a, Result<String, AdminError>>;
}
