//! The negative control of a workload with a client.
//!
//! ```text
//! kill all nodes ──> each function again: none may succeed
//!       └──> empty the data folders ──> form the cluster again ──> final reads: the history must be invalid
//! ```

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use check::budget::CheckBudget;
use nemesis::NodeControl;
use nemesis::pausable::PausableClients;
use report::checklist::DURABILITY;
use report::operations::pair_events;
use report::results::RunFacts;
use report::words;
use workloads::checker::{Check, Verdict};
use workloads::generator::Invocation;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::stray_files::ChangedFiles;
use super::{Observed, Subject, text};
use crate::run::judging;
use crate::run::load::proof_of_service::ProofOfService;
use crate::run::load::runner::Dispatcher;
use crate::run::nodes::cluster::ClusterControl;
use crate::run::phases::convergence::{self, Replicas};
use crate::run::phases::final_reads;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::spec::Breakage;

/// Time in which the new cluster may show that it has the data after all.
const CATCH_UP: Duration = Duration::from_secs(1);
/// Maximum number of files that a reason names.
const FILES_SHOWN: usize = 3;
/// The interfaces whose objects live only as long as a lease, or need no state at all.
const TRANSIENT: [Interface; 3] = [Interface::Lock, Interface::Lease, Interface::UniqueIds];

const OUTAGE_HINT: &str = "the client answers without the nodes. It may talk to another server than \
    that of `open`, answer from a cache, or reply `ok` after an error";
const FOLDER_HINT: &str = "disk faults reach only {{ data }}, so the nodes must keep everything there. \
    If they keep nothing, write `keeps-data = false` in [node]";
const CLIENT_HINT: &str = "the client may talk to another server than that of `open`, or the nodes may \
    keep a copy outside of {{ data }}. If they keep nothing, write `keeps-data = false` in [node]";
const MODEL_HINT: &str = "the workload needs an operation that reads, with `final = true`, and a \
                          model that checks its result. If it has no persistent state, write \
                          `keeps-data = false` in its section";

/// The checks of the history so far, without the events at the positions `left_out`. `restart` is the time
/// since which the cluster serves again.
fn checks(
    options: &ResolvedRun,
    dispatcher: &Dispatcher,
    left_out: Range<usize>,
    restart: Option<u64>,
) -> Vec<Check> {
    let mut events = dispatcher.events().to_vec();
    events.drain(left_out);
    (0..).zip(&mut events).for_each(|(index, event)| event.index = index);
    let facts = RunFacts {
        end: events.last().map_or(0, |event| event.time),
        final_heal: restart,
        recovery: restart.map(|_| 0),
        recovery_limit: CATCH_UP.as_nanos() as u64,
        ..RunFacts::default()
    };
    let spec = &options.spec;
    let budget = CheckBudget::start(spec.check_time_budget, spec.check_memory_budget);
    judging::verdicts(&options.parts, &options.effects(), &events, &[], &facts, &budget)
}

/// Whether the history is invalid before anything was broken.
pub(in crate::run::phases) fn has_violation(
    options: &ResolvedRun,
    dispatcher: &Dispatcher,
) -> bool {
    checks(options, dispatcher, 0..0, None).iter().any(|check| check.verdict == Verdict::Invalid)
}

/// Breaks the cluster, and observes whether the test notices. The error is the reason why nothing could be broken.
pub(super) async fn run_control(subject: &mut Subject<'_>) -> Result<Observed, String> {
    let Subject { options, cluster, .. } = *subject;
    let workload = options.first().workload;
    let files = cluster.nodes().iter().map(|&node| (node, ChangedFiles::find(subject, node)));
    let files = Vec::from_iter(files);

    cluster.nodes().iter().try_for_each(|&node| cluster.kill(node)).map_err(text)?;
    let first_repeated = subject.dispatcher.events().len();
    let repeated = each_function(subject);
    subject.dispatcher.run_operations(repeated).await.map_err(text)?;
    let outage = first_repeated..subject.dispatcher.events().len();
    let events = &subject.dispatcher.events()[outage.clone()];
    if let Some(answer) = events.iter().find(|event| event.kind == EventKind::Ok) {
        let reason = format!("while all nodes were killed, {} succeeded", answer.f);
        return Ok(Observed::unnoticed(reason, OUTAGE_HINT));
    }
    let outage_only = |reason: &str| Ok(Observed::OutageOnly { reason: reason.to_owned() });
    if options.spec.control != Some(Breakage::Loss) {
        return outage_only("no disk fault needs a control");
    }
    if !options.adapter_file().keeps_data(workload.name) {
        return outage_only("the adapter file says that the nodes keep no data");
    }

    let control = ClusterControl { cluster: cluster.clone(), clients: PausableClients::default() };
    let deleted: Result<u64, _> = cluster.nodes().iter().map(|&node| control.wipe(node)).sum();
    let were_empty = deleted.map_err(text)? == 0;
    // A start may replace the files.
    let stray = files.iter().find_map(|(node, files)| {
        let files = files.remaining().into_iter().take(FILES_SHOWN);
        let files = Vec::from_iter(files.map(|path| path.display().to_string()));
        (!files.is_empty())
            .then(|| format!("{node} kept its data in {}", words::join_with_and(&files)))
    });
    let stray = stray.or(were_empty.then(|| "no node had written to its data folder".to_owned()));
    let noticed = notice_loss(subject, outage).await.map_err(|reason| {
        let stray = stray.as_ref().map(|stray| format!("; {stray}")).unwrap_or_default();
        format!("after all nodes lost their data folders: {reason}{stray}")
    })?;
    let (cause, hint) = match (noticed, &stray) {
        (Some(check), _) => {
            return Ok(Observed::Noticed { verdict: format!("invalid by the check {check}") });
        }
        (None, Some(stray)) => (stray.as_str(), FOLDER_HINT),
        (None, None) if !workload.is_built_in() => ("the model accepts the loss", MODEL_HINT),
        (None, None) if TRANSIENT.contains(&workload.interface) => {
            return outage_only("the workload stores nothing that must survive");
        }
        (None, None) => ("the results were as if nothing had been lost", CLIENT_HINT),
    };
    let reason = format!("all nodes lost their data folders, and the history was valid: {cause}");
    Ok(Observed::unnoticed(reason, hint))
}

