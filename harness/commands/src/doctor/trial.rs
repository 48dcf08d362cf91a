//! A small cluster for one workload, and the search for the part that keeps it from serving.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nemesis::fault::ClusterShape;
use nemesis::pausable::PausableClients;
use nemesis::record::FaultRecord;
use nemesis::{Action, Injector, NodeControl};
use platform::{NodeId, Platform, ProcessState, output};
use report::log_level::{LogLevel, log_level};
use report::log_text::log_text;
use report::results::{Results, RunInfo};
use report::{log_lines, words};
use runner::run;
use runner::run::logs::crashes::final_lines;
use runner::run::nodes::cluster::{
    Cluster, ClusterControl, ClusterError, FOREGROUND_HINT, WAITING,
};
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::process::ChosenPlatform;
use runner::run::process::progress::ProgressPrinter;
use runner::run::process::stop::Stop;
use runner::run::records::run_folder::RunFolder;
use runner::scenario;
use systems::service::Exposure;
use systems::{Adapter, Client, ClientFailure, System};
use tokio::runtime::Handle;
use tokio::time::timeout;
use workloads::checker::Verdict;
use workloads::history::Event;

use super::checklist::{Checklist, Failure, Halted, TAIL_LINES};
use super::operations;

/// Time after which a slow start is reported.
const SLOW_START: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for a client to open.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum length of a logged error, in characters.
const ERROR_MAX: usize = 160;

const LISTEN_HINT: &str = "a node must listen on {{ address }}, which is {{ ip }}:{{ port }}. A slow \
    start needs a longer `node.start-timeout`";
const NOT_READY_HINT: &str = "the client says that the node does not serve; its error and the node's \
    log may say why. A slow start needs a longer `node.start-timeout`";

/// The parts of a start, in the order in which they depend on each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Start,
    Init,
    Open,
    Status,
    Leader,
}

impl Stage {
    fn part(self) -> &'static str {
        match self {
            Stage::Start => "node.start",
            Stage::Init => "cluster.init",
            Stage::Open => "client open",
            Stage::Status => "client status",
            Stage::Leader => "leader",
        }
    }
}

/// A cluster with the options of a run. Its methods block, unless they are `async`.
pub(super) struct Trial {
    pub(super) options: ResolvedRun,
    pub(super) adapter_file: Arc<Adapter>,
    pub(super) platform: Arc<dyn Platform>,
    pub(super) system: Arc<dyn System>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) control: ClusterControl,
    pub(super) stop: Stop,
    pub(super) folder: RunFolder,
    info: RunInfo,
}

/// The run of a trial.
pub(super) struct Tried {
    pub(super) results: Results,
    pub(super) events: Arc<Vec<Event>>,
}

impl Tried {
    /// Whether the system serves now, but too few operations have succeeded to check the workload.
    pub(super) fn needs_longer_load(&self) -> bool {
        self.results.facts.recovery.is_some()
            && operations::failed_check(self).is_some_and(|it| it.verdict == Verdict::Unknown)
    }
}

impl Trial {
    /// Prepares a cluster whose files are below `root`. The thread must have entered a runtime.
    pub(super) fn new(
        mut options: ResolvedRun,
        chosen: &ChosenPlatform,
        root: &Path,
        stop: Stop,
    ) -> anyhow::Result<Trial> {
        options.spec.out = root.to_owned();
        let (folder, info) =
            run::create_run_folder(&options, &chosen.why, chosen.platform.notes())?;
        let (system, cluster) = run::build_system_and_cluster(&options, chosen, &folder)?;
        Ok(Trial {
            adapter_file: options.adapter_file(),
            options,
            platform: chosen.platform.clone(),
            system,
            control: ClusterControl {
                cluster: cluster.clone(),
                clients: PausableClients::default(),
            },
            cluster,
            stop,
            folder,
            info,
        })
    }

