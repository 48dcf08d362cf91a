//! Negative controls: breaks a cluster on purpose, and expects the test to notice.
//!
//! ```text
//! operations ──> read the state ──> kill all ──> each function again: none may succeed
//!                                      └──> empty the data folders ──> form the cluster again
//!                                           ──> reads, operations: the history must be invalid
//! ```
//!
//! A history that stays valid has two explanations, which the reads before and after tell apart: the
//! state has survived, or the workload's promise allows its loss.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use nemesis::NodeControl;
use platform::{NodeId, output};
use report::words;
use workloads::checker::Verdict;
use workloads::registry;
use workloads::workload::Interface;

use super::session::{Session, Success};
use super::stray_files::ChangedFiles;
use super::templates;
use super::trial::Trial;
use crate::executor::controls::{Control, Observed};
use crate::run::ChosenPlatform;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::stop::Stop;

/// Most clusters for one workload. By chance, its operations may leave the initial state.
const ATTEMPTS_MAX: u64 = 3;
/// Most files that a reason names.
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

/// Makes the controls of a workload, on clusters whose files are below `root`.
pub(super) fn make(
    options: ResolvedRun,
    chosen: &ChosenPlatform,
    root: &Path,
    stop: &Stop,
) -> anyhow::Result<Control> {
    with_attempts(
        options,
        |options| Ok(observe(&Trial::new(options.clone(), chosen, root, stop.clone())?)),
        || stop.requested(),
    )
}

/// Calls `observe` with further seeds while the control fails.
pub(super) fn with_attempts(
    mut options: ResolvedRun,
    observe: impl Fn(&ResolvedRun) -> anyhow::Result<Observed>,
    is_stopped: impl Fn() -> bool,
) -> anyhow::Result<Control> {
    let mut attempts = 0;
    loop {
        let control = Control {
            workload: options.first().workload.name.to_owned(),
            setting: String::new(),
            observed: observe(&options)?,
        };
        attempts += 1;
        // A crash is a finding, and another seed would only repeat it.
        let has_crashed = matches!(control.observed, Observed::NotMade { has_crashed: true, .. });
        if !control.has_failed() || has_crashed || attempts == ATTEMPTS_MAX || is_stopped() {
            return Ok(control);
        }
        options.seed = options.seed.wrapping_add(1);
    }
}

/// Breaks the cluster of a trial, and stops it.
pub(super) fn observe(trial: &Trial) -> Observed {
    let observed = attempt(trial).unwrap_or_else(|reason| {
        let exit = trial.cluster.crash_sentences().into_iter().next();
        let has_crashed = exit.is_some();
        let reason = exit.map_or_else(|| reason.clone(), |exit| format!("{exit}; {reason}"));
        Observed::NotMade { reason, has_crashed }
    });
    // Nodes without their data may log anything.
    trial.finish();
    observed
}

/// The error is the reason why nothing could be broken.
fn attempt(trial: &Trial) -> Result<Observed, String> {
    let is_template = trial.description.has_own_load();
    if is_template && templates::sequence(trial).is_empty() {
        let sentence =
            "has no test commands; only the assertions of its services check the system".to_owned();
        return Ok(Observed::OfTemplate { sentence, idle: BTreeMap::new() });
    }
    if is_template && templates::servers(trial).is_empty() {
        return Ok(Observed::Missing);
    }
    start(trial)?;
    if is_template {
        return templates::control(trial);
    }
    let began = SystemTime::now();
    let mut session = Session::new(trial);
    // Some systems refuse writes for a while after an election.
    trial.retry(trial.system.start_limit(), || {
        let missing = session.operate();
        let has_written = trial.block_on(session.end_with_write());
        has_written.then_some(()).ok_or_else(|| {
            missing.into_iter().next().unwrap_or_else(|| "no write succeeded".to_owned())
        })
    })?;
    let state = trial.block_on(session.read_state());
    let mut nodes = Vec::new();
    for &node in trial.cluster.nodes() {
        nodes.push(Wiped { node, files: ChangedFiles::find(trial, node, began), bytes: 0 });
    }

    for &node in trial.cluster.nodes() {
        trial.control.excuse_end(node);
        trial.platform.process().kill(node).map_err(|error| output::chain(&error))?;
    }
    let answered = trial.block_on(session.repeat_each_function());
    if let Some(success) = answered.iter().find(|success| needs_node(success, trial)) {
        let reason = format!("while all nodes were killed, {success}");
        return Ok(Observed::Unnoticed {
            reason,
            hint: OUTAGE_HINT.to_owned(),
            is_about_disks: false,
        });
    }
    if !trial.description.keeps_data(trial.options.first().workload.name) {
        return Ok(Observed::OutageOnly {
            reason: "the adapter file says that the nodes keep no data".to_owned(),
        });
    }

    for wiped in &mut nodes {
        wiped.bytes = trial.control.wipe(wiped.node).map_err(|error| output::chain(&error))?;
    }
    // A start may replace the files.
    let stray = stray_data(&nodes);
    trial.system.forget_cluster();
    match start(trial).and_then(|()| judge_loss(trial, &mut session, &state)) {
        Ok(Loss::Noticed(check)) => {
            Ok(Observed::Noticed { verdict: format!("invalid by the check {check}") })
        }
        Ok(Loss::Unnoticed(reads)) => Ok(explain(trial, reads, stray)),
        Err(reason) => {
            let stray = stray.map(|stray| format!("; {stray}")).unwrap_or_default();
            Err(format!("after all nodes lost their data folders: {reason}{stray}"))
        }
    }
}

