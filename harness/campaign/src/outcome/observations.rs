//! Facts that are no failure in a single run, but may make a whole campaign inconclusive.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use systems::Adapter;

use super::assertions::AssertionCounts;
use super::test_commands::TestCommands;

/// The assertions, test commands, limits and refused calls of one run, or the sum over many runs.
/// For example, one run need not reach an assertion, but `--fail-unreached` requires that some run does.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Observations {
    pub(crate) assertions: AssertionCounts,
    pub(crate) test_commands: TestCommands,
    /// For each limit in the adapter file, whether a run had enough data to check it.
    pub(crate) checked_limits: BTreeMap<String, bool>,
    /// The kinds of fault whose effect a probe has confirmed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) confirmed_faults: BTreeSet<String>,
    /// System calls that the simulation refused because it does not support them.
    pub(crate) refused_calls: BTreeSet<String>,
    /// Whether the system brings its own load and checks, as a compose application does.
    pub has_own_load: bool,
    /// The waivers among the options of the runs, as from the `[options]` of an adapter file.
    pub waived: BTreeSet<String>,
}

impl Observations {
    pub fn is_empty(&self) -> bool {
        *self == Observations::default()
    }

    /// Notes that the runs are those of `system`.
    pub fn expect_system(&mut self, system: &Adapter) {
        self.has_own_load |= system.has_own_load();
    }

    /// Lists the test commands of a workload with no executions yet, so that the campaign notices a
    /// command that never runs. Runs of `case` can execute these commands.
    pub fn expect(&mut self, system: &Adapter, workload: &str, case: &str) {
        self.expect_system(system);
        system.test_commands(workload).for_each(|name| self.test_commands.expect(name, case));
    }

    pub fn add(&mut self, other: &Observations) {
        self.assertions.add(&other.assertions);
        self.test_commands.add(&other.test_commands);
        for (limit, is_checked) in &other.checked_limits {
            *self.checked_limits.entry(limit.clone()).or_default() |= is_checked;
        }
        self.refused_calls.extend(other.refused_calls.iter().cloned());
        self.confirmed_faults.extend(other.confirmed_faults.iter().cloned());
        self.has_own_load |= other.has_own_load;
        self.waived.extend(other.waived.iter().cloned());
    }

    /// Adds the observations from before `hunt --continue`. The user may have removed limits and test
    /// commands since, so only those that `self` has too are kept.
    pub(crate) fn add_earlier(&mut self, mut earlier: Observations) {
        earlier.checked_limits.retain(|limit, _| self.checked_limits.contains_key(limit));
        earlier.test_commands.0.retain(|name, _| self.test_commands.0.contains_key(name));
        earlier.has_own_load = false;
        earlier.waived.clear();
        self.add(&earlier);
    }
}
