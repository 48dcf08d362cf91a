//! `load.json`: the facts about the load that a history lacks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::Recording;
use crate::files::{self, WriteError};

const FILE: &str = "load.json";

/// The rule by which clients start operations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pacing {
    /// On a schedule that does not wait for answers.
    #[default]
    OpenLoop,
    /// As soon as the last answer has arrived.
    ClosedLoop,
    /// The operations are test commands, whose durations and failures do not tell whether a node
    /// serves.
    Commands,
}

/// Operations that one client dropped because it was too far behind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backlog {
    /// The number of the client.
    pub client: usize,
    /// The operations were scheduled evenly over this time.
    pub due: Range<u64>,
    /// The number of dropped operations.
    pub count: u64,
    /// Whether they were writes; none if they were never generated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_write: Option<bool>,
}

impl Backlog {
    /// A backlog with these fields.
    pub fn new(client: usize, due: Range<u64>, count: u64) -> Backlog {
        Backlog { client, due, count, is_write: None }
    }
}

/// The content of `load.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRecord {
    /// The rule by which clients started operations.
    pub pacing: Pacing,
    /// The number of clients. A process of the history, modulo this number, is its client.
    pub clients: usize,
    /// The end of the load. No operation was scheduled from this time on.
    pub end: u64,
    /// The operations that were scheduled and never sent.
    pub dropped: Vec<Backlog>,
    /// The scheduled times of the operations that a read replaced, because all nodes were or had been down.
    #[serde(default)]
    pub first_reads: Vec<u64>,
    /// The starts of the operations that a recovery added to the load, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added: Vec<u64>,
    /// For each client with extra clients, the numbers of reads and of writes that it sends concurrently. Empty if no
    /// client has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spares: Vec<Option<[usize; 2]>>,
    /// The scheduled times of the operations that a client with extra clients could not send at once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<u64>,
    /// The times in which a client was starting during the load, each with the number of that client.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub starts: Vec<(usize, Range<u64>)>,
    /// The clients that move to a new leader as soon as it is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub following: Vec<usize>,
    /// The times in which no client could ask a new leader yet. They follow from the history.
    #[serde(skip)]
    pub(crate) moves: Vec<Range<u64>>,
    /// The times in which the harness itself did not run although it had work, in order.
    pub stalls: Vec<Range<u64>>,
    /// The times in which the harness could not observe the system fairly, in order: the harness and
    /// its client programs used most of the machine, or the harness did not run for long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub starved: Vec<Range<u64>>,
    /// The time at which each episode was scheduled; empty without `--episodes`.
    pub episodes: Vec<u64>,
    /// The times at which the harness did an operator's part of a heal, such as starting a node that
    /// had exited, in order.
    pub interventions: Vec<u64>,
    /// Whether every recovery needs such an intervention.
    pub needs_operator: bool,
    /// The time that a recovery may take.
    pub recovery_limit: u64,
}

impl LoadRecord {
    /// Writes the record into the folder of a run.
    pub fn write(&self, folder: &Path) -> Result<(), WriteError> {
        files::write_json(&folder.join(FILE), self)
    }

    /// None if the run has no readable record: it is from an earlier release, or was killed.
    pub(crate) fn read(folder: &Path) -> Option<LoadRecord> {
        serde_json::from_slice(&std::fs::read(folder.join(FILE)).ok()?).ok()
    }

    /// Reconstructs as much of the record as the other files of a run show.
    pub(super) fn reconstruct(Recording { run, facts, .. }: Recording<'_>) -> LoadRecord {
        let time_limit = run.options.time_limit.map(|time| time.as_nanos() as u64);
        LoadRecord {
            pacing: if run.options.rate == Some(0.0) {
                Pacing::ClosedLoop
            } else {
                Pacing::OpenLoop
            },
            end: time_limit.unwrap_or(u64::MAX).min(facts.end),
            recovery_limit: facts.recovery_limit,
            ..LoadRecord::default()
        }
    }

    /// The part of `span` in which the harness was stalled.
    pub(super) fn stalled_time(&self, span: Range<u64>) -> u64 {
        overlap(&self.stalls, span)
    }

    /// The part of `span` in which the harness was starved.
    pub(crate) fn starved_time(&self, span: Range<u64>) -> u64 {
        overlap(&self.starved, span)
    }

    /// Whether the harness was starved for at least half of `span`.
    pub(crate) fn was_starved(&self, span: Range<u64>) -> bool {
        2 * self.starved_time(span.clone()) >= span.end.saturating_sub(span.start).max(1)
    }

    /// A sentence about the starvation of the harness and its remedy; none if it was never starved.
    pub(crate) fn starvation_warning(&self) -> Option<String> {
        (!self.starved.is_empty()).then(|| {
            format!(
                "the harness was starved for {}, by its own clients or by other programs; lower \
                 --rate, set `concurrent = true` for a client program, or use a machine with more \
                 free cores",
                crate::words::duration(self.starved_time(0..u64::MAX))
            )
        })
    }

    /// The part of `span` in which the clients were on their way to a new leader.
    pub(super) fn leader_switch_time(&self, span: Range<u64>) -> u64 {
        overlap(&self.moves, span)
    }

    /// The number of reads or writes that a client sends concurrently. `None` if it has no extra clients.
    pub(super) fn concurrency_of(&self, client: usize, is_write: bool) -> Option<usize> {
        self.spares
            .get(client)
            .copied()
            .flatten()
            .map(|counts| counts[usize::from(is_write)].max(1))
    }

    /// The times in which each client was starting, in order.
    pub(super) fn starts_by_client(&self) -> BTreeMap<usize, Vec<Range<u64>>> {
        let mut by_client: BTreeMap<usize, Vec<Range<u64>>> = BTreeMap::new();
        for (client, span) in &self.starts {
            let spans = by_client.entry(*client).or_default();
            let start = spans.last().map_or(span.start, |last| last.end.max(span.start));
            spans.push(start..span.end.max(start));
        }
        by_client
    }
}

/// The part of `span` that lies in `spans`, which are in order.
pub(super) fn overlap(spans: &[Range<u64>], span: Range<u64>) -> u64 {
    let first = spans.partition_point(|it| it.end <= span.start);
    let within = spans[first..].iter().take_while(|it| it.start < span.end);
    within.map(|it| it.end.min(span.end).saturating_sub(it.start.max(span.start))).sum()
}
