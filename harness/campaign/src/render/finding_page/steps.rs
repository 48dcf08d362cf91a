//! Tells a failed run as a numbered list of requests and faults, which a maintainer can follow without
//! Breakwater. Pure.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use nemesis::fault::fault_kind;
use record::FaultRecord;
use report::disk_losses;
use report::operations::{TimedOperation, pair_events};
use report::recorded_run::RecordedRun;
use report::words::{self, format_time};
use runner::failure::{CRASH, Failure, RECOVERY};
use workloads::generator::only_reads;
use workloads::history::EventKind;

/// The other writes on the key of a counterexample are listed if there are at most this many.
const WRITES_MAX: usize = 8;
/// Maximum number of requests that are listed for a crash.
const UNANSWERED_MAX: usize = 3;
/// A client may notice a crash this long before its log line gets a time, in nanoseconds.
const LOG_DELAY_MAX: u64 = 200_000_000;
/// Maximum number of faults in the list. Earlier ones are only counted.
const FAULTS_MAX: usize = 12;
/// Maximum number of files that the step of a power loss names.
const LOST_MAX: usize = 3;
/// Maximum length of an error or of a fault's evidence, in characters.
const TEXT_MAX: usize = 200;
const DISK_CLASSES: [FaultClass; 2] = [FaultClass::PowerLoss, FaultClass::DamagedFile];

/// How a run led to one failure.
pub(super) struct Steps {
    /// What happened, in the order of time.
    pub(super) list: Vec<String>,
    pub(super) expected: String,
    pub(super) actual: String,
    /// What the list leaves out, and what each kind of fault does.
    pub(super) notes: Vec<String>,
}

impl Steps {
    /// `guarantee` is the promise that `failure` breaks.
    pub(super) fn new(run: &RecordedRun, failure: &Failure, guarantee: &str) -> Steps {
        // If no answer is wrong, a missing write shows only at the end of the run.
        let is_missing = failure.signature.is_missing_write();
        let span =
            failure.span.as_ref().filter(|_| !is_missing || failure.wrong_operation().is_some());
        let end = span.map_or(u64::MAX, |span| span.end);
        let mut operations = pair_events(&run.events);
        operations.retain(|operation| operation.invocation.time <= end);
        let shown = requests_to_show(&operations, failure);
        let mut notes = Vec::new();
        if operations.len() > shown.len() {
            let others =
                words::format_count((operations.len() - shown.len()) as u64, "other request");
            let when = if span.is_some() { "Until then" } else { "During the run" };
            notes.push(format!("{when}, the clients also sent {others}, which may matter too."));
        }
        let mut faults = Vec::from_iter(
            run.faults.iter().filter(|it| it.installed_time.is_some_and(|time| time <= end)),
        );
        faults.sort_by_key(|fault| fault.installed_time);
        let earlier = faults.drain(..faults.len().saturating_sub(FAULTS_MAX)).count() as u64;
        if earlier > 0 {
            let earlier = words::format_count(earlier, "earlier fault");
            notes.push(format!("The list leaves out {earlier}; the scenario below has all."));
        }
        let later = run.faults.iter().filter(|it| it.installed_time > Some(end)).count() as u64;
        if later > 0 {
            let later = words::format_count(later, "fault");
            notes.push(format!("The run also had {later} after these steps."));
        }
        let kinds = BTreeSet::from_iter(faults.iter().map(|fault| fault.kind.as_str()));
        for kind in kinds.into_iter().flat_map(fault_kind) {
            let effect = kind.about.split(" Finds ").next().unwrap_or_default();
            notes.push(format!("The fault `{}`: {effect}", kind.name));
        }

        let of_requests = shown
            .iter()
            .map(|it| (it.invocation.time, Some(it.invocation.index), request(it, failure)));
        let of_faults = faults.iter().flat_map(|fault| beginning_and_end(fault, end));
        let mut all =
            Vec::from_iter(of_requests.chain(of_faults.map(|(time, text)| (time, None, text))));
        all.sort();
        let wrong = failure.wrong_operation().and_then(|wrong| {
            let position =
                all.iter().position(|(_, index, _)| *index == Some(wrong.invoke_index))?;
            // The first step starts the cluster.
            Some((position + 2, wrong))
        });
        let (expected, actual) = match wrong {
            Some((step, wrong)) => (
                format!("Step {step} {}. {guarantee}", expected_answer(failure)),
                format!("Step {step} gives `{}`.", wrong.text),
            ),
            None => (expected_outcome(run, failure, guarantee), actual_outcome(failure)),
        };
        let nodes = words::format_count(run.info.nodes, "node");
        let start = format!(
            "Start {nodes} without data, and wait until the cluster serves. That is time 0."
        );
        let timed =
            all.into_iter().map(|(time, _, text)| format!("At {}, {text}", format_time(time)));
        Steps { list: [start].into_iter().chain(timed).collect(), expected, actual, notes }
    }
}

