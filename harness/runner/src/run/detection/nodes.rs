//! The crashes, endless loops, failed starts and failed recoveries of a run, with their times. Pure.

use std::collections::BTreeSet;

use report::numbers::RecoveryOutcome;
use report::results::{Results, RunFacts};

use crate::failure::{Failure, Kind, Span};
use crate::node_journal::{self, Change};
use crate::run::recorded::Run;

/// The failures of the nodes of `run`, in the order of time.
pub(super) fn failures(run: &Run, results: &Results) -> Vec<Failure> {
    let facts = &results.facts;
    let (mut unrecovered, mut all): (Vec<_>, Vec<_>) =
        run.node_failures().iter().cloned().partition(|it| matches!(it.kind, Kind::NoRecovery));
    // A failure of the harness may be why the cluster is down.
    if results.recovery.outcome == RecoveryOutcome::NotRecovered
        && facts.harness_failures.is_empty()
    {
        if unrecovered.is_empty() {
            let sentence = results.recovery.summary.clone();
            unrecovered.push(Failure::unrecovered(None, "within the limit", None, sentence));
        }
        // Nodes that do not recover together are one outage, even if their errors differ.
        let down = BTreeSet::from_iter(unrecovered.iter().flat_map(Failure::nodes));
        for failure in unrecovered.iter_mut().filter(|it| it.node.is_some() && down.len() > 1) {
            failure.all_nodes = down.iter().copied().collect();
        }
        all.splice(..0, unrecovered);
    }
    for failure in &mut all {
        failure.span = span(failure, run, facts);
    }
    // Of the same crash on several nodes, the first is the example.
    all.sort_by_key(|failure| failure.span.exact().map_or(u64::MAX, |span| span.start));
    all
}

fn span(failure: &Failure, run: &Run, facts: &RunFacts) -> Span {
    let line = failure.node.zip(failure.logged_line());
    let logged = line.and_then(|(node, line)| run.arrivals().time_of(node, line.offset));
    match (&failure.kind, logged, failure.span.exact()) {
        (Kind::NoRecovery, ..) => Span::Within(facts.final_heal.unwrap_or(0)..u64::MAX),
        (Kind::Logged(_), Some(logged), _) => Span::at(logged),
        // The logs are no longer timed once the last operation has ended.
        (Kind::Logged(_), None, _) => line
            .and_then(|(node, line)| {
                let mut later = node_journal::of_node(run.journal(), node);
                later
                    .find(|it| {
                        it.log_length > line.offset && !matches!(it.change, Change::Started)
                    })?
                    .time
            })
            .map_or(Span::UNKNOWN, |time| Span::Within(0..time)),
        // A line that has caused the exit begins the crash. Any other last line may be much older than the exit.
        (Kind::Crash(_), Some(logged), exit) if failure.signature.ended.is_none() => {
            let exit = exit.map_or(logged, |exit| exit.end);
            Span::Exact(logged.min(exit)..exit)
        }
        _ => failure.span.clone(),
    }
}
