//! The test commands of a search. A command that never ends, and a check that never runs, fail in no run
//! and have tested nothing.

use std::collections::BTreeMap;

use platform::output;
use record::commands::CommandRecord;
use report::words;
use serde::{Deserialize, Serialize};
use systems::own_load::is_check;

use super::maps::join_maps;
use super::space::Space;

/// The commands by their names; empty for a system with a client.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct TestCommands(BTreeMap<String, Counts>);

/// The executions of one command.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
#[serde(from = "Stored")]
struct Counts {
    succeeded: u64,
    failed: u64,
    /// Those without an exit status.
    killed: u64,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Stored {
    Counts {
        succeeded: u64,
        failed: u64,
        killed: u64,
    },
    /// Release dbbe8669 kept only `not-begun`, `begun` or `succeeded`.
    Word(String),
}

impl From<Stored> for Counts {
    fn from(stored: Stored) -> Counts {
        match stored {
            Stored::Counts { succeeded, failed, killed } => Counts { succeeded, failed, killed },
            Stored::Word(word) => Counts {
                succeeded: (word == "succeeded").into(),
                failed: 0,
                killed: (word == "begun").into(),
            },
        }
    }
}

impl TestCommands {
    /// Takes the commands of the searched templates, and keeps what it knows of them.
    pub(super) fn expect(&mut self, space: &Space) {
        let names = space.workloads.iter().flat_map(|name| space.description.test_commands(name));
        self.0 = names
            .map(|name| (name.to_owned(), self.0.get(name).copied().unwrap_or_default()))
            .collect();
    }

    pub(super) fn add(&mut self, executions: &[CommandRecord]) {
        for execution in executions {
            let Some(counts) = self.0.get_mut(&execution.name) else { continue };
            match execution.status {
                Some(0) => counts.succeeded += 1,
                Some(_) => counts.failed += 1,
                None => counts.killed += 1,
            }
        }
    }

    pub(super) fn join(&mut self, other: TestCommands) {
        join_maps(&mut self.0, other.0, |own, other| {
            own.succeeded += other.succeeded;
            own.failed += other.failed;
            own.killed += other.killed;
        });
    }

    /// The reasons why the search cannot pass.
    pub(super) fn gaps(&self, needs_checks: bool) -> Vec<String> {
        let sentence = |(name, counts): (&String, &Counts)| match counts {
            Counts { succeeded: 1.., .. } => None,
            Counts { failed: 0, killed: 0, .. } => {
                (needs_checks && is_check(name)).then(|| format!("the check {name} never ran"))
            }
            _ => Some(format!("{name} never exited with 0")),
        };
        self.0.iter().filter_map(sentence).map(|sentence| output::one_line(&sentence)).collect()
    }

    /// A line with the counts of each command.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |(name, counts): (&String, &Counts)| {
            let [succeeded, failed, killed] =
                [counts.succeeded, counts.failed, counts.killed].map(words::count);
            format!(
                "{}: {succeeded} succeeded, {failed} failed, {killed} without a result",
                output::one_line(name)
            )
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
        assert_eq!(commands.gaps(false), ["t/anytime_d never exited with 0"]);
        assert_eq!(commands.gaps(true)[1..], ["the check t/finally_a never ran"]);
    }
}
