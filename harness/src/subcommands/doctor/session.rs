//! The operations of a workload on the cluster of a trial, one after the other, and their history.
//!
//! They go to one node, the leader if it serves them, so that a weak system passes too.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use check::budget::CheckBudget;
use check::promise;
use futures_util::future::join_all;
use nemesis::NodeControl;
use platform::NodeId;
use report::words;
use systems::{Client, Completion};
use tokio::time::timeout;
use workloads::checker::{Check, Verdict};
use workloads::generator::{Generator, GeneratorOptions, Invocation};
use workloads::history::effect::{Effect, Effects};
use workloads::history::{Event, EventKind, Process, Value};
use workloads::workload::Interface;

use super::trial::Trial;
use crate::run::load::sources;
use crate::run::phases::convergence;
use crate::run::phases::one_cluster;

/// Fewest operations, with which the rare functions of a workload occur too.
const OPERATIONS_MIN: usize = 100;
/// Most operations on one node, and the time after which no further one starts there.
const OPERATIONS_MAX: usize = 400;
const NODE_TIME: Duration = Duration::from_secs(5);
/// Time after which no further final operation starts.
const FINAL_TIME: Duration = Duration::from_secs(30);
/// Time for a client to open, and to answer after the timeout of its operation.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_GRACE: Duration = Duration::from_secs(1);
/// Most characters of a value in a message.
const VALUE_MAX: usize = 100;
const NO_ERROR: &str = "no error was given";

/// The outcomes of one function.
#[derive(Default)]
struct Attempts {
    last_success: Option<Success>,
    /// The last operation that did not succeed, and its error.
    last_failure: String,
}

/// An operation that has succeeded.
pub(super) struct Success {
    pub(super) invocation: Invocation,
    pub(super) result: Value,
}

impl fmt::Display for Success {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Invocation { f, value, .. } = &self.invocation;
        write!(formatter, "{f} {} gave {}", shown(value), shown(&self.result))
    }
}

struct Worker {
    client: Box<dyn Client>,
    /// Its process in the history.
    process: u64,
}

pub(super) struct Session<'a> {
    trial: &'a Trial,
    generator: Box<dyn Generator>,
    effects: &'a Effects,
    node: NodeId,
    /// The workers that have a client on the current node.
    clients: BTreeMap<usize, Worker>,
    processes: u64,
    /// The process of the last write, while it may go on. Some promises hold only within a process.
    writer: Option<u64>,
    /// By function, and by whether it only reads; a transaction must work in both ways.
    attempts: BTreeMap<(&'static str, bool), Attempts>,
    events: Vec<Event>,
    began: Instant,
}

