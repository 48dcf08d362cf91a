//! The reasons why runs of a night have no verdict.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use platform::output;
use report::words;
use serde::{Deserialize, Serialize};

use crate::executor::maps::join_maps;
use crate::executor::run_record::RunRecord;
use crate::failure::Evidence;
use crate::night::green::Standing;

/// Most characters of an example.
const EXAMPLE_MAX: usize = 300;

/// The runs without a verdict, by the kind of their reason. There are as few kinds as checks.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Unjudged(BTreeMap<String, Runs>);

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Runs {
    count: u64,
    /// The reason of the first one, and the command that repeats it.
    example: String,
    command: String,
}

impl Unjudged {
    /// Counts a run, if it has missed or is undecided.
    pub(crate) fn add(&mut self, standing: &Standing, evidence: &Evidence, run: &RunRecord) {
        let check = evidence.inconclusive.first().map_or("", |gap| &gap.check);
        let (kind, example) = match standing {
            Standing::NotMade(_) | Standing::Refused(_) => {
                ("could not be made".to_owned(), run.summary.clone())
            }
            Standing::Missed(reason) => {
                (format!("counted for nothing, by the check {check}"), reason.clone())
            }
            Standing::Undecided(reason) => {
                let folder = run.folder.as_deref().unwrap_or_default();
                ("could not be decided".to_owned(), format!("{folder}: {reason}"))
            }
            Standing::Valid | Standing::Failed | Standing::Spoiled(_) => return,
        };
        let example = output::one_line(&words::shorten(&example, EXAMPLE_MAX));
        self.0
            .entry(kind)
            .or_insert(Runs { count: 0, example, command: run.command.clone() })
            .count += 1;
    }

    pub(crate) fn join(&mut self, other: Unjudged) {
        join_maps(&mut self.0, other.0, |own, other| own.count += other.count);
    }

    /// A sentence for each kind, the most frequent first.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut kinds: Vec<_> = self.0.iter().collect();
        kinds.sort_by_key(|(_, runs)| Reverse(runs.count));
        kinds
            .iter()
            .map(|(kind, runs)| {
                format!("{} {kind}: {}", words::counted(runs.count, "run"), runs.example)
            })
            .collect()
    }
}
