//! Builds the examples of anomalies, and chooses among those of a checker.

use report::operations::TimedOperation;
use workloads::checker::isolation::level_allows;
use workloads::checker::kinds::{IMPOSSIBLE_RESULT, VANISHED_WRITE};
use workloads::checker::{Anomaly, Check, Counterexample, CounterexampleOperation, label};
use workloads::history::{EventKind, Value};

use crate::visibility::{BehindRead, Lack};

/// The anomalies that violate `check`, under the checker's own names, and the earliest of each kind first.
pub(super) fn of_checker(check: &Check) -> Vec<Anomaly> {
    if check.anomalies.is_empty() {
        let examples =
            check.counterexamples.iter().map(|it| of_counterexample(IMPOSSIBLE_RESULT, it));
        return Vec::from_iter(examples.min_by_key(Anomaly::moment));
    }
    let is_forbidden = |it: &Anomaly| !level_allows(&check.name, &it.kind);
    let has_forbidden = check.anomalies.iter().any(is_forbidden);
    let is_unacknowledged = |it: &Anomaly| {
        it.operations.iter().any(|it| it.f == "add" && it.outcome == EventKind::Info)
    };
    let is_lost = |it: &Anomaly| it.kind == "lost-element";
    let has_loss = check.anomalies.iter().any(|it| is_lost(it) && !is_unacknowledged(it));
    let named = |it: &Anomaly| match is_lost(it) && is_unacknowledged(it) {
        true if has_loss => None,
        true => Some(Anomaly { kind: VANISHED_WRITE.to_owned(), ..it.clone() }),
        false => Some(it.clone()),
    };
    let violations = check.anomalies.iter().filter(|it| is_forbidden(it) || !has_forbidden);
    let mut all = Vec::from_iter(violations.filter_map(named));
    // The checker puts its most serious kind first.
    let kinds = Vec::from_iter(all.iter().map(|it| it.kind.clone()));
    all.sort_by_cached_key(|it| (kinds.iter().position(|kind| *kind == it.kind), it.moment()));
    all
}

/// Equal for two examples of one kind that begin with the same operation, such as the same lost write.
pub(super) fn identity(anomaly: &Anomaly) -> (String, Option<Value>, Option<u64>) {
    let first = anomaly.operations.first().map(|it| it.invoke_index);
    (anomaly.kind.clone(), anomaly.key.clone(), first)
}

/// Operations that no order explains, as an anomaly of this `kind`.
pub(super) fn of_counterexample(kind: &str, example: &Counterexample) -> Anomaly {
    Anomaly {
        kind: kind.to_owned(),
        key: example.key.clone(),
        operations: example.operations.clone(),
        edges: Vec::new(),
        wrong: Vec::from_iter(last_to_end(&example.operations)),
        explanation: example.explanation.clone(),
    }
}

/// The position of the operation that completes the violation. Without its result, the others have an order.
pub(super) fn last_to_end(operations: &[CounterexampleOperation]) -> Option<usize> {
    let ends = operations.iter().map(|it| (it.complete_time, it.invoke_index)).zip(0..);
    ends.max().map(|(_, position)| position)
}

/// `anomaly` with one more wrong operation: the one that completes an `earlier` violation.
pub(super) fn with_earlier_sign(mut anomaly: Anomaly, earlier: &Counterexample) -> Anomaly {
    let Some(sign) = last_to_end(&earlier.operations).map(|it| &earlier.operations[it]) else {
        return anomaly;
    };
    let known = anomaly.operations.iter().position(|it| it.invoke_index == sign.invoke_index);
    let position = known.unwrap_or(anomaly.operations.len());
    if known.is_none() {
        anomaly.operations.push(CounterexampleOperation { label: label(position), ..sign.clone() });
    }
    let key = earlier.key.as_ref().map(|key| format!(", on key {key}")).unwrap_or_default();
    let label = &anomaly.operations[position].label;
    anomaly
        .explanation
        .push(format!("The first result that no order explains is earlier: {label}{key}."));
    anomaly.wrong.insert(0, position);
    anomaly
}

/// `example`, which [`of_missed_write`] has made, with a `last` read that still lacks the write.
pub(crate) fn with_last_read(mut example: Anomaly, last: &TimedOperation<'_>) -> Anomaly {
    let label = label(example.operations.len());
    let shown = one_operation(&example.kind, last, last.text(), String::new()).operations.remove(0);
    example
        .explanation
        .push(format!("{label} is the last successful read of that data through its node."));
    example.wrong.push(example.operations.len());
    example.operations.push(CounterexampleOperation { label, ..shown });
    example
}

/// What a read lacks of the write A. A read may well show the other parts of a transaction.
pub(crate) fn missing_part(BehindRead { write, lack, .. }: &BehindRead<'_>) -> String {
    match (lack, write.invocation.f == "txn") {
        (Lack::Write(Some(element)), true) => format!("A's element {element}"),
        (Lack::Write(None), true) => "all of A".to_owned(),
        (Lack::Write(_), false) => "A".to_owned(),
        (Lack::Value, true) => "A or a later write in one of A's keys".to_owned(),
        (Lack::Value, false) => "A or a later write".to_owned(),
        (Lack::Additions(_) | Lack::Transfers, _) => "all acknowledged writes".to_owned(),
    }
}

/// A read with the write that it has missed, or alone if its result does not tell which write that is.
pub(crate) fn of_missed_write(
    anomaly: &str,
    behind @ BehindRead { read, write, lack, .. }: &BehindRead<'_>,
    conclusion: String,
) -> Anomaly {
    let shown = |it: &TimedOperation<'_>| one_operation(anomaly, it, it.text(), String::new());
    let mut example = shown(read);
    let missed = match lack {
        Lack::Additions(sum) => format!(
            "The additions that were acknowledged before A began add up to {sum}, but A read less."
        ),
        Lack::Transfers => {
            "The balances that A read lack a transfer that was acknowledged before A began, \
                            whichever transfers of unknown outcome took effect."
                .to_owned()
        }
        Lack::Write(_) | Lack::Value => {
            "B".clone_into(&mut example.operations[0].label);
            example.operations.splice(..0, shown(write).operations);
            example.wrong = vec![1];
            let is_acknowledged = write
                .completion
                .is_some_and(|it| it.kind == EventKind::Ok && it.index < read.invocation.index);
            let effect = match is_acknowledged {
                true => "A was acknowledged",
                false => "Another read had returned the value of A",
            };
            let miss = match read.invocation.f.as_str() {
                "cas" => "B succeeded on an older value".to_owned(),
                _ => format!("the result of B does not show {}", missing_part(behind)),
            };
            format!("{effect} before B began, but {miss}.")
        }
    };
    example.explanation = vec![missed, conclusion];
    example
}

/// An anomaly that one operation shows, which the explanation calls A.
pub fn one_operation(
    kind: &str,
    operation: &TimedOperation<'_>,
    text: String,
    explanation: String,
) -> Anomaly {
    let TimedOperation { process, invocation, .. } = *operation;
    let shown = CounterexampleOperation {
        label: "A".to_owned(),
        process,
        node: invocation.node.as_deref().map(str::to_owned),
        f: invocation.f.to_string(),
        text,
        outcome: operation.outcome(),
        invoke_index: invocation.index,
        invoke_time: invocation.time,
        complete_time: operation.end(),
    };
    Anomaly {
        kind: kind.to_owned(),
        key: invocation.key.clone(),
        operations: vec![shown],
        edges: Vec::new(),
        wrong: vec![0],
        explanation: vec![explanation],
    }
}
