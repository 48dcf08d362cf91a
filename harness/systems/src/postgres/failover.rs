//! Automatic failover: promotes a standby when all standbys have lost their primary, and makes the
//! old primary a copy of the new one.
//!
//! The supervisor uses the links of the harness, which no fault cuts. An old primary that answers
//! is stopped before another one is promoted, so that two never acknowledge writes at the same
//! time. One that does not answer is stopped as soon as it does. Writes that the old primary
//! acknowledged but did not replicate are then lost, unless replication is synchronous.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use platform::NodeId;

use super::server_state::{Observer, ServerState};
use super::standbys::{conninfo, make_copy_of};

/// Interval between checks of all servers.
const INTERVAL: Duration = Duration::from_millis(250);
/// Time limit for the answer of a server.
const PATIENCE: Duration = Duration::from_millis(400);
/// Time for which all standbys must be without their primary before one is promoted.
const CUT_OFF_MAX: Duration = Duration::from_millis(1500);
/// Time limit of a promotion.
const PROMOTION_MAX: Duration = Duration::from_secs(10);

/// Stops a server at once, like a crash. The command runs in its data directory.
const STOP: &str = r#"COPY (SELECT 1) TO PROGRAM 'kill -QUIT "$(head -n 1 postmaster.pid)"'"#;
/// Does not wait; later checks show whether the promotion succeeded.
const PROMOTE: &str = "SELECT pg_promote(false)";

/// The current primary, and the addresses of all servers.
pub(super) struct Topology {
    primary: Mutex<NodeId>,
    members: Mutex<BTreeMap<NodeId, Member>>,
}

/// One server.
#[derive(Debug, Clone)]
pub(super) struct Member {
    /// Address at which the other servers reach it.
    pub(super) address: SocketAddr,
    /// See `standbys::origin_file`.
    pub(super) origin: PathBuf,
}

impl Topology {
    pub(super) fn new(primary: NodeId) -> Topology {
        Topology { primary: Mutex::new(primary), members: Mutex::default() }
    }

    pub(super) fn primary(&self) -> NodeId {
        *locked(&self.primary)
    }

    pub(super) fn add(&self, node: NodeId, member: Member) {
        locked(&self.members).insert(node, member);
    }

    pub(super) fn member(&self, node: NodeId) -> Option<Member> {
        locked(&self.members).get(&node).cloned()
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

/// Checks the servers and acts, until the future is dropped.
pub(super) async fn supervise(
    topology: Arc<Topology>,
    observer: Arc<Observer>,
    nodes: BTreeMap<NodeId, SocketAddr>,
) {
    let mut watch = Watch { nodes: nodes.len(), cut_off_since: None };
    let mut next = tokio::time::interval(INTERVAL);
    next.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let supervisor = Supervisor { topology, observer, nodes };
    loop {
        next.tick().await;
        let states = supervisor.states().await;
        let primary = supervisor.topology.primary();
        let upstream = supervisor.topology.member(primary).map(|it| conninfo(it.address));
        let Some(upstream) = upstream else { continue };
        for action in watch.decide(primary, &upstream, &states, Instant::now()) {
            if let Err(reason) = supervisor.perform(action, primary).await {
                tracing::warn!("{action:?}: {reason}");
            }
        }
    }
}

/// A step of the failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// Stop the primary, and make this standby the new one.
    FailOver(NodeId),
    /// Ask the new primary to take over.
    Promote,
    /// Point a standby to its primary.
    Follow(NodeId),
    /// Stop an old primary, which restarts as a copy of the new one.
    Demote(NodeId),
}

/// Observations so far.
struct Watch {
    nodes: usize,
    cut_off_since: Option<Instant>,
}

impl Watch {
    fn decide(
        &mut self,
        primary: NodeId,
        upstream: &str,
        states: &BTreeMap<NodeId, ServerState>,
        now: Instant,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        if states.get(&primary).is_some_and(|state| state.is_standby) {
            actions.push(Action::Promote);
        }
        let others = || states.iter().filter(move |&(&node, _)| node != primary);
        for (&node, state) in others() {
            if !state.is_standby {
                actions.push(Action::Demote(node));
            } else if state.upstream != upstream {
                actions.push(Action::Follow(node));
            }
        }
        // All standbys must answer, because any of them may be the most advanced one.
        let are_cut_off = actions.is_empty()
            && others().count() + 1 == self.nodes
            && others().all(|(_, state)| !state.is_receiving);
        if !are_cut_off {
            self.cut_off_since = None;
            return actions;
        }
        let since = *self.cut_off_since.get_or_insert(now);
        let furthest = others().max_by_key(|(_, state)| state.position);
        match furthest {
            Some((&node, _)) if now.duration_since(since) >= CUT_OFF_MAX => {
                self.cut_off_since = None;
                vec![Action::FailOver(node)]
            }
            _ => actions,
        }
    }
}

struct Supervisor {
    topology: Arc<Topology>,
    observer: Arc<Observer>,
    nodes: BTreeMap<NodeId, SocketAddr>,
}

impl Supervisor {
    async fn states(&self) -> BTreeMap<NodeId, ServerState> {
        let asked = self.nodes.iter().map(|(&node, &address)| async move {
            (node, self.observer.read_state(address, PATIENCE).await)
        });
        let states = join_all(asked).await;
        states.into_iter().filter_map(|(node, state)| Some((node, state?))).collect()
    }

    async fn perform(&self, action: Action, primary: NodeId) -> Result<(), String> {
        match action {
            Action::FailOver(node) => {
                tracing::info!("{node} takes over from {primary}");
                *locked(&self.topology.primary) = node;
                let stopped = self.demote(primary).await;
                self.promote(node).await?;
                stopped
            }
            Action::Promote => self.promote(primary).await,
            Action::Follow(node) => {
                let upstream = self.member(primary)?.address;
                let set = format!("ALTER SYSTEM SET primary_conninfo = '{}'", conninfo(upstream));
                self.command(node, &set).await?;
                self.command(node, "SELECT pg_reload_conf()").await
            }
            Action::Demote(node) => self.demote(node).await,
        }
    }

    async fn promote(&self, node: NodeId) -> Result<(), String> {
        self.command(node, PROMOTE).await?;
        let began = Instant::now();
        while began.elapsed() < PROMOTION_MAX {
            let state = self.observer.read_state(self.address(node)?, PATIENCE).await;
            if state.is_some_and(|state| !state.is_standby) {
                return Ok(());
            }
            tokio::time::sleep(INTERVAL).await;
        }
        Err(format!("no primary after {PROMOTION_MAX:?}"))
    }

    /// Later checks show whether the server has stopped, since the command's connection ends with
    /// it.
    async fn demote(&self, node: NodeId) -> Result<(), String> {
        let new = self.member(self.topology.primary())?.address;
        make_copy_of(&self.member(node)?.origin, new).map_err(|error| error.to_string())?;
        let _ = self.command(node, STOP).await;
        Ok(())
    }

    async fn command(&self, node: NodeId, command: &str) -> Result<(), String> {
        self.observer.command(self.address(node)?, command, PATIENCE).await
    }

    fn address(&self, node: NodeId) -> Result<SocketAddr, String> {
        self.nodes.get(&node).copied().ok_or_else(|| format!("{node} is not a node of the cluster"))
    }

    fn member(&self, node: NodeId) -> Result<Member, String> {
        self.topology.member(node).ok_or_else(|| format!("{node} was never started"))
    }
}

#[cfg(test)]
mod tests;
