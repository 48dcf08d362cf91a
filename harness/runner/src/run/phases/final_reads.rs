//! The last operations of the workload, and the check `final-reads`.
//!
//! A write that was lost shows only in a later read. So a final read that fails is repeated through
//! other nodes. If it does not succeed within the recovery limit, the system has not recovered.

use std::collections::BTreeMap;
use std::time::Duration;

use check::promise::Part;
use report::operations::{TimedOperation, pair_events};
use report::words;
use workloads::checker::{Check, Verdict};
use workloads::generator::{Invocation, only_reads};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind, Value};
use workloads::workload::Workload;

use crate::failure::Failure;
use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::prepare::resolved::ResolvedRun;

const NAME: &str = report::checklist::FINAL_READS;
/// Minimum number of repetitions. There are more if that is needed to reach every node.
const REPETITIONS_MIN: usize = 3;
/// Pause after a repetition in which no read succeeded, such as during an election.
const PAUSE: Duration = Duration::from_millis(500);
/// Longest error or key in a sentence, in characters.
const TEXT_MAX: usize = 200;

/// The final operations that never succeeded.
pub(super) struct Unread {
    /// The check `final-reads` of each workload.
    pub(super) checks: Vec<Check>,
    /// A failure for each final operation that the system has refused for the whole limit.
    pub(super) failures: Vec<Failure>,
}

/// Executes the final operations on a cluster that has recovered. Without a limit, or after the user has stopped the
/// run, they are repeated only a few times, and give no failure.
pub(super) async fn read(
    dispatcher: &mut Dispatcher,
    parts: &[Part],
    nodes: usize,
    limit: Option<Duration>,
) -> Result<Unread, RunnerError> {
    let planned = dispatcher.final_operations();
    let all = run(dispatcher, planned, parts, nodes, limit.unwrap_or_default()).await?;
    let checks = all.iter().zip(parts).map(|(reads, part)| part.labelled(reads.check())).collect();
    let had_limit = limit.is_some() && !record::stop::is_by_user();
    let missing = all.iter().flat_map(|reads| reads.missing.values()).filter(|_| had_limit);
    let by_signature =
        missing.map(MissingRead::failure).rev().map(|failure| (failure.signature.clone(), failure));
    Ok(Unread { checks, failures: BTreeMap::from_iter(by_signature).into_values().collect() })
}

/// Executes only the reads among the final operations, before a write can replace what a restart has lost.
pub(super) async fn read_first(
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    nodes: usize,
) -> Result<(), RunnerError> {
    let adapter_file = options.adapter_file();
    let mut planned = dispatcher.final_operations();
    for part in &options.parts {
        let effects = adapter_file.effects(part.workload.name);
        for invocations in &mut planned[part.clients.workers()] {
            invocations.retain(|Invocation { f, value, .. }| effects.is_plain_read(f, value));
        }
    }
    run(dispatcher, planned, &options.parts, nodes, Duration::ZERO).await.map(drop)
}

