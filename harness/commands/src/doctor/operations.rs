//! Lists what a short run without faults shows about a workload, its test commands and its cluster.

use std::collections::BTreeSet;

use record::commands;
use report::checklist::{self, AGREEMENT, CLUSTER, CONTROL, CRASH, LIMIT, REPLICAS, TERMS};
use report::numbers::RecoveryOutcome;
use report::operations::pair_events;
use report::terminal::{self, Colour};
use report::words;
use runner::run::logs::node_logs;
use workloads::checker::{Check, Verdict};
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind};

use super::checklist::{Checklist, Failure, Halted, TAIL_LINES};
use super::trial::{Trial, Tried};

const SHAPE_HINT: &str = "docs/reference/histories.md has the value of each operation. `ok` needs `value`: \
    the result, or else the argument. \"3\" is not 3";
/// Maximum length of a value in a message, in characters.
const VALUE_MAX: usize = 100;
/// The checks that other parts of `doctor` report, and the limits, which a short run cannot measure.
const OF_OTHER_PARTS: [&str; 7] = [AGREEMENT, CLUSTER, CONTROL, CRASH, LIMIT, REPLICAS, TERMS];

/// The worst check of the workload, unless all are valid.
pub(super) fn failed_check(tried: &Tried) -> Option<&Check> {
    let own = tried.results.checks.iter().filter(|check| {
        check.verdict != Verdict::Valid && !OF_OTHER_PARTS.contains(&checklist::kind(&check.name))
    });
    own.min_by_key(|check| check.verdict != Verdict::Invalid)
}

/// Succeeds if every required function of the workload has succeeded, and the history is valid.
pub(super) fn check_workload(trial: &Trial, tried: &Tried) -> Result<String, Failure> {
    let succeeded = tried.results.operations.iter().filter(|counts| counts.ok > 0);
    let succeeded = Vec::from_iter(succeeded.map(|counts| counts.f.as_str()));
    let required = trial.options.first().workload.required.iter();
    let missing = required.filter(|f| !succeeded.contains(f)).map(|f| {
        let last = tried.events.iter().rfind(|event| event.f == *f && event.error.is_some());
        let error = last.and_then(|event| event.error.as_deref()).unwrap_or("none was tried");
        format!("no `{f}` succeeded: {error}")
    });
    let mut missing = Vec::from_iter(missing);
    let recovery = &tried.results.recovery;
    if missing.is_empty() && recovery.outcome == RecoveryOutcome::NotRecovered {
        missing.push(recovery.summary.clone());
    }
    match failed_check(tried) {
        Some(check) if check.verdict == Verdict::Invalid || missing.is_empty() => {
            Err(explain(check, &tried.events))
        }
        _ if missing.is_empty() && ignores_condition(trial, &tried.events) => Err(Failure::new(
            "a `cas` succeeded although it expected a value that was never written",
        )
        .with_hint("the client must pass the expected value on, and answer `fail` if it differs")),
        _ if missing.is_empty() => Ok(format!("a valid history of {}", words::join_with_and(&succeeded))),
        _ => Err(trial.with_log(Failure::new(missing.join("\n")), trial.leader()).with_hint(format!(
            "the errors are those that the client gave. If the system has answered: {SHAPE_HINT}"
        ))),
    }
}

/// Whether the system accepts a `cas` that must fail. This sends one, because in a short run every `cas` may rightly
/// succeed.
fn ignores_condition(trial: &Trial, events: &[Event]) -> bool {
    const UNUSED: i64 = 1_000_000;
    let last = events.iter().rfind(|event| event.f == "cas" && event.kind == EventKind::Ok);
    let Some(last) = last.filter(|_| trial.options.first().workload.name == "register") else {
        return false;
    };
    let cas = Invocation { f: "cas", key: last.key.clone(), value: [UNUSED, UNUSED + 1].into() };
    let limit = trial.options.operation_time_limits().total;
    let mut client = trial.client(trial.leader());
    let send = async {
        client.open().await.is_ok() && client.invoke(&cas, limit).await.kind == EventKind::Ok
    };
    trial.block_on(async { tokio::time::timeout(limit * 2, send).await }).unwrap_or(false)
}

fn explain(check: &Check, events: &[Event]) -> Failure {
    let check = report::shown::check(check);
    let evidence = check.example_operations().iter().take(TAIL_LINES).map(terminal::operation_line);
    // Values as a client program sees them.
    let shown = |event: &Event| {
        words::shorten(&serde_json::to_string(&event.value).unwrap_or_default(), VALUE_MAX)
    };
    let mut functions = BTreeSet::new();
    let results = pair_events(events).into_iter().rev().filter_map(|operation| {
        let result = operation.completion.filter(|it| it.kind == EventKind::Ok)?;
        let line = format!("{} {} gave {}", result.f, shown(operation.invocation), shown(result));
        functions.insert(&result.f).then_some(line)
    });
    Failure::new(terminal::check_text(&check, Colour::Never))
        .with_quoted_lines("operations that show the problem", &Vec::from_iter(evidence).join("\n"))
        .with_quoted_lines("the last results", &Vec::from_iter(results).join("\n"))
        .with_hint(format!(
            "if these are the system's answers, it fails this workload without any fault. If the \
             client has changed them: {SHAPE_HINT}"
        ))
}

/// Lists the first execution of each test command that is not among the `listed` ones.
pub(super) fn list_commands(
    checklist: &mut Checklist,
    trial: &Trial,
    tried: &Tried,
    listed: &mut BTreeSet<String>,
) -> Result<(), Halted> {
    let mut result = Ok(());
    for execution in report::commands::executions(&trial.folder.path()) {
        let part = format!("command {}", execution.name);
        let file = trial.folder.file(commands::FOLDER).join(execution.number.to_string());
        let output = |ending| node_logs::tail(&file.with_extension(ending), TAIL_LINES);
        let reason = match execution.status {
            // Later executions may belong to the negative control.
            _ if !listed.insert(part.clone()) => continue,
            Some(0) => {
                checklist.pass(&part, "exits with 0");
                continue;
            }
            Some(status) => format!("ended with status {status}"),
            None => "did not end by itself".to_owned(),
        };
        let failure = Failure::new(reason)
            .with_quoted_lines("its stdout", &output("stdout"))
            .with_quoted_lines("its stderr", &output("stderr"))
            .with_hint("every command must pass while there is no fault");
        result = Err(checklist.fail(&part, failure));
    }
    match failed_check(tried) {
        Some(check) if result.is_ok() => {
            let failure = Failure::new(terminal::check_text(check, Colour::Never));
            Err(checklist.fail(&check.name, failure))
        }
        _ => result,
    }
}
