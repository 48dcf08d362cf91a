//! The scheduled ("due") operations: those of the history, and those that clients dropped.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use record::refusal;
use serde::{Deserialize, Serialize};
use workloads::generator::revisions::NO_OLD_REVISIONS;
use workloads::history::effect::Effect;
use workloads::history::{Event, EventKind};

use super::load_record::overlap;
use super::outages::first_start;
use super::{LoadRecord, Recording};
use crate::operations::{TimedOperation, pair_events};
use crate::results::RunInfo;

/// Maximum number of entries for dropped operations. Beyond that, one entry stands for several operations.
const DROPPED_ENTRIES_MAX: u64 = 200_000;

/// The end of an operation, as its client saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Served: it took effect.
    Ok,
    /// Served with a correct "no", such as a `cas` that found another value.
    Refused,
    /// Not served and without effect: the operation was rejected, or is a read that timed out.
    Failed,
    /// Not served, and it may have taken effect.
    Unknown,
    /// Not served: its client was too far behind to send it.
    Dropped,
}

impl Outcome {
    /// Whether the system gave a correct answer.
    pub fn is_served(self) -> bool {
        matches!(self, Outcome::Ok | Outcome::Refused)
    }
}

/// An operation that was scheduled during the load, whether it was sent or not.
#[derive(Debug, Clone)]
pub struct ScheduledOperation<'a> {
    /// The time at which the operation was scheduled to be sent.
    pub due: u64,
    /// The time of its completion; `due` if it was dropped.
    pub end: u64,
    /// Its outcome.
    pub outcome: Outcome,
    /// The number of operations that this entry stands for. Only dropped operations share entries.
    pub count: u64,
    /// The time from `due` to `end`, without the delays of the harness.
    pub(crate) waited: u64,
    /// The part of `waited` that more clients might have saved; see `client_load`.
    pub(super) queued: u64,
    /// The time of its invocation; `due` if it was dropped.
    pub(crate) sent: u64,
    pub(crate) f: &'a str,
    /// The name of its workload, in a run with several.
    pub(crate) workload: Option<&'a str>,
    pub(crate) is_write: bool,
    /// Whether the effect of its function is unknown. It then counts as a write.
    pub(super) is_unfamiliar: bool,
    pub(crate) node: Option<&'a str>,
    pub(crate) error: Option<&'a str>,
    pub(super) client: usize,
    /// Whether it may have waited for another operation of its client.
    pub(super) may_have_waited: bool,
    /// The part of the time before `sent` in which its client was starting.
    pub(super) start_of_client: u64,
    /// Whether the operation counts as refused although its client did not mark it so.
    pub(super) is_presumed: bool,
    /// For a served read after an outage of all nodes: the function that the read replaced, and whether
    /// that function is a write.
    pub(super) replaced: Option<(&'a str, bool)>,
    /// The index of the operation's situation in `Measurement::situations`.
    pub(super) situation: usize,
}

impl ScheduledOperation<'_> {
    /// Its latency; none if it was not served.
    pub fn latency(&self) -> Option<u64> {
        self.outcome.is_served().then_some(self.waited)
    }
}

pub(super) struct Due<'a> {
    /// The operations, in the order of their scheduled times.
    pub(super) operations: Vec<ScheduledOperation<'a>>,
    /// The operations whose times say nothing about the system, because the harness was stalled.
    pub(super) left_out: Vec<ScheduledOperation<'a>>,
}

/// `reads` are unfamiliar functions that count as reads.
pub(super) fn operations<'a>(
    recording: Recording<'a>,
    load: &LoadRecord,
    reads: &[&str],
) -> Due<'a> {
    let mut operations = with_unsent(&sent(recording, load, reads), load);
    // Nothing is due from a client that the harness has stopped on purpose.
    let pauses = client_pauses(recording);
    operations.retain(|operation| {
        let meets = |pause: &Range<u64>| pause.start <= operation.end && operation.due < pause.end;
        pauses.get(&operation.client).is_none_or(|pauses| !pauses.iter().any(meets))
    });
    let left_out = Vec::from_iter(operations.extract_if(
        ..,
        |&mut ScheduledOperation { due, end, .. }| {
            load.stalled_time(due..due + 1) > 0 || 2 * load.stalled_time(due..end) > end - due
        },
    ));
    operations.sort_by_key(|operation| operation.due);
    remove_starts_of_clients(&mut operations, load);
    // Without the number of clients, the operation that another waited for is not known.
    if load.clients > 0 {
        remove_late_starts(&mut operations, load);
    }
    Due { operations, left_out }
}

/// The times of the fault `client-pause`, by client.
fn client_pauses(recording: Recording<'_>) -> BTreeMap<usize, Vec<Range<u64>>> {
    let mut pauses: BTreeMap<usize, Vec<Range<u64>>> = BTreeMap::new();
    for fault in recording.faults.iter().filter(|fault| fault.kind == "client-pause") {
        for client in fault.paused_clients() {
            pauses.entry(client as usize).or_default().extend(fault.in_force());
        }
    }
    pauses
}

