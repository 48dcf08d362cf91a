//! Renders `report.html`: a single file that works offline, on paper, on a phone and without
//! JavaScript.
//!
//! ```text
//! page ── head, verdict, the order of the sections
//!  ├─ facts, tables, evidence     words and numbers
//!  ├─ disks                       the files and bytes that power losses took
//!  ├─ counterexample, anomaly     what broke, explained and drawn (lanes)
//!  ├─ cause                       the code and the diagrams of a trace
//!  ├─ charts ── plot              throughput and latency, faults shaded
//!  │   ├─ roles                   who led when, on the same axis
//!  │   └─ percentiles             the whole distribution of latency
//!  ├─ logs                        what nodes logged, on the same axis
//!  ├─ timeline                    operations per process around what matters
//!  └─ all_operations              every operation, packed for the script
//! check_page ── counterexample, anomaly    the same about one judged history, without a run
//! ```
//!
//! Invariants: `maud` escapes all values, which appear on the page only as text or attributes,
//! never in the script or the style. Charts are SVG from this crate; the script adds zoom, hover,
//! copying, and the drawing of all operations. A content security policy forbids the page to load
//! anything.

mod all_operations;
mod anomaly;
mod cause;
mod charts;
mod check_page;
mod counterexample;
mod disks;
mod document;
mod evidence;
mod facts;
mod lanes;
mod logs;
mod operation_table;
mod page;
mod percentiles;
mod plot;
mod roles;
mod tables;
#[cfg(test)]
mod tests;
mod timeline;

use maud::Markup;
use record::FaultRecord;
use workloads::checker::Check;
use workloads::history::Event;

use crate::node_log::LogLine;
use crate::numbers::FaultWindow;
use crate::results::{Results, RunFacts, RunInfo};

pub use cause::{cause, events as event_list};
pub use check_page::{CheckPage, render_check};
pub use document::document;
pub use facts::words_apart;
pub use page::render;
pub(crate) use page::render_with;
pub use page::{verdict_class, verdict_mark};

/// The drawing of the first anomaly of a check, or else of its first counterexample, with these
/// faults behind the operations. Empty if the check has nothing to draw.
pub fn picture(check: &Check, faults: &[FaultWindow]) -> Markup {
    let check = crate::shown::check(check);
    let of_anomaly = check.anomalies.first().map(|first| anomaly::figure(first, faults, 0));
    let example = check.counterexamples.iter().find(|example| !example.operations.is_empty());
    let of_example = || Some(counterexample::figure(example?, faults, 0));
    of_anomaly.or_else(of_example).unwrap_or_default()
}

/// Input of the page.
#[derive(Debug, Clone, Copy)]
pub struct ReportInput<'a> {
    /// `run.json`.
    pub run: &'a RunInfo,
    /// Facts recorded by the runner.
    pub facts: &'a RunFacts,
    /// The results of the analysis.
    pub results: &'a Results,
    /// The history.
    pub events: &'a [Event],
    /// The faults.
    pub faults: &'a [FaultRecord],
    /// Paths of the node logs, relative to the page.
    pub logs: &'a [String],
    /// The lines of the node logs, sorted by time.
    pub lines: &'a [LogLine],
}