/// Starts the cluster.
fn start(trial: &Trial) -> Result<(), String> {
    let mut stop = trial.stop.clone();
    trial.block_on(async {
        tokio::select! {
            started = trial.cluster.start() => started.map_err(|error| output::chain(&error)),
            () = stop.wait() => Err("stopped".to_owned()),
        }
    })
}

/// Whether the success of an operation says that a node has answered. The resource of a lock is the
/// client's own, and a watch returns the events that came before its stream broke.
fn needs_node(success: &Success, trial: &Trial) -> bool {
    match trial.options.first().workload.interface {
        Interface::Lock => success.invocation.f != "use",
        Interface::Watch => !matches!(success.invocation.f, "watch" | "poll"),
        _ => true,
    }
}

/// A node whose data folder is emptied.
struct Wiped {
    node: NodeId,
    files: ChangedFiles,
    /// Number of deleted bytes.
    bytes: u64,
}

/// A sentence if the nodes seem to keep their data elsewhere.
fn stray_data(nodes: &[Wiped]) -> Option<String> {
    let with_files = nodes.iter().find_map(|Wiped { node, files, .. }| {
        let files = files.remaining().into_iter().take(FILES_SHOWN);
        let files: Vec<String> = files.map(|path| path.display().to_string()).collect();
        (!files.is_empty()).then(|| format!("{node} kept its data in {}", words::list(&files)))
    });
    let were_empty = nodes.iter().all(|wiped| wiped.bytes == 0);
    with_files.or_else(|| were_empty.then(|| "no node had written to its data folder".to_owned()))
}

/// The reads after the loss, compared with those before it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reads {
    Same,
    Different,
    /// The workload has none that can be repeated.
    None,
}

enum Loss {
    /// The check of this name is invalid.
    Noticed(String),
    Unnoticed(Reads),
}

/// Goes on with the operations on the new cluster. The error says why no check could judge the loss.
fn judge_loss(trial: &Trial, session: &mut Session<'_>, state: &[Success]) -> Result<Loss, String> {
    let noticed = |session: &Session<'_>| {
        let invalid = session.failed_check().filter(|check| check.verdict == Verdict::Invalid);
        invalid.map(|check| Loss::Noticed(check.name))
    };
    let mut reads = Reads::None;
    if !state.is_empty() {
        trial.block_on(session.settle());
        reads = Reads::Same;
        for Success { invocation, result } in state {
            if session.read_again(invocation)? != *result {
                reads = Reads::Different;
            }
        }
    }
    // Further operations cannot show a loss that has not happened.
    let mut missing = None;
    if reads != Reads::Same && noticed(session).is_none() {
        missing = session.operate().into_iter().next();
        trial.block_on(session.finish());
    }
    match (noticed(session), missing) {
        (Some(loss), _) => Ok(loss),
        (None, Some(reason)) => Err(reason),
        (None, None) => Ok(Loss::Unnoticed(reads)),
    }
}

/// The likely reason why a history is valid although all nodes lost their data folders.
fn explain(trial: &Trial, reads: Reads, stray: Option<String>) -> Observed {
    let workload = trial.options.first().workload;
    let is_built_in = registry::workload(workload.name).is_some();
    let unnoticed = |cause: &str, hint: &str| Observed::Unnoticed {
        reason: format!("all nodes lost their data folders, and the history was valid: {cause}"),
        hint: hint.to_owned(),
        is_about_disks: hint == FOLDER_HINT && is_built_in,
    };
    let allowed = || Observed::OutageOnly {
        reason: "the workload's consistency model allows the results seen after the data loss, so \
                 it may miss lost writes"
            .to_owned(),
    };
    match (reads, stray) {
        (Reads::Different, _) if is_built_in => allowed(),
        (Reads::Different, _) => unnoticed("the model accepts the loss", MODEL_HINT),
        (_, Some(stray)) => unnoticed(&stray, FOLDER_HINT),
        (Reads::None, None) if !is_built_in => unnoticed("no result showed the loss", MODEL_HINT),
        (Reads::None, None) if TRANSIENT.contains(&workload.interface) => allowed(),
        (_, None) => unnoticed(
            "the nodes' data was deleted, but the results were as if nothing had been lost",
            CLIENT_HINT,
        ),
    }
}
