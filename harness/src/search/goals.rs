//! The assertions that some run should reach: `sometimes`, `reachable` and `always`.

use std::collections::BTreeMap;

use report::assertions::Assertions;
use serde::{Deserialize, Serialize};

use super::maps::join_maps;

/// Most assertions that are kept. A program may put values into its messages.
const GOALS_MAX: usize = 10_000;

/// The assertions by their names.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Goals(BTreeMap<String, Goal>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct Goal {
    location: String,
    is_reached: bool,
}

impl Goals {
    /// Adds the assertions of a run. Returns the names of those that it reached.
    pub(super) fn add<'a>(&mut self, assertions: &'a Assertions) -> Vec<&'a str> {
        let mut reached = Vec::new();
        for assertion in assertions.iter() {
            let has_capacity = self.0.len() < GOALS_MAX || self.0.contains_key(assertion.name());
            let Some(is_reached) = assertion.is_reached().filter(|_| has_capacity) else {
                continue;
            };
            let goal = self.0.entry(assertion.name().to_owned()).or_default();
            assertion.location().clone_into(&mut goal.location);
            goal.is_reached |= is_reached;
            reached.extend(is_reached.then_some(assertion.name()));
        }
        reached
    }

    pub(super) fn join(&mut self, other: Goals) {
        join_maps(&mut self.0, other.0, |own, other| own.is_reached |= other.is_reached);
    }

    /// Those that no run reached, each with its location.
    pub(super) fn never_reached(&self) -> Vec<String> {
        let text = |(name, goal): (&String, &Goal)| match goal.location.as_str() {
            "" => name.clone(),
            location => format!("{name} at {location}"),
        };
        self.0.iter().filter(|(_, goal)| !goal.is_reached).map(text).collect()
    }

    /// Such as `3 of 4 reached`; none without any.
    pub(super) fn totals(&self) -> Option<String> {
        let reached = self.0.values().filter(|goal| goal.is_reached).count();
        (!self.0.is_empty()).then(|| format!("{reached} of {} reached", self.0.len()))
    }
}