/// For each worker, the successful operations that it repeats: one of each function that needs a node. A
/// worker whose operation has failed loses its connection, so each gets one operation if possible.
fn each_function(subject: &Subject<'_>) -> Vec<Vec<Invocation>> {
    let workload = subject.options.first().workload;
    // The resource of a lock is the client's own, and a watch returns the events that it got earlier.
    let needs_node = |f: &&&str| match workload.interface {
        Interface::Lock => **f != "use",
        Interface::Watch => !["watch", "poll"].contains(f),
        _ => true,
    };
    let operations = pair_events(subject.dispatcher.events());
    let mut by_worker = vec![Vec::new(); subject.options.concurrency];
    for &f in workload.required.iter().filter(needs_node) {
        let succeeded =
            operations.iter().filter(|it| it.outcome() == EventKind::Ok && it.invocation.f == f);
        let last = BTreeMap::from_iter(
            succeeded.map(|it| (it.process as usize % by_worker.len(), it.invocation)),
        );
        if let Some((worker, event)) = last.into_iter().min_by_key(|it| by_worker[it.0].len()) {
            let (key, value) = (event.key.clone(), event.value.clone());
            by_worker[worker].push(Invocation { f, key, value });
        }
    }
    by_worker
}

/// Forms a new cluster, and goes on with the workload. Returns the name of the check that notices the loss.
async fn notice_loss(
    subject: &mut Subject<'_>,
    outage: Range<usize>,
) -> Result<Option<String>, String> {
    let Subject { options, system, cluster, .. } = *subject;
    system.forget_cluster();
    tokio::select! {
        started = cluster.start() => started.map_err(text)?,
        () = subject.stop.wait() => return Err("stopped".to_owned()),
    }
    let mut brief = options.clone();
    brief.spec.recovery_limit = CATCH_UP;
    let (nodes, limit) = (cluster.client_facing_nodes().len(), options.recovery_limit());
    let restart = subject.dispatcher.events().last().map(|event| event.time);
    // Reads come first, because a write may hide the loss. Some losses show only in further operations.
    for writes_first in [false, true] {
        let dispatcher = &mut *subject.dispatcher;
        if writes_first {
            let proof = ProofOfService::of_parts(&options.parts, &options.effects());
            let proved = dispatcher.run_recovery(proof, limit).await.map_err(text)?;
            if let Some(gap) = proved.gaps.first() {
                return Err(gap.sentence().to_owned());
            }
        }
        tokio::time::sleep(options.settle_time().unwrap_or_default()).await;
        let first_final = dispatcher.events().len() as u64;
        final_reads::read(dispatcher, &options.parts, nodes, Some(limit)).await.map_err(text)?;
        let replicas = async || Replicas::MayLag;
        convergence::complete_final_reads(dispatcher, &brief, first_final, replicas)
            .await
            .map_err(text)?;
        let mut checks = checks(options, subject.dispatcher, outage.clone(), restart);
        // If every write is there in the end, a stale read of a restarted node shows no loss.
        if checks.iter().any(|it| it.name == DURABILITY && it.verdict == Verdict::Valid) {
            break;
        }
        checks.retain(|check| check.verdict == Verdict::Invalid);
        if let Some(check) = checks.pop() {
            return Ok(Some(check.name));
        }
    }
    Ok(None)
}
