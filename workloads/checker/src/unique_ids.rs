//! Unique ids: no two operations may return the same one.
//!
//! This is Jepsen's `checker/unique-ids`. An operation with an unknown outcome may have used up an
//! id that no client saw, so only acknowledged operations count, and the check is exact.

use history::plural::format_count;
use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use super::findings::{Findings, Spending, VerdictBasis, format_truncated, measurement};
use super::order::by_key;
use crate::model::UnsuitableOperation;
use crate::{Budget, Check, CheckOptions};

/// Checks that the results of `generate` are unique, for each key.
pub(super) fn check(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    if let Some(other) = operations.iter().find(|it| it.f != "generate") {
        return Err(UnsuitableOperation {
            index: other.invoke_index,
            expected: "generate",
            got: format!("{} {}", other.f, format_truncated(&other.invoked)),
        });
    }
    let mut findings = Findings::new(operations);
    let mut spending = Spending::new(budget);
    let (mut acknowledged, mut spent) = (0_u64, None);
    let mut compared = 0;
    let mut range: Option<(&Value, &Value)> = None;
    'keys: for (key, members) in by_key(operations) {
        let mut owners: FxHashMap<&Value, usize> = FxHashMap::default();
        for position in members {
            let operation = &operations[position];
            if operation.outcome != Outcome::Ok {
                continue;
            }
            if let Err(reason) = spending.step(1, owners.capacity() * 24) {
                spent = Some(reason);
                break 'keys;
            }
            acknowledged += 1;
            let id = &operation.result;
            range = Some(range.map_or((id, id), |(low, high)| (low.min(id), high.max(id))));
            compared += u64::from(!owners.is_empty());
            let owner = *owners.entry(id).or_insert(position);
            if owner != position {
                findings.add("duplicate-id", key, &[owner, position], || {
                    vec![format!("A and B were both given {}.", format_truncated(id))]
                });
            }
        }
    }
    let duplicated = findings.count("duplicate-id");
    let mut measurements = vec![
        measurement("attempted", operations.len() as u64),
        measurement("acknowledged", acknowledged),
        measurement("duplicates", duplicated),
    ];
    if let Some((low, high)) = range {
        measurements.push(measurement("lowest", low.clone()));
        measurements.push(measurement("highest", high.clone()));
    }
    let summary = format!("{}, each given once", format_count(acknowledged, "id"));
    let valid = VerdictBasis::new(compared, summary, "fewer than two ids were given on each key");
    Ok(findings.into_check("unique-ids", spent, valid, measurements))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::script::{anomaly_kinds, check_script, measurement_value};

    #[test]
    fn an_id_that_is_given_twice() {
        let check = check_script(
            check,
            "0 generate -> 1 ; 1 generate -> 2 ; 0 generate -> 1 ; 1 generate -> 1",
        );
        assert_eq!(anomaly_kinds(&check), ["duplicate-id"]);
        assert_eq!(measurement_value(&check, "duplicates"), 2.into());
        assert_eq!(measurement_value(&check, "highest"), 2.into());
    }

    #[test]
    fn ids_that_nobody_was_given_do_not_count() {
        let check = check_script(
            check,
            "0 generate -> 1 ; 1 generate -> 1 ? ; 2 generate -> 1 ! ; 0 generate -> 2",
        );
        assert_eq!(check.verdict, Verdict::Valid);
    }

    #[test]
    fn each_key_has_its_own_ids() {
        assert_eq!(
            check_script(check, "0 @a generate -> 1 ; 0 @b generate -> 1 ; 0 @b generate -> 2")
                .verdict,
            Verdict::Valid
        );
    }

    #[test]
    fn the_text_1_is_not_the_number_1() {
        assert_eq!(
            check_script(check, "0 generate -> 1 ; 0 generate -> \"1\"").verdict,
            Verdict::Valid
        );
    }
}
