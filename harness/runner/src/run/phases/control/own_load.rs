//! The negative control of a compose application, which brings its own load.
//!
//! ```text
//! each command alone: its load must arrive ──> kill the servers ──> each command again: a check must notice
//! ```
//!
//! Nothing else runs beside a command, not even a health check. So the assertions and the network counters
//! of its container show what the command did.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use platform::NodeId;
use record::commands::SINGLETON;
use report::assertions::Assertions;
use report::words;
use systems::own_load::{FIRST, PlacedCommand, is_check, is_driver};
use systems::service::{Exposure, Traffic};
use tokio::time::sleep;

use super::{Observed, Subject, text};

/// The number of executions in which an assertion must be absent, because a driver may reach it only by chance.
const REPETITIONS: usize = 20;
/// Slow commands get fewer repetitions: those that fit into this time, but at least `REPETITIONS_MIN`.
const REPEATING: Duration = Duration::from_secs(20);
const REPETITIONS_MIN: usize = 3;
/// Time for the last segments of earlier connections.
const PAUSE: Duration = Duration::from_millis(250);
/// Time for which a container is watched for traffic that comes without a command.
const IDLE: Duration = Duration::from_secs(3);
/// Time within which services without test commands must send something.
const SERVICES_TIME: Duration = Duration::from_secs(60);

const ADDRESS_HINT: &str = "check the addresses and ports that the load uses. If a server is mistaken \
                            for the load generator, `describe` says how to override that";
const CHECK_HINT: &str = "a check must exit with a non-zero status if it cannot reach the system, or \
                          a driver must say `sometimes(succeeded, \"a request succeeds\")`";

/// The effects of one execution of a command.
struct Execution {
    has_failed: bool,
    /// The assertions that were true meanwhile.
    reached: BTreeSet<String>,
    /// The `sometimes` assertions that were evaluated, and were false.
    missed: BTreeSet<String>,
    violated: Option<String>,
    traffic: Traffic,
}

/// The executions of the commands while the servers are up.
pub(in crate::run::phases) struct HealthyExecutions {
    executions: Vec<(PlacedCommand, Execution)>,
    /// Whether a command failed.
    pub(super) has_failed: bool,
}

fn name(command: &PlacedCommand) -> &str {
    command.invocation.value.as_str().unwrap_or_default()
}

fn repetitions_since(began: Instant) -> usize {
    if began.elapsed() < REPEATING { REPETITIONS } else { REPETITIONS_MIN }
}

fn assertions(subject: &Subject<'_>) -> Result<Assertions, String> {
    subject.system.flush_assertions()?;
    Ok(Assertions::read(subject.folder))
}

async fn traffic(subject: &Subject<'_>, node: NodeId) -> Traffic {
    subject.system.traffic(node).await.unwrap_or_default()
}

async fn execute(subject: &mut Subject<'_>, command: &PlacedCommand) -> Result<Execution, String> {
    let cluster = subject.cluster;
    let before = (assertions(subject)?, traffic(subject, command.node).await);
    let mut operations = vec![Vec::new(); subject.options.concurrency];
    let worker = cluster.client_facing_nodes().iter().position(|node| *node == command.node);
    let operations_of_worker = worker.and_then(|worker| operations.get_mut(worker));
    operations_of_worker.ok_or("a container has no worker")?.push(command.invocation.clone());
    let executed = cluster.supervise(subject.dispatcher.run_operations(operations));
    let executed =
        super::super::load_phases::until_stopped(subject.system, &mut subject.stop, executed);
    executed.await.map_err(text)?;
    if subject.stop.is_requested() {
        return Err("stopped".to_owned());
    }
    let mut execution = Execution {
        has_failed: subject.dispatcher.events().last().is_some_and(|it| it.error.is_some()),
        reached: BTreeSet::new(),
        missed: BTreeSet::new(),
        violated: None,
        traffic: traffic(subject, command.node).await.since(before.1),
    };
    let before = BTreeMap::from_iter(before.0.iter().map(|it| (it.name(), it)));
    for now in assertions(subject)?.iter() {
        let [held, failed] =
            before.get(now.name()).map_or([0, 0], |it| [it.times_true(), it.times_false()]);
        if now.is_violated() {
            execution.violated.get_or_insert_with(|| now.name().to_owned());
        } else if now.times_true() > held {
            execution.reached.insert(now.name().to_owned());
        } else if now.is_sometimes() && now.times_false() > failed {
            execution.missed.insert(now.name().to_owned());
        }
    }
    Ok(execution)
}

