//! Finds the functions and log lines that distinguish the failing branches of a run from the passing ones. Pure.

use std::collections::{BTreeMap, BTreeSet};

use report::trace::{Contrast, Row, RowKind};
use tracer::events::{Kind, Observed, pattern};

use crate::explain::trace::{call_row, row};

/// Maximum number of functions, and of log lines, in each list.
const SHOWN: usize = 10;

/// The function calls and log lines of a branch after its branching point, by node and pattern.
pub(super) type BranchEvents = BTreeMap<(u16, String), Row>;

/// The calls and log lines of a branch from the time `from` on. `names` has the functions that matter.
pub(super) fn traits(
    observed: &Observed,
    names: &BTreeMap<u64, String>,
    from: u64,
) -> BranchEvents {
    let calls = observed.calls.iter().filter_map(|call| call_row(call, names));
    let calls = calls.map(|row| (row.text.clone(), row));
    let lines = observed.events.iter().filter(|event| event.kind == Kind::Log);
    let lines = lines.filter_map(|event| Some((pattern(&event.name), row(event)?)));
    let mut traits = BranchEvents::new();
    for (key, row) in calls.chain(lines).filter(|(_, row)| row.time >= from) {
        traits.entry((row.node, key)).or_insert(row);
    }
    traits
}

/// Compares the failing and the passing branches at `moment`.
pub(super) fn contrast(moment: u64, failing: &[BranchEvents], good: &[BranchEvents]) -> Contrast {
    Contrast {
        moment,
        failing: failing.len(),
        good: good.len(),
        only_failing: only(failing, good),
        only_good: only(good, failing),
    }
}

/// The earliest calls and log lines that all of `these` branches have, and none of the `others`.
fn only(these: &[BranchEvents], others: &[BranchEvents]) -> Vec<Row> {
    let is_telling = |key| {
        these.iter().all(|future| future.contains_key(key))
            && !others.iter().any(|future| future.contains_key(key))
    };
    let mut telling: Vec<_> =
        these.first().into_iter().flatten().filter(|(key, _)| is_telling(key)).collect();
    // Futures often differ only in the node that leads or is hit.
    let elsewhere: BTreeSet<_> =
        others.iter().flat_map(BranchEvents::keys).map(|(_, text)| text).collect();
    if telling.iter().any(|((_, text), _)| !elsewhere.contains(text)) {
        telling.retain(|((_, text), _)| !elsewhere.contains(text));
    }
    telling.sort_by_key(|(_, row)| row.time);
    let mut seen = BTreeSet::new();
    telling.retain(|((_, text), _)| seen.insert(text));
    let first = |kind| telling.iter().filter(move |(_, row)| row.kind == kind).take(SHOWN);
    let mut rows: Vec<_> =
        first(RowKind::Call).chain(first(RowKind::Log)).map(|(_, row)| (*row).clone()).collect();
    rows.sort_by_key(|row| row.time);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn future(names: &str) -> BranchEvents {
        let call = |(time, name): (u64, char)| {
            let text = name.to_string();
            ((1, text.clone()), Row { time, node: 1, kind: RowKind::Call, text, stack: Vec::new() })
        };
        (0..).zip(names.chars()).map(call).collect()
    }

    #[test]
    fn only_what_all_of_one_kind_have_and_none_of_the_other_is_named() {
        let found = contrast(0, &[future("zaxb"), future("abz")], &[future("ac"), future("acbd")]);
        let names = |rows: &[Row]| rows.iter().map(|row| row.text.as_str()).collect::<String>();
        assert_eq!([names(&found.only_failing), names(&found.only_good)], ["z", "c"]);

        let on_n2 = |((_, text), row)| ((2, text), row);
        let found = contrast(0, &[future("az")], &[future("a").into_iter().map(on_n2).collect()]);
        assert_eq!([names(&found.only_failing), names(&found.only_good)], ["z", "a"]);
    }
}
