//! Phases 2 to 4 of a run: operations and faults, the recovery, and the last operations.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join;
use nemesis::Injector;
use nemesis::faults::event_triggered_fault;
use nemesis::pausable::PausableClients;
use nemesis::plan::PlannedFault;
use nemesis::record::{FaultRecord, OPTIONAL};
use nemesis::sequence::{Sequence, awaits_leader};
use platform::{NodeId, output};
use report::checklist::{CLIENTS, CLUSTER, ENDS, LEADERS, REPLICAS, TERMS};
use report::files::WriteError;
use report::metrics::{LoadRecord, Pacing};
use report::results::RunFacts;
use systems::own_load::is_final_check;
use systems::setup::processes;
use systems::{ReadMode, System};
use tracer::requests::Request;
use workloads::checker::Check;
use workloads::history::Event;

use super::convergence::Replicas;
use super::{
    client_programs, control, convergence, each_leader, expiry, final_reads, recovery,
    untested_faults, unused_disks,
};
use crate::failure::Failure;
use crate::run::World;
use crate::run::judging::test_commands;
use crate::run::load::following::LeaderFollowing;
use crate::run::load::recorder::{HistoryRecorder, Recorder};
use crate::run::load::runner::RunnerError;
use crate::run::load::runner::{
    ClientFactory, Dispatched, Dispatcher, DispatcherOptions, FailFast, NemesisThread, Workers,
};
use crate::run::load::sources;
use crate::run::logs::crashes;
use crate::run::nodes::cluster::ClusterError;
use crate::run::nodes::cluster::{Cluster, ClusterControl, Timeline};
use crate::run::nodes::positions;
use crate::run::nodes::replicas;
use crate::run::phases::episode_watch::EpisodeWatch;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::ChosenPlatform;
use crate::run::process::overtime;
use crate::run::process::progress::ProgressPrinter;
use crate::run::process::stop::Stop;
use crate::run::records::run_folder::RunFolder;
use crate::run::records::run_folder::RunFolderError;
use crate::run::spec::FirstStart;
use crate::run::watchers::crash_watch::CrashWatch;
use crate::run::watchers::log_watch::LogWatch;
use crate::run::watchers::memory_watch::watch_memory;
use crate::run::watchers::replica_watch::ReplicaWatch;
use crate::run::watchers::resource_watch::ResourceWatch;
use crate::run::watchers::role_watch::{ReportedLeaders, RoleWatch};

/// The recorded data of a run.
pub struct Recorded {
    /// The history, shared with the checker.
    pub events: Arc<Vec<Event>>,
    pub faults: Vec<FaultRecord>,
    pub facts: RunFacts,
    /// Checks that were made on the running nodes.
    pub(crate) node_checks: Vec<Check>,
    /// Crashes and failed recoveries that are not in a file yet.
    pub(crate) node_failures: Vec<Failure>,
}

/// The inputs of a run, and its folder.
pub struct Setting<'a> {
    pub options: &'a ResolvedRun,
    pub chosen: &'a ChosenPlatform,
    pub run_folder: &'a RunFolder,
}

