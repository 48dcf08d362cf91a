//! Waits for the recovery at the end of a run or of an episode; `report::metrics` works out its time
//! from the heal. Within one time limit:
//!
//! 1. every node answers the probe of its system;
//! 2. a write and a read of the workload succeed, and at the end of the run service is back at its level
//!    and speed, at the rate of the run;
//! 3. every replica reaches the position of the most advanced one, where the system tells it;
//! 4. at the end of the run, every service that was started again stays up.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use nemesis::plan::LEAD_IN;
use nemesis::record::FaultRecord;
use platform::{NodeId, output};
use report::results::RunFacts;
use systems::System;
use systems::setup::processes::is_refusal_of_sessions;
use tokio::time::timeout;
use workloads::history::Event;

use super::final_reads;
use super::remedies::Remedies;
use crate::failure::{Failure, sentences};
use crate::run::load::proof_of_service::{ProofOfService, ProofOutcome};
use crate::run::load::proof_under_load::ProofUnderLoad;
use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::nodes::cluster::Cluster;
use crate::run::nodes::positions::catch_up;
use crate::run::prepare::resolved::ResolvedRun;

/// Pause between recovery probes of one node.
const POLL: Duration = Duration::from_millis(50);
/// Pause between recovery probes that start a program.
const COMMAND_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum time for a probe, so that no node fails it only because earlier steps have used up the limit.
const PROBE_MIN: Duration = Duration::from_secs(1);
/// A node that starts may give a documented refusal for a moment, so it must repeat the refusal this often.
const REFUSALS_BEFORE_REMEDY: u32 = 4;

/// The result of the wait for a cluster.
pub struct Recovery {
    /// None unless the cluster has recovered.
    pub(in crate::run) time: Option<Duration>,
    pub(super) limit: Duration,
    pub(in crate::run) failures: Vec<Failure>,
    remedies: Remedies,
}

impl Recovery {
    pub(in crate::run) fn new(options: &ResolvedRun) -> Recovery {
        let (time, failures, remedies) = Default::default();
        Recovery { time, limit: options.spec.recovery_limit, failures, remedies }
    }

    pub(in crate::run) fn note(&self, facts: &mut RunFacts) {
        facts.recovery =
            self.time.filter(|_| self.failures.is_empty()).map(|time| time.as_nanos() as u64);
        facts.recovery_limit = self.limit.as_nanos() as u64;
        facts.unrecovered = sentences(&self.failures);
    }
}

/// The end of the wait for one node.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Served,
    /// It served in the additional time for sessions to expire.
    ServedLate,
    /// It did not serve, with its error if the system tells it.
    Refused(Option<String>),
}

/// Measures the time until the system has recovered, and notes the result. `waited` of it has passed
/// already. `faults` is none after a failure of the harness, which leaves only the probes.
pub(in crate::run) async fn measure(
    system: &dyn System,
    cluster: &Cluster,
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    waited: Duration,
    faults: Option<&[FaultRecord]>,
    recovery: &mut Recovery,
) -> Result<(), RunnerError> {
    let began = Instant::now();
    system.abandon_probes();
    let limit = options.spec.recovery_limit.saturating_sub(waited);
    let begun = faults.into_iter().flatten().filter(|fault| fault.was_injected());
    recovery.remedies = Remedies::after(options, begun.map(|fault| fault.kind.as_str()));
    recovery.failures.extend(after_heal(system, cluster, options, limit).await);
    probe(system, cluster, options, limit, recovery).await;
    let serves = recovery.failures.is_empty() && faults.is_some();
    if serves {
        cluster.note_serving();
    }
    if serves && options.final_restart_index().is_some() {
        final_reads::read_first(dispatcher, options, cluster.client_facing_nodes().len()).await?;
    }
    let mut time = waited + began.elapsed();
    if serves {
        // The probes may have taken the last free sessions, so the workload gets the longer limit.
        let limit = options.recovery_limit().saturating_sub(time);
        let proof = proof_of_service(options, cluster, dispatcher.events());
        let ProofOutcome { gaps, took } = dispatcher.run_recovery(proof, limit).await?;
        recovery.failures = gaps;
        time += took;
        if let Some(faults) = faults.filter(|_| recovery.failures.is_empty()) {
            let left = options.recovery_limit().saturating_sub(time);
            let ProofOutcome { gaps, took } = dispatcher.await_level(faults, left).await?;
            recovery.failures = gaps;
            time += took;
        }
        if time > options.spec.recovery_limit {
            recovery.limit = options.recovery_limit();
        }
    } else if faults.is_some() {
        let left = options.recovery_limit().saturating_sub(time);
        probe_survivors(cluster, dispatcher, options, left, recovery).await?;
    }
    conclude(system, cluster, options, time, recovery).await;
    await_stability(system, cluster, options, recovery).await;
    Ok(())
}