impl<'a> Session<'a> {
    pub(super) fn new(trial: &'a Trial) -> Session<'a> {
        let options = &trial.options;
        let generator = trial.description.generator(
            options.first().workload,
            &GeneratorOptions {
                concurrency: options.concurrency,
                keys: usize::from(options.spec.keys),
                seed: options.seed,
            },
        );
        Session {
            trial,
            generator: sources::leave_out(generator, options),
            effects: trial.description.effects(options.first().workload.name),
            node: trial.first_served(),
            clients: BTreeMap::new(),
            processes: 0,
            writer: None,
            attempts: BTreeMap::new(),
            events: Vec::new(),
            began: Instant::now(),
        }
    }

    /// Makes operations until every required function has succeeded. Returns a sentence for each that
    /// has not.
    pub(super) fn operate(&mut self) -> Vec<String> {
        let trial = self.trial;
        self.attempts.clear();
        for node in self.nodes() {
            trial.block_on(self.operate_on(node));
            if self.missing().is_empty() || trial.cluster.has_crashed_node() {
                break;
            }
        }
        self.missing()
    }

    /// All nodes, the leader first.
    fn nodes(&self) -> Vec<NodeId> {
        let leader = self.trial.control.leader();
        let others = self.trial.cluster.served().iter().copied();
        leader.into_iter().chain(others.filter(|&node| Some(node) != leader)).collect()
    }

    fn move_to(&mut self, node: NodeId) {
        self.node = node;
        // Only the process that has acquired a lock can release it.
        let holds_locks = matches!(
            self.trial.options.first().workload.interface,
            Interface::Lock | Interface::Lease
        );
        self.clients.retain(|_, _| holds_locks);
        self.clients.values_mut().for_each(|worker| worker.client = self.trial.client(node));
    }

    async fn operate_on(&mut self, node: NodeId) {
        self.move_to(node);
        let workers = self.trial.options.concurrency;
        // The start of client programs does not count.
        let mut spent = Duration::ZERO;
        for count in 0..OPERATIONS_MAX {
            let is_complete = count >= OPERATIONS_MIN && self.missing().is_empty();
            if is_complete || spent > NODE_TIME || self.trial.stop.requested() {
                break;
            }
            let worker = count % workers;
            let invocation = self.generator.next(worker);
            let began = Instant::now();
            self.apply(worker, invocation).await;
            if count >= workers || !self.clients.contains_key(&worker) {
                spent += began.elapsed();
            }
        }
    }

    /// Makes two operations that a single client on one key never makes: a `cas` that must fail, and a
    /// read of a key that nothing has written.
    pub(super) async fn try_misses(&mut self) {
        const UNUSED: i64 = 1_000_000;
        const UNUSED_KEY: i64 = 15;
        let is_program = self.trial.description.protocol().is_none();
        if !is_program || !["register", "set"].contains(&self.trial.options.first().workload.name) {
            return;
        }
        let last = |function| {
            Some(self.attempts.get(&function)?.last_success.as_ref()?.invocation.clone())
        };
        let cas =
            last(("cas", false)).map(|it| Invocation { value: [UNUSED, UNUSED + 1].into(), ..it });
        let read = last(("read", true)).map(|it| Invocation { key: Some(UNUSED_KEY.into()), ..it });
        for invocation in cas.into_iter().chain(read) {
            self.apply(0, invocation).await;
        }
    }

    /// Goes on until the last operation is one that has stored something. Returns whether it is.
    pub(super) async fn end_with_write(&mut self) -> bool {
        let began = Instant::now();
        for count in 0..OPERATIONS_MAX {
            if began.elapsed() > NODE_TIME || self.trial.stop.requested() {
                break;
            }
            let worker = count % self.trial.options.concurrency;
            let invocation = self.generator.next(worker);
            let Invocation { f, value, .. } = &invocation;
            let stores = self.effects.of(f, value).is_none_or(|effect| effect == Effect::Write);
            if self.apply(worker, invocation).await.kind == EventKind::Ok && stores {
                self.writer = self.clients.get(&worker).map(|worker| worker.process);
                return true;
            }
        }
        false
    }

    /// The final operations that any client can make at any time, with their results now. They are no
    /// part of the history.
    pub(super) async fn read_state(&mut self) -> Vec<Success> {
        let options = &self.trial.options;
        let effects = self.effects;
        let planned =
            (0..options.concurrency).flat_map(|worker| self.generator.final_operations(worker));
        let mut client = self.trial.client(self.node);
        let mut state: Vec<Success> = Vec::new();
        let began = Instant::now();
        for invocation in planned.filter(|it| effects.is_plain_read(it.f, &it.value)) {
            let is_known = state.iter().any(|read| read.invocation == invocation);
            if is_known || began.elapsed() > FINAL_TIME {
                continue;
            }
            let completion = complete(client.as_mut(), &invocation, options.limits().total).await;
            if completion.kind == EventKind::Ok {
                state.push(Success { invocation, result: completion.value });
            }
        }
        state
    }

    /// Makes a read of [`Session::read_state`] as a part of the history, through other nodes too if it
    /// fails. The last writer makes it. Returns its result, or its last error.
    pub(super) fn read_again(&mut self, read: &Invocation) -> Result<Value, String> {
        let trial = self.trial;
        let mut attempt = 0;
        trial.retry(NODE_TIME, || {
            if attempt > 0 || self.clients.is_empty() {
                let nodes = self.nodes();
                self.move_to(nodes[attempt % nodes.len()]);
                let client = trial.client(self.node);
                self.clients.extend(self.writer.map(|process| (0, Worker { client, process })));
            }
            attempt += 1;
            let event = trial.block_on(self.apply(0, read.clone()));
            self.writer = self.writer.filter(|_| event.kind != EventKind::Info);
            match event.kind {
                EventKind::Ok => Ok(event.value),
                _ => Err(event.error.as_deref().unwrap_or(NO_ERROR).to_owned()),
            }
        })
    }

    /// Repeats the last successful operation of each function outside of the history, and closes the
    /// clients. Returns those that succeed again.
    pub(super) async fn repeat_each_function(&mut self) -> Vec<Success> {
        let limit = self.trial.options.limits().total;
        let mut workers: Vec<Worker> = std::mem::take(&mut self.clients).into_values().collect();
        let earlier = self.attempts.values().filter_map(|attempts| attempts.last_success.as_ref());
        let invocations: Vec<&Invocation> = earlier.map(|success| &success.invocation).collect();
        let mut successes = Vec::new();
        for round in invocations.chunks(workers.len().max(1)) {
            let repeated = round.iter().zip(&mut workers).map(|(&invocation, worker)| async move {
                let completion = complete(worker.client.as_mut(), invocation, limit).await;
                (completion.kind == EventKind::Ok)
                    .then(|| Success { invocation: invocation.clone(), result: completion.value })
            });
            successes.extend(join_all(repeated).await.into_iter().flatten());
        }
        successes
    }

    /// Applies and records an operation. Returns its completion.
    async fn apply(&mut self, worker: usize, invocation: Invocation) -> Event {
        let Worker { mut client, process } = self.clients.remove(&worker).unwrap_or_else(|| {
            self.processes += 1;
            Worker { client: self.trial.client(self.node), process: self.processes }
        });
        let invoked =
            Completion { kind: EventKind::Invoke, value: invocation.value.clone(), error: None };
        self.record(process, &invocation, invoked);
        let limit = self.trial.options.limits().total;
        let completion = complete(client.as_mut(), &invocation, limit).await;
        let function = (invocation.f, self.effects.only_reads(invocation.f, &invocation.value));
        let attempts = self.attempts.entry(function).or_default();
        if completion.kind == EventKind::Ok {
            let result = completion.value.clone();
            attempts.last_success = Some(Success { invocation: invocation.clone(), result });
        } else {
            let value = shown(&invocation.value);
            let error = completion.error.as_deref().unwrap_or(NO_ERROR);
            attempts.last_failure = format!("with the value {value} on {}: {error}", self.node);
        }
        if completion.kind != EventKind::Info {
            self.clients.insert(worker, Worker { client, process });
        }
        let event = self.record(process, &invocation, completion);
        self.generator.observe(worker, &event);
        event
    }

    fn record(&mut self, process: u64, invocation: &Invocation, outcome: Completion) -> Event {
        let event = Event {
            index: self.events.len() as u64,
            time: self.began.elapsed().as_nanos() as u64,
            scheduled: None,
            process: Process::Client(process),
            kind: outcome.kind,
            f: invocation.f.into(),
            key: invocation.key.clone(),
            value: outcome.value,
            error: outcome.error.map(Into::into),
            node: Some(self.node.to_string().as_str().into()),
        };
        self.events.push(event.clone());
        event
    }

    /// The history for the check `cluster`. Closes the clients.
    pub(super) fn into_events(mut self) -> Vec<Event> {
        // Without reads, the check asks whether a second node serves operations, as it would in a run.
        let trial = self.trial;
        let has_no_reads = !one_cluster::can_compare_reads(&trial.options, &self.events);
        if has_no_reads
            && trial.options.adapter.is_some()
            && !trial.description.follows_leader()
            && let Some(other) = self.nodes().into_iter().find(|node| *node != self.node)
        {
            trial.block_on(self.operate_on(other));
        }
        self.events
    }

    /// Names the functions that succeeded, and the optional ones that did not.
    pub(super) fn summary(&self) -> String {
        let functions = |succeeded: bool| {
            let all = self.attempts.iter();
            let chosen = all.filter(|(_, attempts)| attempts.last_success.is_some() == succeeded);
            let mut functions: Vec<&str> = chosen.map(|(&(f, _), _)| f).collect();
            functions.dedup();
            functions
        };
        let valid =
            format!("a valid history of {} on {}", words::list(&functions(true)), self.node);
        match functions(false).as_slice() {
            [] => valid,
            optional => format!(
                "{valid}; optional operations that never succeeded: {}",
                words::list(optional)
            ),
        }
    }

    /// A sentence for each required function that has not succeeded.
    fn missing(&self) -> Vec<String> {
        let required = self.trial.options.first().workload.required;
        let failed = self
            .attempts
            .iter()
            .filter(|((f, _), attempts)| required.contains(f) && attempts.last_success.is_none());
        let failed = failed.map(|((f, _), attempts)| {
            format!("no `{f}` succeeded; the last one, {}", attempts.last_failure)
        });
        let untried =
            required.iter().filter(|&&f| !self.attempts.keys().any(|&(tried, _)| tried == f));
        failed.chain(untried.map(|f| format!("no `{f}` could be tried"))).collect()
    }

    /// The last result of each function.
    pub(super) fn last_results(&self) -> Vec<String> {
        let successes =
            self.attempts.values().filter_map(|attempts| attempts.last_success.as_ref());
        successes.map(Success::to_string).collect()
    }

    /// Waits as long as an eventually consistent system may take.
    pub(super) async fn settle(&self) {
        tokio::time::sleep(self.trial.options.settle().unwrap_or_default()).await;
    }

    /// Makes the final operations of the workload.
    pub(super) async fn finish(&mut self) {
        self.settle().await;
        let began = Instant::now();
        for worker in 0..self.trial.options.concurrency {
            for invocation in self.generator.final_operations(worker) {
                if began.elapsed() < FINAL_TIME && !self.trial.stop.requested() {
                    self.apply(worker, invocation).await;
                }
            }
        }
    }

    /// Repeats the final operations while an element of a set may still be on its way.
    pub(super) async fn await_late_elements(&mut self) {
        let trial = self.trial;
        for pause in convergence::pauses(&trial.options) {
            if trial.stop.requested() || !convergence::is_late(&trial.options, &self.events) {
                break;
            }
            tokio::time::sleep(pause).await;
            self.finish().await;
        }
    }

    /// Judges the history. Returns an invalid check, or else one that is unknown.
    pub(super) fn failed_check(&self) -> Option<Check> {
        let options = &self.trial.options;
        let spec = &options.spec;
        let budget = CheckBudget::start(spec.check_time_budget, spec.check_memory_budget);
        let checks = promise::checks(
            options.first().workload,
            options.first().promise,
            &self.events,
            &budget,
        );
        let failed = checks.into_iter().filter(|check| check.verdict != Verdict::Valid);
        failed.min_by_key(|check| check.verdict != Verdict::Invalid)
    }
}

/// A value as a client program sees it.
fn shown(value: &Value) -> String {
    words::shorten(&serde_json::to_string(value).unwrap_or_default(), VALUE_MAX)
}

/// Opens a client if it is not open. The error is one sentence.
pub(super) async fn open(client: &mut dyn Client) -> Result<(), String> {
    let opened = timeout(OPEN_TIMEOUT, client.open()).await;
    opened.unwrap_or_else(|_| Err(format!("no answer to `open` within {OPEN_TIMEOUT:?}")))
}

async fn complete(client: &mut dyn Client, invocation: &Invocation, limit: Duration) -> Completion {
    let failure =
        |kind, error| Completion { kind, value: invocation.value.clone(), error: Some(error) };
    if let Err(error) = open(client).await {
        return failure(EventKind::Fail, error);
    }
    let answered = timeout(limit + ANSWER_GRACE, client.invoke(invocation, limit)).await;
    answered.unwrap_or_else(|_| failure(EventKind::Info, format!("no answer within {limit:?}")))
}