fn sent<'a>(
    recording: Recording<'a>,
    load: &LoadRecord,
    reads: &[&str],
) -> Vec<ScheduledOperation<'a>> {
    let effects = &recording.run.options.effects;
    let held = BTreeSet::from_iter(&load.held);
    let workloads = workloads_of_clients(recording.run);
    let clients = load.clients.max(workloads.len());
    let presumed = presumed_refusals(recording);
    let convert = |operation: &TimedOperation<'a>| {
        let Event { f, value, time: sent, .. } = operation.invocation;
        let process = operation.process as usize;
        let client = process.checked_rem(clients).unwrap_or(process);
        let error = operation.completion.and_then(|completion| completion.error.as_deref());
        let reason = error.unwrap_or_default();
        let is_presumed = operation.outcome() == EventKind::Fail && presumed.contains(reason);
        let due = operation.start().min(*sent);
        let end = operation.end().unwrap_or(recording.facts.end).max(*sent);
        let workload = workloads.get(client).copied();
        let effect = effects.of(workload.unwrap_or(&recording.run.workload)).of(f, value);
        let is_write = effect.map_or(!reads.contains(&f.as_str()), |it| it != Effect::Read);
        ScheduledOperation {
            due,
            end,
            outcome: match operation.outcome() {
                EventKind::Ok => Outcome::Ok,
                EventKind::Fail if is_presumed || refusal::is_correct(reason) => Outcome::Refused,
                EventKind::Fail => Outcome::Failed,
                EventKind::Info | EventKind::Invoke => Outcome::Unknown,
            },
            count: 1,
            waited: end - due,
            queued: 0,
            sent: *sent,
            f,
            workload,
            is_write,
            is_unfamiliar: effect.is_none(),
            may_have_waited: load.concurrency_of(client, is_write).is_none() || held.contains(&due),
            start_of_client: 0,
            node: operation.node(),
            error,
            client,
            is_presumed,
            replaced: None,
            situation: 0,
        }
    };
    let all = crate::operations::measured_operations(pair_events(recording.events));
    // The workload `revisions` finds out by trying which operations a client has.
    let is_supported = |end: &Event| end.error.as_deref() != Some(NO_OLD_REVISIONS);
    all.iter()
        .filter(|it| it.start() < load.end && it.completion.is_none_or(is_supported))
        .map(convert)
        .collect()
}

/// The name of each client's workload; empty for a run with one workload.
fn workloads_of_clients(run: &RunInfo) -> Vec<&str> {
    let parts = run.options.parts.iter().flatten();
    parts
        .flat_map(|part| std::iter::repeat_n(&*part.name, part.clients.min(u16::MAX.into())))
        .collect()
}

/// The errors with which a client that marks no refusal probably reports a `cas` that found another
/// value: those that only ever ended a `cas`, and always with `fail`.
fn presumed_refusals(recording: Recording<'_>) -> BTreeSet<&str> {
    let mut of_cas = BTreeSet::new();
    let mut of_others = BTreeSet::new();
    for event in recording.events {
        let error = event.error.as_deref().unwrap_or_default();
        match event.kind {
            EventKind::Fail if refusal::is_correct(error) => return BTreeSet::new(),
            EventKind::Fail if event.f == "cas" => of_cas.insert(error),
            EventKind::Fail | EventKind::Info => of_others.insert(error),
            EventKind::Ok | EventKind::Invoke => false,
        };
    }
    let of_others = BTreeSet::from_iter(of_others.into_iter().map(without_numbers));
    of_cas.retain(|error| !of_others.contains(&without_numbers(error)));
    // Once the healthy system has shown its "no", an error that only comes later is something else.
    let first_fault = first_start(recording.faults);
    let healthy = recording.events.iter().take_while(|event| event.time < first_fault);
    let errors =
        healthy.filter_map(|event| event.error.as_deref().filter(|it| of_cas.contains(it)));
    let usual = BTreeSet::from_iter(errors.map(without_numbers));
    of_cas.retain(|error| usual.is_empty() || usual.contains(&without_numbers(error)));
    of_cas
}

/// An error without the addresses, times and values in which its occurrences differ.
pub(super) fn without_numbers(error: &str) -> String {
    error.replace(|sign: char| sign.is_ascii_digit(), "")
}

/// Assigns functions to the operations that were scheduled but never generated. They repeat, for each client, the
/// functions that the workload gave that client.
struct Mix<'s, 'a> {
    of_clients: BTreeMap<(usize, Option<bool>), VecDeque<&'s ScheduledOperation<'a>>>,
}

impl<'a> Mix<'_, 'a> {
    /// This operation with the next function of its client. `is_write` is none if that is not known.
    fn rename(
        &mut self,
        operation: &ScheduledOperation<'a>,
        is_write: Option<bool>,
    ) -> ScheduledOperation<'a> {
        let Some(mix) = self.of_clients.get_mut(&(operation.client, is_write)) else {
            return ScheduledOperation {
                is_write: is_write.unwrap_or(operation.is_write),
                ..*operation
            };
        };
        mix.rotate_left(1);
        let ScheduledOperation { f, is_write, is_unfamiliar, .. } = *mix[0];
        ScheduledOperation { f, is_write, is_unfamiliar, ..*operation }
    }
}

