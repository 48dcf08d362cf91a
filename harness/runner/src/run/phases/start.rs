//! The start of a run on a cluster that serves: connects the clients, starts the clock, and then the nemesis and
//! the watchers.

use std::sync::Arc;
use std::time::Instant;

use nemesis::Injector;
use nemesis::faults::event_triggered_fault;
use nemesis::pausable::PausableClients;
use nemesis::plan::PlannedFault;
use nemesis::sequence::{Sequence, awaits_leader};
use platform::NodeId;
use report::results::RunFacts;
use systems::{ReadMode, System};
use tracer::requests::Request;

use super::episode_watch::EpisodeWatch;
use super::main_phase::{Faults, note_left_out};
use super::recording::{RunError, Running, Setting};
use super::unused_disks::DataInMemory;
use super::watching::Watchers;
use super::{load_phases, versions};
use crate::run::load::following::LeaderFollowing;
use crate::run::load::recorder::{HistoryRecorder, Recorder};
use crate::run::load::runner::{
    ClientFactory, Dispatched, Dispatcher, DispatcherOptions, FailFast, NemesisThread, Workers,
};
use crate::run::load::scheduler::Scheduler;
use crate::run::load::sources;
use crate::run::nodes::cluster::{Cluster, ClusterControl};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::progress::ProgressPrinter;
use crate::run::process::stop::Stop;
use crate::run::spec::FirstStart;
use crate::run::watchers::crash_watch::CrashWatch;
use crate::run::watchers::role_watch::ReportedLeaders;

/// A run whose clock has started.
pub(super) struct Started<'a> {
    pub(super) run: Running<'a>,
    pub(super) faults: Faults<'a>,
    pub(super) watchers: Watchers,
    /// The data that the nodes had outside of their disks before the load.
    pub(super) data_in_memory: DataInMemory,
    /// The versions of the nodes before the load, in a run with an upgrade.
    pub(super) old_versions: Option<versions::Before>,
}

pub(super) async fn start<'a>(
    Setting { options, chosen, run_folder }: Setting<'a>,
    system: &'a Arc<dyn System>,
    cluster: &'a Arc<Cluster>,
    mut progress: ProgressPrinter,
    mut stop: Stop,
) -> Result<Started<'a>, RunError> {
    let (spec, adapter_file, folder) = (&options.spec, options.adapter_file(), run_folder.path());
    let history = HistoryRecorder::create(&run_folder.file("history.jsonl"))?;
    let schedule = Recorder::create(&run_folder.file("schedule.jsonl"))?;
    if !options.is_paced() {
        note_left_out(options, &options.left_out());
    }
    let Connected { nodes_of_workers, scheduler, following, clients, workers } =
        connect(options, system, cluster, &mut stop).await;
    let addresses = cluster.addresses();
    let old_versions = match spec.upgrade_to {
        Some(_) => Some(versions::Before::read(system.as_ref(), cluster).await),
        None => None,
    };
    if spec.first_start == FirstStart::Synced {
        cluster.disks().for_each(|(_, disk)| disk.sync_file_system(&|| true));
    }
    let leaders = match awaits_leader(&options.plan) {
        true => Some(ReportedLeaders::tell(cluster).await),
        false => None,
    };
    let sequence = Arc::new(match spec.episodes {
        true => Sequence::in_episodes(
            &options.plan,
            spec.episode_gap.unwrap_or(nemesis::sequence::EPISODE_GAP),
            options.final_restart_index(),
        ),
        false => Sequence::new(&options.plan),
    });
    let data_in_memory = DataInMemory::read(system.as_ref(), cluster);

    cluster.note_serving();
    let began = Instant::now();
    cluster.tell_world(&Request::Begin);
    system.stop_faults_with({
        let sequence = sequence.clone();
        Arc::new(move |until| sequence.stop_faults(began, until))
    });
    let control = Arc::new(ClusterControl { cluster: cluster.clone(), clients });
    let (nodes, plan) = (cluster.nodes().to_vec(), timed(&options.plan));
    let injector = Injector::new(chosen.platform.clone(), control, nodes, plan, began);
    let faults = start_faults(options, cluster, injector, &sequence, began)?;
    let began_at = u64::try_from(jiff::Timestamp::now().as_nanosecond()).ok();
    let watchers = Watchers::start(options, system, cluster, &folder, began, leaders)?;
    progress.set_start_time(began);

    let dispatching = DispatcherOptions {
        began,
        nodes_of_workers: nodes_of_workers.iter().map(NodeId::to_string).collect(),
        progress: Box::new(move |now| progress.update(now)),
        fail_fast: spec.fail_fast.then(|| FailFast::of_parts(&options.parts)),
    };
    let mut dispatcher =
        Dispatcher::new(dispatching, scheduler, workers, history, schedule, stop.clone());
    dispatcher.follow(following);
    dispatcher.report_delays_to(sequence);
    dispatcher.stop_at(spec.stop_at);
    dispatcher.read_first_after_outages(cluster.clone());
    let ending = options.final_restart_index();
    dispatcher.end_load_with(ending.map(|ending| timed(&options.plan[..ending]).len()));
    let source = load_phases::of(&adapter_file);
    source.configure(&mut dispatcher);

    let recovery_limit = spec.recovery_limit.as_nanos() as u64;
    let run = Running {
        options,
        system: system.as_ref(),
        cluster,
        source,
        checklist: options.checklist(),
        folder,
        addresses,
        stop,
        began,
        dispatcher,
        dispatched: Dispatched::default(),
        facts: RunFacts { recovery_limit, began_at, ..RunFacts::default() },
    };
    Ok(Started { run, faults, watchers, data_in_memory, old_versions })
}

