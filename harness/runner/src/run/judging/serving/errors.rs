//! Finds the refusals that may be a correct "no" without saying so. Pure.

use std::collections::{BTreeMap, BTreeSet};

use record::refusal;
use report::operations::TimedOperation;
use workloads::history::effect::{Dependence, well_known_effect};
use workloads::history::{Event, EventKind, Value};

use super::calm::Calm;
use super::{Input, error_of};

/// The indexes of the refused changes that overlap another change of their key, and of those that may have a condition,
/// like a `cas`. The latter are errors if the client marks its "no" for them, or if the condition certainly held.
pub(super) fn possible(
    input: &Input<'_>,
    operations: &[TimedOperation<'_>],
    calm: &[Calm<'_>],
) -> BTreeSet<u64> {
    let changes = || operations.iter().filter(|it| !(input.is_read)(it.invocation));
    let marked = changes().filter(|it| error_of(it).is_some_and(refusal::is_correct));
    let marked = BTreeSet::from_iter(marked.map(|it| &it.invocation.f));
    let periods = calm.iter().filter(|_| input.has_registers);
    let periods = BTreeMap::from_iter(periods.map(|it| (it.operation.invocation.index, it.period)));
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    changes().for_each(|it| by_key.entry(&it.invocation.key).or_default().push(it));
    let mut conflicts = BTreeSet::new();
    for changes in by_key.values() {
        let mut busy_until = 0;
        // The value of the register, with the calm period in which it was written. A change with an unknown outcome may
        // take effect at any later time.
        let (mut known, mut is_open) = (None, false);
        for (position, change) in changes.iter().enumerate() {
            let Event { f, time, index, value, .. } = change.invocation;
            let end = change.end().unwrap_or(u64::MAX);
            let overlaps = *time < busy_until
                || changes.get(position + 1).is_some_and(|next| next.invocation.time < end);
            busy_until = busy_until.max(end);
            let (expected, written) = expected_and_written(value);
            match change.outcome() {
                EventKind::Ok => known = periods.get(index).zip((!overlaps).then_some(written)),
                EventKind::Fail => {
                    // A transfer needs the money, and the other unconditional changes need nothing.
                    let is_unconditional = *f != "transfer"
                        && well_known_effect(f).is_some_and(|(_, needs)| needs == Dependence::None);
                    let has_held =
                        !is_open && known.is_some() && known == periods.get(index).zip(expected);
                    if overlaps || !(is_unconditional || has_held || marked.contains(f)) {
                        conflicts.insert(*index);
                    }
                }
                _ => is_open = true,
            }
        }
    }
    conflicts
}

/// What the `value` of a register's `cas` or `write` expects, and what it writes.
fn expected_and_written(value: &Value) -> (Option<&Value>, &Value) {
    match value.as_list() {
        Some([expected, written]) => (Some(expected), written),
        _ => (None, value),
    }
}
