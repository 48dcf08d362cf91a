//! Renders `report.html`: a single file that works offline, on paper, on a phone and without
//! JavaScript.
//!
//! ```text
//! page ── verdict, table of contents, the order of the sections
//!  ├─ violation ── counterexample, anomaly   what broke, explained and drawn (lanes)
//!  ├─ overview ── scatter, fault_lanes       the chart of the run, and its main metrics
//!  ├─ cause                                  the code and the diagrams of a trace
//!  ├─ faults, disks                          failover, recovery, episodes; lost bytes
//!  ├─ service ── distribution                latency, availability and errors
//!  ├─ costs                                  what the nodes used
//!  ├─ checks, facts                          verdicts; options and files
//!  ├─ logs ── roles                          what the nodes reported
//!  ├─ commands                               the output of test commands
//!  └─ all_operations                         the history, packed for the script
//! check_page ── violation, recorded_faults   one judged history, without a run
//! ```
//!
//! Invariants: `maud` escapes all values, which appear on the page only as text or attributes,
//! never in the script or the style. Charts are SVG from this crate; the script adds only copying
//! and the browser of the history. A content security policy forbids the page to load anything.
//! Latency, availability, failover and recovery come from [`crate::metrics`] alone. More operations
//! never make a page grow beyond a few megabytes.

mod all_operations;
mod anomaly;
mod cause;
mod check_page;
mod checks;
mod commands;
mod costs;
mod counterexample;
mod disks;
mod distribution;
mod document;
mod evidence;
mod facts;
mod fault_lanes;
mod faults;
mod fold;
mod lanes;
mod logs;
mod operation_table;
mod overview;
mod page;
mod plot;
mod recorded_faults;
mod roles;
mod scatter;
mod service;
#[cfg(test)]
mod tests;
mod violation;

use maud::Markup;
use record::FaultRecord;
use workloads::checker::{Check, CounterexampleOperation};
use workloads::history::Event;

use crate::node_log::LogLine;
use crate::numbers::FaultWindow;
use crate::results::{Results, RunFacts, RunInfo};

pub use cause::{cause, events as event_list};
pub use check_page::{CheckPage, render_check};
pub use document::document;
pub use facts::words_apart;
pub use logs::FailureTimes;
pub(crate) use logs::moments;
pub use page::render;
pub(crate) use page::render_with;
pub use page::{verdict_class, verdict_mark};
pub use recorded_faults::RecordedFaults;
pub use violation::verification;

/// The drawing of the first anomaly of a check, or else of its first counterexample, with these
/// faults behind the operations. Empty if the check has nothing to draw.
pub fn picture(check: &Check, faults: &[FaultWindow]) -> Markup {
    let check = crate::shown::check(check);
    let of_anomaly =
        check.anomalies.first().map(|first| anomaly::figure(first, faults, 0, plot::Size::Wide));
    let example = check.counterexamples.iter().find(|example| !example.operations.is_empty());
    let of_example = || Some(counterexample::figure(example?, faults, 0, plot::Size::Wide));
    of_anomaly.or_else(of_example).unwrap_or_default()
}

/// The story of one failure, as far as the report of its run shows it.
#[derive(Debug, Clone)]
pub struct ShownFailure {
    /// For example `Lost write after a power loss`.
    pub title: String,
    /// A sentence about the moment of the failure and the faults that were active then.
    pub circumstances: Option<String>,
    pub times: FailureTimes,
    /// Whether it has followed from a crash.
    pub is_consequence: bool,
    /// Whether the verifier has confirmed or refuted the example.
    pub is_verified: Option<bool>,
    /// The check with the counterexample, if the failure has one.
    pub example: Option<Check>,
}

impl ShownFailure {
    /// The operations of the counterexample.
    pub fn operations(&self) -> &[CounterexampleOperation] {
        self.example.as_ref().map_or(&[], Check::example_operations)
    }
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
    /// The failures, the most serious first.
    pub failures: &'a [ShownFailure],
    /// Paths of the node logs, relative to the page.
    pub logs: &'a [String],
    /// The lines of the node logs, sorted by time.
    pub lines: &'a [LogLine],
}