/// Executes phases 2 to 4 on a cluster that serves.
pub async fn run_recorded_phases(
    Setting { options, chosen, run_folder }: Setting<'_>,
    system: &Arc<dyn System>,
    cluster: &Arc<Cluster>,
    mut progress: ProgressPrinter,
    mut stop: Stop,
) -> Result<Recorded, RunError> {
    let spec = &options.spec;
    let checklist = options.checklist();
    let folder = &run_folder.path();
    // The negative control of a compose application runs each test command once, in place of a load.
    let is_rehearsal = spec.control.is_some() && options.adapter_file().has_own_load();
    let history = HistoryRecorder::create(&run_folder.file("history.jsonl"))?;
    let schedule = Recorder::create(&run_folder.file("schedule.jsonl"))?;
    let plan = timed(&options.plan);
    if !options.is_paced() {
        note_left_out(options, &options.left_out());
    }
    let adapter_file = options.adapter_file();
    let nodes_of_workers: Vec<NodeId> = (0..options.concurrency)
        .map(|worker| cluster.client_facing_nodes()[worker % cluster.client_facing_nodes().len()])
        .collect();
    let scheduler = sources::scheduler(options, system.as_ref(), &nodes_of_workers, &plan);
    let first_slots = scheduler.first_slots();
    let workloads = sources::workloads_of_workers(options);
    // The promises of local reads hold for a client that stays with its node.
    let follows = adapter_file.follows_leader() && spec.read_mode == ReadMode::Linearizable;
    let following = follows.then(|| {
        let has_spares = scheduler.have_spares();
        Arc::new(LeaderFollowing::new(
            cluster.clone(),
            system.clone(),
            workloads.clone(),
            has_spares,
        ))
    });
    let factory: ClientFactory = match following.clone() {
        Some(following) => Arc::new(move |slot| following.client(slot)),
        None => {
            let system = system.clone();
            let cluster = cluster.clone();
            let nodes = nodes_of_workers.clone();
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
    tokio::select! {
        biased;
        () = async {
            if !is_rehearsal {
                cluster.supervise(system.before_load()).await;
            }
            workers.wait_until_opened().await
        } => {}
        () = stop.wait() => {}
    }
    let addresses = cluster.addresses();
    let old_versions = match spec.upgrade_to {
        Some(_) => Some(super::versions::Before::read(system.as_ref(), cluster).await),
        None => None,
    };
    if spec.first_start == FirstStart::Synced {
        cluster.disks().for_each(|(_, disk)| disk.sync_file_system(&|| true));
    }
    let leaders = if awaits_leader(&options.plan) {
        Some(ReportedLeaders::tell(cluster).await)
    } else {
        None
    };
    let sequence = Arc::new(if spec.episodes {
        Sequence::in_episodes(&options.plan, options.final_restart_index())
    } else {
        Sequence::new(&options.plan)
    });
    let data_in_memory = unused_disks::DataInMemory::read(system.as_ref(), cluster);
    cluster.note_serving();
    let began = Instant::now();
    cluster.tell_world(&Request::Begin);
    system.stop_faults_with({
        let sequence = sequence.clone();
        Arc::new(move |until| sequence.stop_faults(began, until))
    });
    let injector = Injector::new(
        chosen.platform.clone(),
        Arc::new(ClusterControl { cluster: cluster.clone(), clients }),
        cluster.nodes().to_vec(),
        plan.clone(),
        began,
    );
    let services =
        if adapter_file.has_services() { adapter_file.services(spec.nodes) } else { Vec::new() };
    let mut nemesis = NemesisThread::spawn_thread(
        injector.with_services(services).in_sequence(sequence.clone()),
    )?;
    let mut episodes = spec.episodes.then(|| EpisodeWatch::new(options, sequence.clone(), began));
    let began_at = jiff::Timestamp::now().as_nanosecond();
    let roles = RoleWatch::start_recording(
        cluster.clone(),
        &run_folder.file("roles.jsonl"),
        began,
        leaders,
        spec.role_interval,
    )?;
    let logs = LogWatch::start(cluster.clone(), &run_folder.path(), began, options.first_fault())?;
    let resources = (!spec.is_simulated())
        .then(|| ResourceWatch::start(cluster.clone(), &run_folder.path(), began))
        .transpose()?;
    let compared = spec
        .compare_every
        .map(|pause| ReplicaWatch::start(system.clone(), addresses.clone(), pause, began));
    progress.set_start_time(began);
    let mut background = system.background_clients(&addresses);
    let memory = options.setup.as_ref().map_or(0, |setup| setup.get(&processes::MEMORY));
    // The memory of a process is not repeated exactly.
    if memory > 0 && spec.world == World::Real {
        background.add(|findings| watch_memory(cluster.clone(), memory, findings));
    }
    let mut dispatcher = Dispatcher::new(
        DispatcherOptions {
            began,
            nodes_of_workers: nodes_of_workers.iter().map(NodeId::to_string).collect(),
            progress: Box::new(move |now| progress.update(now)),
            fail_fast: spec.fail_fast.then(|| FailFast::of_parts(&options.parts)),
        },
        scheduler,
        workers,
        history,
        schedule,
        stop.clone(),
    );
    dispatcher.follow(following);
    dispatcher.report_delays_to(sequence.clone());
    dispatcher.stop_at(spec.stop_at);
    if adapter_file.has_own_load() {
        dispatcher.leave_operations_open();
    }
    dispatcher.read_first_after_outages(cluster.clone());
    dispatcher.end_load_with(
        options.final_restart_index().map(|ending| timed(&options.plan[..ending]).len()),
    );
    let mut facts = RunFacts {
        recovery_limit: options.spec.recovery_limit.as_nanos() as u64,
        began_at: u64::try_from(began_at).ok(),
        ..RunFacts::default()
    };
    let mut dispatched = Dispatched::default();
    let mut crash_watch = CrashWatch::new(options, cluster);
    let mut rehearsal = None;
    let main = async {
        if is_rehearsal {
            let (system, dispatcher, stop) = (system.as_ref(), &mut dispatcher, stop.clone());
            let subject = control::Subject { options, system, cluster, dispatcher, folder, stop };
            rehearsal = Some(control::rehearse(subject).await);
            return Ok(());
        }
        let Some(episodes) = &mut episodes else {
            return dispatcher.run_main(&mut nemesis, &mut dispatched).await;
        };
        dispatcher.serve_proof(episodes.proof());
        let main = dispatcher.run_main(&mut nemesis, &mut dispatched);
        episodes.during(system.as_ref(), cluster, main).await
    };
    let main = match crash_watch.unless_crashed(main).await {
        Some(main) => main,
        None => dispatcher.abandon_main(&mut nemesis, &mut dispatched).await,
    };
    system.end_load();
    if let Err(error) = main {
        facts.harness_failures.push(output::format_error_chain(&error));
    }
    let mut untested = untested_faults::untested(
        &dispatched.faults,
        &test_commands::without_idle_waits(dispatcher.events(), options),
        spec.time_limit + episodes.as_ref().map_or(Duration::ZERO, EpisodeWatch::delay),
    );
    if spec.episodes {
        untested.iter_mut().for_each(|fault| fault.parameters[OPTIONAL] = true.into());
    }
    if let Err(error) = dispatcher.record_faults(untested, &mut dispatched) {
        facts.harness_failures.push(output::format_error_chain(&error));
    }
    if options.is_paced() && !dispatched.interrupted && dispatched.proved.is_none() {
        let had_no_turn = |name: &&str| dispatched.faults.iter().all(|fault| fault.kind != *name);
        let names = options.faults.iter().map(|kind| kind.name);
        note_left_out(options, &Vec::from_iter(names.filter(had_no_turn)));
    }
    facts.interrupted = dispatched.interrupted;
    if let Some(proved) = &dispatched.proved {
        output::note(&format!(
            "--fail-fast ends the run: {}",
            report::shown::shortened_line(proved)
        ));
    }
    facts.proved = dispatched.proved.take();
    let not_undone = dispatched.faults.iter().filter_map(|fault| fault.heal_failure.clone());
    facts.harness_failures.extend(not_undone);
    facts.harness_failures.extend(cluster.disk_failures());
    let healed = began.elapsed();
    facts.final_heal = Some(healed.as_nanos() as u64);
    background.limit_load();
    let mut recovery = recovery::Recovery::new(options);
    let waited = episodes
        .as_mut()
        .map_or(Some(Duration::ZERO), |episodes| episodes.hand_over(&mut facts, &mut recovery));
    let stop_of_recovery = stop.clone();
    let recover = async {
        if adapter_file.has_own_load() {
            let measured = async {
                if let Some(waited) = waited {
                    recovery::measure_services(
                        system.as_ref(),
                        cluster,
                        options,
                        waited,
                        &mut recovery,
                    )
                    .await;
                }
            };
            let commands =
                until_stopped(system.as_ref(), &mut stop, dispatcher.await_open_operations());
            if let ((), Err(error)) = join(measured, commands).await {
                facts.harness_failures.push(output::format_error_chain(&error));
            }
            facts.interrupted |= stop.is_requested();
        } else if let Some(waited) = waited
            && let Err(error) = recovery::measure(
                system.as_ref(),
                cluster,
                &mut dispatcher,
                options,
                waited,
                facts.harness_failures.is_empty().then_some(&dispatched.faults),
                &mut recovery,
            )
            .await
        {
            facts.harness_failures.push(output::format_error_chain(&error));
        }
        if facts.harness_failures.is_empty() {
            let healed = began + facts.final_heal.map_or(healed, Duration::from_nanos);
            let waited = recovery::allow_more_time(
                system.as_ref(),
                cluster,
                &mut dispatcher,
                options,
                healed,
                &dispatched.faults,
                &mut recovery,
            );
            facts
                .harness_failures
                .extend(waited.await.err().map(|error| output::format_error_chain(&error)));
        }
    };
    crash_watch.note_heal();
    let mut is_given_up =
        stop_of_recovery.unless_given_up(crash_watch.unless_crashed(recover)).await.is_none();
    if is_given_up {
        recovery = recovery::Recovery::new(options);
        facts.final_heal = None;
        if adapter_file.has_own_load()
            && let Err(error) = dispatcher.await_open_operations().await
        {
            facts.harness_failures.push(output::format_error_chain(&error));
        }
    }
    let mut node_checks = Vec::new();
    // Final reads could drain what a negative control must lose. It makes them only to explain a violation.
    let mut is_cut_short = is_given_up
        || crash_watch.crashed.is_some()
        || spec.control.is_some()
            && (is_rehearsal || !control::has_violation(options, &dispatcher));
    if let Some(node) = crash_watch.crashed {
        recovery = recovery::Recovery::new(options);
        facts.final_heal = None;
        facts.proved = Some(format!("{node} crashed"));
    }
    if let Some(episodes) = &episodes {
        episodes.name_episode(&mut recovery);
    }
    recovery.note(&mut facts);
    if let Some(settle) = options.settle_time().filter(|_| !is_cut_short) {
        is_given_up = stop.clone().unless_given_up(tokio::time::sleep(settle)).await.is_none();
        // Early final reads would look like lost writes.
        is_cut_short = is_given_up;
    }
    facts.interrupted |= is_given_up;
    if facts.recovery.is_some()
        && facts.proved.is_none()
        && facts.harness_failures.is_empty()
        && let Err(error) = expiry::outlast_lease(&mut dispatcher, options, began, &mut stop).await
    {
        facts.harness_failures.push(output::format_error_chain(&error));
    }
    let first_final = dispatcher.events().len() as u64;
    if facts.harness_failures.is_empty() && !is_cut_short {
        let read = match facts.recovery {
            // Test commands are not repeated, and may wait for minutes.
            recovery if adapter_file.has_own_load() => {
                match recovery.filter(|_| !facts.interrupted) {
                    // A final check may be waiting for the recovery, so a stop lets it finish.
                    Some(_) => dispatcher.run_final().await.map(|()| Vec::new()),
                    None => Ok(Vec::new()),
                }
            }
            Some(_) => {
                // Ctrl-C ends the client programs too.
                let limit = (!facts.interrupted).then(|| options.recovery_limit());
                let unread =
                    final_reads::read(&mut dispatcher, &options.parts, addresses.len(), limit)
                        .await;
                facts.interrupted |= record::stop::is_by_user();
                unread.map(|unread| {
                    recovery.failures.extend(unread.failures);
                    recovery.note(&mut facts);
                    unread.checks
                })
            }
            None => dispatcher.run_final().await.map(|()| Vec::new()),
        };
        match read {
            Ok(check) => node_checks.extend(check),
            Err(error) => facts.harness_failures.push(output::format_error_chain(&error)),
        }
    }
    if checklist.has(LEADERS) && facts.recovery.is_some() && !is_given_up {
        match each_leader::read(system.as_ref(), cluster, &mut dispatcher).await {
            Ok(check) => node_checks.push(check),
            Err(error) => facts.harness_failures.push(output::format_error_chain(&error)),
        }
    }
    let has_recovered = facts.recovery.is_some();
    let replicas = async || match has_recovered {
        false => Replicas::NotRecovered,
        true if positions::reports_positions(system.as_ref(), cluster).await => Replicas::CaughtUp,
        true => Replicas::MayLag,
    };
    // No other read may follow these, because the last read decides whether a write is lost.
    if !is_cut_short
        && facts.harness_failures.is_empty()
        && let Err(error) =
            convergence::complete_final_reads(&mut dispatcher, options, first_final, replicas).await
    {
        facts.harness_failures.push(output::format_error_chain(&error));
    }
    // Nodes that do not serve again had no second chance to write.
    if facts.recovery.is_some() {
        let untested = unused_disks::untested_fault_records(
            &dispatched.faults,
            cluster,
            options,
            &data_in_memory.changed(system.as_ref(), cluster),
        );
        if let Err(error) = dispatcher.record_faults(untested, &mut dispatched) {
            facts.harness_failures.push(output::format_error_chain(&error));
        }
    }
    facts.end = began.elapsed().as_nanos() as u64;
    let starved = resources.as_ref().map(ResourceWatch::starved).unwrap_or_default();
    facts.node_findings = background.stop().await;
    if let Some(resources) = resources
        && let Err(error) = resources.stop().await
    {
        facts.harness_failures.push(format!("cannot record resources: {error}"));
    }
    match roles.stop().await {
        Ok(roles) => facts.roles = roles,
        Err(error) => facts.harness_failures.push(format!("cannot record roles: {error}")),
    }
    if checklist.has(TERMS) || spec.control.is_some() && adapter_file.has_true_terms() == Some(true)
    {
        node_checks.push(super::terms::check(&facts.roles, adapter_file.has_true_terms()));
    }
    match logs.stop().await {
        Ok(_) if adapter_file.log_rules().never_has_errors() => {}
        Ok(quiet) => cluster.allow_errors_outside(&quiet),
        Err(error) => {
            facts.harness_failures.push(format!("cannot record the times of logs: {error}"))
        }
    }
    if adapter_file.external.is_none() && !spec.rate_probe {
        let timeline = Timeline { folder: &run_folder.path(), began, faults: &dispatched.faults };
        node_checks.extend(cluster.check_agreement(&timeline));
    }
    let mut load = load_record(&dispatcher, options, cluster, &sequence, began);
    load.starved = starved;
    // The history may show that any recovery was late, and a busy machine may have caused that too.
    let heals =
        dispatched.faults.iter().filter_map(|fault| fault.healed_time).chain(facts.final_heal);
    let limits = heals.map(|heal| {
        overtime::allowed(began + Duration::from_nanos(heal), options.recovery_limit())
    });
    load.recovery_limit = limits.fold(recovery.limit, Duration::max).as_nanos() as u64;
    if let Err(error) = load.write(&run_folder.path()) {
        facts.harness_failures.push(output::format_error_chain(&error));
    }
    facts.remedied = Vec::from_iter(cluster.remedied.lock().iter().copied());
    facts.shed_starts = load.dropped.iter().map(|backlog| backlog.count).sum();
    let ordinary_events = dispatcher.events().len();
    if spec.control.is_some() && facts.recovery.is_some() && !stop.is_requested() {
        let (system, dispatcher, stop) = (system.as_ref(), &mut dispatcher, stop.clone());
        let subject = control::Subject { options, system, cluster, dispatcher, folder, stop };
        node_checks.push(match rehearsal.transpose() {
            Ok(rehearsal) => control::run(subject, rehearsal).await,
            Err(reason) => control::Observed::NotMade { reason }.check(),
        });
    }
    let (mut events, _) = dispatcher.finish();
    events.truncate(ordinary_events);
    // Ctrl-C ends the client programs too.
    if checklist.has(CLIENTS) && !facts.interrupted {
        node_checks.push(client_programs::check(&events, &dispatched.faults, facts.end));
    }
    if adapter_file.has_own_load() {
        node_checks.insert(
            0,
            test_commands::check(
                &events,
                &dispatched.faults,
                adapter_file.test_commands(&spec.workload).any(is_final_check),
            ),
        );
    }
    let mut replicas = match checklist.has(REPLICAS) && !is_cut_short {
        true => Some(replicas::check(system.as_ref(), &addresses).await),
        false => None,
    };
    if let Some(compared) = compared {
        replicas = compared.finish(replicas).await;
    }
    if let Some(episodes) = episodes {
        replicas = episodes.finish(replicas);
    }
    node_checks.extend(replicas);
    if let Some(old) = old_versions.filter(|_| !is_cut_short) {
        node_checks.push(old.check(system.as_ref(), cluster).await);
    }
    // This check comes last, because it may kill the leader.
    if checklist.has(CLUSTER) && facts.recovery.is_some() && !facts.interrupted {
        let system = system.as_ref();
        let check = super::one_cluster::check(system, cluster, options, &events, &stop);
        node_checks.push(check.await);
    }
    if checklist.has(ENDS) {
        node_checks.push(cluster.check_ends(&adapter_file).await);
    }
    let mut node_failures = recovery.failures;
    node_failures.extend(facts.node_findings.iter().cloned().map(crashes::reported));
    Ok(Recorded {
        events: Arc::new(events),
        faults: dispatched.faults,
        facts,
        node_checks,
        node_failures,
    })
}

/// Waits for test commands, and ends them if the user stops the run.
pub(super) async fn until_stopped<T>(
    system: &dyn System,
    stop: &mut Stop,
    commands: impl Future<Output = T>,
) -> T {
    let mut commands = std::pin::pin!(commands);
    tokio::select! {
        biased;
        result = &mut commands => return result,
        () = stop.wait() => system.abandon_load(),
    }
    commands.await
}

fn load_record(
    dispatcher: &Dispatcher,
    options: &ResolvedRun,
    cluster: &Cluster,
    sequence: &Sequence,
    began: Instant,
) -> LoadRecord {
    let nanoseconds = |time: Duration| time.as_nanos() as u64;
    let mut load = dispatcher.load_record();
    if options.adapter_file().has_own_load() {
        load.pacing = Pacing::Commands;
        // Test commands have no schedule that they could miss.
        load.dropped.clear();
    }
    load.episodes = (0..)
        .zip(sequence.episodes())
        .map(|(position, episode)| nanoseconds(episode.start + sequence.delay_of_episode(position)))
        .collect();
    let interventions = cluster.interventions.lock();
    load.interventions = interventions.iter().map(|time| nanoseconds(*time - began)).collect();
    load.needs_operator = options.adapter_file().has_after_heal();
    load
}

/// The faults that the scheduler begins. The tracer of a simulation begins the others.
fn timed(plan: &[PlannedFault]) -> Vec<PlannedFault> {
    plan.iter().filter(|planned| event_triggered_fault(planned).is_none()).cloned().collect()
}

fn note_left_out(options: &ResolvedRun, kinds: &[&str]) {
    if options.spec.scenario.is_none() && options.spec.faults != "none" && !kinds.is_empty() {
        output::note(&format!(
            "the run is too short for {} of {} kinds of fault: {}\n\
             hint: raise --time-limit or --faults-at-once",
            kinds.len(),
            options.faults.len(),
            kinds.join(", ")
        ));
    }
}

/// The run could not be executed, or its report could not be written.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The results folder could not be created.
    #[error(transparent)]
    Store(#[from] RunFolderError),
    /// The nodes could not be started.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A report file could not be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Writing the history failed, or a worker or the nemesis did.
    #[error(transparent)]
    Runner(#[from] RunnerError),
    /// The machine lacks something that the run needs, such as a thread or disk space.
    #[error("cannot prepare the run: {0}")]
    Prepare(#[from] std::io::Error),
}