/// The clients of a run, and their schedule.
struct Connected {
    nodes_of_workers: Vec<NodeId>,
    scheduler: Scheduler,
    following: Option<Arc<LeaderFollowing>>,
    clients: PausableClients,
    workers: Workers,
}

/// Starts the workers, and waits until their clients have connected or the run is stopped.
async fn connect(
    options: &ResolvedRun,
    system: &Arc<dyn System>,
    cluster: &Arc<Cluster>,
    stop: &mut Stop,
) -> Connected {
    let adapter_file = options.adapter_file();
    let nodes = cluster.client_facing_nodes();
    let nodes_of_workers =
        Vec::from_iter((0..options.concurrency).map(|it| nodes[it % nodes.len()]));
    let plan = timed(&options.plan);
    let scheduler = sources::scheduler(options, system.as_ref(), &nodes_of_workers, &plan);
    let first_slots = scheduler.first_slots();
    let workloads = sources::workloads_of_workers(options);
    // The promises of local reads hold for a client that stays with its node.
    let follows = adapter_file.follows_leader() && options.spec.read_mode == ReadMode::Linearizable;
    let following = follows.then(|| {
        let (cluster, system, workloads) = (cluster.clone(), system.clone(), workloads.clone());
        Arc::new(LeaderFollowing::new(cluster, system, workloads, scheduler.have_spares()))
    });
    let factory: ClientFactory = match following.clone() {
        Some(following) => Arc::new(move |slot| following.client(slot)),
        None => {
            let (system, cluster, nodes) =
                (system.clone(), cluster.clone(), nodes_of_workers.clone());
            Arc::new(move |slot| {
                let worker = slot % nodes.len();
                let (node, workload) = (nodes[worker], workloads[worker]);
                match slot == worker {
                    true => system.workload_client(node, cluster.address(node), workload),
                    false => system.spare_client(node, cluster.address(node), workload),
                }
            })
        }
    };
    let clients = PausableClients::new(options.concurrency);
    let mut workers =
        Workers::with_slots(&clients, &factory, options.operation_time_limits(), &first_slots);
    let opened = async {
        load_phases::of(&adapter_file).before_load(&options.spec, system.as_ref(), cluster).await;
        workers.wait_until_opened().await
    };
    tokio::select! {
        biased;
        () = opened => {}
        () = stop.wait() => {}
    }
    Connected { nodes_of_workers, scheduler, following, clients, workers }
}

fn start_faults<'a>(
    options: &'a ResolvedRun,
    cluster: &'a Cluster,
    injector: Injector,
    sequence: &Arc<Sequence>,
    began: Instant,
) -> std::io::Result<Faults<'a>> {
    let (spec, adapter_file) = (&options.spec, options.adapter_file());
    let services =
        if adapter_file.has_services() { adapter_file.services(spec.nodes) } else { Vec::new() };
    let injector = injector.with_services(services).in_sequence(sequence.clone());
    Ok(Faults {
        nemesis: NemesisThread::spawn_thread(injector)?,
        sequence: sequence.clone(),
        episodes: spec.episodes.then(|| EpisodeWatch::new(options, sequence.clone(), began)),
        crash_watch: CrashWatch::new(options, cluster),
    })
}

/// The faults that the scheduler begins. The tracer of a simulation begins the others.
fn timed(plan: &[PlannedFault]) -> Vec<PlannedFault> {
    plan.iter().filter(|planned| event_triggered_fault(planned).is_none()).cloned().collect()
}
