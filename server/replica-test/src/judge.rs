//! Checks that the history of a run is linearizable, with one register for each key.

use workloads::checker::linearizable::{LinearizableOptions, StepBudget, check};
use workloads::checker::{Counterexample, Verdict};
use workloads::history::{Event, Value, operations};
use workloads::model::{Initial, model};

/// Budget of the checker, in units of about a thousand steps.
const BUDGET_QUESTIONS: u64 = 20_000;

/// Result of the check.
#[derive(Debug)]
pub(super) enum Judgement {
    /// It is linearizable.
    Valid,
    /// It is not, for this reason.
    Invalid(String, Option<Counterexample>),
    /// The checker gave up.
    Undecided(String),
}

/// Checks the history.
pub(super) fn judge(history: &[Event]) -> Judgement {
    let operations = match operations(history) {
        Ok(operations) => operations,
        Err(error) => return Judgement::Undecided(format!("the history is malformed: {error}")),
    };
    let model = model("register").expect("the table of models has the register");
    let options = LinearizableOptions { initial: Initial::Value(Value::Null), threads: 1 };
    match check(&operations, model, &options, &StepBudget::new(BUDGET_QUESTIONS)) {
        Err(error) => Judgement::Undecided(error.to_string()),
        Ok(check) => match check.verdict {
            Verdict::Valid => Judgement::Valid,
            Verdict::Unknown => Judgement::Undecided(check.reason.unwrap_or(check.summary)),
            Verdict::Invalid => match check.counterexamples.first() {
                Some(example) => {
                    let operations: Vec<String> = example
                        .operations
                        .iter()
                        .map(|operation| format!("{}: {}", operation.label, operation.text))
                        .collect();
                    let summary = format!("{} [{}]", check.summary, operations.join("; "));
                    Judgement::Invalid(summary, Some(example.clone()))
                }
                None => Judgement::Invalid(check.summary, None),
            },
        },
    }
}
