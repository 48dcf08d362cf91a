//! The services of a cluster: the order of their first start, their health, and their planned ends.

use std::sync::Arc;
use std::time::Instant;

use futures_util::future::{join_all, try_join_all};
use platform::{NodeId, ProcessState, output};
use systems::service::{Condition, Service};
use tokio::sync::watch;
use tokio::time::{Duration, sleep, timeout};

use super::{Cluster, ClusterError};
use crate::run::logs::crashes::final_lines;
use crate::run::process::overtime;

/// Pause between two health checks of a starting node, and between two polls for nodes that have exited.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Lines of its log that explain the end of a node.
const TAIL_LINES: usize = 10;
/// The time for which an awaited node may keep ending at the start.
const CRASH_LOOP_MAX: Duration = Duration::from_secs(15);
/// The interval between two messages about a slow start. Below: the file in a run with the latest message.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(10);
pub const WAITING: &str = "waiting.txt";
const SETUP_HINT: &str = "if no program is meant to report it, set `tests.reports-setup = false`";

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
    pub fn client_facing_nodes(&self) -> &[NodeId] {
        &self.served
    }

    pub fn service_of(&self, node: NodeId) -> &Service {
        let own = self.services.iter().find(|service| service.nodes.contains(&node));
        own.unwrap_or(&self.services[0])
    }

    /// Whether a node has ended because its work is done.
    pub fn has_finished(&self, node: NodeId) -> bool {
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
            // A worker between two starts.
            ProcessState::Gone { status: Some(0) }
                if !service.has_health_check && self.restarts_after(node, 0) =>
            {
                Ok(())
            }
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
        // At a second start, the earlier end of a node that still waits is no failure of this start.
        self.started.lock().clear();
        let stages =
            Vec::from_iter(self.services.iter().map(|_| watch::Sender::new(Stage::Waiting)));
        let all = self
            .services
            .iter()
            .zip(&stages)
            .map(|(service, own)| self.start_service(service, own, &stages));
        self.watch_start(try_join_all(all)).await.map(drop)
    }

    /// Waits for the report that the set-up is complete, if the system makes one.
    pub(super) async fn await_setup(&self) -> Result<(), ClusterError> {
        let Some(limit) = self.system.awaited_setup() else { return Ok(()) };
        let reported = async {
            while self.system.awaited_setup().is_some() {
                sleep(CHECK_INTERVAL / 2).await;
            }
            Ok(())
        };
        let detail = format!(
            "no program has reported `antithesis_setup`\nhint: {SETUP_HINT}, or give it a longer `tests.setup-timeout`"
        );
        let late = ClusterError::NotReady { limit, detail, logs: self.root.display().to_string() };
        overtime::timeout(limit, self.watch_start(reported)).await.unwrap_or(Err(late))
    }

    /// Handles the nodes that end during a part of the start, and says what a slow start waits for.
    async fn watch_start<T>(
        &self,
        part: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<T, ClusterError> {
        let file = self.root.with_file_name(WAITING);
        let mut shown = String::new();
        let watch = async {
            let mut report_due = Instant::now() + REPORT_INTERVAL;
            let mut alone_since = Instant::now();
            loop {
                sleep(CHECK_INTERVAL / 2).await;
                // A node may rightly fail until a service that it needs is there.
                if self.starting.lock().keys().any(|node| self.failing_since(*node).is_none()) {
                    alone_since = Instant::now();
                }
                self.refuse_crash_loops(alone_since)?;
                self.handle_early_ends()?;
                if Instant::now() >= report_due {
                    report_due += REPORT_INTERVAL;
                    let line = output::one_line(&self.awaited());
                    if line != shown {
                        output::note(&line);
                        // Only the progress output of other processes needs it.
                        let _ = std::fs::write(&file, &line);
                        shown = line;
                    }
                }
            }
        };
        let result = tokio::select! {
            biased;
            result = part => result,
            error = watch => error,
        };
        if !shown.is_empty() {
            let _ = std::fs::remove_file(file);
        }
        result
    }

    /// A sentence about the things that the start waits for.
    fn awaited(&self) -> String {
        let starting = self.starting.lock().clone();
        let of_node = |node: &NodeId| {
            let failing = self
                .failing_since(*node)
                .map(|_| format!("it keeps exiting: {}", final_lines(&self.log(*node), 1)));
            let reason = failing.or_else(|| starting.get(node).cloned())?;
            Some(format!("{node} of {} ({reason})", self.service_of(*node).name))
        };
        let mut parts = Vec::from_iter(self.nodes.iter().filter_map(of_node));
        if let Some(limit) = self.system.awaited_setup().filter(|_| starting.is_empty()) {
            parts.push(format!(
                "a program to report `antithesis_setup`, up to {limit:?} ({SETUP_HINT})"
            ));
        }
        let started = self.started.lock().clone();
        let ended = started
            .into_iter()
            .filter(|node| !self.service_of(*node).is_job && self.has_finished(*node));
        let ended = ended.map(|node| {
            format!("; {node} of {} has ended with status 0", self.service_of(node).name)
        });
        format!("waiting for {}{}", parts.join(", and for "), String::from_iter(ended))
    }

    /// Fails if a node keeps ending, although no other service has been starting since this time.
    fn refuse_crash_loops(&self, alone_since: Instant) -> Result<(), ClusterError> {
        for &node in &self.nodes {
            let Some(since) = self.failing_since(node) else { continue };
            // A node that nothing waits for may itself wait for the set-up.
            let is_awaited = self.starting.lock().contains_key(&node);
            let limit =
                if is_awaited { CRASH_LOOP_MAX } else { self.service_of(node).start_timeout };
            if since.max(alone_since).elapsed() >= limit
                && let ProcessState::Gone { status: Some(status @ 1..) } =
                    self.platform.process().state(node)
            {
                let hint = format!(
                    "it has kept exiting for {limit:?}; if it needs another service, let it wait \
                     for that service's health check"
                );
                return Err(self.death(node, status, Some(hint)));
            }
        }
        Ok(())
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
            if service.waits_for_first && service.nodes.len() > 1 && node == service.nodes[0] {
                self.await_first_node(node).await?;
            }
            self.starting.lock().insert(node, "`post-start` has not ended".to_owned());
        }
        let hooks = Vec::from_iter(
            service
                .nodes
                .iter()
                .filter_map(|&node| self.system.post_start(node, self.address(node))),
        );
        if !hooks.is_empty() {
            self.end_faults_of_first_start().await?;
            let done = timeout(service.start_timeout, try_join_all(hooks)).await;
            let done = done.unwrap_or_else(|_| Err("`post-start` has not ended".to_owned()));
            done.map_err(|reason| self.not_ready(service, &reason))?;
        }
        own.send_replace(Stage::Started);
        if service.is_job || service.has_health_check {
            try_join_all(service.nodes.iter().map(|&node| self.await_completion(service, node)))
                .await?;
        }
        self.starting.lock().retain(|node, _| !service.nodes.contains(node));
        own.send_replace(Stage::Complete);
        Ok(())
    }

    async fn await_first_node(&self, node: NodeId) -> Result<(), ClusterError> {
        self.starting
            .lock()
            .insert(node, "the other nodes start once this node is the leader".to_owned());
        let ready = async {
            while !self.system.is_first_node_ready(&self.addresses()).await {
                sleep(super::POLL_INTERVAL).await;
            }
        };
        let limit = self.system.start_limit();
        overtime::timeout(limit, ready).await.map_err(|_| {
            let reason = self.system.status_failure().map(|reason| format!(" ({reason})"));
            let detail = format!(
                "{node} did not become the leader{}, so the other nodes were not started\n\
                 hint: leave out `node.wait-for-first` if {node} needs the other nodes to lead, \
                 or raise `node.start-timeout`",
                reason.unwrap_or_default()
            );
            ClusterError::NotReady { limit, detail, logs: self.root.display().to_string() }
        })
    }

    async fn await_completion(&self, service: &Service, node: NodeId) -> Result<(), ClusterError> {
        let mut reason =
            if service.is_job { "its job has not ended" } else { "its health check has not ended" }
                .to_owned();
        let complete = async {
            loop {
                self.starting.lock().insert(node, reason.clone());
                sleep(CHECK_INTERVAL / 2).await;
                match self.check_health(node).await {
                    Ok(()) if !service.is_job || self.has_finished(node) => return,
                    Ok(()) => {}
                    Err(error) => reason = error,
                }
                sleep(CHECK_INTERVAL / 2).await;
            }
        };
        let completed = overtime::timeout(service.start_timeout, complete).await;
        self.starting.lock().remove(&node);
        completed.map_err(|_| {
            let lines = final_lines(&self.log(node), TAIL_LINES);
            let heading = if lines.is_empty() { "" } else { "; its log ends with:\n" };
            self.not_ready(service, &format!("{node}: {reason}{heading}{lines}"))
        })
    }

    fn not_ready(&self, service: &Service, reason: &str) -> ClusterError {
        // The end of a node is the better reason.
        self.handle_early_ends().err().unwrap_or_else(|| ClusterError::NotReady {
            limit: service.start_timeout,
            detail: format!("the service {}: {reason}\nhint: a slow start needs a longer `start-timeout` of the service", service.name),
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
            if self.follow_restart_policy(node)? || service.is_finished_by(status) {
                continue;
            }
            if !(self.had_fault_in_first_start() && self.has_expected_end(node)) {
                return Err(self.death(node, status, None));
            }
            self.start_node(node)?;
        }
        Ok(())
    }

    fn death(&self, node: NodeId, status: i32, hint: Option<String>) -> ClusterError {
        let log = self.log(node);
        let of_service = (self.services.len() > 1)
            .then(|| format!("{node} belongs to the service {}", self.service_of(node).name));
        let hints = of_service.into_iter().chain(hint).chain(self.system.start_hint(node));
        let tail = final_lines(&log, TAIL_LINES)
            + &String::from_iter(hints.map(|hint| format!("\nhint: {hint}")));
        ClusterError::NodeDied { node, status, tail, log: log.display().to_string() }
    }
}
