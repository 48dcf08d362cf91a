//! The context in which a fault acts, and the observations that it returns.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use platform::disk::Disk;
use platform::{NodeId, Platform, PlatformError, ProcessState};
use systems::{AdminAction, AdminError, ClockReading, FaultCommand, Members, Operator, OwnFault};

use super::aim::FaultScope;
use super::fault::ActiveFault;
use super::footprint::Footprint;
use super::holds::Holds;
use super::network::Network;
use crate::pausable::PausableClients;
use crate::plan::PlannedFault;
use crate::sequence::Sequence;
use crate::spec::Amount;

/// Timeout of network probes.
pub(super) const PROBE_PATIENCE: Duration = Duration::from_millis(250);

/// The reason for skipping faults that need admin commands, if the system has none.
const NO_ADMIN: &str = "the system has no admin commands";

/// The cluster as the nemesis controls it, besides the platform. Calls block, each for seconds at
/// most.
pub trait NodeControl: Send + Sync {
    /// The current leader, if there is one.
    fn leader(&self) -> Option<NodeId>;

    /// The leader among these nodes of one service, if one is known.
    fn leader_among(&self, _nodes: &[NodeId]) -> Option<NodeId> {
        self.leader()
    }

    /// Whether a node has ended because its work is done.
    fn has_finished(&self, _node: NodeId) -> bool {
        false
    }

    /// Called just before a fault begins.
    fn note_fault(&self, _class: Option<crate::FaultClass>) {}

    /// The time that a node may take to end, if its adapter file says so.
    fn stop_timeout(&self, _node: NodeId) -> Option<Duration> {
        None
    }

    /// Whether the adapter file or an earlier fault of a disk explains this exit status of a node.
    fn may_exit_with(&self, _node: NodeId, _status: i32) -> bool {
        false
    }

    /// Notes that a node had to be killed, because it had not ended `patience` after SIGTERM.
    fn note_hung_stop(&self, _node: NodeId, _patience: Duration) {}

    /// Reads a running node's wall clock. None if the node does not report it.
    fn wall_clock(&self, _node: NodeId) -> Option<ClockReading> {
        None
    }

    /// Starts a killed node again on its old data.
    fn restart(&self, node: NodeId) -> Result<ProcessState, PlatformError>;

    /// Starts a node that lost its data as one that waits to be added, now and at later starts.
    fn restart_joining(&self, node: NodeId) -> Result<ProcessState, PlatformError>;

    /// Deletes the data of a node that is not running. Returns the number of deleted bytes.
    fn wipe(&self, node: NodeId) -> Result<u64, PlatformError>;

    /// Exit status besides 0 with which a node may end on SIGTERM.
    fn shutdown_status(&self) -> i32 {
        0
    }

    /// Whether a node may end with this status after its disk has failed.
    fn gives_up_with(&self, status: i32) -> bool {
        status == 1
    }

    /// Records that this node is down because of a fault, so that its exit is no finding.
    fn excuse_end(&self, _node: NodeId) {}

    /// Whether the node answers clients.
    fn serves(&self, node: NodeId) -> bool;

    /// Whether there is a leader, and this node has all that the others had a moment ago.
    fn has_caught_up(&self, node: NodeId) -> bool {
        self.serves(node)
    }

    /// See [`systems::Admin::can_renumber`].
    fn can_renumber(&self) -> bool {
        false
    }

    /// See [`systems::Admin::renumber`].
    fn renumber(&self, _node: NodeId) {}