/// The operations of the counterexample, and the other successful writes on its keys if they are few. For a crash,
/// the first requests that it left without an answer, one of which may have caused it.
fn requests_to_show<'a>(all: &[TimedOperation<'a>], failure: &Failure) -> Vec<TimedOperation<'a>> {
    if let Some(node) = failure.node.filter(|_| failure.signature.check == CRASH) {
        let node = node.to_string();
        // A crash without a log line has no time, but came after the node's last answer.
        let answers =
            all.iter().filter(|it| it.node() == Some(&node) && it.outcome() == EventKind::Ok);
        let logged = failure.span.as_ref().map(|span| span.end.saturating_sub(LOG_DELAY_MAX));
        let since = logged.or_else(|| answers.filter_map(TimedOperation::end).max()).unwrap_or(0);
        let is_cut_off = |it: &&TimedOperation<'_>| {
            it.node() == Some(&node)
                && it.outcome() == EventKind::Info
                && it.end().is_none_or(|end| end >= since)
        };
        return all.iter().filter(is_cut_off).take(UNANSWERED_MAX).copied().collect();
    }
    let is_of_proof = |operation: &TimedOperation<'_>| {
        failure.operations().iter().any(|it| it.invoke_index == operation.invocation.index)
    };
    let (mut shown, mut writes): (Vec<_>, Vec<_>) = all.iter().copied().partition(is_of_proof);
    writes.retain(|TimedOperation { invocation, completion, .. }| {
        completion.is_some_and(|completion| completion.kind == EventKind::Ok)
            && !only_reads(&invocation.f, &invocation.value)
            && shown.iter().any(|it| it.invocation.key == invocation.key)
    });
    if writes.len() <= WRITES_MAX {
        shown.extend(writes);
    }
    shown
}

/// For example ``client 3 sends `add 5` on key 0 to n1 (A). Answer after 2 ms: ok.``
fn request(operation: &TimedOperation<'_>, failure: &Failure) -> String {
    let TimedOperation { process, invocation, completion } = *operation;
    let asked = TimedOperation { completion: None, ..*operation }.text();
    let key = invocation.key.as_ref().map(|key| format!(" on key {key}")).unwrap_or_default();
    let node = operation.node().map(|node| format!(" to {node}")).unwrap_or_default();
    let of_proof = failure.operations().iter().find(|it| it.invoke_index == invocation.index);
    let label = of_proof.map(|it| format!(" ({})", it.label)).unwrap_or_default();
    let answer = completion.map_or("It gets no answer".to_owned(), |completion| {
        let error = completion.error.as_deref().unwrap_or("no reason").split_whitespace();
        let error = words::shorten(&Vec::from_iter(error).join(" "), TEXT_MAX);
        let answer = match completion.kind {
            EventKind::Ok
                if completion.value == invocation.value
                    && !only_reads(&invocation.f, &invocation.value) =>
            {
                "ok".to_owned()
            }
            EventKind::Ok => {
                format!("`{}`", words::shorten(&completion.value.to_string(), TEXT_MAX))
            }
            EventKind::Fail => format!("refused ({error})"),
            _ => format!("an error, so the outcome is unknown ({error})"),
        };
        format!(
            "Answer after {}: {answer}",
            words::duration(completion.time.saturating_sub(invocation.time))
        )
    });
    format!("client {process} sends `{asked}`{key}{node}{label}. {answer}.")
}