impl Execution {
    /// Whether the command evaluated `sometimes` assertions, and no assertion was true.
    fn is_idle(&self) -> bool {
        self.reached.is_empty() && !self.missed.is_empty()
    }
}

/// Runs each command of the sequence that the seed chooses. This takes the place of the run's load.
pub(in crate::run::phases) async fn rehearse(
    mut subject: Subject<'_>,
) -> Result<HealthyExecutions, String> {
    let options = subject.options;
    let sequences = options.adapter_file().command_sequences(options.first().workload.name);
    let position = options.seed.wrapping_sub(1) as usize % sequences.len().max(1);
    // After the load, each command runs alone and has a time limit.
    subject.system.end_load();
    let at_start = assertions(&subject)?;
    let mut executions = Vec::new();
    for command in sequences.into_iter().nth(position).unwrap_or_default() {
        let may_repeat = is_driver(name(&command)) && command.invocation.f != SINGLETON;
        let began = Instant::now();
        let mut repetitions = 0;
        let execution = loop {
            sleep(PAUSE).await;
            let mut execution = execute(&mut subject, &command).await?;
            // These come without any command.
            for assertion in at_start.iter().filter(|assertion| assertion.times_true() > 0) {
                execution.reached.remove(assertion.name());
            }
            repetitions += 1;
            let has_shown_work = !execution.is_idle() && execution.traffic.sent > 0;
            if execution.has_failed
                || !may_repeat
                || has_shown_work
                || repetitions >= repetitions_since(began)
            {
                break execution;
            }
        };
        let blocks_others = execution.has_failed && command.invocation.f == FIRST;
        executions.push((command, execution));
        if blocks_others {
            break;
        }
    }
    let has_failed = executions.iter().any(|(_, it)| it.has_failed);
    Ok(HealthyExecutions { executions, has_failed })
}

fn never_arrived(who: &str, traffic: Traffic) -> Observed {
    let tried = words::format_count(traffic.refused, "connection");
    let reason = format!("the load never arrived: {who} tried {tried}, and none was accepted");
    Observed::unnoticed(reason, ADDRESS_HINT)
}

/// Breaks the cluster, and observes whether the test notices. The error is the reason why nothing could be broken.
pub(super) async fn run_control(
    subject: &mut Subject<'_>,
    HealthyExecutions { executions, .. }: HealthyExecutions,
) -> Result<Observed, String> {
    let cluster = subject.cluster;
    let drivers = Vec::from_iter(executions.iter().filter(|it| is_driver(name(&it.0))));
    for (driver, Execution { traffic: own, .. }) in &drivers {
        if own.refused > 0 && (own.sent == 0 || has_other_traffic(subject, driver.node).await) {
            return Ok(never_arrived(name(driver), *own));
        }
    }
    let is_load = |node: &NodeId| cluster.service_of(*node).is_load;
    let mut has_arrived = drivers.iter().any(|(_, execution)| execution.traffic.sent > 0);
    if drivers.is_empty() {
        let observed = observe_services(subject).await;
        if executions.is_empty() || observed.has_failed() {
            return Ok(observed);
        }
        has_arrived = true;
    }
    if !executions.iter().any(|(command, _)| is_load(&command.node)) {
        return Ok(Observed::Missing);
    }

    let servers = cluster.nodes().iter().filter(|node| !is_load(node));
    servers.copied().try_for_each(|node| cluster.kill(node)).map_err(text)?;
    let reached = BTreeSet::from_iter(executions.iter().flat_map(|it| it.1.reached.clone()));
    let idle = executions.iter().filter(|(_, execution)| execution.is_idle());
    let mut idle: BTreeMap<_, _> =
        idle.map(|(command, it)| (name(command).to_owned(), &it.missed - &reached)).collect();
    for (command, healthy) in &executions {
        // A check that needs the servers does not show that the drivers reach them.
        let counts = is_driver(name(command)) || has_arrived && command.invocation.f != FIRST;
        if counts
            && is_load(&command.node)
            && let Some(sign) = notice(subject, command, healthy.reached.clone()).await?
        {
            let sentence = format!("{sign} without the servers");
            return Ok(Observed::OfTemplate { sentence, idle });
        }
    }
    let unnoticed = "while all servers were killed, every command exited with 0, and no assertion \
                     changed";
    if !has_arrived {
        let reason = format!("the load never arrived: no driver sent data, and {unnoticed}");
        return Ok(Observed::unnoticed(reason, ADDRESS_HINT));
    }
    let checks = Vec::from_iter(executions.iter().filter(|it| is_check(name(&it.0))));
    let has_assertions = executions.iter().any(|(_, it)| it.is_idle() || !it.reached.is_empty());
    if has_assertions || checks.iter().any(|(_, it)| it.traffic != Traffic::default()) {
        return Ok(Observed::unnoticed(unnoticed, CHECK_HINT));
    }
    // Nothing claims to check the servers, so the commands are only a load for the checks of the harness.
    idle.extend(checks.iter().map(|(check, _)| (name(check).to_owned(), BTreeSet::new())));
    let sentence = "the load reaches the servers, but exits with 0 without them, so only crashes and \
                    health checks are known to be detected";
    Ok(Observed::OfTemplate { sentence: sentence.to_owned(), idle })
}

