//! Counts the runs in which each assertion of the system under test was true or false.

use std::collections::BTreeMap;

use report::assertions::Assertions;
use report::words;
use serde::{Deserialize, Serialize};

/// Maximum number of distinct assertions. A program may put values into the names of its assertions.
const ASSERTIONS_MAX: usize = 10_000;

/// The counts of each assertion, by the assertion's name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AssertionCounts(BTreeMap<String, AssertionCount>);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct AssertionCount {
    location: String,
    is_reached: bool,
    /// Whether it is fine that no run reaches the assertion, as for the kind `unreachable`.
    is_optional: bool,
    is_sometimes: bool,
    runs_true: u64,
    runs_false: u64,
}

impl AssertionCount {
    fn is_unreached(&self) -> bool {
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
                words::format_count(held, "run"),
                words::count(failed)
            ),
        }
    }
}

impl AssertionCounts {
    pub(crate) fn of_run(assertions: &Assertions) -> AssertionCounts {
        let counts = assertions.iter().take(ASSERTIONS_MAX).map(|assertion| {
            let count = AssertionCount {
                location: assertion.location().to_owned(),
                is_reached: assertion.is_reached() == Some(true),
                is_optional: assertion.is_reached().is_none(),
                is_sometimes: assertion.is_sometimes(),
                runs_true: u64::from(assertion.times_true() > 0),
                runs_false: u64::from(assertion.times_false() > 0),
            };
            (assertion.name().to_owned(), count)
        });
        AssertionCounts(counts.collect())
    }

    pub(super) fn add(&mut self, other: &AssertionCounts) {
        for (name, other) in &other.0 {
            if let Some(own) = self.0.get_mut(name) {
                own.is_reached |= other.is_reached;
                own.runs_true += other.runs_true;
                own.runs_false += other.runs_false;
            } else if self.0.len() < ASSERTIONS_MAX {
                self.0.insert(name.clone(), other.clone());
            }
        }
    }

    pub(crate) fn is_reached(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|count| count.is_reached)
    }

    /// The names and source locations of the assertions that no run reached.
    pub(crate) fn unreached(&self) -> impl Iterator<Item = String> {
        let unreached = self.0.iter().filter(|(_, count)| count.is_unreached());
        unreached.map(|(name, count)| count.with_location(name))
    }

    /// Whether the system has `sometimes` assertions, and none of them was ever true.
    pub(crate) fn is_no_sometimes_true(&self) -> bool {
        let sometimes = self.0.values().filter(|count| count.is_sometimes);
        sometimes.map(|count| count.is_reached).max() == Some(false)
    }

    /// One line of text with the counts of each assertion. Unreached assertions come first.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut all = Vec::from_iter(&self.0);
        all.sort_by_key(|(_, count)| !count.is_unreached());
        let line = |(name, count): (&String, &AssertionCount)| match count.is_unreached() {
            true => format!("not reached: {}: {}", count.with_location(name), count.counts()),
            false => format!("{name}: {}", count.counts()),
        };
        all.into_iter().map(line).collect()
    }

    /// For example `3 of 4 reached`. `None` if the system has no assertions.
    pub(crate) fn totals_text(&self) -> Option<String> {
        let reached = self.0.values().filter(|count| count.is_reached).count();
        let required = self.0.values().filter(|count| !count.is_optional).count();
        (!self.0.is_empty()).then(|| format!("{reached} of {required} reached"))
    }
}
