//! A cluster without processes, for tests of faults: it carries out every call in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use platform::{
    Endpoint, Fabric, Link, NodeCommand, NodeId, Platform, PlatformError, ProbeResult,
    ProcessControl, ProcessState,
};
use systems::{AdminAction, AdminError, MemberChange, MemberRole, Members};

use super::plan::PlannedFault;
use super::{Injector, NodeControl};
use crate::pausable::PausableClients;

const ADDED_GROUP: u32 = 2;

/// Nodes that exist as states only. The first one leads at first.
#[derive(Default)]
pub(super) struct FakeCluster {
    states: Mutex<BTreeMap<NodeId, ProcessState>>,
    members: Mutex<Members>,
    /// The members of a second group with the number `ADDED_GROUP`, if it has any.
    pub(super) added_group: Mutex<Members>,
    next_pid: AtomicI32,
    /// Nodes that were wiped and have not joined since.
    pub(super) wiped: Mutex<BTreeSet<NodeId>>,
    /// Whether every admin command fails.
    pub(super) refuses: AtomicBool,
    /// Whether no node catches up.
    pub(super) lags: AtomicBool,
    /// Whether no node answers.
    pub(super) is_silent: AtomicBool,
    /// When a node was first told to end.
    pub(super) first_end: OnceLock<Instant>,
    /// Clients that a test may run; idle otherwise.
    clients: PausableClients,
    /// Whether each node reaches its peers at addresses of its own.
    has_proxies: bool,
}

impl FakeCluster {
    pub(super) fn new(nodes: u16) -> FakeCluster {
        let fake = FakeCluster::default();
        for node in (1..=nodes).map(NodeId) {
            fake.run(node);
            let role = if node == NodeId(1) { MemberRole::Leader } else { MemberRole::Voter };
            fake.members().insert(node, role);
        }
        fake
    }

    /// A cluster in which each node reaches its peers at addresses of its own.
    pub(super) fn with_proxies(nodes: u16) -> FakeCluster {
        FakeCluster { has_proxies: true, ..FakeCluster::new(nodes) }
    }

    /// A cluster with these clients.
    pub(super) fn with_clients(nodes: u16, clients: PausableClients) -> FakeCluster {
        FakeCluster { clients, ..FakeCluster::new(nodes) }
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.states().keys().copied().collect()
    }

    pub(super) fn members(&self) -> MutexGuard<'_, Members> {
        self.members.lock()
    }

    fn members_of(&self, group: u32) -> MutexGuard<'_, Members> {
        if group == ADDED_GROUP { self.added_group.lock() } else { self.members() }
    }

    pub(super) fn all_run(&self) -> bool {
        self.states().values().all(|state| matches!(state, ProcessState::Running { .. }))
    }

    /// An injector for this plan.
    pub(super) fn injector(self: &Arc<Self>, plan: Vec<PlannedFault>) -> Injector {
        Injector::new(self.clone(), self.clone(), self.nodes(), plan, Instant::now())
    }

    fn states(&self) -> MutexGuard<'_, BTreeMap<NodeId, ProcessState>> {
        self.states.lock()
    }

    fn run(&self, node: NodeId) -> ProcessState {
        // Above every real process id.
        let pid = i32::MAX - self.next_pid.fetch_add(1, Ordering::Relaxed);
        self.set(node, ProcessState::Running { pid })
    }

    fn set(&self, node: NodeId, state: ProcessState) -> ProcessState {
        self.states().insert(node, state);
        state
    }

    fn end(&self, node: NodeId, status: i32) -> Result<ProcessState, PlatformError> {
        self.first_end.get_or_init(Instant::now);
        Ok(self.set(node, ProcessState::Gone { status: Some(status) }))
    }
}

impl ProcessControl for FakeCluster {
    fn start(&self, node: NodeId, _: &NodeCommand) -> Result<ProcessState, PlatformError> {
        Ok(self.run(node))
    }

    fn kill(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.end(node, 137)
    }

    fn pause(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        Ok(match self.state(node) {
            ProcessState::Running { pid } => self.set(node, ProcessState::Stopped { pid }),
            state => state,
        })
    }

    fn resume(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        Ok(match self.state(node) {
            ProcessState::Stopped { pid } => self.set(node, ProcessState::Running { pid }),
            state => state,
        })
    }

