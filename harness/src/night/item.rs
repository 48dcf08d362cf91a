//! The result of a night: one list of items, of which the exit code and all reports are views.

use std::collections::BTreeSet;

use report::exit_code::{Exit, Tally};
use serde::{Deserialize, Serialize};

use crate::failure::Signature;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The finding with this number.
    Finding(usize),
    /// A finding that the sealed world may have caused.
    Suspect(usize),
    /// The case and the figure that has become worse.
    Regression(String),
    /// Something was not tested, or could not be decided.
    Gap,
    Unfinished,
    /// A shard is missing, or does not fit.
    Shard,
    /// A failure or a regression that only earlier nights had.
    Past,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Status {
    #[default]
    New,
    Ongoing,
    Gone,
    /// This night has not tested the cases that had the failure.
    NotRun,
}

/// The place of a failure among the nights. A night outside of a git checkout has its name for a commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Age {
    pub(crate) status: Status,
    pub(crate) last_good: Option<String>,
    pub(crate) first_bad: Option<String>,
}

/// One row of the table of a night.
#[derive(Debug, Clone)]
pub(crate) struct Item {
    pub(crate) kind: Kind,
    /// Its share in the exit code.
    pub(crate) exit: Exit,
    pub(crate) title: String,
    /// The failure in the system's own words, or the line that fixes or waives a gap.
    pub(crate) detail: Option<String>,
    /// Further lines, which are folded.
    pub(crate) reasons: Vec<String>,
    pub(crate) age: Option<Age>,
    pub(crate) runs: u64,
    /// The cases or workloads of those runs, and their failures.
    pub(crate) subjects: BTreeSet<String>,
    pub(crate) failures: BTreeSet<Signature>,
    /// The path of its page, from the folder of the night.
    pub(crate) page: Option<String>,
    /// A command that repeats it in a fresh checkout.
    pub(crate) command: Option<String>,
}

/// A list below the table, which decides nothing.
pub(crate) struct Note {
    /// Its name on the terminal, and on pages.
    pub(crate) label: &'static str,
    pub(crate) heading: &'static str,
    pub(crate) total: Option<String>,
    pub(crate) lines: Vec<String>,
}

pub(crate) struct Conclusion {
    pub(crate) items: Vec<Item>,
    pub(crate) notes: Vec<Note>,
}

impl Item {
    pub(crate) fn new(kind: Kind, exit: Exit, title: String) -> Item {
        Item {
            kind,
            exit,
            title,
            detail: None,
            reasons: Vec::new(),
            age: None,
            runs: 0,
            subjects: BTreeSet::new(),
            failures: BTreeSet::new(),
            page: None,
            command: None,
        }
    }

    pub(crate) fn gap(title: String) -> Item {
        Item::new(Kind::Gap, Exit::Unknown, title)
    }

    pub(crate) fn fails(&self) -> bool {
        self.exit != Exit::Valid
    }
}

impl Note {
    pub(crate) fn new(label: &'static str, heading: &'static str, lines: Vec<String>) -> Note {
        Note { label, heading, total: None, lines }
    }
}

impl Conclusion {
    pub(crate) fn failing(&self) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(|item| item.fails())
    }

    pub(crate) fn tally(&self) -> Tally {
        self.items.iter().map(|item| item.exit).chain([Exit::Valid]).collect()
    }

    /// `hunt` and `crash-points` were released with exit code 1 for a cluster that does not recover.
    pub(crate) fn without_code_3(mut self) -> Conclusion {
        let unrecovered = self.items.iter_mut().filter(|item| item.exit == Exit::NotRecovered);
        unrecovered.for_each(|item| item.exit = Exit::Invalid);
        self
    }

    /// Its result in a few words.
    pub(crate) fn word(&self) -> &'static str {
        match self.tally().exit() {
            Exit::Invalid if self.failing().all(|it| matches!(it.kind, Kind::Regression(_))) => {
                "regression"
            }
            Exit::Unknown if self.failing().any(|it| it.kind == Kind::Unfinished) => "not finished",
            exit => exit.word(),
        }
    }
}
