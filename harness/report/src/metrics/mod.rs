//! The one definition of latency, availability, failover and recovery. Pure.
//!
//! ```text
//! history + load record ──> due ──> DueOperation ─┬─> outages   each fault: majority, gaps, recovery, level
//!                                                 ├─> asked     changes of leader, operations at old leaders
//!                                                 ├─> phases    quiet, under a fault, recovering
//!                                                 └─> rows      percentiles and availability
//!                                   Measurement ──> costs, limits, and every output
//! ```
//!
//! Invariants:
//!
//! - Every operation that was due counts. An operation that was not served ranks behind all served
//!   operations, so delaying or failing an operation never improves the metrics of the whole run.
//! - Delays of the harness are not the system's.
//! - A verdict rests on evidence. Where the run cannot tell a value exactly, it has two bounds: a
//!   limit is met if the worse bound meets it, and missed if the better bound misses it.
//!
//! `docs/reference/metrics.md` has the definitions for users. Times are nanoseconds.
//!
//! All metrics are computed after the run; during the load the harness only notes drops and stalls
//! in memory. So measuring adds no system call that would shift the times of a simulated run, and
//! `report` can apply a corrected definition to a stored run.

mod asked;
mod client_load;
pub(crate) mod costs;
mod due;
mod gaps;
pub(crate) mod interval_log;
mod level;
mod limits;
mod load_record;
mod majority;
mod moves;
mod notes;
mod outages;
mod percentile;
mod phases;
mod recovery;
mod rows;
pub(crate) mod script_fields;
mod slowdown;
#[cfg(test)]
mod tests;

use std::path::Path;

use record::FaultRecord;
use serde::{Deserialize, Serialize};
use workloads::history::Event;

pub use self::asked::{Asked, Sent};
pub use self::costs::{Cost, Period};
pub use self::due::{Outcome, ScheduledOperation};
pub use self::level::Shortfall;
pub use self::limits::Limit;
pub use self::load_record::{Backlog, LoadRecord, Pacing};
pub(crate) use self::outages::leader_of;
pub use self::outages::{FaultMetrics, LeaderChange, Outage};
pub use self::percentile::{Latency, Percentile, Percentiles};
use self::phases::Situation;
pub use self::rows::{ClientGroup, ErrorCount, Operations, Phase, Row, Scope};
use crate::recorded_run::RecordedRun;
use crate::results::{RunFacts, RunInfo};

/// The metrics of a run: the field `figures` of `results.json`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Metrics {
    /// The end of the load. Later operations, such as the final reads, enter no metric.
    pub load_end: u64,
    /// Latency and availability of every scope that has operations, sorted by scope.
    pub rows: Vec<Row>,
    /// Failover and recovery of each fault, in the order of their starts.
    pub faults: Vec<FaultMetrics>,
    /// The longest time without a successful write in the whole run.
    pub write_outage: Option<Outage>,
    /// The situations that the run put the system in; none if an earlier release made the metrics.
    #[serde(default)]
    pub asked: Option<Asked>,
    /// The operations that did not end in `ok`, by reason; the commonest reason comes first.
    pub errors: Vec<ErrorCount>,
    /// Sentences about what limits these metrics, such as a harness that could not keep up.
    pub notes: Vec<String>,
}

impl Metrics {
    /// The row of a scope, if any operations were scheduled in it.
    pub fn row(&self, scope: &Scope) -> Option<&Row> {
        self.rows.iter().find(|row| row.scope == *scope)
    }

    /// The row of the clients that could be served, in the whole run; none if no fault left a healthy
    /// majority.
    pub(crate) fn at_majority(&self, operations: Operations) -> Option<&Row> {
        self.faults.iter().find(|fault| !fault.has_no_majority)?;
        self.row(&Scope { phase: Phase::All, clients: ClientGroup::Majority, operations })
    }

    /// The longest failover of any fault.
    pub fn longest_failover(&self) -> Option<Outage> {
        self.faults.iter().filter_map(|fault| fault.failover).max_by_key(|outage| outage.time)
    }

    /// The longest recovery from any fault.
    pub fn longest_recovery(&self) -> Option<Outage> {
        self.faults.iter().filter_map(|fault| fault.recovery).max_by_key(|outage| outage.time)
    }
}

/// The metrics of a run, with the operations that they are made of.
#[derive(Debug)]
pub struct Measurement<'a> {
    /// The metrics.
    pub metrics: Metrics,
    /// The operations that count, in the order of their scheduled times.
    pub operations: Vec<ScheduledOperation<'a>>,
    /// Indexed by `ScheduledOperation::situation`.
    situations: Vec<Situation>,
    recording: Recording<'a>,
    pub(crate) load: LoadRecord,
    /// The utilisation of the clients if every response takes the usual time.
    client_load: f64,
    /// The time at the start whose operations are left out.
    pub warm_up: u64,
    served: costs::Served,
    /// The resources that the nodes used; empty for an external cluster, and for a run of an earlier release.
    pub(crate) samples: Vec<resources::Sample>,
}

/// The recorded data from which metrics are made.
#[derive(Debug, Clone, Copy)]
pub struct Recording<'a> {
    pub run: &'a RunInfo,
    pub facts: &'a RunFacts,
    pub events: &'a [Event],
    pub faults: &'a [FaultRecord],
}

