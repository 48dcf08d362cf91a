//! The reasons why runs of a search have no verdict.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use platform::output;
use report::words;
use serde::{Deserialize, Serialize};

use super::merge::join_maps;
use crate::campaign::outcome::{Outcome, Reason};
use crate::campaign::run_record::RunRecord;

/// Most characters of an example.
const EXAMPLE_MAX: usize = 300;

/// The runs without a verdict, by the kind of their reason. There are as few kinds as checks.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Unjudged(BTreeMap<String, Runs>);

#[derive(Debug, Serialize, Deserialize)]
struct Runs {
    count: u64,
    /// The reason of the first one, and the command that repeats it.
    example: String,
    command: String,
}

impl Unjudged {
    /// Counts a run that is neither valid nor a finding.
    pub(super) fn add(&mut self, outcome: &Outcome, run: &RunRecord) {
        let kind = match outcome {
            Outcome::Undecided(Reason::NotMade(_)) => "could not be made".to_owned(),
            Outcome::Undecided(Reason::Stopped) => "stopped for taking too long".to_owned(),
            Outcome::Undecided(Reason::Check { name, .. }) => {
                format!("unknown by the check {name}")
            }
            _ => "not recovered, with a node that could not be brought back".to_owned(),
        };
        let example = match outcome {
            Outcome::Undecided(Reason::Check { reason, .. }) => reason,
            _ => &run.summary,
        };
        let example = output::one_line(&words::shorten(example, EXAMPLE_MAX));
        self.0
            .entry(kind)
            .or_insert(Runs { count: 0, example, command: run.command.clone() })
            .count += 1;
    }

    pub(super) fn join(&mut self, other: Unjudged) {
        join_maps(&mut self.0, other.0, |own, other| own.count += other.count);
    }

    /// A sentence and a command for each kind, the most frequent first.
    pub(super) fn reasons(&self) -> Vec<UnjudgedReason<'_>> {
        let mut kinds: Vec<_> = self.0.iter().collect();
        kinds.sort_by_key(|(_, runs)| Reverse(runs.count));
        let reasons = kinds.into_iter().map(|(kind, runs)| UnjudgedReason {
            sentence: format!("{} {kind}: {}", words::counted(runs.count, "run"), runs.example),
            command: &runs.command,
        });
        reasons.collect()
    }
}

pub(super) struct UnjudgedReason<'a> {
    pub(super) sentence: String,
    /// The command that repeats the first such run.
    pub(super) command: &'a str,
}