/// Executes these operations of each worker, and repeats the reads that fail. Returns the rest of each workload.
async fn run(
    dispatcher: &mut Dispatcher,
    planned: Vec<Vec<Invocation>>,
    parts: &[Part],
    nodes: usize,
    limit: Duration,
) -> Result<Vec<FinalReads>, RunnerError> {
    let of_part = |part: &Part| FinalReads::new(&planned[part.clients.workers()], part.workload);
    let mut all: Vec<FinalReads> = parts.iter().map(of_part).collect();
    run_once(dispatcher, planned, parts, &mut all).await?;

    let missing = |all: &[FinalReads]| all.iter().map(|reads| reads.missing.len()).sum::<usize>();
    // Times come from the history, because a reading of the clock would move the times of a simulated run.
    let now = |dispatcher: &Dispatcher| {
        Duration::from_nanos(dispatcher.events().last().map_or(0, |event| event.time))
    };
    let deadline = now(dispatcher) + limit;
    let least = nodes.max(REPETITIONS_MIN);
    for repetition in 1..=least + missing(&all) + limit.div_duration_f64(PAUSE) as usize {
        let missing_before = missing(&all);
        let is_over = now(dispatcher) >= deadline || record::stop::is_by_user();
        if missing_before == 0 || repetition > least && is_over {
            break;
        }
        let renewed = all.iter().any(|reads| reads.is_own).then(|| dispatcher.final_operations());
        let mut operations = Vec::new();
        for (reads, part) in all.iter_mut().zip(parts) {
            if let Some(renewed) = renewed.as_ref().filter(|_| reads.is_own) {
                reads.renew(renewed[part.clients.workers()].concat());
            }
            operations.extend(reads.repetition(repetition, part.clients.workers().len()));
        }
        run_once(dispatcher, operations, parts, &mut all).await?;
        if missing(&all) == missing_before {
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(all)
}

/// Executes these operations of each worker, and records their outcomes.
async fn run_once(
    dispatcher: &mut Dispatcher,
    operations: Vec<Vec<Invocation>>,
    parts: &[Part],
    all: &mut [FinalReads],
) -> Result<(), RunnerError> {
    let start = dispatcher.events().len();
    dispatcher.run_operations(operations).await?;
    for (reads, part) in all.iter_mut().zip(parts) {
        reads.observe(&part.clients.events(&dispatcher.events()[start..]));
    }
    Ok(())
}

/// The final operations that have not succeeded yet.
struct FinalReads {
    /// Whether the workload is not built in. Its operations then count by function and key.
    is_own: bool,
    /// Reads that any client can repeat, and the operations of a custom workload. Each must succeed once.
    missing: BTreeMap<ReadId, MissingRead>,
    /// Polls and watches, of which one operation must succeed, with their last errors.
    missing_functions: BTreeMap<&'static str, Option<String>>,
    /// Number of different reads.
    planned: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReadId {
    f: String,
    key: Option<Value>,
    value: Value,
}

struct MissingRead {
    invocation: Invocation,
    /// The first worker that attempted the read.
    worker: usize,
    error: Option<String>,
}

impl MissingRead {
    fn failure(&self) -> Failure {
        let Invocation { f, key, value } = &self.invocation;
        let key = words::shorten(&key.as_ref().unwrap_or(value).to_string(), TEXT_MAX);
        let error = self.error.as_deref().unwrap_or("no error");
        let shown = words::shorten(error, TEXT_MAX);
        let sentence = format!("the final `{f}` of {key} never succeeded (last error: {shown})");
        Failure::unrecovered(None, "final read", Some(error), sentence)
    }
}

impl FinalReads {
    fn new(planned: &[Vec<Invocation>], workload: &Workload) -> FinalReads {
        let mut reads = FinalReads {
            is_own: !workload.is_built_in(),
            missing: BTreeMap::new(),
            missing_functions: BTreeMap::new(),
            planned: 0,
        };
        for (worker, invocations) in planned.iter().enumerate() {
            for invocation @ Invocation { f, key, value } in invocations {
                if reads.is_own && !workload.required.contains(f) {
                    continue;
                }
                if reads.is_own || Effects::FAMILIAR.is_plain_read(f, value) {
                    let read = MissingRead { invocation: invocation.clone(), worker, error: None };
                    let id = reads.id(f, key, value);
                    reads.missing.entry(id).or_insert(read);
                } else if only_reads(f, value) {
                    // The other built-in operations may rightly fail, as on a lock that is held.
                    reads.missing_functions.insert(*f, None);
                }
            }
        }
        FinalReads { planned: reads.missing.len(), ..reads }
    }

    /// The identity of a final operation. The argument of a custom workload's operation is drawn anew each time.
    /// Without a key, the argument of a read may name its keys.
    fn id(&self, f: &str, key: &Option<Value>, value: &Value) -> ReadId {
        let names_keys = !self.is_own || key.is_none() && f == "txn" && only_reads(f, value);
        let value = if names_keys { value.clone() } else { Value::Null };
        ReadId { f: f.to_owned(), key: key.clone(), value }
    }

    /// Gives the missing operations these new arguments, because one may have to be unique.
    fn renew(&mut self, invocations: Vec<Invocation>) {
        for invocation in invocations {
            let id = self.id(invocation.f, &invocation.key, &invocation.value);
            if let Some(read) = self.missing.get_mut(&id) {
                read.invocation = invocation;
            }
        }
    }

    fn observe(&mut self, events: &[Event]) {
        for operation @ TimedOperation { invocation, completion, .. } in pair_events(events) {
            let id = self.id(&invocation.f, &invocation.key, &invocation.value);
            if operation.outcome() == EventKind::Ok {
                self.missing.remove(&id);
                self.missing_functions.remove(id.f.as_str());
                continue;
            }
            let error = completion.and_then(|event| event.error.as_deref()).map(str::to_owned);
            if let Some(read) = self.missing.get_mut(&id) {
                read.error = error;
            } else if let Some(last) = self.missing_functions.get_mut(id.f.as_str()) {
                *last = error;
            }
        }
    }

    /// The missing reads for each worker. Neighbouring workers use different nodes.
    fn repetition(&self, number: usize, workers: usize) -> Vec<Vec<Invocation>> {
        let mut operations = vec![Vec::new(); workers];
        for read in self.missing.values() {
            operations[(read.worker + number) % workers].push(read.invocation.clone());
        }
        operations
    }

    fn check(&self) -> Check {
        let ended_by = |error: &Option<String>| match error {
            Some(error) => format!(" (last error: {})", words::shorten(error, TEXT_MAX)),
            None => String::new(),
        };
        let mut gaps: Vec<String> = Vec::new();
        if let Some(read) = self.missing.values().min_by_key(|read| read.error.is_none()) {
            let Invocation { f, key, value } = &read.invocation;
            gaps.push(format!(
                "{} of {} never succeeded, such as `{f}` of {}{}",
                words::count(self.missing.len() as u64),
                words::format_count(self.planned as u64, "final read"),
                words::shorten(&key.as_ref().unwrap_or(value).to_string(), TEXT_MAX),
                ended_by(&read.error)
            ));
        }
        for (f, error) in &self.missing_functions {
            gaps.push(format!("no final `{f}` succeeded{}", ended_by(error)));
        }
        if gaps.is_empty() {
            let reads = words::format_count(self.planned as u64, "final read");
            return Check::new(NAME, Verdict::Valid, format!("none of {reads} is missing"));
        }
        report::checklist::unknown_check(
            NAME,
            "a lost write may have gone unnoticed",
            gaps.join("; "),
        )
    }
}

#[cfg(test)]
mod tests {
    use workloads::history::Process;
    use workloads::registry::WORKLOADS;

    use super::*;

    fn invocation(f: &'static str, key: u64) -> Invocation {
        Invocation { f, key: Some(Value::from(key)), value: Value::Null }
    }

    fn events(f: &str, key: u64, outcome: EventKind) -> [Event; 2] {
        [EventKind::Invoke, outcome].map(|kind| Event {
            index: 0,
            time: 0,
            scheduled: None,
            process: Process::Client(0),
            kind,
            f: f.into(),
            key: Some(Value::from(key)),
            value: Value::Null,
            error: (kind == EventKind::Fail).then(|| "no leader".into()),
            node: None,
        })
    }

    fn built_in(name: &str) -> &'static Workload {
        WORKLOADS.iter().find(|workload| workload.name == name).unwrap()
    }

    fn reason(reads: &FinalReads) -> Option<String> {
        reads.check().reason
    }

    #[test]
    fn every_key_must_be_read_once_and_moves_from_worker_to_worker_until_then() {
        let planned = [vec![invocation("read", 1)], vec![invocation("read", 2)], vec![]];
        let mut reads = FinalReads::new(&planned, built_in("register"));
        reads.observe(&events("read", 1, EventKind::Ok));
        reads.observe(&events("read", 2, EventKind::Fail));
        assert_eq!(
            reason(&reads).unwrap(),
            "1 of 2 final reads never succeeded, such as `read` of 2 (last error: no leader)"
        );
        assert_eq!(reads.repetition(1, 3), [vec![], vec![], vec![invocation("read", 2)]]);
        assert_eq!(reads.repetition(2, 3), [vec![invocation("read", 2)], vec![], vec![]]);
        reads.observe(&events("read", 2, EventKind::Ok));
        assert_eq!(reason(&reads), None);
    }

    #[test]
    fn a_final_operation_of_an_own_workload_must_succeed_on_each_key_unless_it_is_optional() {
        let own = Workload::of_adapter_file("mine", "", &["peek"], &[]);
        let planned = [vec![invocation("peek", 1), invocation("peek", 2), invocation("tidy", 1)]];
        let mut reads = FinalReads::new(&planned, &own);
        reads.observe(&events("peek", 1, EventKind::Fail));
        reads.observe(&events("peek", 2, EventKind::Ok));
        assert_eq!(
            reason(&reads).unwrap(),
            "1 of 2 final reads never succeeded, such as `peek` of 1 (last error: no leader)"
        );
        let renewed = Invocation { value: Value::from(7_u64), ..invocation("peek", 1) };
        reads.renew(vec![renewed.clone(), invocation("peek", 2)]);
        assert_eq!(reads.repetition(1, 1), [[renewed]]);
        reads.observe(&events("peek", 1, EventKind::Ok));
        assert_eq!(reason(&reads), None);
    }

    #[test]
    fn a_lock_that_is_held_at_the_end_is_no_gap() {
        let reads = FinalReads::new(&[vec![invocation("acquire", 1)]], built_in("lock"));
        assert_eq!(reason(&reads), None);
    }
}
