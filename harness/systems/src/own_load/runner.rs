//! Runs test commands as the operations of clients.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use images::LiveCommand;
use parking_lot::Mutex;
use platform::NodeId;
use rand::SeedableRng;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use record::commands::{self, CommandRecord};
use tokio::sync::watch;
use tokio::time::sleep;
use workloads::generator::Invocation;
use workloads::history::Value;
use workloads::workload::Interface;

use super::reports::Reports;
use super::templates::{FOLDER, Kind, OwnLoad};
use super::{ASSERT, FIRST, composer};
use crate::adapted::channels::{Channels, CommandChannel};
use crate::adapted::live::{self, NoStatus};
use crate::service::Traffic;
use crate::{Adapter, BoxFuture, Client, Completion, NodeStatus, Nodes, System, SystemOptions};

/// The interval at which the files of the SDKs are polled.
const POLL: Duration = Duration::from_millis(250);
/// Maximum number of channels that are kept for processes that commands have left behind. Each has a thread.
const KEPT_CHANNELS_MAX: usize = 16;
/// Time after the load in which an assertion must be evaluated, or a program with assertions must work.
const GRACE: Duration = Duration::from_secs(10);
const NO_EVALUATION: &str = "no assertion was evaluated";

/// The clients of a system that brings its own load.
pub(crate) struct TestCommands(Arc<Shared>);

struct Shared {
    load: Arc<OwnLoad>,
    workload: &'static str,
    seed: u64,
    nodes: Vec<NodeId>,
    /// The timeout for the report that the set-up is complete. `None` if there is no such report.
    setup_timeout: Option<Duration>,
    command_timeout: Duration,
    /// The folder of the run.
    folder: Option<PathBuf>,
    channels: Option<Arc<Channels>>,
    reports: Mutex<Reports>,
    /// The result of `first_`.
    first: Mutex<Option<Completion>>,
    has_load_ended: watch::Sender<bool>,
    is_abandoned: watch::Sender<bool>,
    /// Channels that are not reused, so that no later command is blamed for the assertions of a process that was left
    /// behind.
    kept_channels: Mutex<Vec<CommandChannel>>,
    /// A command that appeared only after its container had started. A run without it would be inconclusive.
    late_command: OnceLock<String>,
    /// Number of commands so far.
    started: AtomicU64,
}

impl TestCommands {
    pub(crate) fn new(
        load: Arc<OwnLoad>,
        adapter: &Adapter,
        options: &SystemOptions,
        channels: Option<Arc<Channels>>,
    ) -> TestCommands {
        TestCommands(Arc::new(Shared {
            load,
            workload: options.workload,
            seed: options.seed,
            nodes: adapter.declared_services().iter().flat_map(|service| service.nodes()).collect(),
            setup_timeout: adapter.setup_timeout(),
            command_timeout: adapter.command_timeout(),
            folder: options.folder.clone(),
            channels,
            is_abandoned: watch::Sender::new(false),
            reports: Mutex::default(),
            first: Mutex::default(),
            kept_channels: Mutex::default(),
            late_command: OnceLock::new(),
            has_load_ended: watch::Sender::new(false),
            started: AtomicU64::new(0),
        }))
    }
}

async fn sent_segments(node: NodeId) -> Option<u64> {
    live::ask_agent(node, &LiveCommand::sent_segments()).await?.parse().ok()
}