/// Whether the container sends data while no command runs, so that its counters say nothing about one.
async fn has_other_traffic(subject: &Subject<'_>, node: NodeId) -> bool {
    let before = traffic(subject, node).await;
    sleep(IDLE).await;
    traffic(subject, node).await.since(before).sent > 0
}

/// Describes how a command shows that the servers are down. `reached` are its assertions while they were up.
async fn notice(
    subject: &mut Subject<'_>,
    command: &PlacedCommand,
    mut reached: BTreeSet<String>,
) -> Result<Option<String>, String> {
    let began = Instant::now();
    let mut repetitions = 0;
    loop {
        let now = execute(subject, command).await?;
        repetitions += 1;
        reached.retain(|assertion| !now.reached.contains(assertion));
        return Ok(match (now.violated, reached.first()) {
            _ if now.has_failed => Some(format!("{} fails", name(command))),
            (Some(violated), _) => Some(format!("{violated} is violated")),
            (None, Some(_)) if repetitions < repetitions_since(began) => continue,
            (None, missed) => missed.map(|missed| format!("{missed} is not reached")),
        });
    }
}

/// Watches services that have no drivers, and so make their own load. A container whose connections are all refused
/// sends no load, and the containers that are exempt from faults must send some.
async fn observe_services(subject: &Subject<'_>) -> Observed {
    sleep(PAUSE).await;
    let cluster = subject.cluster;
    let running = cluster.nodes().iter().copied().filter(|node| !cluster.has_finished(*node));
    let mut before = BTreeMap::new();
    for node in running {
        before.insert(node, traffic(subject, node).await);
    }
    let is_spared = |node: &NodeId| !cluster.service_of(*node).exposures.contains(&Exposure::Kill);
    let has_spared = before.keys().any(is_spared);
    let began = Instant::now();
    loop {
        sleep(IDLE).await;
        let mut all = Vec::new();
        for (&node, &before) in &before {
            all.push((node, traffic(subject, node).await.since(before)));
        }
        let refused = all.iter().find(|(_, it)| it.refused > 0 && it.sent == 0);
        let sender = all.iter().find(|(node, it)| it.sent > 0 && (is_spared(node) || !has_spared));
        let name = |node: &NodeId| &cluster.service_of(*node).name;
        let sentence = match (refused, sender) {
            (None, Some((node, _))) => format!("the load of {} arrives", name(node)),
            (None, None) if before.len() < 2 => "one service makes its own load".to_owned(),
            _ if began.elapsed() < SERVICES_TIME && !subject.stop.is_requested() => continue,
            (Some((node, traffic)), _) => return never_arrived(name(node), *traffic),
            (None, None) => {
                let reason =
                    format!("the load never arrived: nothing was sent in {SERVICES_TIME:?}");
                return Observed::unnoticed(reason, ADDRESS_HINT);
            }
        };
        return Observed::OfTemplate { sentence, idle: BTreeMap::new() };
    }
}