/// After a minority of the nodes has exited, finds the other nodes that answer their status but serve no
/// operation. If none of them serves, the exit may be the cause, as with a fixed primary.
async fn probe_survivors(
    cluster: &Cluster,
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    limit: Duration,
    recovery: &mut Recovery,
) -> Result<(), RunnerError> {
    let crashed = cluster.crashed_nodes();
    let only_exits =
        recovery.failures.iter().all(|it| it.node.is_some_and(|node| crashed.contains(&node)));
    let survivors = BTreeSet::from_iter(
        cluster
            .client_facing_nodes()
            .iter()
            .filter(|it| !crashed.contains(it))
            .map(NodeId::to_string),
    );
    let proof = proof_of_service(options, cluster, dispatcher.events()).only_on(&survivors);
    if only_exits && survivors.len() > crashed.len() && !proof.is_complete() {
        let gaps = dispatcher.run_recovery(proof, limit).await?.gaps;
        if BTreeSet::from_iter(gaps.iter().map(|it| it.node)).len() < survivors.len() {
            recovery.failures.extend(gaps);
        }
    }
    Ok(())
}

/// Like [`measure`], for a system without a client, whose test commands may still be running.
pub(in crate::run) async fn measure_services(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    waited: Duration,
    recovery: &mut Recovery,
) {
    let began = Instant::now();
    let limit = options.spec.recovery_limit.saturating_sub(waited);
    recovery.failures.extend(after_heal(system, cluster, options, limit).await);
    probe(system, cluster, options, limit, recovery).await;
    if recovery.failures.is_empty() {
        cluster.note_serving();
        recovery.time = Some(waited + began.elapsed());
    }
    await_stability(system, cluster, options, recovery).await;
}

/// Waits until the nodes stay up. The wait counts for the recovery only up to the last start that a node has needed.
async fn await_stability(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    recovery: &mut Recovery,
) {
    let is_needed = cluster.nodes().iter().any(|node| cluster.service_of(*node).must_stay_up);
    let Some(time) = recovery.time.filter(|_| is_needed) else { return };
    let began = Instant::now();
    match cluster.await_stability(began + recovery.limit.saturating_sub(time)).await {
        Ok(Some(restart)) if restart > began => {
            let time = time + (restart - began);
            conclude(system, cluster, options, time, recovery).await;
        }
        Ok(_) => {}
        Err(failures) => {
            recovery.failures = failures;
            recovery.time = None;
        }
    }
}

/// Like [`measure`], but after an episode, while the operations go on.
pub(in crate::run) async fn measure_under_load(
    system: &dyn System,
    cluster: &Cluster,
    under_load: &ProofUnderLoad,
    options: &ResolvedRun,
    remedies: Remedies,
) -> Recovery {
    let began = Instant::now();
    let limit = options.spec.recovery_limit;
    let mut recovery = Recovery { remedies, ..Recovery::new(options) };
    system.abandon_probes();
    recovery.failures.extend(after_heal(system, cluster, options, limit).await);
    probe(system, cluster, options, limit, &mut recovery).await;
    let mut time = began.elapsed();
    if recovery.failures.is_empty() {
        cluster.note_serving();
        let left = options.recovery_limit().saturating_sub(time).max(PROBE_MIN);
        let proof = |events: &[Event]| proof_of_service(options, cluster, events);
        let ProofOutcome { gaps, took } = under_load.prove(proof, left).await;
        recovery.failures = gaps;
        time += took;
        if time > limit {
            recovery.limit = options.recovery_limit();
        }
    }
    conclude(system, cluster, options, time, &mut recovery).await;
    recovery
}

