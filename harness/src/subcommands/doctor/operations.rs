//! Tries the operations of a workload, one after the other and without faults.
//!
//! They go to one node, the leader if it serves them, so that a weak system passes too. The checkers
//! then judge the history, which shows results of the wrong shape.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use check::budget::CheckBudget;
use check::promise;
use nemesis::NodeControl;
use platform::NodeId;
use report::terminal::{self, Colour};
use report::words;
use systems::{Client, Completion, only_reads};
use tokio::time::timeout;
use workloads::checker::Verdict;
use workloads::generator::{Generator, GeneratorOptions, Invocation};
use workloads::history::{Event, EventKind, Process, Value};

use super::checklist::{Failure, TAIL_LINES};
use super::trial::Trial;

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

const SHAPE_HINT: &str = "docs/histories.md has the value of each operation. `ok` needs `value`: \
    the result, or else the argument. \"3\" is not 3";

/// Succeeds if every required function of the workload succeeds, and the history is valid.
pub(super) fn check(trial: &Trial) -> Result<String, Failure> {
    let mut session = Session::new(trial);
    let leader = trial.control.leader();
    let others = trial.cluster.nodes().iter().copied().filter(|&node| Some(node) != leader);
    for node in leader.into_iter().chain(others) {
        trial.block_on(session.operate_on(node));
        if session.missing().is_empty() {
            trial.block_on(session.judge())?;
            return Ok(session.summary());
        }
    }
    let failure = Failure::new(session.missing().join("\n"));
    Err(trial.with_log(failure, leader.unwrap_or(NodeId(1))).hint(format!(
        "the errors are those that the client gave. If the system has answered: {SHAPE_HINT}"
    )))
}

/// The outcomes of one function.
#[derive(Default)]
struct Attempts {
    /// The last operation that succeeded, and its result.
    last_success: Option<String>,
    /// The last operation that did not succeed, and its error.
    last_failure: String,
}

struct Session<'a> {
    trial: &'a Trial,
    generator: Box<dyn Generator>,
    node: NodeId,
    /// By worker: the client on the current node, and the process of the history.
    clients: BTreeMap<usize, (Box<dyn Client>, u64)>,
    processes: u64,
    /// By function, and by whether it only reads; a transaction must work in both ways.
    attempts: BTreeMap<(&'static str, bool), Attempts>,
    events: Vec<Event>,
    began: Instant,
}

impl<'a> Session<'a> {
    fn new(trial: &'a Trial) -> Session<'a> {
        let options = &trial.options;
        let generator = trial.description.generator(
            options.workload,
            &GeneratorOptions {
                concurrency: options.concurrency,
                keys: usize::from(options.spec.keys),
                seed: options.seed,
            },
        );
        Session {
            trial,
            generator,
            node: NodeId(1),
            clients: BTreeMap::new(),
            processes: 0,
            attempts: BTreeMap::new(),
            events: Vec::new(),
            began: Instant::now(),
        }
    }

    async fn operate_on(&mut self, node: NodeId) {
        self.node = node;
        self.clients.clear();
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
            let took = self.apply(worker, invocation).await;
            if count >= workers || !self.clients.contains_key(&worker) {
                spent += took;
            }
        }
    }

    /// Applies and records an operation. Returns its duration.
    async fn apply(&mut self, worker: usize, invocation: Invocation) -> Duration {
        let began = Instant::now();
        let (mut client, process) = self.clients.remove(&worker).unwrap_or_else(|| {
            self.processes += 1;
            (self.trial.client(self.node), self.processes)
        });
        let invoked =
            Completion { kind: EventKind::Invoke, value: invocation.value.clone(), error: None };
        self.record(process, &invocation, invoked);
        let limit = self.trial.options.limits().total;
        let completion = complete(client.as_mut(), &invocation, limit).await;
        let function = (invocation.f, only_reads(invocation.f, &invocation.value));
        let attempts = self.attempts.entry(function).or_default();
        let value = shown(&invocation.value);
        if completion.kind == EventKind::Ok {
            let result = shown(&completion.value);
            attempts.last_success = Some(format!("{} {value} gave {result}", invocation.f));
        } else {
            let error = completion.error.as_deref().unwrap_or("no error was given");
            attempts.last_failure = format!("with the value {value} on {}: {error}", self.node);
        }
        if completion.kind != EventKind::Info {
            self.clients.insert(worker, (client, process));
        }
        let event = self.record(process, &invocation, completion);
        self.generator.observe(worker, &event);
        began.elapsed()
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

    /// Names the functions that succeeded, and the optional ones that did not.
    fn summary(&self) -> String {
        let functions = |succeeded: bool| {
            let all = self.attempts.iter();
            let chosen = all.filter(|(_, attempts)| attempts.last_success.is_some() == succeeded);
            let mut functions: Vec<&str> = chosen.map(|(&(f, _), _)| f).collect();
            functions.dedup();
            functions
        };
        let valid = format!("a valid history of {}", words::list(&functions(true)));
        match functions(false).as_slice() {
            [] => valid,
            optional => format!("{valid}; optional and without success: {}", words::list(optional)),
        }
    }

    /// A sentence for each required function that has not succeeded.
    fn missing(&self) -> Vec<String> {
        let required = self.trial.options.workload.required;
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

    /// Makes the final operations of the workload, and judges the history.
    async fn judge(&mut self) -> Result<(), Failure> {
        let options = &self.trial.options;
        tokio::time::sleep(self.trial.description.settle().unwrap_or_default()).await;
        let mut spent = Duration::ZERO;
        for worker in 0..options.concurrency {
            for invocation in self.generator.final_operations(worker) {
                if spent < FINAL_TIME && !self.trial.stop.requested() {
                    spent += self.apply(worker, invocation).await;
                }
            }
        }
        let args = &options.spec;
        let budget = CheckBudget::start(args.check_time_budget, args.check_memory_budget);
        let checks = promise::checks(options.workload, options.promise, &self.events, &budget);
        let Some(check) = checks.iter().find(|check| check.verdict != Verdict::Valid) else {
            return Ok(());
        };
        let check = report::shown::check(check);
        let counterexample = check.counterexamples.first().map(|first| &first.operations);
        let evidence = counterexample.or(check.anomalies.first().map(|first| &first.operations));
        let evidence =
            evidence.into_iter().flatten().take(TAIL_LINES).map(terminal::operation_line);
        let results = self.attempts.values().filter_map(|attempts| attempts.last_success.clone());
        Err(Failure::new(terminal::check_text(&check, Colour::Never))
            .quote("operations that show it", &evidence.collect::<Vec<_>>().join("\n"))
            .quote("the last results", &results.collect::<Vec<_>>().join("\n"))
            .hint(format!(
                "if these are the system's answers, it fails this workload without any fault. If \
                 the client has changed them: {SHAPE_HINT}"
            )))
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