impl<'a> Recording<'a> {
    /// The contents of `run.json`, `facts.json`, `history.jsonl` and `schedule.jsonl`.
    pub fn new(
        run: &'a RunInfo,
        facts: &'a RunFacts,
        events: &'a [Event],
        faults: &'a [FaultRecord],
    ) -> Recording<'a> {
        Recording { run, facts, events, faults }
    }
}

impl<'a> Measurement<'a> {
    /// Measures the run that was read from `folder`.
    pub fn of_run(folder: &Path, run: &'a RecordedRun) -> Measurement<'a> {
        let RecordedRun { info, facts, events, faults, .. } = run;
        Measurement::in_folder(folder, Recording { run: info, facts, events, faults })
    }

    pub(crate) fn in_folder(folder: &Path, recording: Recording<'a>) -> Measurement<'a> {
        let samples =
            crate::recorded_run::read_json_lines(&folder.join(resources::FILE)).unwrap_or_default();
        Measurement { samples, ..Measurement::new(recording, LoadRecord::read(folder)) }
    }

    /// `load` is none for a run that did not record its load.
    pub(crate) fn new(recording: Recording<'a>, load: Option<LoadRecord>) -> Measurement<'a> {
        let load = load.unwrap_or_else(|| LoadRecord::reconstruct(recording));
        Measurement::with_reads(recording, load, &[])
    }

    /// `reads` are unfamiliar functions that count as reads.
    fn with_reads(
        recording: Recording<'a>,
        mut load: LoadRecord,
        reads: &[&str],
    ) -> Measurement<'a> {
        let due::Due { mut operations, left_out } = due::operations(recording, &load, reads);
        load.moves = moves::to_new_leaders(&load, &operations, &recording.facts.roles);
        let faults = outages::of_faults(recording, &load, &operations);
        let write_outage = outages::of_run(&load, &operations);
        let asked = Asked::new(operations.iter().chain(&left_out), &faults, &recording.facts.roles);
        let served = costs::Served::new(operations.iter().chain(&left_out));
        // A read cannot end a write outage. But the write that it replaced would have waited as long, so
        // the read counts as that write from here on.
        for operation in &mut operations {
            (operation.f, operation.is_write) =
                operation.replaced.unwrap_or((operation.f, operation.is_write));
        }
        let warm_up = recording.run.options.warm_up.map_or(0, |time| time.as_nanos() as u64);
        operations.retain(|operation| operation.due >= warm_up);
        // The operations of a recovery crowd around its end, so they would distort every share.
        operations.retain(|operation| load.added.binary_search(&operation.due).is_err());
        let situations = phases::assign(&mut operations, &faults, recording.faults, &load);
        let dropped_sometime = if load.clients > 0 { 0 } else { recording.facts.shed_starts };
        let mut rows = rows::rows(&operations, &situations, dropped_sometime);
        rows.retain(|row| row.scope.clients != ClientGroup::Majority || !faults.is_empty());
        let metrics = Metrics {
            load_end: load.end,
            rows,
            asked: Some(asked),
            write_outage,
            errors: rows::errors(&operations),
            faults,
            notes: Vec::new(),
        };
        let client_load =
            client_load::estimate_client_queueing(&mut operations, &situations, &load);
        let mut measurement = Measurement {
            metrics,
            operations,
            situations,
            recording,
            load,
            client_load,
            warm_up,
            served,
            samples: Vec::new(),
        };
        let left_out = left_out.iter().map(|operation| operation.count).sum();
        measurement.metrics.notes = notes::notes(&measurement, left_out, dropped_sometime);
        measurement
    }

    /// The operations of a scope, in the order of their scheduled times.
    pub fn in_scope(&self, scope: &Scope) -> impl Iterator<Item = &ScheduledOperation<'a>> {
        let fits = Vec::from_iter(self.situations.iter().map(|situation| situation.is_in(scope)));
        let operations = scope.operations.clone();
        self.operations
            .iter()
            .filter(move |operation| fits[operation.situation] && operations.includes(operation))
    }
}

/// The service that is still below its level, or far slower, at the end of a history, although all
/// faults are healed. The failures of operations that a recovery has added to the load do not count.
pub fn shortfall(events: &[Event], faults: &[FaultRecord], load: LoadRecord) -> Option<Shortfall> {
    let heal = faults.iter().filter_map(|fault| fault.healed_time).max()?;
    let run = crate::fixtures::run(&[]);
    let facts = RunFacts { end: events.last()?.time, ..RunFacts::default() };
    let recording = Recording::new(&run, &facts, events, faults);
    let load = LoadRecord { end: u64::MAX, ..load };
    let mut operations = due::operations(recording, &load, &[]).operations;
    operations.retain(|it| it.outcome.is_served() || load.added.binary_search(&it.due).is_err());
    let timeline = outages::Timeline::new(&load, &operations);
    let first_fault = outages::first_start(faults);
    recovery::Recoveries::new(recording, &load, &timeline, first_fault)
        .shortfall(heal)
        .or_else(|| slowdown::after_heal(timeline.all(), first_fault, heal))
}