/// Waits for the replicas of a system that has served after `time`, and notes the whole time.
async fn conclude(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    mut time: Duration,
    recovery: &mut Recovery,
) {
    if recovery.failures.is_empty() {
        let served = Instant::now();
        let limit = recovery.limit.saturating_sub(time);
        // Where positions are not known, a probe brings each node up to date for the final reads.
        probe(system, cluster, options, limit, recovery).await;
        recovery.failures.extend(catch_up(system, cluster, served + limit).await);
        time += served.elapsed();
    }
    recovery.time = recovery.failures.is_empty().then_some(time);
}

/// Repeats the adapter file's command for an operator until it succeeds. Returns its error otherwise.
async fn after_heal(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    limit: Duration,
) -> Option<Failure> {
    if !options.adapter_file().has_after_heal() {
        return None;
    }
    let began = Instant::now();
    cluster.interventions.lock().push(began);
    let deadline = began + limit;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let error = system.after_heal(left.max(PROBE_MIN)).await.err()?;
        if Instant::now() + COMMAND_INTERVAL >= deadline {
            return Some(Failure::unrecovered(None, "after-heal", Some(&error), error.clone()));
        }
        tokio::time::sleep(COMMAND_INTERVAL).await;
    }
}

/// Waits until every node answers the probe of its system, and passes the health check of its service.
async fn probe(
    system: &dyn System,
    cluster: &Cluster,
    options: &ResolvedRun,
    limit: Duration,
    recovery: &mut Recovery,
) {
    let limit = limit.max(PROBE_MIN);
    let more = options.refusal_time();
    let remedies = &recovery.remedies.clone();
    let outcomes = join_all(cluster.nodes().iter().map(|&node| {
        let is_served = cluster.service_of(node).is_served;
        let serving = move || async move {
            while cluster.check_health(node).await.is_err() {
                cluster.restart_if_given_up(node);
                tokio::time::sleep(COMMAND_INTERVAL).await;
            }
            while is_served && !system.serves(node, cluster.address(node)).await {
                cluster.restart_if_given_up(node);
                tokio::time::sleep(POLL).await;
            }
        };
        let refusal = move || async move {
            match cluster.check_health(node).await {
                Ok(()) if is_served => system.refusal(node, cluster.address(node)).await,
                health => health.err(),
            }
        };
        async move {
            tokio::select! {
                biased;
                outcome = wait(serving, refusal, limit, more) => outcome,
                never = apply_remedy(cluster, node, remedies, refusal) => match never {},
                () = until_lost(cluster, node) => Outcome::Refused(refusal().await),
            }
        }
    }));
    for (node, outcome) in cluster.nodes().iter().zip(outcomes.await) {
        match outcome {
            Outcome::Served => {}
            Outcome::ServedLate => recovery.limit = options.recovery_limit(),
            Outcome::Refused(error) => {
                let reason = error.as_deref().unwrap_or("according to the client's status request");
                recovery.failures.push(Failure::unrecovered(
                    Some(*node),
                    "status",
                    error.as_deref(),
                    format!("{node} does not serve ({reason})"),
                ));
            }
        }
    }
}

