//! The assertions of a night, with the number of runs in which each was true or false.

use std::collections::BTreeMap;

use report::assertions::Assertions;
use report::words;
use serde::{Deserialize, Serialize};

use crate::executor::maps::join_maps;

/// Most assertions that are kept. A program may put values into its messages.
const GOALS_MAX: usize = 10_000;

/// The assertions by their names.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Goals(BTreeMap<String, Goal>);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Goal {
    location: String,
    is_reached: bool,
    /// Whether no run needs to reach it, as with `unreachable`.
    is_optional: bool,
    is_sometimes: bool,
    runs_true: u64,
    runs_false: u64,
}

impl Goal {
    fn is_missed(&self) -> bool {
        !self.is_reached && !self.is_optional
    }

    fn with_location(&self, name: &str) -> String {
        if self.location.is_empty() {
            name.to_owned()
        } else {
            format!("{name} at {}", self.location)
        }
    }

    fn counts(&self) -> String {
        match [self.runs_true, self.runs_false] {
            // Earlier releases did not count.
            [0, 0] if self.is_reached => "reached".to_owned(),
            [0, 0] => "never evaluated".to_owned(),
            [held, failed] => format!(
                "true in {}, false in {}",
                words::counted(held, "run"),
                words::count(failed)
            ),
        }
    }
}

impl Goals {
    /// Adds the assertions of a run.
    pub(crate) fn add(&mut self, assertions: &Assertions) {
        for assertion in assertions.iter() {
            if self.0.len() >= GOALS_MAX && !self.0.contains_key(assertion.name()) {
                continue;
            }
            let is_reached = assertion.is_reached() == Some(true);
            let goal = self.0.entry(assertion.name().to_owned()).or_default();
            assertion.location().clone_into(&mut goal.location);
            goal.is_reached |= is_reached;
            goal.is_optional = assertion.is_reached().is_none();
            goal.is_sometimes = assertion.is_sometimes();
            goal.runs_true += u64::from(assertion.times_true() > 0);
            goal.runs_false += u64::from(assertion.times_false() > 0);
        }
    }

    pub(crate) fn is_reached(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|goal| goal.is_reached)
    }

    pub(crate) fn join(&mut self, other: Goals) {
        join_maps(&mut self.0, other.0, |own, other| {
            own.is_reached |= other.is_reached;
            own.runs_true += other.runs_true;
            own.runs_false += other.runs_false;
        });
    }

    /// Those that no run reached, each with its location.
    pub(crate) fn never_reached(&self) -> Vec<String> {
        self.0
            .iter()
            .filter(|(_, goal)| goal.is_missed())
            .map(|(name, goal)| goal.with_location(name))
            .collect()
    }

    /// Whether the programs have `sometimes` assertions, and none was ever true.
    pub(crate) fn lacks_any_sometimes(&self) -> bool {
        self.0.values().filter(|goal| goal.is_sometimes).map(|goal| goal.is_reached).max()
            == Some(false)
    }

    /// A line with the counts of each assertion. Those that no run reached come first.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut all = Vec::from_iter(&self.0);
        all.sort_by_key(|(_, goal)| !goal.is_missed());
        let line = |(name, goal): (&String, &Goal)| match goal.is_missed() {
            true => format!("not reached: {}: {}", goal.with_location(name), goal.counts()),
            false => format!("{name}: {}", goal.counts()),
        };
        all.into_iter().map(line).collect()
    }

    /// Such as `3 of 4 reached`; none without any assertion.
    pub(crate) fn totals(&self) -> Option<String> {
        let reached = self.0.values().filter(|goal| goal.is_reached).count();
        let required = self.0.values().filter(|goal| !goal.is_optional).count();
        (!self.0.is_empty()).then(|| format!("{reached} of {required} reached"))
    }
}
