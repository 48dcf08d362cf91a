//! The last phase of a run: the checks that need its running nodes, and the breaking of a negative control.

use check::promise::Part;
use nemesis::record::FaultRecord;
use report::checklist::{CLIENTS, CLUSTER, ENDS, REPLICAS, SERVING, TERMS};
use report::results::RunFacts;
use workloads::checker::Check;
use workloads::generator::bank::FIRST_BALANCE;
use workloads::history::Event;

use super::ending::Rest;
use super::episode_watch::EpisodeWatch;
use super::main_phase::Loaded;
use super::recording::Running;
use super::unused_disks::{self, DataInMemory};
use super::{client_programs, control, one_cluster, terms, versions};
use crate::run::judging::serving;
use crate::run::nodes::cluster::{Cluster, Timeline};
use crate::run::nodes::replicas;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::watchers::replica_watch::ReplicaWatch;

/// What the earlier phases have left for the checks.
pub(super) struct Earlier<'a> {
    pub(super) loaded: Loaded,
    pub(super) rest: Rest,
    /// The checks of the final reads.
    pub(super) checks: Vec<Check>,
    pub(super) episodes: Option<EpisodeWatch<'a>>,
    pub(super) compared: Option<ReplicaWatch>,
    pub(super) old_versions: Option<versions::Before>,
}

/// A run whose clients have ended, and whose nodes are checked.
pub(super) struct Checked {
    pub(super) events: Vec<Event>,
    pub(super) faults: Vec<FaultRecord>,
    pub(super) facts: RunFacts,
    pub(super) checks: Vec<Check>,
}

/// Records the disk faults that have tested nothing, because the nodes keep their data elsewhere.
pub(super) fn note_unused_disks(run: &mut Running<'_>, before: &DataInMemory) {
    // Nodes that do not serve again had no second chance to write.
    if run.has_recovered() {
        let changed = before.changed(run.system, run.cluster);
        let faults = &run.dispatched.faults;
        let untested =
            unused_disks::untested_fault_records(faults, run.cluster, run.options, &changed);
        run.record_faults(untested);
    }
}

pub(super) async fn check_nodes(mut run: Running<'_>, earlier: Earlier<'_>) -> Checked {
    let Earlier { loaded, rest, mut checks, episodes, compared, old_versions } = earlier;
    checks.extend(check_samples(&run));
    let ordinary_events = run.dispatcher.events().len();
    checks.extend(break_control(&mut run, loaded).await);

    let Running { options, system, cluster, checklist, facts, dispatched, .. } = run;
    let (mut events, _) = run.dispatcher.finish();
    events.truncate(ordinary_events);
    // Ctrl-C ends the client programs too.
    if checklist.has(CLIENTS) && !facts.interrupted {
        checks.push(client_programs::check(&events, &dispatched.faults, facts.end));
    }
    if checklist.has(SERVING) {
        checks.push(check_serving(options, cluster, &events, &dispatched.faults, &facts));
    }
    if let Some(results) = run.source.check_results(options, &events, &dispatched.faults) {
        checks.insert(0, results);
    }
    let mut replicas = match checklist.has(REPLICAS) && rest == Rest::All {
        true if options.adapter_file().has_digest() => {
            let limit = options.recovery_limit();
            Some(replicas::check_digests(system, &run.addresses, limit, &run.stop).await)
        }
        true => Some(replicas::check(system, &run.addresses).await),
        false => None,
    };
    if let Some(compared) = compared {
        replicas = compared.finish(replicas).await;
    }
    if let Some(episodes) = episodes {
        replicas = episodes.finish(replicas);
    }
    checks.extend(replicas);
    if rest == Rest::All
        && let Some(old) = old_versions
    {
        checks.push(old.check(system, cluster).await);
    }
    // This check comes after the comparisons, because it may kill the leader.
    if checklist.has(CLUSTER) && facts.recovery.is_some() && !facts.interrupted {
        checks.push(one_cluster::check(system, cluster, options, &events, &run.stop).await);
    }
    if checklist.has(ENDS) {
        checks.push(cluster.check_ends(&options.adapter_file()).await);
    }
    Checked { events, faults: dispatched.faults, facts, checks }
}

fn check_serving(
    options: &ResolvedRun,
    cluster: &Cluster,
    events: &[Event],
    faults: &[FaultRecord],
    facts: &RunFacts,
) -> Check {
    let adapter_file = options.adapter_file();
    let meaning_of = |part: &Part| serving::Meaning {
        workload: part.workload.name,
        is_built_in: part.workload.is_built_in(),
        has_registers: part.workload.name == "register"
            && part.expectations().iter().any(|it| it.property == "linearizable"),
        removed: part.expectations().iter().find_map(serving::Removed::of),
        // A running cluster has the balances of earlier runs.
        opening_balance: if adapter_file.external.is_some() { 0 } else { FIRST_BALANCE },
    };
    let of_part = |part: &Part| (meaning_of(part), adapter_file.effects(part.workload.name));
    let parts = Vec::from_iter(options.parts.iter().map(of_part));
    let part_of = |event: &Event| {
        let position =
            options.parts.iter().position(|it| it.clients.contains_process(event.process));
        &parts[position.unwrap_or(0)]
    };
    let meaning = &|it: &Event| part_of(it).0;
    let is_read = &|it: &Event| part_of(it).1.only_reads(&it.f, &it.value);
    let is_declared = &|error: &str| adapter_file.expects_error(error);
    let (journal, is_simulated) = (&cluster.events(), options.spec.is_simulated());
    serving::check(&serving::Input {
        events,
        faults,
        facts,
        journal,
        is_simulated,
        meaning,
        has_standbys: adapter_file.has_standbys(),
        is_read,
        is_declared,
    })
}

/// The checks of the sampled roles and of the logs.
fn check_samples(run: &Running<'_>) -> Vec<Check> {
    let (spec, adapter_file) = (&run.options.spec, run.options.adapter_file());
    let has_true_terms = adapter_file.has_true_terms();
    let mut checks = Vec::new();
    if run.checklist.has(TERMS) || spec.control.is_some() && has_true_terms == Some(true) {
        checks.push(terms::check(&run.facts.roles, has_true_terms));
    }
    if adapter_file.external.is_none() && !spec.rate_probe {
        let faults = &run.dispatched.faults;
        let timeline = Timeline { folder: &run.folder, began: run.began, faults };
        checks.extend(run.cluster.check_agreement(&timeline));
    }
    checks
}

/// Breaks the cluster of a negative control, and returns the check `control`.
async fn break_control(run: &mut Running<'_>, loaded: Loaded) -> Option<Check> {
    if run.options.spec.control.is_none() || !run.has_recovered() || run.stop.is_requested() {
        return None;
    }
    let rehearsal = match loaded {
        Loaded::Rehearsed(Ok(executions)) => Some(executions),
        Loaded::Rehearsed(Err(reason)) => {
            return Some(control::Observed::NotMade { reason }.check());
        }
        Loaded::Ended | Loaded::Crashed => None,
    };
    Some(control::run(run.subject_of_control(), rehearsal).await)
}
