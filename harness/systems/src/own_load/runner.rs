//! Runs test commands as the operations of clients.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use images::LiveCommand;
use parking_lot::Mutex;
use platform::{NodeId, output};
use rand::SeedableRng;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use workloads::generator::Invocation;
use workloads::history::Value;
use workloads::workload::Interface;

use super::reports::Reports;
use super::templates::{FOLDER, Kind, OwnLoad};
use super::{ASSERT, COMMAND_TIMEOUT, FIRST};
use crate::described::assertions;
use crate::described::live::{self, NoStatus};
use crate::{Adapter, BoxFuture, Client, Completion, NodeStatus, Nodes, System, SystemOptions};

/// Time for the report that the set-up is complete, unless the description has one.
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two looks at the files of the SDKs.
const POLL: Duration = Duration::from_millis(250);
/// Time in which a command may still end by itself after the load, and in which an assertion must be
/// evaluated then.
const GRACE: Duration = Duration::from_secs(10);

/// The clients of a system that brings its own load.
pub(crate) struct TestCommands(Arc<Shared>);

struct Shared {
    load: Arc<OwnLoad>,
    workload: &'static str,
    seed: u64,
    /// The time for which it waits for the report of the set-up; none if there is no report.
    setup_timeout: Option<Duration>,
    assertions: Option<PathBuf>,
    reports: Mutex<Reports>,
    /// The result of `first_`.
    first: Mutex<Option<Completion>>,
    has_load_ended: watch::Sender<bool>,
    /// Number of commands so far.
    started: AtomicU64,
}

impl TestCommands {
    pub(crate) fn new(
        load: Arc<OwnLoad>,
        adapter: &Adapter,
        options: &SystemOptions,
    ) -> TestCommands {
        let reports_setup = adapter.tests.reports_setup.unwrap_or(load.has_commands());
        TestCommands(Arc::new(Shared {
            load,
            workload: options.workload,
            seed: options.seed,
            setup_timeout: reports_setup
                .then(|| adapter.tests.setup_timeout.unwrap_or(SETUP_TIMEOUT)),
            assertions: assertions::folder(adapter, options),
            reports: Mutex::default(),
            first: Mutex::default(),
            has_load_ended: watch::Sender::new(false),
            started: AtomicU64::new(0),
        }))
    }
}

impl Shared {
    /// Reads the new reports, and looks at all so far.
    fn with_reports<T>(&self, look: impl FnOnce(&mut Reports) -> T) -> T {
        let mut reports = self.reports.lock();
        self.assertions.iter().for_each(|folder| reports.update(folder));
        look(&mut reports)
    }

    async fn await_setup(&self, limit: Duration) {
        let reported = async {
            while !self.with_reports(|reports| reports.is_set_up) {
                sleep(POLL).await;
            }
        };
        if timeout(limit, reported).await.is_err() {
            output::note(&format!(
                "warning: no program reported `antithesis_setup` within {limit:?}, so the load begins without it\n\
                 hint: `reports-setup = false` or a longer `setup-timeout` in [tests]; see docs/reference/compose.md"
            ));
        }
    }

    async fn await_evaluation(&self) -> Completion {
        loop {
            sleep(POLL).await;
            match self.with_reports(|reports| std::mem::take(&mut reports.evaluations)) {
                0 => {}
                count => return Completion::ok(Value::from(count)),
            }
        }
    }

    async fn run(&self, node: NodeId, invocation: &Invocation) -> Completion {
        let mut command = LiveCommand::new(vec![format!(
            "{FOLDER}/{}",
            invocation.value.as_str().unwrap_or_default()
        )]);
        if let Some(folder) = &self.assertions {
            let number = self.started.fetch_add(1, Ordering::Relaxed) + 1;
            match assertions::environment(
                folder,
                &node.to_string(),
                format_args!("command-{number}"),
            ) {
                Ok(environment) => command.environment = environment,
                Err(error) => {
                    return Completion::fail(
                        invocation,
                        format!("prepare its assertions: {error}"),
                    );
                }
            }
        }
        match live::run(node, &command).await.map(live::success) {
            Ok(Ok(_)) => Completion::ok(invocation.value.clone()),
            Ok(Err(reason)) => Completion::fail(invocation, reason),
            Err(reason @ NoStatus::NotRunning) => Completion::fail(invocation, reason),
            Err(reason @ NoStatus::NodeEnded) => Completion::info(invocation, reason),
        }
    }

    /// Runs a command that no fault and no other command accompanies.
    async fn run_alone(&self, node: NodeId, invocation: &Invocation) -> Completion {
        live::await_agent(node).await;
        let ended = timeout(COMMAND_TIMEOUT, self.run(node, invocation)).await;
        ended.unwrap_or_else(|_| {
            Completion::info(invocation, format!("it did not end within {COMMAND_TIMEOUT:?}"))
        })
    }

    async fn apply(&self, node: NodeId, invocation: &Invocation) -> Completion {
        let mut has_ended = self.has_load_ended.subscribe();
        let is_last = *has_ended.borrow();
        let mut end = async |more: Duration| {
            // The sender lives as long as this function runs.
            let _ = has_ended.wait_for(|has_ended| *has_ended).await;
            sleep(more).await;
        };

        match invocation.f {
            FIRST => self
                .first
                .lock()
                .clone()
                .unwrap_or_else(|| Completion::fail(invocation, "it has not run")),
            ASSERT => tokio::select! {
                biased;
                evaluated = self.await_evaluation() => evaluated,
                () = end(if is_last { GRACE } else { POLL }) => Completion::fail(invocation, "no assertion was evaluated"),
            },
            _ if is_last => self.run_alone(node, invocation).await,
            _ => tokio::select! {
                biased;
                ended = self.run(node, invocation) => ended,
                () = end(GRACE) => Completion::info(invocation, "it was killed at the end of the load"),
            },
        }
    }
}

impl Nodes for TestCommands {
    fn name(&self) -> &'static str {
        crate::command::ENTRY.name
    }

    /// Only its health check says whether a node works, and no node is known to lead.
    fn status(&self, _: SocketAddr, _: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async {
            Some(NodeStatus { role: "service".to_owned(), ..NodeStatus::leading(true, 0) })
        })
    }
}

impl System for TestCommands {
    fn before_load(&self) -> BoxFuture<'_, ()> {
        let shared = &self.0;
        Box::pin(async move {
            if let Some(limit) = shared.setup_timeout {
                shared.await_setup(limit).await;
            }
            let all = shared
                .load
                .commands(shared.workload)
                .iter()
                .filter(|command| command.kind == Kind::First);
            let chosen = all.choose(&mut ChaCha8Rng::seed_from_u64(shared.seed));
            if let Some(command) = chosen {
                let invocation =
                    Invocation { f: FIRST, key: None, value: command.name.clone().into() };
                let completion = shared.run_alone(command.node, &invocation).await;
                *shared.first.lock() = Some(completion);
            }
            shared.with_reports(|reports| reports.evaluations = 0);
        })
    }

    fn end_load(&self) {
        self.0.has_load_ended.send_replace(true);
    }

    fn client(&self, node: NodeId, _: SocketAddr, _: Interface) -> Box<dyn Client> {
        Box::new(CommandClient { shared: self.0.clone(), node })
    }

    fn serves(&self, _: NodeId, _: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }
}

struct CommandClient {
    shared: Arc<Shared>,
    node: NodeId,
}

impl Client for CommandClient {
    /// A command has no timeout but the end of the load.
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        _: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(self.shared.apply(self.node, invocation))
    }
}