impl Shared {
    /// Reads the new reports, and looks at all so far.
    fn with_reports<T>(&self, look: impl FnOnce(&mut Reports) -> T) -> T {
        let mut reports = self.reports.lock();
        self.channels.iter().for_each(|channels| reports.update(&channels.assertions));
        look(&mut reports)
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

    /// An SDK reports only the first evaluation with each result. So after the last heal it is enough that a
    /// program has reported one, and still sends data. The operation then succeeds with 0 reports.
    async fn await_silent_work(&self, invocation: &Invocation) -> Completion {
        // The connections of the last health checks must be over.
        sleep(2 * POLL).await;
        // Other traffic does not replace a driver that has no result.
        let has_drivers =
            self.load.commands(self.workload).iter().any(|command| command.kind.is_driver());
        let mut before = Vec::new();
        for &node in self.nodes.iter().filter(|_| !has_drivers) {
            let files =
                self.channels.as_ref().map_or(Vec::new(), |channels| channels.files_of(node));
            if files.iter().any(|file| self.reports.lock().has_only_first_evaluations(file)) {
                before.extend(sent_segments(node).await.map(|count| (node, count)));
            }
        }
        sleep(GRACE).await;
        for (node, count) in before {
            if sent_segments(node).await > Some(count) {
                return Completion::ok(Value::from(0_u64));
            }
        }
        Completion::fail(invocation, NO_EVALUATION)
    }

    /// Runs a command, and kills it if it is still running at the `deadline`.
    async fn run(
        &self,
        node: NodeId,
        invocation: &Invocation,
        deadline: impl Future<Output = ()>,
    ) -> Completion {
        let mut record = CommandRecord {
            number: self.started.fetch_add(1, Ordering::Relaxed) + 1,
            name: invocation.value.as_str().unwrap_or_default().to_owned(),
            node,
            began_at: jiff::Timestamp::now().as_nanosecond() as u64,
            status: None,
        };
        let mut is_abandoned = self.is_abandoned.subscribe();
        let completion = tokio::select! {
            biased;
            ended = self.execute(&mut record, invocation) => {
                ended.unwrap_or_else(|error| Completion::fail(invocation, format!("cannot prepare its files: {error}")))
            }
            () = deadline => {
                let reason = format!("it did not end within the {:?} of `tests.command-timeout`", self.command_timeout);
                Completion::info(invocation, reason)
            }
            _ = is_abandoned.wait_for(|is_abandoned| *is_abandoned) => Completion::info(invocation, "the run was stopped"),
        };
        if let Err(error) = self.append(&record) {
            tracing::warn!("cannot write {}: {error}", commands::FILE);
        }
        completion
    }

    async fn execute(
        &self,
        record: &mut CommandRecord,
        invocation: &Invocation,
    ) -> io::Result<Completion> {
        if let Some(late) = self.late_command.get() {
            let reason = format!(
                "{late} appeared after its container had started; put it into the image or a bind mount"
            );
            return Ok(Completion::fail(invocation, reason));
        }
        let mut command = LiveCommand::new(vec![format!("{FOLDER}/{}", record.name)]);
        let channel = self
            .channels
            .as_ref()
            .map(|channels| channels.for_command(record.node, record.number))
            .transpose()?;
        command.environment.extend(channel.iter().flat_map(|channel| channel.environment.clone()));
        if let Some(folder) = self.folder.as_ref().map(|run| run.join(commands::FOLDER)) {
            std::fs::create_dir_all(&folder)?;
            command.output = Some(folder.join(record.number.to_string()));
        }
        let ended = live::run(record.node, &command).await;
        record.status = ended.as_ref().ok().map(|ended| ended.status);
        let mut kept = self.kept_channels.lock();
        if ended.as_ref().is_ok_and(|ended| ended.has_left_processes)
            && kept.len() < KEPT_CHANNELS_MAX
        {
            kept.extend(channel);
        }
        Ok(match ended.map(live::stdout_or_error) {
            Ok(Ok(_)) => Completion::ok(invocation.value.clone()),
            Ok(Err(reason)) => Completion::fail(invocation, reason),
            Err(reason @ NoStatus::NotRunning) => Completion::fail(invocation, reason),
            Err(reason @ NoStatus::NodeEnded) => Completion::info(invocation, reason),
        })
    }

    async fn note_late_command(&self, node: NodeId) {
        let known = self.load.commands(self.workload);
        let Some((template, _)) = known.first().and_then(|command| command.name.split_once('/'))
        else {
            return;
        };
        let listed = live::run(node, &LiveCommand::list([FOLDER, template].iter().collect())).await;
        let names = listed
            .iter()
            .flat_map(|ended| ended.stdout.lines())
            .map(|file| format!("{template}/{file}"));
        let is_late = |name: &String| {
            Kind::of(name).is_some() && known.iter().all(|command| command.name != *name)
        };
        if let Some(late) = names.filter(is_late).min() {
            self.late_command.get_or_init(|| late);
        }
    }

    fn append(&self, record: &CommandRecord) -> io::Result<()> {
        let Some(run) = &self.folder else { return Ok(()) };
        let mut file = File::options().create(true).append(true).open(run.join(commands::FILE))?;
        file.write_all((serde_json::to_string(record)? + "\n").as_bytes())
    }

    /// Runs a command that no fault and no other command accompanies.
    async fn run_alone(&self, node: NodeId, invocation: &Invocation) -> Completion {
        live::await_agent(node).await;
        self.run(node, invocation, sleep(self.command_timeout)).await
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
            FIRST if invocation.value == Value::Null => self
                .first
                .lock()
                .clone()
                .unwrap_or_else(|| Completion::fail(invocation, "it has not run")),
            ASSERT => tokio::select! {
                biased;
                evaluated = self.await_evaluation() => evaluated,
                worked = self.await_silent_work(invocation), if is_last => worked,
                () = end(POLL), if !is_last => Completion::fail(invocation, NO_EVALUATION),
            },
            _ if is_last => self.run_alone(node, invocation).await,
            _ => self.run(node, invocation, end(self.command_timeout)).await,
        }
    }
}

impl Nodes for TestCommands {
    fn name(&self) -> &'static str {
        crate::command::ENTRY.name
    }

    fn awaited_setup(&self) -> Option<Duration> {
        self.0.setup_timeout.filter(|_| !self.0.with_reports(|reports| reports.is_set_up))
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
            for node in BTreeSet::from_iter(
                shared.load.commands(shared.workload).iter().map(|command| command.node),
            ) {
                live::await_agent(node).await;
            }
            for &node in &shared.nodes {
                shared.note_late_command(node).await;
            }
            let all = shared
                .load
                .commands(shared.workload)
                .iter()
                .filter(|command| command.kind == Kind::First);
            let chosen = all.choose(&mut ChaCha8Rng::seed_from_u64(shared.seed));
            if let Some(command) = chosen {
                let invocation = composer::invocation(command);
                let completion = shared.run_alone(command.node, &invocation).await;
                *shared.first.lock() = Some(completion);
            }
            // The assertions of the set-up must not count as load.
            sleep(POLL).await;
            shared.with_reports(|reports| reports.evaluations = 0);
        })
    }

    fn end_load(&self) {
        self.0.has_load_ended.send_replace(true);
    }

    fn abandon_load(&self) {
        self.0.is_abandoned.send_replace(true);
    }

    fn traffic(&self, node: NodeId) -> BoxFuture<'_, Option<Traffic>> {
        Box::pin(async move {
            let answer = live::ask_agent(node, &LiveCommand::count_traffic()).await?;
            let (refused, sent) = answer.split_once(' ')?;
            Some(Traffic { refused: refused.parse().ok()?, sent: sent.parse().ok()? })
        })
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
    /// The timeout of a command counts from the end of the load.
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        _: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(self.shared.apply(self.node, invocation))
    }
}