/// The steps of a fault up to the time `until`, with their times.
fn beginning_and_end(fault: &FaultRecord, until: u64) -> Vec<(u64, String)> {
    let evidence = fault.evidence["summary"].as_str().and_then(|it| it.split("; ").next());
    // Only for a disk does the evidence say more than the description: which bytes were lost or changed.
    let evidence = evidence
        .filter(|_| FaultClass::of(&fault.kind).is_some_and(|it| DISK_CLASSES.contains(&it)));
    let lost = disk_losses::lost_paths(std::slice::from_ref(fault), None);
    let lost = Vec::from_iter(lost.iter().take(LOST_MAX).map(|path| format!("`{path}`")));
    let lost = (!lost.is_empty()).then(|| format!("; it affects {}", words::join_with_and(&lost)));
    let evidence = evidence
        .map(|it| format!(" ({}{})", words::shorten(it, TEXT_MAX), lost.unwrap_or_default()));
    let name = &fault.description;
    let begin = fault
        .installed_time
        .map(|time| (time, format!("inject `{name}`{}.", evidence.unwrap_or_default())));
    let targets = Vec::from_iter(fault.targets.iter().map(ToString::to_string));
    let nodes = if targets.is_empty() {
        String::new()
    } else {
        format!(" of {}", words::join_with_and(&targets))
    };
    let forgets = fault_kind(&fault.kind).is_ok_and(|kind| kind.forgets);
    let heal = if forgets { ": the nodes that are down start again" } else { "" };
    let end = fault
        .healed_time
        .filter(|time| *time <= until)
        .map(|time| (time, format!("end the `{}`{nodes}{heal}.", fault.kind)));
    begin.into_iter().chain(end).collect()
}

/// The end of a sentence about the operation that got a wrong answer.
fn expected_answer(failure: &Failure) -> &'static str {
    let signature = &failure.signature;
    if signature.has_anomaly(&["two-holders"]) {
        "is refused, because another client holds the lock"
    } else if signature.is_loss() || signature.is_old_read() {
        "shows the effect of every write that was acknowledged before it"
    } else {
        "gives an answer that fits the other steps"
    }
}

fn expected_outcome(run: &RecordedRun, failure: &Failure, guarantee: &str) -> String {
    let node = match failure.nodes()[..] {
        [node] => format!("The node {node}"),
        _ => "Each node".to_owned(),
    };
    match failure.signature.check.as_str() {
        CRASH => format!("{node} keeps running, and logs no fatal error."),
        RECOVERY => {
            let limit = words::duration(run.facts.recovery_limit);
            format!("{node} serves again within {limit} after the last fault has ended.")
        }
        _ => guarantee.to_owned(),
    }
}

fn actual_outcome(failure: &Failure) -> String {
    let at = failure.span.as_ref().map(|span| format!("By {}: ", format_time(span.end)));
    let nodes = Vec::from_iter(failure.all_nodes.iter().map(ToString::to_string));
    match failure.explanation() {
        [] if !nodes.is_empty() => format!(
            "{}{}. The nodes that failed are {}.",
            at.unwrap_or_default(),
            failure.sentence().trim_end_matches('.'),
            words::join_with_and(&nodes)
        ),
        [] => at.unwrap_or_default() + failure.sentence(),
        explanation => explanation.join(" "),
    }
}