/// Adds the dropped operations. A read that replaced an operation after an outage of all nodes, and was not served,
/// counts as that operation: otherwise no write would be scheduled while all nodes are down.
fn with_unsent<'a>(
    sent: &[ScheduledOperation<'a>],
    load: &LoadRecord,
) -> Vec<ScheduledOperation<'a>> {
    let first_reads = BTreeSet::from_iter(&load.first_reads);
    let mut mix = Mix { of_clients: BTreeMap::new() };
    for generated in sent.iter().filter(|operation| !first_reads.contains(&operation.due)) {
        for is_write in [None, Some(generated.is_write)] {
            mix.of_clients.entry((generated.client, is_write)).or_default().push_back(generated);
        }
    }
    let mut all = Vec::from_iter(sent.iter().map(|operation| {
        if !first_reads.contains(&operation.due) {
            return operation.clone();
        }
        let renamed = mix.rename(operation, None);
        match operation.outcome.is_served() {
            true => {
                ScheduledOperation { replaced: Some((renamed.f, renamed.is_write)), ..*operation }
            }
            false => renamed,
        }
    }));
    all.extend(
        dropped(sent, load).iter().map(|(operation, is_write)| mix.rename(operation, *is_write)),
    );
    all
}

/// Each dropped operation, with the function and the node of the operation that it waited for, and
/// whether it is known to be a write.
fn dropped<'a>(
    sent: &[ScheduledOperation<'a>],
    load: &LoadRecord,
) -> Vec<(ScheduledOperation<'a>, Option<bool>)> {
    let mut clients: BTreeMap<usize, Vec<&ScheduledOperation<'a>>> = BTreeMap::new();
    for operation in sent {
        clients.entry(operation.client).or_default().push(operation);
    }
    clients.values_mut().for_each(|sent| sent.sort_by_key(|operation| operation.due));
    let total = load.dropped.iter().map(|backlog| backlog.count).fold(0, u64::saturating_add);
    let step = total.div_ceil(DROPPED_ENTRIES_MAX).max(1);
    let mut dropped = Vec::new();
    for backlog in &load.dropped {
        let Some(sent) = clients.get(&backlog.client) else { continue };
        let before = sent.partition_point(|operation| operation.due <= backlog.due.start);
        let gap = backlog.due.end.saturating_sub(backlog.due.start) as f64 / backlog.count as f64;
        for position in (0..backlog.count).step_by(step as usize) {
            let due = backlog.due.start + (position as f64 * gap) as u64;
            let operation = ScheduledOperation {
                due,
                sent: due,
                end: due,
                waited: 0,
                outcome: Outcome::Dropped,
                count: step.min(backlog.count - position),
                error: None,
                is_presumed: false,
                may_have_waited: true,
                ..*sent[before.saturating_sub(1)]
            };
            dropped.push((operation, backlog.is_write));
        }
    }
    dropped
}

/// Removes the time in which a client was starting, which is no delay of the system. An operation that was dropped
/// meanwhile counts only if the node did not serve the client's next operation either.
fn remove_starts_of_clients(operations: &mut Vec<ScheduledOperation<'_>>, load: &LoadRecord) {
    let starts = load.starts_by_client();
    let mut is_next_served: BTreeMap<usize, bool> = BTreeMap::new();
    for operation in operations.iter_mut().rev() {
        let ScheduledOperation { client, due, sent, outcome, .. } = *operation;
        let Some(starts) = starts.get(&client) else { continue };
        if outcome != Outcome::Dropped {
            is_next_served.insert(client, outcome.is_served());
            operation.start_of_client = overlap(starts, due..sent);
            operation.waited -= operation.start_of_client;
        } else if overlap(starts, due..due + 1) > 0 && is_next_served.get(&client) != Some(&false) {
            operation.count = 0;
        }
    }
    operations.retain(|operation| operation.count > 0);
}

/// Gives each operation the latency that it has under a punctual harness, which sends it as soon as
/// it is due and its client is free. The real harness is later, by a tick of its timer at least.
fn remove_late_starts(operations: &mut [ScheduledOperation<'_>], load: &LoadRecord) {
    let mut free_from: BTreeMap<usize, u64> = BTreeMap::new();
    for operation in operations.iter_mut().filter(|it| it.outcome != Outcome::Dropped) {
        let answer = operation.end - operation.sent;
        if load.concurrency_of(operation.client, operation.is_write).is_none() {
            let free = free_from.entry(operation.client).or_default();
            *free = operation.due.max(*free) + answer;
            operation.waited = operation.waited.min(*free - operation.due);
        } else if !operation.may_have_waited {
            operation.waited = answer;
        }
    }
}
