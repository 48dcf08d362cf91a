//! The stories of a run, for its report and for the terminal.

use std::collections::BTreeSet;

use record::NodeId;
use report::analysis::Judged;
use report::background::describe_background;
use report::html::{FailureTimes, ShownFailure};
use report::{node_log, terminal};

use super::Story;
use crate::failure::{Failure, Kind};
use crate::run::recorded::Run;

/// Maximum number of counterexamples in the summary of a run, and (below) of the failures that it names.
const EXAMPLES_MAX: usize = 3;
const FOUND_MAX: usize = 10;

impl Story<'_> {
    /// The moments at which to read the nodes' logs.
    pub fn times(&self) -> FailureTimes {
        let ends = self.faults.iter().map(|it| it.healed_time.unwrap_or(self.time_of(it)));
        let is_recovery = matches!(self.failure.kind, Kind::NoRecovery);
        FailureTimes {
            shown: (self.moment != u64::MAX).then_some(self.moment),
            last_fault: ends.max().filter(|_| is_recovery),
        }
    }

    /// `snapshots` are the times at which nodes have installed one.
    fn shown(&self, snapshots: &[(u64, NodeId)]) -> ShownFailure {
        let Story { run, failure, moment, .. } = *self;
        let background =
            describe_background(failure.operations(), moment, &run.faults, run.roles(), snapshots);
        let background = background.map(|sentence| format!(" {sentence}.")).unwrap_or_default();
        ShownFailure {
            title: self.title(),
            circumstances: self.circumstances().map(|sentence| sentence + &background),
            times: self.times(),
            is_consequence: !failure.caused_by.is_empty(),
            is_verified: failure.is_verified(),
            example: (!failure.operations().is_empty()).then(|| failure.check.clone()),
        }
    }
}

/// The failures of `run` for its report, the most serious first.
pub fn failures(run: &Run) -> Vec<ShownFailure> {
    let has_example = run.failures().iter().any(|failure| !failure.operations().is_empty());
    let snapshots = match &run.results {
        Some(results) if has_example => node_log::snapshots_installed(run.folder(), &results.facts),
        _ => Vec::new(),
    };
    stories(run).iter().map(|story| story.shown(&snapshots)).collect()
}

/// The story of each failure of `run`, the most serious first.
fn stories(run: &Run) -> Vec<Story<'_>> {
    let mut failures = Vec::from_iter(run.failures());
    failures.sort_by_key(|Failure { signature, kind, .. }| match kind {
        _ if signature.is_loss() => 0,
        _ if signature.is_wrong_data() && !signature.is_stale_read() => 1,
        Kind::Crash(_) | Kind::Logged(_) => 2,
        _ if signature.is_stale_read() => 3,
        _ => 4,
    });
    failures.into_iter().map(|failure| Story::new(run, failure)).collect()
}

/// The summary of `run` for the terminal. `report` is the path of its report.
pub fn summary(run: &Run, judged: &Judged<'_>, report: &str) -> String {
    let mut stories = stories(run);
    stories.retain(|story| story.failure.caused_by.is_empty());
    let examples = stories.iter().map(|story| story.failure.check.clone());
    let examples = examples.filter(|check| !check.example_operations().is_empty());
    let examples = Vec::from_iter(examples.take(EXAMPLES_MAX));
    let colour = terminal::Colour::for_stream(&std::io::stdout());
    let summary = terminal::summary_of(judged, &examples, report, colour);
    let labels = ["found"].into_iter().chain(std::iter::repeat(""));
    // Two checks, or a read and a write, may fail with the same words.
    let mut seen = BTreeSet::new();
    let titles = stories.iter().map(Story::title).filter(|title| seen.insert(title.clone()));
    let line = |(label, title)| format!("{label:12}{title}\n");
    summary + &labels.zip(titles.take(FOUND_MAX)).map(line).collect::<String>()
}
