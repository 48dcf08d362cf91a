//! Tells the errors of a history from the refusals that are, or may be, a correct "no". Pure.

use std::collections::BTreeSet;

use record::refusal;
use report::operations::TimedOperation;
use systems::ClientFailure;
use workloads::history::effect::{Dependence, Effect, well_known_effect};
use workloads::history::{Event, EventKind};

use super::Input;
use super::calm::Calm;
use super::refusals::{by_key, overlapping, without_reason};

/// The operations that did not succeed, by the indexes of their invocations.
pub(super) struct Errors {
    /// The refusals that their clients have marked as a correct "no", and that the history does not refute.
    correct: BTreeSet<u64>,
    unexplained: BTreeSet<u64>,
    /// The refusals that only another open change can explain. They are no errors, but show no service either.
    conflicts: BTreeSet<u64>,
}

impl Errors {
    pub(super) fn of(input: &Input<'_>, all: &[TimedOperation<'_>], calm: &[Calm<'_>]) -> Errors {
        let changes = Vec::from_iter(all.iter().filter(|it| !(input.is_read)(it.invocation)));
        let marking = changes.iter().filter(|it| error_of(it).is_some_and(refusal::is_correct));
        let marking = BTreeSet::from_iter(marking.map(|it| input.kind(it)));
        let on_key = BTreeSet::from_iter(by_key(&changes).flat_map(|it| overlapping(&it)));
        // A database may also find conflicts between different keys.
        let on_any_key = overlapping(&changes);
        let needless = without_reason(input, all, calm);

        let (mut correct, mut unexplained, mut conflicts) = Default::default();
        for (operation, error) in all.iter().filter_map(|it| Some((it, error_of(it)?))) {
            let Event { f, index, .. } = operation.invocation;
            let is_change = !(input.is_read)(operation.invocation);
            let is_marked = refusal::is_correct(error);
            let must_succeed =
                is_change && allows_no_refusal(f, is_marked) || needless.contains(index);
            let is_refusal = is_change && operation.outcome() == EventKind::Fail;
            let overlaps = if is_marked { &on_any_key } else { &on_key }.contains(index);
            let may_be_no = is_refusal
                && !must_succeed
                && (overlaps || !marking.contains(&input.kind(operation)));
            // The check `clients` judges the failures of a client program.
            let is_excused =
                || (input.is_declared)(error) || ClientFailure::from_error(error).is_some();
            let set: &mut BTreeSet<u64> = if is_marked && !must_succeed {
                &mut correct
            } else if may_be_no || is_excused() {
                continue;
            } else if is_refusal && overlaps {
                &mut conflicts
            } else {
                &mut unexplained
            };
            set.insert(*index);
        }
        Errors { correct, unexplained, conflicts }
    }

    /// Whether `operation` has succeeded or got a correct "no", or has not ended.
    pub(super) fn is_served(&self, operation: &TimedOperation<'_>) -> bool {
        error_of(operation).is_none() || self.correct.contains(&operation.invocation.index)
    }

    pub(super) fn is_conflict(&self, operation: &TimedOperation<'_>) -> bool {
        self.conflicts.contains(&operation.invocation.index)
    }

    /// Whether `operation` got a marked "no" that nothing explains.
    pub(super) fn is_wrong_no(&self, operation: &TimedOperation<'_>) -> bool {
        self.is_unexplained(operation) && error_of(operation).is_some_and(refusal::is_correct)
    }

    pub(super) fn is_unexplained(&self, operation: &TimedOperation<'_>) -> bool {
        self.unexplained.contains(&operation.invocation.index)
    }
}

pub(super) fn error_of<'a>(operation: &TimedOperation<'a>) -> Option<&'a str> {
    let completion = operation.completion.filter(|it| it.kind != EventKind::Ok)?;
    Some(completion.error.as_deref().unwrap_or_default())
}

/// Whether a change with this function needs nothing. A removal may find nothing to remove, and its client then marks
/// the refusal.
fn allows_no_refusal(f: &str, is_marked: bool) -> bool {
    well_known_effect(f).is_some_and(|(effect, needs)| {
        needs == Dependence::None && !(effect == Effect::Removal && is_marked)
    })
}
