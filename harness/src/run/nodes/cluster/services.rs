//! The services of a cluster: the order of their first start, their health, and their planned ends.

use std::sync::Arc;

use futures_util::future::{join_all, try_join_all};
use platform::{NodeId, ProcessState};
use systems::service::{Condition, Service};
use tokio::sync::watch;
use tokio::time::{Duration, sleep, timeout};

use super::{Cluster, ClusterError};
use crate::run::logs::node_logs::tail;

/// Pause between two health checks of a starting node, and between two looks for nodes that have ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Lines of its log that explain the end of a node.
const TAIL_LINES: usize = 10;

/// How far the first start of a service has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Waiting,
    Started,
    /// Its nodes are healthy, or its job is done.
    Complete,
}

impl Cluster {
    /// Divides its nodes into these services. Must be called before the start.
    pub(crate) fn with_services(self, services: Vec<Service>) -> Cluster {
        for service in &services {
            for (&node, &signal) in
                service.nodes.iter().flat_map(|node| Some(node).zip(service.stop_signal.as_ref()))
            {
                self.platform.process().set_stop_signal(node, signal);
            }
        }
        let served = services.iter().filter(|service| service.is_served);
        let served = served.flat_map(|service| service.nodes.iter().copied()).collect();
        Cluster { services: Arc::from(services), served, ..self }
    }

    /// The nodes that clients talk to, in ascending order.
    pub fn served(&self) -> &[NodeId] {
        &self.served
    }

    pub(crate) fn service_of(&self, node: NodeId) -> &Service {
        let own = self.services.iter().find(|service| service.nodes.contains(&node));
        own.unwrap_or(&self.services[0])
    }

    /// Whether a node has ended because its work is done.
    pub(crate) fn has_finished(&self, node: NodeId) -> bool {
        let service = self.service_of(node);
        service.is_finished_by(0)
            && self.platform.process().state(node) == ProcessState::Gone { status: Some(0) }
    }

    /// Whether a node runs and passes its health check, as far as no client can tell. The error is the
    /// reason why not.
    pub(crate) async fn check_health(&self, node: NodeId) -> Result<(), String> {
        let service = self.service_of(node);
        let has_other_services = self.services.len() > 1;
        if self.has_finished(node) || !has_other_services && !service.has_health_check {
            return Ok(());
        }
        match self.platform.process().state(node) {
            ProcessState::Gone { status } => {
                Err(format!("it has ended with status {}", status.unwrap_or(-1)))
            }
            _ if service.has_health_check => {
                self.system.check_health(node, self.address(node)).await
            }
            _ => Ok(()),
        }
    }

    /// Those of these nodes that say by a command of their service that they lead.
    pub(super) async fn leaders_by_command(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let asked = nodes.iter().map(|&node| async move {
            self.system.says_it_leads(node, self.address(node)).await.then_some(node)
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Starts each service once those that it waits for are far enough, and waits until all are complete.
    pub(super) async fn start_services(&self) -> Result<(), ClusterError> {
        let stages =
            Vec::from_iter(self.services.iter().map(|_| watch::Sender::new(Stage::Waiting)));
        let all = self
            .services
            .iter()
            .zip(&stages)
            .map(|(service, own)| self.start_service(service, own, &stages));
        let watch_ends = async {
            loop {
                sleep(CHECK_INTERVAL).await;
                if let Err(error) = self.handle_early_ends() {
                    return error;
                }
            }
        };
        tokio::select! {
            biased;
            started = try_join_all(all) => started.map(drop),
            error = watch_ends => Err(error),
        }
    }

    async fn start_service(
        &self,
        service: &Service,
        own: &watch::Sender<Stage>,
        stages: &[watch::Sender<Stage>],
    ) -> Result<(), ClusterError> {
        for (other, stage) in self.services.iter().zip(stages) {
            let Some(condition) = service.after.get(&other.name) else { continue };
            let needed =
                if *condition == Condition::Started { Stage::Started } else { Stage::Complete };
            // The sender outlives this function.
            let _ = stage.subscribe().wait_for(|stage| *stage >= needed).await;
        }
        for &node in &service.nodes {
            self.start_node(node)?;
            self.started.lock().insert(node);
        }
        let hooks = Vec::from_iter(
            service
                .nodes
                .iter()
                .filter_map(|&node| self.system.post_start(node, self.address(node))),
        );
        if !hooks.is_empty() {
            let done = timeout(service.start_timeout, try_join_all(hooks)).await;
            let done = done.unwrap_or_else(|_| Err("`post-start` has not ended".to_owned()));
            done.map_err(|reason| self.not_ready(service, &reason))?;
        }
        own.send_replace(Stage::Started);
        if service.is_job || service.has_health_check {
            try_join_all(service.nodes.iter().map(|&node| self.await_completion(service, node)))
                .await?;
        }
        own.send_replace(Stage::Complete);
        Ok(())
    }

    async fn await_completion(&self, service: &Service, node: NodeId) -> Result<(), ClusterError> {
        let mut reason =
            if service.is_job { "its job has not ended" } else { "its health check has not ended" }
                .to_owned();
        let complete = async {
            loop {
                sleep(CHECK_INTERVAL / 2).await;
                match self.check_health(node).await {
                    Ok(()) if !service.is_job || self.has_finished(node) => return,
                    Ok(()) => {}
                    Err(error) => reason = error,
                }
                sleep(CHECK_INTERVAL / 2).await;
            }
        };
        let completed = timeout(service.start_timeout, complete).await;
        completed.map_err(|_| self.not_ready(service, &format!("{node}: {reason}")))
    }

    fn not_ready(&self, service: &Service, reason: &str) -> ClusterError {
        // The end of a node is the better reason.
        self.handle_early_ends().err().unwrap_or_else(|| ClusterError::NotReady {
            limit: service.start_timeout,
            detail: format!("the service {}: {reason}", service.name),
            logs: self.root.display().to_string(),
        })
    }

    /// Fails if a node has ended during the start of the cluster, unless its service allows that.
    pub(super) fn handle_early_ends(&self) -> Result<(), ClusterError> {
        let started = self.started.lock().clone();
        for node in started {
            let service = self.service_of(node);
            let status = match self.platform.process().state(node) {
                ProcessState::Gone { status } => status.unwrap_or(-1),
                _ => continue,
            };
            if service.restarts_after(status) && !service.is_finished_by(status) {
                self.start_node(node)?;
            } else if !service.is_finished_by(status) {
                let log = self.log(node);
                let of_service = (self.services.len() > 1)
                    .then(|| format!("{node} is of the service {}", service.name));
                let hints = of_service.into_iter().chain(self.system.start_hint(node));
                let tail = tail(&log, TAIL_LINES)
                    + &hints.map(|hint| format!("\nhint: {hint}")).collect::<String>();
                return Err(ClusterError::NodeDied {
                    node,
                    status,
                    tail,
                    log: log.display().to_string(),
                });
            }
        }
        Ok(())
    }
}