    /// See [`systems::Admin::state_files`].
    fn state_files(&self) -> &'static [&'static str] {
        &[]
    }

    /// Number of groups that admin commands reach; 0 if the system has no such commands.
    fn groups(&self) -> u32 {
        0
    }

    /// See [`systems::Admin::has_operator`].
    fn has_operator(&self, _operator: Operator) -> bool {
        true
    }

    /// See [`systems::Admin::added_groups`].
    fn added_groups(&self) -> Result<Vec<u32>, AdminError> {
        Ok(Vec::new())
    }

    /// Whether members can lose their vote and stay members.
    fn has_learners(&self) -> bool {
        true
    }

    /// Whether a new member is added before its process starts.
    fn adds_before_start(&self) -> bool {
        self.only_replaces_members()
    }

    /// See [`systems::Admin::only_replaces_members`].
    fn only_replaces_members(&self) -> bool {
        false
    }

    /// The members of a group, as its leader knows them. Groups are numbered from 0.
    fn members(&self, _group: u32) -> Result<Members, AdminError> {
        Err(no_admin("list the members"))
    }

    /// Runs an admin command once. Returns a description of its result.
    fn administer(&self, _group: u32, action: AdminAction) -> Result<String, AdminError> {
        Err(no_admin(action))
    }

    /// The disk of a node.
    ///
    /// # Errors
    /// Fails if the node has no disk that can fail.
    fn disk(&self, node: NodeId) -> Result<Arc<Disk>, String> {
        Err(format!("{node} has no disk that can fail"))
    }

    /// The clients of the run, if they can be paused; otherwise none.
    fn clients(&self) -> PausableClients {
        PausableClients::default()
    }

    /// The faults of [`Self::own_faults`] that break something.
    fn fault_commands(&self) -> &[FaultCommand] {
        &[]
    }

    /// Each `[[fault]]` of the adapter file.
    fn own_faults(&self) -> Vec<OwnFault> {
        self.fault_commands().iter().cloned().map(OwnFault::from).collect()
    }

    /// Runs an administrative command of the adapter file once. Returns a description of its result.
    fn run_command(&self, _name: &str, _target: NodeId) -> Result<String, String> {
        Err(NO_ADMIN.to_owned())
    }

    /// While excused, errors in this node's log are expected and count as no finding.
    fn excuse_errors(&self, _node: NodeId, _excused: bool) {}

    /// Begins to excuse the errors of a node whose files get damaged. The node may refuse them in any way.
    fn excuse_damage(&self, node: NodeId) {
        self.excuse_errors(node, true);
    }

    /// Notes that this node runs on after errors of its disk. Until its next start it may log errors
    /// and give up, and neither is a finding.
    fn outlived_disk_errors(&self, _node: NodeId) {}

    /// Notes that the disk of this node begins to fail with `errno`, which a panic may then quote.
    fn note_disk_error(&self, _node: NodeId, _errno: i32) {}

    /// Kills a node that has outlived errors of its disk, if one of its threads has given up with a
    /// panic that quotes the error. Returns whether it did; the caller must then restart the node.
    fn end_after_disk_panic(&self, _node: NodeId) -> bool {
        false
    }

    /// Starts a node again if it outlived errors of its disk, and has given up since.
    fn restart_if_given_up(&self, _node: NodeId) {}

    /// Whether some node is started again as soon as it ends.
    fn has_restart_policies(&self) -> bool {
        false
    }

    /// Starts such a node if it has ended.
    fn follow_restart_policy(&self, _node: NodeId) {}

    /// The running nodes that share a volume with this node, and so get its disk faults too.
    fn disk_sharers(&self, _node: NodeId) -> Vec<NodeId> {
        Vec::new()
    }

    /// Called when an event has triggered a fault, which may be before the first timed fault.
    fn note_strike(&self) {}

    /// Called before and after a fault acts, so that the exits and pauses of nodes are recorded in their order.
    fn note_states(&self) {}
}

fn no_admin(what: impl fmt::Display) -> AdminError {
    AdminError { what: what.to_string(), reason: NO_ADMIN.to_owned() }
}

/// Result of the probes after a fault was installed or healed.
pub enum Observation {
    /// The probes confirm it, with evidence and a sentence about it.
    Confirmed { evidence: serde_json::Value, summary: String },
    /// It was attempted, but the probes do not confirm it.
    Unconfirmed { reason: String, evidence: serde_json::Value },
    /// The heal must wait until other faults are healed, and be tried again.
    Deferred { reason: String, fault: Box<dyn ActiveFault> },
}

/// A fault that was put in force.
pub struct Installed {
    /// The active fault, to be healed later.
    pub(super) fault: Box<dyn ActiveFault>,
    /// The result of the probes after the injection.
    pub(super) observation: Observation,
    /// Whether a majority of the nodes stays connected and running, so that a working system serves
    /// clients.
    pub(super) quorum_left: bool,
}

impl Installed {
    pub(super) fn new(
        fault: impl ActiveFault + 'static,
        observation: Observation,
        quorum_left: bool,
    ) -> Self {
        Self { fault: Box::new(fault), observation, quorum_left }
    }
}

/// The reason why a fault was not attempted. Nothing was injected.
pub struct Skipped {
    pub(super) reason: String,
}

impl Skipped {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into() }
    }
}

impl<E: fmt::Display> From<E> for Skipped {
    fn from(error: E) -> Self {
        Self::new(error.to_string())
    }
}

