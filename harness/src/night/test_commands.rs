//! The test commands of a night. A command that never runs, never ends or never reaches the system
//! fails in no run, and has tested nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::assertions::Assertions;
use report::words;
use serde::{Deserialize, Deserializer, Serialize};
use systems::Adapter;
use systems::own_load::{FIRST, is_check};

use super::untested::Untested;
use crate::executor::maps::join_maps;

/// The commands by their names; empty for a system with a client.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct TestCommands(#[serde(deserialize_with = "read_counts")] BTreeMap<String, Counts>);

/// The executions of one command.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default)]
struct Counts {
    succeeded: u64,
    failed: u64,
    /// The executions without an exit status.
    killed: u64,
    /// Whether a run has shown that it works; none if its assertions do not tell.
    has_worked: Option<bool>,
    /// A case or a workload whose runs may have it. Earlier releases kept none, and required only checks.
    subject: Option<String>,
}

fn read_counts<'de, D: Deserializer<'de>>(source: D) -> Result<BTreeMap<String, Counts>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Stored {
        Counts(Counts),
        /// Release dbbe8669 kept only `not-begun`, `begun` or `succeeded`.
        Word(String),
    }
    let counts = |(name, stored)| match stored {
        Stored::Counts(counts) => (name, counts),
        Stored::Word(word) => (
            name,
            Counts {
                succeeded: (word == "succeeded").into(),
                killed: (word == "begun").into(),
                ..Counts::default()
            },
        ),
    };
    Ok(BTreeMap::<String, Stored>::deserialize(source)?.into_iter().map(counts).collect())
}

/// The assertions by which a command says that it does its work: for a driver its `sometimes`
/// assertions, and for another command any assertion.
#[derive(Default)]
pub(crate) struct Work {
    pub(crate) reached: BTreeSet<String>,
    /// The `sometimes` assertions that were only false.
    pub(crate) missed: BTreeSet<String>,
}

impl Work {
    /// Adds the evaluations between two readings of the files of a command.
    pub(crate) fn add(&mut self, command: &str, before: &Assertions, after: &Assertions) {
        let before = BTreeMap::from_iter(
            before.iter().map(|it| (it.name(), [it.times_true(), it.times_false()])),
        );
        for now in after.iter().filter(|it| it.is_sometimes() || !is_driver(command)) {
            let [held, failed] = before.get(now.name()).copied().unwrap_or_default();
            if now.times_true() > held {
                self.reached.insert(now.name().to_owned());
            } else if now.is_sometimes() && now.times_false() > failed {
                self.missed.insert(now.name().to_owned());
            }
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.reached.is_empty() && !self.missed.is_empty()
    }
}

pub(crate) fn is_driver(command: &str) -> bool {
    !is_check(command) && !command.rsplit('/').next().is_some_and(|file| file.starts_with(FIRST))
}

impl Counts {
    fn is_missing(&self, name: &str) -> bool {
        self.succeeded + self.failed + self.killed == 0
            && (is_check(name) || is_driver(name) && self.subject.is_some())
    }
}

impl TestCommands {
    /// Requires the commands of a workload, which the runs of this subject have.
    pub(crate) fn expect(&mut self, system: &Adapter, workload: &str, subject: &str) {
        for name in system.test_commands(workload) {
            self.0
                .entry(name.to_owned())
                .or_default()
                .subject
                .get_or_insert_with(|| subject.to_owned());
        }
    }

    /// Requires the commands of exactly these workloads, and keeps what it knows of them.
    pub(crate) fn expect_only(&mut self, system: &Adapter, workloads: &[&str]) {
        self.0.retain(|name, _| {
            workloads.iter().any(|it| system.test_commands(it).any(|own| own == name))
        });
        workloads.iter().for_each(|workload| self.expect(system, workload, workload));
    }

    /// Adds the executions of the run in this folder.
    pub(super) fn add(&mut self, run: &Path) {
        let mut files: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for execution in report::commands::executions(run) {
            let counts = self.0.entry(execution.name.clone()).or_default();
            match execution.status {
                Some(0) => counts.succeeded += 1,
                Some(_) => counts.failed += 1,
                None => counts.killed += 1,
            }
            let file = format!("{}-command-{}.jsonl", execution.node, execution.number);
            files.entry(execution.name).or_default().insert(file);
        }
        for (name, files) in files {
            let mut work = Work::default();
            work.add(
                &name,
                &Assertions::default(),
                &Assertions::read_files(run, &|file| files.contains(file)),
            );
            let has_worked = (work.is_idle() || !work.reached.is_empty()).then(|| !work.is_idle());
            self.0
                .entry(name)
                .and_modify(|counts| counts.has_worked = counts.has_worked.max(has_worked));
        }
    }

    pub(super) fn join(&mut self, other: TestCommands) {
        join_maps(&mut self.0, other.0, |own, other| {
            own.succeeded += other.succeeded;
            own.failed += other.failed;
            own.killed += other.killed;
            own.has_worked = own.has_worked.max(other.has_worked);
        });
    }

    /// The subjects with a required command that has not run.
    pub(super) fn incomplete_subjects(&self, untested: &Untested) -> impl Iterator<Item = &str> {
        let required =
            self.0.iter().filter(|(name, _)| !untested.waived.contains(&format!("command:{name}")));
        required
            .filter(|(name, counts)| counts.is_missing(name))
            .filter_map(|(_, counts)| counts.subject.as_deref())
    }

    /// The commands that never did their work, each with a sentence. `is_idle` tells what the controls saw.
    pub(super) fn gaps(
        &self,
        needs_all: bool,
        is_idle: &dyn Fn(&str) -> bool,
    ) -> Vec<(&str, String)> {
        let sentence = |name: &str, counts: &Counts| match counts {
            Counts { succeeded: 1.., has_worked, .. } => {
                has_worked.map_or_else(|| is_idle(name), |has| !has).then(|| {
                    format!(
                        "{name} never did its work: none of its `sometimes` assertions was true"
                    )
                })
            }
            Counts { failed: 0, killed: 0, .. } => {
                let kind = if is_check(name) { "check" } else { "driver" };
                (needs_all && counts.is_missing(name))
                    .then(|| format!("the {kind} {name} never ran"))
            }
            _ => Some(format!("{name} never exited with 0")),
        };
        self.0
            .iter()
            .filter_map(|(name, counts)| Some((name.as_str(), sentence(name, counts)?)))
            .collect()
    }

    /// A line with the counts of each command.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |(name, counts): (&String, &Counts)| {
            let [succeeded, failed, killed] =
                [counts.succeeded, counts.failed, counts.killed].map(words::count);
            format!("{name}: {succeeded} succeeded, {failed} failed, {killed} without a result")
        };
        self.0.iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_never_ran_is_a_gap_and_stored_searches_keep_their_verdict() {
        let released = r#"{"t/finally_a": "not-begun", "t/first_b": "not-begun", "t/anytime_c": "succeeded", "t/anytime_d": "begun"}"#;
        let commands: TestCommands = serde_json::from_str(released).unwrap();
        let commands: TestCommands =
            serde_json::from_value(serde_json::to_value(commands).unwrap()).unwrap();
        let gaps = |needs_all| {
            Vec::from_iter(commands.gaps(needs_all, &|_| false).into_iter().map(|gap| gap.1))
        };
        assert_eq!(gaps(false), ["t/anytime_d never exited with 0"]);
        assert_eq!(gaps(true)[1..], ["the check t/finally_a never ran"]);
    }
}