    pub(super) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        Handle::current().block_on(future)
    }

    /// The leader, or else the first node that clients talk to.
    pub(super) fn leader(&self) -> NodeId {
        self.control.leader().unwrap_or(self.first_served())
    }

    /// The node on which a fault of this class is tried: `usual`, or a server if `usual` is the load generator.
    pub(super) fn fault_target(&self, usual: NodeId, class: Exposure) -> NodeId {
        let is_exposed = |node: &NodeId| {
            self.cluster.service_of(*node).exposures.contains(&class)
                && !self.cluster.has_finished(*node)
        };
        let server = self.cluster.nodes().iter().copied().find(is_exposed);
        server.filter(|_| self.cluster.service_of(usual).is_load).unwrap_or(usual)
    }

    pub(super) fn first_served(&self) -> NodeId {
        self.cluster.client_facing_nodes()[0]
    }

    pub(super) fn is_external(&self) -> bool {
        self.adapter_file.external.is_some()
    }

    pub(super) fn client(&self, node: NodeId) -> Box<dyn Client> {
        self.system.client(
            node,
            self.cluster.address(node),
            self.options.first().workload.interface,
        )
    }

    /// Starts the cluster. Only the first cluster lists the parts of a start that work.
    pub(super) fn start(&self, checklist: &mut Checklist, is_first: bool) -> Result<(), Halted> {
        let mut stop = self.stop.clone();
        let report_delay = async {
            let mut shown = String::new();
            loop {
                tokio::time::sleep(SLOW_START).await;
                let text =
                    std::fs::read_to_string(self.folder.file(WAITING)).unwrap_or_else(|_| {
                        let reason =
                            self.system.status_failure().map(|reason| format!("; {reason}"));
                        format!(
                            "up to {:?} for the cluster{}",
                            self.system.start_limit(),
                            reason.unwrap_or_default()
                        )
                    });
                if text != shown {
                    checklist.print_waiting(&text);
                    shown = text;
                }
            }
        };
        let started = self.block_on(async {
            tokio::select! {
                started = self.cluster.start() => Ok(started),
                () = stop.wait() => Err(Halted),
                halted = report_delay, if is_first => halted,
            }
        })?;
        let failed = match started {
            Ok(()) => self.open_clients().err(),
            Err(error) => Some(self.diagnose(&error)),
        };
        let works = |stage: &Stage| failed.as_ref().is_none_or(|(failed, _)| failed != stage);
        let stages = super::load::of(&self.adapter_file).stages();
        for stage in stages.iter().copied().take_while(works).filter(|_| is_first) {
            if let Some(seen) = self.success(stage) {
                checklist.pass(stage.part(), &seen);
            }
        }
        failed.map_or(Ok(()), |(stage, failure)| Err(checklist.fail(stage.part(), failure)))
    }

    /// Describes a stage that works; none if the system does not have it.
    fn success(&self, stage: Stage) -> Option<String> {
        match stage {
            Stage::Start => {
                let nodes = words::format_count(self.cluster.nodes().len() as u64, "node");
                let services =
                    self.adapter_file.services_text().map(|legend| format!(" ({legend})"));
                let seen = format!(
                    "{nodes} on the platform {}{}",
                    self.platform.name(),
                    services.unwrap_or_default()
                );
                (!self.is_external()).then_some(seen)
            }
            Stage::Init => self.adapter_file.has_init().then(|| "ended with status 0".to_owned()),
            Stage::Open => Some("for every node".to_owned()),
            Stage::Status => Some("every node answers".to_owned()),
            Stage::Leader => {
                let nodes = self.cluster.client_facing_nodes();
                let only = (nodes.len() == 1).then_some(nodes[0]);
                let leader = only.or_else(|| self.control.leader_among(nodes));
                let none = "every node claims to lead, so none is special".to_owned();
                Some(leader.map_or(none, |leader| format!("{leader} leads")))
            }
        }
    }

    fn open_clients(&self) -> Result<(), (Stage, Failure)> {
        self.cluster.client_facing_nodes().iter().try_for_each(|&node| {
            let mut client = self.client(node);
            let opened = self.block_on(async { timeout(OPEN_TIMEOUT, client.open()).await });
            let opened = opened
                .unwrap_or_else(|_| Err(format!("no answer to `open` within {OPEN_TIMEOUT:?}")));
            opened.map_err(|reason| {
                let silence = self.silence(node);
                let is_refusal = self.is_refusal(&reason);
                let (stage, hint) = if !is_refusal {
                    let hint = "`client.run` must answer `open` with the line {\"type\":\"ok\"} \
                        and flush it; other output belongs on stderr";
                    (Stage::Open, hint)
                } else if silence.is_some() && !self.is_external() {
                    (Stage::Start, LISTEN_HINT)
                } else {
                    (Stage::Open, NOT_READY_HINT)
                };
                let silence = silence.map(|silence| format!("\n{silence}"));
                let reason = format!("client of {node}: {reason}{}", silence.unwrap_or_default());
                (stage, self.with_log(Failure::new(reason), node).with_hint(hint))
            })
        })
    }

    /// Whether an error comes from a working client, so that the node is at fault and not the client.
    fn is_refusal(&self, error: &str) -> bool {
        self.adapter_file.protocol().is_some() || ClientFailure::is_refusal(error)
    }

    /// An error message if `node` accepts no connection at the address that clients use.
    fn silence(&self, node: NodeId) -> Option<String> {
        let address = self.cluster.address(node);
        let error = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).err()?;
        Some(format!("nothing listens on {address}, the address of {node}: {error}"))
    }

    /// Finds the first stage that does not work, while the nodes still run.
    fn diagnose(&self, error: &ClusterError) -> (Stage, Failure) {
        let first = self.first_served();
        match error {
            ClusterError::Platform(error) => (Stage::Start, Failure::from_error(error)),
            ClusterError::NodeDied { node, status, .. } => {
                let failure = Failure::new(format!("{node} ended with status {status}"));
                let hint = match status {
                    0 => FOREGROUND_HINT,
                    _ => "the log may say why; check the program's arguments and files",
                };
                (
                    Stage::Start,
                    self.with_log(failure, *node)
                        .with_hint(self.system.start_hint(*node).as_deref().unwrap_or(hint)),
                )
            }
            ClusterError::NotFormed { .. } => {
                let hint = "the nodes answer, but `client.protocol` cannot set them up";
                (Stage::Leader, self.with_log(Failure::from_error(error), first).with_hint(hint))
            }
            ClusterError::NotReady { detail, .. } if detail.contains("\nhint: ") => {
                (Stage::Start, Failure::new(detail))
            }
            ClusterError::NotReady { limit, detail, .. } => {
                if let Err(reason) =
                    self.block_on(self.system.initialize(&self.cluster.addresses()))
                {
                    let hint =
                        "the command is retried until it exits with 0, within `node.start-timeout`";
                    return (
                        Stage::Init,
                        self.with_log(Failure::new(reason), first).with_hint(hint),
                    );
                }
                let failed = self.open_clients().and_then(|()| self.ask_statuses());
                failed.err().unwrap_or_else(|| {
                    let failure = Failure::new(format!("not ready after {limit:?}: {detail}"));
                    if self.control.leader().is_some() {
                        let hint = "every node answers now, and there is a leader. A slow start \
                                    needs a longer `node.start-timeout`";
                        return (Stage::Start, self.with_log(failure, first).with_hint(hint));
                    }
                    let hint = "the status of one node must have \"leads\":true, or that of all in a \
                        system without a leader. A slow election needs a longer `node.start-timeout`";
                    (Stage::Leader, self.with_log(failure, first).with_hint(hint))
                })
            }
        }
    }

    fn ask_statuses(&self) -> Result<(), (Stage, Failure)> {
        let Some(&node) =
            self.cluster.client_facing_nodes().iter().find(|&&node| !self.control.serves(node))
        else {
            return Ok(());
        };
        let reason =
            self.system.status_failure().unwrap_or_else(|| format!("{node} does not answer"));
        Err(match self.silence(node).filter(|_| !self.is_external()) {
            Some(silence) => {
                let failure = Failure::new(format!("{silence}\n{reason}"));
                (Stage::Start, self.with_log(failure, node).with_hint(LISTEN_HINT))
            }
            None if self.is_refusal(&reason) => {
                (Stage::Status, self.with_log(Failure::new(reason), node).with_hint(NOT_READY_HINT))
            }
            None => {
                let hint = "a ready node answers `status` with a line such as {\"type\":\"ok\",\"leads\":false}";
                (Stage::Status, self.with_log(Failure::new(reason), node).with_hint(hint))
            }
        })
    }

    /// The folder with the log and the data folder of a node.
    pub(super) fn folder_of(&self, node: NodeId) -> PathBuf {
        self.folder.file("nodes").join(node.to_string())
    }

    pub(super) fn log(&self, node: NodeId) -> PathBuf {
        self.folder_of(node).join("log")
    }

    /// Starts the cluster without listing anything.
    pub(super) fn start_silently(&self) -> Result<(), String> {
        let mut stop = self.stop.clone();
        self.block_on(async {
            tokio::select! {
                started = self.cluster.start() => started.map_err(|error| output::format_error_chain(&error)),
                () = stop.wait() => Err("stopped".to_owned()),
            }
        })
    }

    /// Executes the phases of an ordinary run on the started cluster, and checks the run. The nodes keep running.
    pub(super) fn run(&self, chosen: &ChosenPlatform) -> anyhow::Result<Tried> {
        let Trial { options, system, cluster, folder, .. } = self;
        let setting = run::Setting { options, chosen, run_folder: folder };
        let progress = ProgressPrinter::new(true, options.spec.time_limit);
        let mut recorded = self.block_on(run::run_recorded_phases(
            setting,
            system,
            cluster,
            progress,
            self.stop.clone(),
        ))?;
        system.flush_assertions().map_err(anyhow::Error::msg)?;
        let events = recorded.events.clone();
        let path = folder.path();
        let results = self
            .block_on(run::check_recorded_data(options, &self.info, &mut recorded, &path))
            .results;
        Ok(Tried { results, events })
    }

    /// Injects and heals a fault, such as `wipe one`, with the injector of a run, and awaits the recovery.
    pub(super) fn inject(&self, fault: &str) -> Result<FaultRecord, Failure> {
        let step: scenario::Step = format!("1s for 1s: {fault}").parse().map_err(Failure::new)?;
        let cluster = ClusterShape { nodes: self.options.spec.nodes, keep_quorum: false };
        let setting =
            scenario::Setting { cluster, time_limit: step.end() * 2, seed: self.options.seed };
        let plan = scenario::planned(&[step], &setting).map_err(Failure::new)?;
        let control =
            ClusterControl { cluster: self.cluster.clone(), clients: PausableClients::default() };
        let nodes = self.cluster.client_facing_nodes().to_vec();
        let mut injector =
            Injector::new(self.platform.clone(), Arc::new(control), nodes, plan, Instant::now());
        let records = [Action::Install(0), Action::HealAll].map(|action| injector.perform(action));
        let record = records.concat().pop().expect("each attempt has a record");
        if let Some(reason) = record.heal_failure {
            return Err(Failure::new(format!("{}: {reason}", record.description)));
        }
        self.await_all()?;
        Ok(record)
    }

    /// Waits until all nodes answer and the cluster has a leader.
    pub(super) fn await_all(&self) -> Result<(), Failure> {
        self.cluster.client_facing_nodes().iter().try_for_each(|&node| {
            self.await_service(node).map_err(|failure| self.with_log(failure, node))
        })
    }

    /// The error-level lines in all logs so far, each with its node.
    pub(super) fn logged_errors(&self) -> Vec<String> {
        let of_node = |&node: &NodeId| {
            log_lines::all(&self.log(node))
                .filter(|line| log_level(&line.text) == Some(LogLevel::Error))
                .map(move |line| {
                    format!("{node}: {}", words::shorten(&log_text(line.text.trim()), ERROR_MAX))
                })
        };
        self.cluster.nodes().iter().flat_map(of_node).collect()
    }

    /// Adds the end of a node's log.
    pub(super) fn with_log(&self, failure: Failure, node: NodeId) -> Failure {
        let log = self.log(node);
        if !log.exists() {
            return failure;
        }
        failure.with_quoted_lines(
            &format!("the end of the log of {node}"),
            &final_lines(&log, TAIL_LINES),
        )
    }

    /// Waits until a node answers and the cluster has a leader. A node that has ended fails at once.
    pub(super) fn await_service(&self, node: NodeId) -> Result<(), Failure> {
        self.await_service_within(node, self.system.start_limit()).map_err(Failure::new)
    }

    pub(super) fn await_service_within(&self, node: NodeId, limit: Duration) -> Result<(), String> {
        let ended = self.retry(limit, || match self.platform.process().state(node) {
            ProcessState::Gone { status } if !self.is_external() => Ok(Some(status.unwrap_or(-1))),
            _ if !self.control.serves(node) => {
                let reason = self.system.status_failure().map(|reason| format!("; {reason}"));
                Err(format!("{node} does not answer after {limit:?}{}", reason.unwrap_or_default()))
            }
            _ if self.control.leader().is_none() => Err(format!("no node leads after {limit:?}")),
            _ => Ok(None),
        });
        match ended? {
            Some(status) => Err(format!("{node} ended with status {status}")),
            None => Ok(()),
        }
    }

    /// Repeats an attempt until it succeeds. Returns the last error after the time limit, or once a
    /// node has exited for good.
    pub(super) fn retry<T, E>(
        &self,
        limit: Duration,
        mut attempt: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        let deadline = Instant::now() + limit;
        loop {
            match attempt() {
                Err(_)
                    if Instant::now() < deadline
                        && !self.stop.is_requested()
                        && !self.cluster.has_crashed_node() =>
                {
                    std::thread::sleep(RETRY_INTERVAL);
                }
                result => return result,
            }
        }
    }

    /// Stops the nodes. Describes each node that ended by itself or logged a fatal line.
    pub(super) fn finish(&self) -> Vec<String> {
        self.block_on(run::remove_run_data(&self.options, &self.system, &self.cluster));
        self.cluster.stop()
    }
}