    fn terminate(&self, node: NodeId, _: Duration) -> Result<ProcessState, PlatformError> {
        self.end(node, 0)
    }

    fn state(&self, node: NodeId) -> ProcessState {
        self.states()[&node]
    }
}

impl NodeControl for FakeCluster {
    fn leader(&self) -> Option<NodeId> {
        let members = self.members();
        members.iter().find(|(_, role)| **role == MemberRole::Leader).map(|(node, _)| *node)
    }

    fn restart(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        Ok(self.run(node))
    }

    fn restart_joining(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.wiped.lock().remove(&node);
        Ok(self.run(node))
    }

    fn wipe(&self, node: NodeId) -> Result<u64, PlatformError> {
        assert!(matches!(self.state(node), ProcessState::Gone { .. }), "{node} uses its data");
        self.wiped.lock().insert(node);
        Ok(4_096)
    }

    fn serves(&self, node: NodeId) -> bool {
        matches!(self.state(node), ProcessState::Running { .. })
            && !self.is_silent.load(Ordering::Relaxed)
    }

    fn has_caught_up(&self, node: NodeId) -> bool {
        self.serves(node) && !self.lags.load(Ordering::Relaxed)
    }

    fn can_renumber(&self) -> bool {
        true
    }

    fn clients(&self) -> PausableClients {
        self.clients.clone()
    }

    fn groups(&self) -> u32 {
        1
    }

    fn added_groups(&self) -> Result<Vec<u32>, AdminError> {
        Ok(if self.members_of(ADDED_GROUP).is_empty() { Vec::new() } else { vec![ADDED_GROUP] })
    }

    fn members(&self, group: u32) -> Result<Members, AdminError> {
        Ok(self.members_of(group).clone())
    }

    fn administer(&self, group: u32, action: AdminAction) -> Result<String, AdminError> {
        if self.refuses.load(Ordering::Relaxed) {
            let (what, reason) = (action.to_string(), "no node leads".to_owned());
            return Err(AdminError { what, reason });
        }
        let mut members = self.members_of(group);
        match action {
            AdminAction::ChangeMembers(change) => {
                match change {
                    MemberChange::Demote { node } => members.insert(node, MemberRole::Learner),
                    MemberChange::Promote { node } | MemberChange::Add { node, .. } => {
                        assert!(!self.wiped.lock().contains(&node), "{node} is empty");
                        members.insert(node, MemberRole::Voter)
                    }
                    MemberChange::Remove { node } => members.remove(&node),
                };
                if !members.values().any(|role| *role == MemberRole::Leader)
                    && let Some(role) = members.values_mut().find(|role| role.is_voter())
                {
                    *role = MemberRole::Leader;
                }
            }
            AdminAction::Transfer { to: Some(to) } if members.contains_key(&to) => {
                for (node, role) in members.iter_mut().filter(|(_, role)| role.is_voter()) {
                    *role = if *node == to { MemberRole::Leader } else { MemberRole::Voter };
                }
            }
            AdminAction::Transfer { .. } | AdminAction::Snapshot { .. } => {}
        }
        Ok(action.to_string())
    }
}

impl Platform for FakeCluster {
    fn name(&self) -> &'static str {
        "fake"
    }

    fn notes(&self) -> Vec<String> {
        Vec::new()
    }

    fn listen_address(&self, node: NodeId) -> SocketAddr {
        self.address(Endpoint::Client, node)
    }

    fn address(&self, from: Endpoint, to: NodeId) -> SocketAddr {
        let port = match from {
            Endpoint::Node(from) if self.has_proxies => 100 * from.0 + to.0,
            Endpoint::Node(_) | Endpoint::Client => to.0,
        };
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn process(&self) -> &dyn ProcessControl {
        self
    }

    fn fabric(&self) -> &dyn Fabric {
        self
    }
}

impl Fabric for FakeCluster {
    fn name(&self) -> &'static str {
        "fake"
    }

    fn cut(&self, _: &BTreeSet<Link>) -> Result<(), PlatformError> {
        Ok(())
    }

    fn probe(&self, _: &[Link], _: Duration) -> Result<Vec<ProbeResult>, PlatformError> {
        Ok(Vec::new())
    }

    fn dropped(&self) -> Option<u64> {
        None
    }
}