/// Restarts a node, once, if it keeps giving a `refusal` for which the system's manual prescribes that.
async fn apply_remedy<R: Future<Output = Option<String>>>(
    cluster: &Cluster,
    node: NodeId,
    remedies: &Remedies,
    refusal: impl Fn() -> R,
) -> Infallible {
    let mut times = 0;
    while !remedies.is_empty() {
        tokio::time::sleep(COMMAND_INTERVAL).await;
        let error = refusal().await.filter(|error| remedies.prescribe_restart(error));
        times = if error.is_some() { times + 1 } else { 0 };
        if let Some(error) = error.filter(|_| times == REFUSALS_BEFORE_REMEDY) {
            let error = output::one_line(&error);
            output::note(&format!("{node} is restarted, as its documentation prescribes: {error}"));
            cluster.interventions.lock().push(Instant::now());
            cluster.remedied.lock().insert(node);
            if let Err(error) = cluster.kill(node).and_then(|()| cluster.restart(node)) {
                tracing::warn!("restart {node}: {error}");
            }
            break;
        }
    }
    std::future::pending().await
}

/// Returns once it is pointless to wait for a node: it has exited for good, or half of all nodes have.
/// After fewer exits the other nodes keep their whole limit, because a hang there is another defect.
async fn until_lost(cluster: &Cluster, node: NodeId) {
    loop {
        tokio::time::sleep(COMMAND_INTERVAL).await;
        let crashed = cluster.crashed_nodes();
        if crashed.contains(&node) || crashed.len() * 2 >= cluster.nodes().len() {
            return;
        }
    }
}

/// The operations that must succeed. The probe of a client program asks only for the status, so
/// there each node must also serve what all nodes served at the start of the run.
fn proof_of_service(options: &ResolvedRun, cluster: &Cluster, events: &[Event]) -> ProofOfService {
    let proof = ProofOfService::of_parts(&options.parts, &options.effects());
    if options.adapter.as_ref().is_none_or(|adapter| adapter.protocol().is_some()) {
        return proof;
    }
    let with_clients = cluster.client_facing_nodes().iter().take(options.concurrency);
    let nodes: BTreeSet<String> = with_clients.map(NodeId::to_string).collect();
    let end = healthy_time(options);
    let healthy = events.partition_point(|event| Duration::from_nanos(event.time) < end);
    proof.on_each_node(&nodes, &events[..healthy])
}

/// The end of the start of a run, before which no fault has begun.
pub(in crate::run) fn healthy_time(options: &ResolvedRun) -> Duration {
    options.first_fault().min(LEAD_IN)
}

/// Waits for one node. It gets `more` time only if it has no free session at the end of `limit`.
async fn wait<S: Future<Output = ()>, R: Future<Output = Option<String>>>(
    serving: impl Fn() -> S,
    refusal: impl FnOnce() -> R,
    limit: Duration,
    more: Duration,
) -> Outcome {
    if timeout(limit, serving()).await.is_ok() {
        return Outcome::Served;
    }
    let error = refusal().await;
    let may_wait = !more.is_zero() && error.as_deref().is_some_and(is_refusal_of_sessions);
    if may_wait && timeout(more, serving()).await.is_ok() {
        return Outcome::ServedLate;
    }
    Outcome::Refused(error)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use super::*;

    /// A node that serves as soon as it has been asked for its error.
    async fn outcome(error: &str, more: Duration) -> Outcome {
        let was_asked = Cell::new(false);
        let serving = || async {
            if !was_asked.get() {
                pending::<()>().await;
            }
        };
        let refusal = || {
            was_asked.set(true);
            ready(Some(error.to_owned()))
        };
        wait(serving, refusal, Duration::from_millis(1), more).await
    }

    #[tokio::test]
    async fn only_a_node_without_free_sessions_gets_more_time() {
        let full = "10.77.0.3:7000: 60 sessions are open, and none has been silent for a minute";
        let more = Duration::from_secs(70);
        let refused = |reason: &str| Outcome::Refused(Some(reason.into()));
        assert_eq!(outcome(full, more).await, Outcome::ServedLate);
        assert_eq!(outcome(full, Duration::ZERO).await, refused(full));
        assert_eq!(outcome("no leader", more).await, refused("no leader"));
    }
}
