//! Records which node leads, by asking all nodes for their status at regular intervals.
//!
//! Each line of `roles.jsonl` is one sample of all nodes, without those that did not answer. A
//! sample has what the nodes believe, which need not be true: two nodes may believe that they lead,
//! in different terms.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::NodeId;
use report::results::{NodeRole, RoleSample};
use systems::NodeStatus;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tracer::requests::Request;

use crate::run::load::recorder::Recorder;
use crate::run::nodes::cluster::Cluster;

/// Interval between two samples.
pub const INTERVAL: Duration = Duration::from_millis(250);
const INTERVAL_MIN: Duration = Duration::from_millis(10);
/// Maximum number of samples in a run: enough for seven hours, about 30 MB.
const LOOKS_MAX: usize = 100_000;

/// A running recorder of roles.
pub struct RoleWatch {
    stop: oneshot::Sender<()>,
    task: JoinHandle<io::Result<Vec<RoleSample>>>,
}

impl RoleWatch {
    /// Starts to record samples to `path`. Times count from `began`. With `leaders`, a simulation
    /// hears of each new leader.
    pub(crate) fn start_recording(
        cluster: Arc<Cluster>,
        path: &Path,
        began: Instant,
        leaders: Option<ReportedLeaders>,
        interval: Option<Duration>,
    ) -> io::Result<RoleWatch> {
        let recorder = Recorder::create(path)?;
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(watch(cluster, recorder, began, leaders, interval, stopped));
        Ok(RoleWatch { stop, task })
    }

    /// Stops, and returns all samples, which are also in the file.
    pub async fn stop(self) -> io::Result<Vec<RoleSample>> {
        // Fails only if the recorder has already stopped by itself.
        let _ = self.stop.send(());
        self.task.await.unwrap_or_else(|error| Err(io::Error::other(error)))
    }
}

/// The nodes that a simulation takes for the leaders.
pub(crate) struct ReportedLeaders(Vec<u16>);

impl ReportedLeaders {
    /// Tells the simulation which nodes lead now.
    pub(in crate::run) async fn tell(cluster: &Cluster) -> ReportedLeaders {
        let mut told = ReportedLeaders(Vec::new());
        told.update(cluster, &cluster.statuses().await);
        told
    }

    /// Tells the simulation about changed leaders. In a system without leaders all nodes lead in the same term.
    fn update(&mut self, cluster: &Cluster, statuses: &BTreeMap<NodeId, NodeStatus>) {
        let leading = || statuses.iter().filter(|(_, status)| status.leads);
        let term = leading().map(|(_, status)| status.term).max();
        let newest = leading().filter(|(_, status)| Some(status.term) == term);
        let leaders: Vec<u16> = newest.map(|(node, _)| node.0).collect();
        if !leaders.is_empty() && leaders != self.0 {
            cluster.tell_world(&Request::Leaders(leaders.clone()));
            self.0 = leaders;
        }
    }
}

async fn watch(
    cluster: Arc<Cluster>,
    mut recorder: Recorder,
    began: Instant,
    mut leaders: Option<ReportedLeaders>,
    interval: Option<Duration>,
    mut stopped: oneshot::Receiver<()>,
) -> io::Result<Vec<RoleSample>> {
    let mut samples = Vec::new();
    let mut latest = BTreeMap::new();
    let mut rounds = cluster.status_rounds();
    let mut next = tokio::time::interval(interval.unwrap_or(INTERVAL).max(INTERVAL_MIN));
    next.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    while samples.len() < LOOKS_MAX {
        tokio::select! {
            _ = &mut stopped => return Ok(samples),
            _ = next.tick() => {}
        }
        let time = began.elapsed().as_nanos() as u64;
        let statuses = match interval {
            Some(_) => rounds.next(next.period() / 4).await,
            None => cluster.statuses().await,
        };
        if let Some(leaders) = &mut leaders {
            leaders.update(&cluster, &statuses);
        }
        let sample = sample(time, statuses);
        for (&node, NodeRole { role, .. }) in &sample.nodes {
            if latest.insert(node, role.clone()).is_some_and(|before| before != *role) {
                cluster.tell_world(&Request::Role(node.0, role.clone()));
            }
        }
        recorder.append(&sample)?;
        samples.push(sample);
    }
    tracing::warn!("roles are no longer recorded after {LOOKS_MAX} samples");
    Ok(samples)
}

pub fn sample(time: u64, statuses: BTreeMap<NodeId, NodeStatus>) -> RoleSample {
    let role = |NodeStatus { role, term, committed, .. }| NodeRole { role, term, committed };
    RoleSample { time, nodes: statuses.into_iter().map(|(node, it)| (node, role(it))).collect() }
}