/// Access to the cluster for one fault.
pub struct FaultContext<'a> {
    pub(super) platform: &'a Arc<dyn Platform>,
    /// The network, shared with the other faults.
    pub(super) network: &'a Arc<Network>,
    pub(super) control: &'a Arc<dyn NodeControl>,
    /// The nodes among which the fault chooses its targets.
    pub(super) nodes: &'a [NodeId],
    /// The nodes of the fault's service and of the other services. `None` if the system has only one service.
    pub(super) aim: Option<&'a FaultScope>,
    /// The nodes that the fault's step names, in ascending order; empty if the fault chooses them.
    pub(super) named: &'a [NodeId],
    /// The strength that the fault's step names.
    pub(super) amount: Option<Amount>,
    pub(super) holds: &'a Holds,
    /// The nodes that were damaged or missed a change of members, until they are seen to catch up.
    pub(super) behind: &'a Mutex<BTreeSet<NodeId>>,
    pub(super) plan: &'a [PlannedFault],
    pub(super) sequence: &'a Sequence,
    /// The index of this fault in the plan.
    pub(super) index: usize,
    /// The start of the run.
    pub(super) began: Instant,
}

impl FaultContext<'_> {
    /// The leader among the fault's nodes. If a service has no known leader, any of its nodes stands in.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let drawn =
            || self.nodes.get(self.plan.get(self.index)?.seed as usize % self.nodes.len()).copied();
        self.known_leader().or_else(|| self.aim.and_then(|_| drawn()))
    }

    /// Like `leader`, but without a stand-in, so that no description calls a stateless replica the leader.
    pub(super) fn known_leader(&self) -> Option<NodeId> {
        match self.aim {
            None => self.control.leader(),
            Some(_) => self.control.leader_among(self.nodes),
        }
    }

    /// The nodes that other faults hold now.
    pub(super) fn held_nodes(&self) -> BTreeSet<NodeId> {
        self.holds.by_others(self.index)
    }

    /// The node that the previous step has hit.
    pub(super) fn same_node(&self) -> Result<NodeId, String> {
        self.sequence
            .same_node(self.index)
            .ok_or_else(|| "the previous step hit no node".to_owned())
    }

    /// Notes that these nodes, which this fault holds, are going to be damaged.
    ///
    /// # Errors
    /// Fails if other copies are missing already, so that too few could remain.
    pub(super) fn begin_damage(&self, nodes: &[NodeId]) -> Result<(), String> {
        if self.others_in_force().any(Footprint::takes_copies) {
            return Err("another fault has damaged or removed a member".to_owned());
        }
        self.check_caught_up()?;
        self.lagging_nodes().extend(nodes);
        Ok(())
    }

    /// Fails while another fault damages a node, or a node is behind since an earlier fault.
    pub(super) fn check_caught_up(&self) -> Result<(), String> {
        if self.others_in_force().any(|other| other.damages) {
            return Err("another fault has damaged a node".to_owned());
        }
        let nodes = self.lagging_nodes().clone();
        for node in nodes {
            if !self.control.has_caught_up(node) {
                return Err(format!("{node} has not caught up since an earlier fault"));
            }
            // A fault that has begun meanwhile may have damaged it again.
            let mut behind = self.lagging_nodes();
            if !self.others_in_force().any(|other| other.damages) {
                behind.remove(&node);
            }
        }
        Ok(())
    }

    /// The footprints of the other faults that hold nodes.
    fn others_in_force(&self) -> impl Iterator<Item = Footprint> {
        let holders = self.holds.other_holders(self.index).into_iter();
        holders.filter_map(|index| Some(self.plan.get(index)?.fault.footprint(self.nodes.len())))
    }

    /// The nodes that must catch up before a fault may destroy another copy of the data.
    pub(super) fn lagging_nodes(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.behind.lock()
    }

    /// Fails if the system lacks these admin commands.
    pub(super) fn check_admin(&self, operator: Operator) -> Result<(), String> {
        if self.control.groups() == 0 {
            Err(NO_ADMIN.to_owned())
        } else if self.control.has_operator(operator) {
            Ok(())
        } else {
            Err("[operators] in the adapter file lacks the commands for this fault".to_owned())
        }
    }

    /// Nanoseconds since the run began. A fault that is a single signal or setting reads the time right after it,
    /// before it probes. A fault whose steps take time reads it before the first step.
    pub(super) fn now(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    /// Number of nodes that no fault holds if a fault takes `taken` more nodes.
    pub(super) fn nodes_left(&self, taken: usize) -> usize {
        let held = self.held_nodes().iter().filter(|node| self.nodes.contains(node)).count();
        self.nodes.len().saturating_sub(held + taken)
    }

    /// Whether a majority of the nodes is left if a fault takes `taken` more nodes.
    pub(super) fn leaves_quorum(&self, taken: usize) -> bool {
        self.nodes_left(taken) > self.nodes.len() / 2
    }

    /// Skips a fault that would leave no majority by taking `taken` more nodes.
    pub(super) fn check_quorum(&self, taken: usize) -> Result<(), Skipped> {
        if self.leaves_quorum(taken) {
            return Ok(());
        }
        let (left, all) = (self.nodes_left(taken), self.nodes.len());
        Err(Skipped::new(format!("only {left} of {all} nodes would be left without a fault")))
    }
}
