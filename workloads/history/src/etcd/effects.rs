//! The reads and changes of an etcd request, as far as its response shows them.

use rustc_hash::FxHashMap;
use smol_str::SmolStr;

use super::report::{Answer, Call, Condition, Put, Range, Report, Step};
use crate::source::ReadError;

/// A part of a request.
pub(super) enum Effect<'r> {
    /// A read, with its answer if there was one.
    Read(&'r Range, Option<&'r Answer>),
    Put(&'r Put),
    /// A deletion, and whether the key existed if that is known.
    Delete(&'r SmolStr, Option<bool>),
}

/// A request with its parts.
pub(super) struct Effects<'r> {
    pub(super) line: u64,
    pub(super) call: &'r Call,
    /// Whether the parts surely took effect. Otherwise each of them may have.
    pub(super) is_sure: bool,
    /// Conditions that held if the parts took effect.
    pub(super) held: &'r [Condition],
    /// Number of conditions that may not have held.
    pub(super) other_conditions: usize,
    pub(super) parts: Vec<Effect<'r>>,
}

impl Effect<'_> {
    /// Whether it may have made a revision.
    pub(super) fn may_make_revision(&self) -> bool {
        !matches!(self, Effect::Read(..) | Effect::Delete(_, Some(false)))
    }
}

/// The effects of all requests. A request of an unknown type is an error, because it may have changed
/// any key.
pub(super) fn effects_of(report: &Report) -> Result<Vec<Effects<'_>>, ReadError> {
    let mut leased: FxHashMap<i64, Vec<&SmolStr>> = FxHashMap::default();
    for txn in report.calls.iter().filter_map(|(_, call)| call.input.txn.as_ref()) {
        for step in
            [&txn.operations_on_success, &txn.operations_on_failure].into_iter().flatten().flatten()
        {
            if let Step::Put { put } = step
                && put.lease != 0
            {
                leased.entry(put.lease).or_default().push(&put.key);
            }
        }
    }
    for keys in leased.values_mut() {
        keys.sort_unstable();
        keys.dedup();
    }
    report.calls.iter().map(|(line, call)| of_call(*line, call, &leased)).collect()
}

fn of_call<'r>(
    line: u64,
    call: &'r Call,
    leased: &FxHashMap<i64, Vec<&'r SmolStr>>,
) -> Result<Effects<'r>, ReadError> {
    let malformed = |expected: &str, got| ReadError::Malformed {
        line,
        column: 1,
        expected: expected.to_owned(),
        got,
    };
    let request = &call.input;
    let response = &call.output;
    let is_sure =
        response.error.is_empty() && response.client_error.is_empty() && !response.persisted;
    let unanswered =
        || malformed("a response that fits its request, or an error", "neither".to_owned());
    let mut effects =
        Effects { line, call, is_sure, held: &[], other_conditions: 0, parts: Vec::new() };
    match (request.kind.as_str(), &request.range, &request.txn, &request.lease_revoke) {
        ("range", Some(range), ..) => {
            let answer =
                is_sure.then(|| response.range.as_ref().ok_or_else(unanswered)).transpose()?;
            effects.parts.push(Effect::Read(range, answer));
        }
        ("txn", _, Some(txn), _) => {
            let conditions = txn.conditions.as_deref().unwrap_or_default();
            let on_success = txn.operations_on_success.as_deref().unwrap_or_default();
            let on_failure = txn.operations_on_failure.as_deref().unwrap_or_default();
            let may_have_failed = if is_sure {
                let response = response.txn.as_ref().ok_or_else(unanswered)?;
                let steps = if response.failure { on_failure } else { on_success };
                let answers = response.results.as_deref().unwrap_or_default();
                if steps.len() != answers.len() {
                    return Err(unanswered());
                }
                effects.parts.extend(
                    steps.iter().zip(answers).map(|(step, answer)| part(step, Some(answer))),
                );
                response.failure
            } else {
                let changes = |steps: &'r [Step]| {
                    steps.iter().map(|step| part(step, None)).filter(Effect::may_make_revision)
                };
                effects.parts.extend(changes(on_success).chain(changes(on_failure)));
                changes(on_failure).next().is_some()
            };
            if may_have_failed {
                effects.other_conditions = conditions.len();
            } else {
                effects.held = conditions;
            }
        }
        // A key that was put with the lease may have been put again without it.
        ("leaseRevoke", .., Some(lease)) => {
            effects.is_sure = false;
            let keys = leased.get(&lease.id).into_iter().flatten();
            effects.parts.extend(keys.map(|key| Effect::Delete(key, None)));
        }
        ("leaseGrant" | "compact" | "defragment", ..) => {}
        (other, ..) => {
            let expected =
                "a range, txn, leaseGrant, leaseRevoke, compact or defragment with its fields";
            return Err(malformed(expected, format!("the request `{other}`")));
        }
    }
    Ok(effects)
}

fn part<'r>(step: &'r Step, answer: Option<&'r Answer>) -> Effect<'r> {
    match step {
        Step::Range { range } => Effect::Read(range, answer),
        Step::Put { put } => Effect::Put(put),
        Step::Delete { delete } => {
            Effect::Delete(&delete.key, answer.map(|answer| answer.deleted > 0))
        }
    }
}
