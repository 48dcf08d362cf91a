//! Tells the steps of a story as a numbered list, which a maintainer can follow without Breakwater. Pure.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use nemesis::fault::fault_kind;
use nemesis::faults::{KILL, POWER_LOSS};
use record::{FaultRecord, NodeId};
use report::disk_losses;
use report::operations::TimedOperation;
use report::recorded_run::RecordedRun;
use report::words::{self, format_time};
use workloads::generator::only_reads;
use workloads::history::EventKind;

use super::{Happening, Step, Steps, Story};
use crate::failure::{Failure, Kind};
use crate::node_journal::{self, Change, NodeEvent};

/// Maximum number of files that the step of a power loss names.
const LOST_MAX: usize = 3;
/// Maximum length of an error or of a fault's evidence, in characters.
const TEXT_MAX: usize = 200;
const DISK_CLASSES: [FaultClass; 2] = [FaultClass::PowerLoss, FaultClass::DamagedFile];

/// How a run led to one failure, in words.
pub struct Narrative {
    /// What happened, in the order of time.
    pub list: Vec<String>,
    pub expected: String,
    pub actual: String,
    /// What the list leaves out, and what each kind of fault does.
    pub notes: Vec<String>,
}

impl<'a> Story<'a> {
    /// `run` is the story's run with its history.
    pub fn narrative(&self, run: &'a RecordedRun) -> Narrative {
        let guarantee = self.guarantee();
        let (failure, steps) = (self.failure, self.steps(&run.events));
        let nodes = words::format_count(run.info.nodes, "node");
        let start = match self.faults.iter().any(|fault| fault.was_in_first_start()) {
            true => ". Everything during this first start counts as time 0.",
            false => ", and wait until the cluster serves. That is time 0.",
        };
        let mut list = vec![format!("Start {nodes} without data{start}")];
        let wrong = failure
            .wrong_operations()
            .into_iter()
            .min_by_key(|it| it.complete_time.map(|end| end.abs_diff(self.moment)));
        let mut wrong_step = None;
        let mut before: &[Step<'_>] = &[];
        for together in steps.list.chunk_by(are_starts) {
            let Step { time, happening } = &together[0];
            let previous = std::mem::replace(&mut before, together);
            let text = match happening {
                Happening::FaultBegan(fault) => injection(fault),
                Happening::FaultEnded(fault) if ends_by_start(fault, previous) => continue,
                Happening::FaultEnded(fault) => heal(fault),
                Happening::Node(event) => of_node(event, together),
                Happening::Request(operation) => {
                    if wrong.is_some_and(|it| it.invoke_index == operation.invocation.index) {
                        wrong_step = Some(list.len() + 1);
                    }
                    request(operation, failure)
                }
            };
            list.push(format!("At {}, {text}", format_time(*time)));
        }
        let (expected, actual) = match wrong_step.zip(wrong) {
            Some((step, wrong)) => (
                format!("Step {step} {}. {guarantee}", expected_answer(failure)),
                format!("Step {step} gives `{}`.", wrong.text),
            ),
            None => {
                (expected_outcome(run, failure, guarantee), self.actual_outcome() + &self.states())
            }
        };
        Narrative { list, expected, actual, notes: self.notes(&steps) }
    }

    fn notes(&self, steps: &Steps<'_>) -> Vec<String> {
        let mut notes = Vec::new();
        let count = |count: usize, noun| words::format_count(count as u64, noun);
        if steps.other_requests > 0 {
            let when = match self.moment {
                u64::MAX => "During the run".to_owned(),
                moment => format!("Until {}", format_time(moment)),
            };
            let others = count(steps.other_requests, "other request");
            notes.push(format!("{when}, the clients also sent {others}, which may matter too."));
        }
        if steps.earlier_faults > 0 {
            let earlier = count(steps.earlier_faults, "earlier fault");
            notes.push(format!("The list leaves out {earlier}; the scenario below has all."));
        }
        if steps.earlier_node_events > 0 {
            let earlier = words::count(steps.earlier_node_events as u64);
            notes.push(format!(
                "The list leaves out the first {earlier} of the nodes' starts and exits."
            ));
        }
        notes.extend(self.describe_later_faults().map(|it| it + " The list has none of those."));
        let kinds =
            BTreeSet::from_iter(self.faults[steps.earlier_faults..].iter().map(|it| &it.kind));
        for kind in kinds.into_iter().flat_map(|kind| fault_kind(kind)) {
            let effect = kind.about.split(" Finds ").next().unwrap_or_default();
            notes.push(format!("The fault `{}`: {effect}", kind.name));
        }
        notes
    }

    /// For a failed recovery, what the processes of its nodes were doing when the run ended. A restart may cure a node
    /// that runs, whereas one that has exited has given up.
    fn states(&self) -> String {
        if !matches!(self.failure.kind, Kind::NoRecovery) {
            return String::new();
        }
        let state = |node: NodeId| {
            let events = node_journal::of_node(self.run.journal(), node);
            let events = events.take_while(|it| !matches!(it.change, Change::Stopping));
            let state = events.filter_map(|event| match &event.change {
                Change::Started | Change::Resumed => Some("was running".to_owned()),
                Change::Paused => Some("was paused".to_owned()),
                Change::Exited(exit) => Some(format!("had exited with {}", exit.name())),
                _ => None,
            });
            Some(format!("{node} {}", state.last()?))
        };
        let states = Vec::from_iter(self.failure.nodes().into_iter().filter_map(state));
        match states[..] {
            [] => String::new(),
            _ => format!(" At the end of the run, {}.", words::join_with_and(&states)),
        }
    }

    fn actual_outcome(&self) -> String {
        let failure = self.failure;
        let at = match failure.kind {
            Kind::MissedLimit => Some(format!("The run misses the {}: ", failure.signature.check)),
            _ => failure.span.exact().map(|span| format!("By {}: ", format_time(span.end))),
        };
        let nodes = Vec::from_iter(failure.all_nodes.iter().map(ToString::to_string));
        match failure.explanation() {
            [] if !nodes.is_empty() => format!(
                "{}{}. In the whole run, {} failed in this way.",
                at.unwrap_or_default(),
                failure.sentence().trim_end_matches('.'),
                words::join_with_and(&nodes)
            ),
            [] => {
                format!("{}{}.", at.unwrap_or_default(), failure.sentence().trim_end_matches('.'))
            }
            explanation => explanation.join(" "),
        }
    }
}

fn started_node(step: &Step<'_>) -> Option<NodeId> {
    match step.happening {
        Happening::Node(NodeEvent { node, change: Change::Started, .. }) => Some(*node),
        _ => None,
    }
}

/// Whether two steps start different nodes at a time that reads the same, so that one sentence tells both.
fn are_starts(one: &Step<'_>, next: &Step<'_>) -> bool {
    started_node(one).zip(started_node(next)).is_some_and(|(one, next)| one != next)
        && format_time(one.time) == format_time(next.time)
}

/// Whether `fault` is a crash, and the `previous` sentence has told its end: the start of its nodes.
fn ends_by_start(fault: &FaultRecord, previous: &[Step<'_>]) -> bool {
    [KILL.name, POWER_LOSS.name].contains(&fault.kind.as_str())
        && previous.iter().filter_map(started_node).any(|node| fault.targets.contains(&node))
}

/// The sentence for `event`, which is the first of the steps `together`.
fn of_node(event: &NodeEvent, together: &[Step<'_>]) -> String {
    let node = event.node;
    match &event.change {
        Change::Exited(exit) => format!("{node} exits with {}.", exit.name()),
        Change::ChildDied { program, exit } => {
            let how = if exit.is_by_signal() { "dies of" } else { "exits with" };
            format!("the process `{}` of {node} {how} {}.", program.escape_debug(), exit.name())
        }
        Change::HungAtStop { seconds } => {
            format!("{node} still runs {seconds} s after SIGTERM, and is killed.")
        }
        Change::Stopping => format!("ask {node} to stop, because the run is over."),
        _ => {
            let nodes = together.iter().filter_map(started_node).map(|node| node.to_string());
            let nodes = Vec::from_iter(nodes);
            let verb = if nodes.len() == 1 { "starts" } else { "start" };
            format!("{} {verb} again.", words::join_with_and(&nodes))
        }
    }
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

fn injection(fault: &FaultRecord) -> String {
    // Only for a disk does the evidence say more than the description: which bytes were lost or changed.
    let is_of_disk = FaultClass::of(&fault.kind).is_some_and(|it| DISK_CLASSES.contains(&it));
    let evidence = match fault.evidence_summary().and_then(|it| it.split("; ").next()) {
        Some(evidence) if is_of_disk => {
            let lost = disk_losses::lost_paths(std::slice::from_ref(fault), None);
            let lost = Vec::from_iter(lost.iter().take(LOST_MAX).map(|path| format!("`{path}`")));
            let lost =
                (!lost.is_empty()).then(|| format!("; it affects {}", words::join_with_and(&lost)));
            format!(" ({}{})", words::shorten(evidence, TEXT_MAX), lost.unwrap_or_default())
        }
        _ => String::new(),
    };
    format!("inject `{}`{evidence}.", fault.description)
}

fn heal(fault: &FaultRecord) -> String {
    let targets = Vec::from_iter(fault.targets.iter().map(ToString::to_string));
    let nodes = (!targets.is_empty()).then(|| format!(" of {}", words::join_with_and(&targets)));
    format!("end the `{}`{}.", fault.kind, nodes.unwrap_or_default())
}

/// The end of a sentence about the operation that got a wrong answer.
fn expected_answer(failure: &Failure) -> &'static str {
    let signature = &failure.signature;
    if signature.has_anomaly(&["two-holders"]) {
        "is refused, because another client holds the lock"
    } else if signature.check == report::checklist::SERVING {
        "succeeds"
    } else if signature.is_loss() || signature.is_old_read() {
        "shows the effect of every write that was acknowledged before it"
    } else {
        "gives an answer that fits the other steps"
    }
}

fn expected_outcome(run: &RecordedRun, failure: &Failure, guarantee: &str) -> String {
    let (node, none) = match failure.nodes()[..] {
        [node] => (format!("The node {node}"), format!("No process of {node}")),
        _ => ("Each node".to_owned(), "No process of a node".to_owned()),
    };
    match failure.kind {
        Kind::Crash(_) => format!("{none} crashes."),
        Kind::Logged(_) => format!("{none} logs such an error."),
        Kind::NoRecovery => {
            let limit = words::duration(run.facts.recovery_limit);
            format!("{node} serves again within {limit} after the last fault has ended.")
        }
        _ => guarantee.to_owned(),
    }
}
