//! `trace.json`: what the nodes of a simulated run did around its violation, as a replay recorded it.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::words;

/// Name of the file.
pub const FILE: &str = "trace.json";
/// The heading of [`Trace::losses`].
pub const LOSSES: &str = "Data lost in the last power losses";

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trace {
    /// Number of nodes.
    pub nodes: u16,
    /// The faults that began at events.
    pub strikes: Vec<Strike>,
    /// Files that lost data in the last power losses, each with the stack of its last operation.
    pub losses: Vec<Row>,
    /// The diagrams, in the order of their moments.
    pub panels: Vec<Panel>,
    /// The result of `why`, if it was asked.
    pub contrast: Option<Contrast>,
    /// The first call of each function that the start of the cluster did not call.
    pub calls: Vec<Row>,
    /// Whether the run was too long to be recorded to its end.
    pub is_cut_short: bool,
}

/// A fault that began at an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The fault, with the stack of the event.
    pub fault: Row,
    /// The file operations that the fault's node had made just before.
    pub before: Vec<Row>,
    /// Only for the last fault: the outcome of the same run without it, and the next operations of
    /// its node there.
    pub without: Option<(String, Vec<Row>)>,
}

/// The events around a moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Panel {
    /// The meaning of the moment.
    pub title: String,
    /// Says which events are left out.
    pub note: String,
    /// In the order of their times.
    pub rows: Vec<Row>,
}

/// The functions and log lines that distinguish the failing branches of a run from the passing ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contrast {
    /// The last moment with a passing branch, in nanoseconds since the run began.
    pub moment: u64,
    /// Number of failing branches.
    pub failing: usize,
    /// Number of passing branches.
    pub good: usize,
    /// The events that every failing branch has and no passing one, the earliest first.
    pub only_failing: Vec<Row>,
    /// The events that every passing branch has and no failing one.
    pub only_good: Vec<Row>,
}

/// An event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Nanoseconds since the run began.
    pub time: u64,
    /// The event's node; 0 for the clients.
    pub node: u16,
    /// Its kind.
    pub kind: RowKind,
    /// The event in words, or the name of a function.
    pub text: String,
    /// The functions that led to it, the innermost first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stack: Vec<String>,
}

/// The kind of a [`Row`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RowKind {
    /// Data for another node, or for the clients.
    Message {
        /// The receiver.
        to: u16,
        /// Whether it never arrived.
        is_lost: bool,
    },
    /// An operation on a file.
    File,
    /// A log line, or a change of role.
    Log,
    /// The first call of a function.
    Call,
    /// The beginning or the end of a fault.
    Fault,
}

impl Row {
    /// The event on one line, with up to `callers` of its callers.
    pub fn line(&self, callers: usize) -> String {
        let called = if self.kind == RowKind::Call { "calls " } else { "" };
        let mut line =
            format!("{}  n{}  {called}{}", words::format_time(self.time), self.node, self.text);
        if callers > 0 && !self.stack.is_empty() {
            line += &format!(", in {}", self.stack[..callers.min(self.stack.len())].join(" < "));
        }
        line
    }
}

impl Contrast {
    /// The two lists, each with its heading.
    pub fn lists(&self) -> [(String, &[Row]); 2] {
        let Contrast { failing, good, .. } = self;
        [
            (format!("Only in the failing branches ({failing} of {failing})"), &self.only_failing),
            (format!("Only in the passing branches ({good} of {good})"), &self.only_good),
        ]
    }
}

impl Trace {
    /// Reads the trace in the folder of a run; none if it has none that can be read.
    pub fn read(folder: &Path) -> Option<Trace> {
        serde_json::from_slice(&std::fs::read(folder.join(FILE)).ok()?).ok()
    }
}
