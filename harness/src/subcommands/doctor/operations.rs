//! Tries the operations of a workload, one after the other and without faults. The checkers then
//! judge the history, which shows results of the wrong shape.

use report::terminal::{self, Colour};
use workloads::checker::Check;

use super::checklist::{Failure, TAIL_LINES};
use super::session::Session;
use super::trial::Trial;

const SHAPE_HINT: &str = "docs/reference/histories.md has the value of each operation. `ok` needs `value`: \
    the result, or else the argument. \"3\" is not 3";

/// Succeeds if every required function of the workload succeeds, and the history is valid.
pub(super) fn check(trial: &Trial, session: &mut Session<'_>) -> Result<String, Failure> {
    let missing = session.operate();
    if !missing.is_empty() {
        let node = trial.leader();
        return Err(trial.with_log(Failure::new(missing.join("\n")), node).hint(format!(
            "the errors are those that the client gave. If the system has answered: {SHAPE_HINT}"
        )));
    }
    trial.block_on(session.try_misses());
    trial.block_on(session.finish());
    trial.block_on(session.await_late_elements());
    match session.failed_check() {
        Some(check) => Err(failure(&check, session)),
        None => Ok(session.summary()),
    }
}

fn failure(check: &Check, session: &Session<'_>) -> Failure {
    let check = report::shown::check(check);
    let counterexample = check.counterexamples.first().map(|first| &first.operations);
    let evidence = counterexample.or(check.anomalies.first().map(|first| &first.operations));
    let evidence = evidence.into_iter().flatten().take(TAIL_LINES).map(terminal::operation_line);
    Failure::new(terminal::check_text(&check, Colour::Never))
        .quote("operations that show the problem", &evidence.collect::<Vec<_>>().join("\n"))
        .quote("the last results", &session.last_results().join("\n"))
        .hint(format!(
            "if these are the system's answers, it fails this workload without any fault. If the \
             client has changed them: {SHAPE_HINT}"
        ))
}
