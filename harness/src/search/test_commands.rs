//! The test commands of a search. One that is killed in every run fails in none, and has tested nothing.

use std::collections::BTreeMap;

use platform::output;
use serde::{Deserialize, Serialize};
use workloads::history::{Event, EventKind};

use super::maps::join_maps;
use super::space::Space;

/// The commands by their names; empty for a system with a client.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct TestCommands(BTreeMap<String, Progress>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Progress {
    NotBegun,
    Begun,
    Succeeded,
}

impl TestCommands {
    /// Takes the commands of the searched templates, and keeps what it knows of them.
    pub(super) fn expect(&mut self, space: &Space) {
        let names = space.workloads.iter().flat_map(|name| space.description.test_commands(name));
        let with_progress =
            |name: &str| (name.to_owned(), self.0.get(name).copied().unwrap_or(Progress::NotBegun));
        self.0 = names.map(with_progress).collect();
    }

    /// Adds the history of a run.
    pub(super) fn add(&mut self, events: &[Event]) {
        for event in events {
            let Some(progress) = event.value.as_str().and_then(|name| self.0.get_mut(name)) else {
                continue;
            };
            let is_ok = event.kind == EventKind::Ok;
            *progress = (*progress).max(if is_ok { Progress::Succeeded } else { Progress::Begun });
        }
    }

    pub(super) fn join(&mut self, other: TestCommands) {
        join_maps(&mut self.0, other.0, |own, other| *own = other.max(*own));
    }

    /// Whether the search cannot pass, because a command has begun and never succeeded.
    pub(super) fn has_gaps(&self) -> bool {
        self.0.values().any(|progress| *progress == Progress::Begun)
    }

    /// A sentence for each command that has never succeeded.
    pub(super) fn without_success(&self) -> Vec<String> {
        let sentence = |(name, progress): (&String, &Progress)| {
            let name = output::one_line(name);
            match progress {
                Progress::NotBegun => Some(format!("{name} began in no run")),
                Progress::Begun => {
                    Some(format!("{name} never exited with 0, so the search cannot pass"))
                }
                Progress::Succeeded => None,
            }
        };
        self.0.iter().filter_map(sentence).collect()
    }
}
