//! Checks a model in two ways: with all its shortcuts, and with its step function alone.

use history::Operation;

use super::linearizable::{Meter, decide, partition, verify};
use super::{Budget, Check, CheckOptions, PartitionCounts, Verdict};
use crate::model::{Decision, Entry, Model, ObjectModel, UnsuitableOperation};

/// A model of which only the step function is used.
pub(super) struct Plain<'a, M>(pub(super) &'a M);

impl<M: Model> Model for Plain<'_, M> {
    type Op = M::Op;
    type State = M::State;

    fn initial(&self) -> M::State {
        self.0.initial()
    }

    fn step(&self, state: &M::State, op: &M::Op) -> Option<M::State> {
        self.0.step(state, op)
    }

    fn is_read_only(&self, op: &M::Op) -> bool {
        self.0.is_read_only(op)
    }

    fn state_bytes(&self, state: &M::State) -> usize {
        self.0.state_bytes(state)
    }

    fn describe_op(&self, op: &M::Op) -> String {
        self.0.describe_op(op)
    }

    fn describe_state(&self, state: &M::State) -> String {
        self.0.describe_state(state)
    }

    fn describe_refusal(&self, state: &M::State, op: &M::Op) -> String {
        self.0.describe_refusal(state, op)
    }
}

/// Judges each key of the model `M` in both ways. Valid if they agree on every key, whatever the
/// verdicts are. Invalid if they differ on any, which is a defect of the checker. Unknown if the
/// slower way exhausted its budget.
pub fn doublecheck_object<M: ObjectModel>(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let initial = options.initial.clone().unwrap_or_else(M::usual_initial);
    let mut partitions = PartitionCounts::default();
    let (mut reason, mut linearizable) = (None, 0);
    for (key, operations) in partition(operations) {
        let (model, entries) = M::encode(&operations, &initial)?;
        let answers = both(&model, &entries, budget);
        let key = key.map_or(String::new(), |key| format!("key {key}: "));
        match answers {
            Ok((a, b)) if a == b => {
                partitions.valid += 1;
                linearizable += usize::from(a);
            }
            Ok((a, _)) => {
                partitions.invalid += 1;
                let (one, other) = if a { ("an", "no") } else { ("no", "an") };
                reason =
                    Some(format!("{key}one algorithm finds {one} order, the other {other} order"));
            }
            Err(spent) => {
                partitions.unknown += 1;
                reason.get_or_insert(format!("{key}{spent}"));
            }
        }
    }
    let (verdict, summary) = match partitions {
        PartitionCounts { invalid, .. } if invalid > 0 => {
            (Verdict::Invalid, format!("the two algorithms disagree on {invalid} keys (a bug)"))
        }
        PartitionCounts { unknown, .. } if unknown > 0 => {
            (Verdict::Unknown, format!("{unknown} keys could not be checked with both algorithms"))
        }
        PartitionCounts { valid, .. } => (
            Verdict::Valid,
            format!(
                "the two algorithms agree on {valid} keys, {linearizable} of them linearizable"
            ),
        ),
    };
    Ok(Check {
        reason,
        partitions: Some(partitions),
        ..Check::new("doublecheck", verdict, summary)
    })
}

/// Whether each way finds an order. The orders are verified.
fn both<M: Model>(
    model: &M,
    entries: &[Entry<M::Op>],
    budget: &dyn Budget,
) -> Result<(bool, bool), String> {
    let mut meter = Meter::new(budget);
    meter.ask(0)?;
    let explains = |decision: Decision| match decision {
        Decision::Order(order) => verify(model, entries, &order)
            .map(|()| true)
            .map_err(|error| format!("an order does not verify: {error} (a bug)")),
        Decision::Impossible => Ok(false),
    };
    let quick = explains(decide(model, entries, &mut meter)?)?;
    let slow = explains(decide(&Plain(model), entries, &mut Meter::new(budget))?)?;
    Ok((quick, slow))
}
