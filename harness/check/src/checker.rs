//! The checker of a job: a built-in checker, or the linearizability search with a user-defined model.

use std::sync::Arc;

use anyhow::anyhow;
use workloads::checker::transitions::{Transitions, check_transitions};
use workloads::checker::{
    AnomalyFilter, Budget, Check, CheckOptions, CheckerInfo, ModelKind, anomaly_kinds,
    check_filtered, ignores_times,
};
use workloads::history::Operation;
use workloads::model::UnsuitableOperation;

/// The property that is checked for all user-defined models.
pub(crate) const LINEARIZABLE: &str = "linearizable";

/// A built-in or user-defined checker.
#[derive(Clone)]
pub(crate) enum Checker {
    /// A built-in checker, and the kinds of anomalies that count.
    Known(&'static CheckerInfo, AnomalyFilter),
    /// Linearizability with a user-defined model.
    Own(Arc<dyn Transitions>),
}

impl Checker {
    /// The name of the property.
    pub(crate) fn property(&self) -> &'static str {
        match self {
            Checker::Known(info, _) => info.property,
            Checker::Own(_) => LINEARIZABLE,
        }
    }

    pub(crate) fn model_kind(&self) -> ModelKind {
        match self {
            Checker::Known(..) => ModelKind::BuiltIn,
            Checker::Own(_) => ModelKind::Own,
        }
    }

    /// The property in a sentence.
    pub(crate) fn description(&self) -> &'static str {
        match self {
            Checker::Known(info, _) => info.about,
            Checker::Own(_) => {
                "Each key is one object of the given model; every operation acts at one moment \
                between its beginning and its end."
            }
        }
    }

    /// Whether the checker ignores times, and so can check a history that has only completions.
    pub(crate) fn ignores_times(&self) -> bool {
        match self {
            Checker::Known(info, _) => ignores_times(info),
            Checker::Own(_) => false,
        }
    }

    /// The kinds of anomalies that the checker can report. `None` for a user-defined model.
    pub(crate) fn anomaly_kinds(&self) -> Option<Vec<String>> {
        match self {
            Checker::Known(info, _) => anomaly_kinds(info),
            Checker::Own(_) => None,
        }
    }

    /// Checks a history.
    pub(crate) fn check(
        &self,
        operations: &[Operation],
        options: &CheckOptions,
        budget: &dyn Budget,
    ) -> anyhow::Result<Check> {
        let check = match self {
            Checker::Known(info, filter) if filter.is_empty() => {
                (info.check)(operations, options, budget)
            }
            Checker::Known(info, filter) => {
                check_filtered(info, filter, operations, options, budget)
            }
            Checker::Own(model) => {
                return Ok(check_transitions(model, operations, options, budget)?);
            }
        };
        check.map_err(|error| unsuitable(error, operations))
    }
}

/// The error for an operation that the model does not know. The model may have another name for its function.
fn unsuitable(error: UnsuitableOperation, operations: &[Operation]) -> anyhow::Error {
    let operation = operations.iter().find(|it| it.invoke_index == error.index);
    match operation.filter(|it| error.got == format!("`{}`", it.f)) {
        Some(Operation { f, .. }) => anyhow!(
            "{error}\nhint: --function NAME={f}, if it is one of them under another name; else the \
            history may need another --model"
        ),
        None => error.into(),
    }
}
