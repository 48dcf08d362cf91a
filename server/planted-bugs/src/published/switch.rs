//! Decides whether a bug acts, and logs a line where it would.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Mutex;

use crate::benchmark::{BenchmarkBug, WOULD_ACT};
use crate::planted::lock;

/// The bug that is on in a node, if any.
#[derive(Debug)]
pub(super) struct Switch {
    on: Option<BenchmarkBug>,
    /// The bugs whose lines were written; none if the node writes no lines.
    announced: Option<Mutex<BTreeSet<&'static str>>>,
}

impl Switch {
    /// The switch of a process, which writes the lines of all bugs.
    #[cfg(feature = "store")]
    pub(super) fn announcing(on: Option<BenchmarkBug>) -> Switch {
        Switch { on, announced: Some(Mutex::default()) }
    }

    /// A switch that writes no lines.
    pub(super) fn silent(on: BenchmarkBug) -> Switch {
        Switch { on: Some(on), announced: None }
    }

    /// Called when a bug is about to change behaviour. Returns whether it is on, and so may act.
    pub(super) fn may_act(&self, bug: BenchmarkBug) -> bool {
        self.announce(bug);
        self.is_on(bug)
    }

    /// Is this the bug that is on? Writes no line.
    pub(super) fn is_on(&self, bug: BenchmarkBug) -> bool {
        self.on == Some(bug)
    }

    /// Logs that a bug would act, unless this process has already done so.
    fn announce(&self, bug: BenchmarkBug) {
        if self.announced.as_ref().is_some_and(|announced| lock(announced).insert(bug.name)) {
            // One write keeps the line whole among those of other threads.
            let _ = io::stderr().write_all(format!("{WOULD_ACT}{}\n", bug.name).as_bytes());
        }
    }
}
