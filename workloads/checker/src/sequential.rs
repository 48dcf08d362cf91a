//! The order of one client's writes: a reader that sees a later write must see the earlier ones.
//!
//! These are two of Jepsen's workloads. In `sequential`, a client writes the subkeys of a key in
//! sequence, and a read queries them in reverse order: once it has found one, it must find all
//! those that were written before, which it queries later. In `comments`, all clients insert
//! values, and a read that sees a value must see all values that were inserted before its insertion
//! began, as strict serializability requires.

use history::plural::format_count;
use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use super::findings::{Findings, Spending, VerdictBasis, format_truncated, measurement};
use super::order::{acknowledged_at, by_key, expect_some};
use crate::model::UnsuitableOperation;
use crate::{Budget, Check, CheckOptions};

/// Checks that no read misses a subkey after it has seen a later one.
///
/// Operations: `write` with any value; `read` with the list of all subkeys in the reverse order of
/// their writes, and null for those that it did not find, or with a pair of the key and that list.
pub(super) fn check_sequential(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    expect_some(operations, &["read", "write"], "read or write")?;
    let mut findings = Findings::new(operations);
    let mut spending = Spending::new(budget);
    let (mut counts, mut spent) = ([0_u64; 3], None);
    for (position, operation) in operations.iter().enumerate() {
        if operation.f != "read" || operation.outcome != Outcome::Ok {
            continue;
        }
        let subkeys = subkeys(&operation.result).ok_or_else(|| UnsuitableOperation {
            index: operation.invoke_index,
            expected: "read with a list of subkeys, null for those that were not found",
            got: format_truncated(&operation.result),
        })?;
        let found = subkeys.iter().filter(|it| !it.is_null()).count();
        counts[if found == 0 {
            0
        } else if found < subkeys.len() {
            1
        } else {
            2
        }] += 1;
        if let Err(reason) = spending.step(subkeys.len() + 1, 0) {
            spent = Some(reason);
            break;
        }
        let first = subkeys.iter().position(|it| !it.is_null());
        let gap = first.and_then(|first| {
            let missing = subkeys[first..].iter().position(Value::is_null)?;
            Some((&subkeys[first], subkeys.len() - first, subkeys.len() - first - missing))
        });
        if let Some((seen, later, earlier)) = gap {
            findings.add("trailing-nil", operation.key.as_ref(), &[position], || {
                vec![
                    format!(
                        "A found {}, which is write number {later} of its client.",
                        format_truncated(seen)
                    ),
                    format!(
                        "After that it looked for write number {earlier}, and did not find it."
                    ),
                    "The client made the missing write first, so a reader that sees the later \
                     write must see it too."
                        .to_owned(),
                ]
            });
        }
    }
    let measurements = vec![
        measurement("reads of nothing", counts[0]),
        measurement("reads of some", counts[1]),
        measurement("reads of all", counts[2]),
    ];
    let summary = format!("{} in order", format_count(counts[1] + counts[2], "read"));
    let valid = VerdictBasis::new(counts[1] + counts[2], summary, "no read found a write")
        .with_unchecked(counts[0], "read", "that found nothing")
        .without_others(operations, &["read", "write"]);
    Ok(findings.into_check("sequential", spent, valid, measurements))
}

fn subkeys(value: &Value) -> Option<&[Value]> {
    match value.as_list()? {
        [key, Value::List(subkeys)] if key.as_list().is_none() => Some(subkeys),
        subkeys => Some(subkeys),
    }
}

/// Checks that a reader of a write also sees all writes that ended before it began.
///
/// Operations: `write` or `insert` with a value that is written once, `read` with the list of all
/// values.
pub(super) fn check_comments(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let mut findings = Findings::new(operations);
    let mut spending = Spending::new(budget);
    let (mut reads, mut spent) = (0_u64, None);
    let mut compared = 0;
    'keys: for (key, members) in by_key(operations) {
        let mut writers: FxHashMap<&Value, usize> = FxHashMap::default();
        // The end and the position of each acknowledged write, sorted by time.
        let mut ended: Vec<(u64, usize)> = Vec::new();
        for &position in &members {
            let operation = &operations[position];
            match operation.f.as_str() {
                "write" | "insert" if operation.outcome != Outcome::Fail => {
                    writers.insert(&operation.invoked, position);
                    ended.extend(acknowledged_at(operation).map(|it| (it, position)));
                }
                "write" | "insert" => {}
                "read" if operation.outcome != Outcome::Ok => {}
                "read" if operation.result.as_list().is_some() => {}
                _ => {
                    return Err(UnsuitableOperation {
                        index: operation.invoke_index,
                        expected: "write or insert with a value, or read with a list of values",
                        got: format!("{} -> {}", operation.f, format_truncated(&operation.result)),
                    });
                }
            }
        }
        ended.sort_unstable();
        for &position in &members {
            let Some(seen) = operations[position].result.as_list() else { continue };
            if operations[position].f != "read" || operations[position].outcome != Outcome::Ok {
                continue;
            }
            reads += 1;
            if let Err(reason) = spending.step(seen.len() + 1, writers.len() * 40) {
                spent = Some(reason);
                break 'keys;
            }
            // The required values grow with the latest start of a found write.
            let mut found: Vec<usize> =
                seen.iter().filter_map(|it| writers.get(it).copied()).collect();
            let Some(last) = found.iter().copied().max() else { continue };
            compared += 1;
            let began = operations[last].invoke_index;
            let expected = &ended[..ended.partition_point(|&(completed, _)| completed < began)];
            found.sort_unstable();
            found.dedup();
            let before =
                |it: &&usize| acknowledged_at(&operations[**it]).is_some_and(|it| it < began);
            if found.iter().filter(before).count() == expected.len() {
                continue;
            }
            let missing = expected.iter().find(|(_, it)| found.binary_search(it).is_err());
            let Some(&(_, missing)) = missing else { continue };
            findings.add("causal-reverse", key, &[missing, last, position], || {
                vec![
                    format!(
                        "A wrote {} and ended.",
                        format_truncated(&operations[missing].invoked)
                    ),
                    format!(
                        "Then B began, and wrote {}.",
                        format_truncated(&operations[last].invoked)
                    ),
                    "C saw what B wrote and not what A wrote.".to_owned(),
                ]
            });
        }
    }
    let summary = format!("{} in order", format_count(compared, "read"));
    let valid = VerdictBasis::new(compared, summary, "no read found a write")
        .with_unchecked(reads - compared, "read", "that found no write")
        .without_unread_keys(operations);
    let mut check =
        findings.into_check("comments", spent, valid, vec![measurement("reads", reads)]);
    if !check.anomalies.is_empty() {
        check.broken.push("strict-serializable".to_owned());
    }
    Ok(check)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::script::{anomaly_kinds, assert_proves_nothing, check_script, explanations};

    #[test]
    fn a_later_subkey_without_an_earlier_one() {
        let verdict =
            |list: &str| check_script(check_sequential, &format!("0 read -> {list}")).verdict;
        assert_proves_nothing(check_sequential, "0 read -> [null,null] ; 0 read -> []");
        for legal in ["[null,\"x_0\"]", "[\"x_1\",\"x_0\"]"] {
            assert_eq!(verdict(legal), Verdict::Valid, "{legal}");
        }
        assert_eq!(verdict("[\"x_1\",null]"), Verdict::Invalid);
        let check = check_script(check_sequential, r#"0 read -> [7,[null,"x_1",null]]"#);
        assert_eq!(anomaly_kinds(&check), ["trailing-nil"]);
        assert!(explanations(&check).contains("write number 2"), "{}", explanations(&check));
        assert!(explanations(&check).contains("write number 1"), "{}", explanations(&check));
    }

    #[test]
    fn a_later_write_without_an_earlier_one() {
        let of = |text: &str| check_script(check_comments, text);
        let check = of("0 write 1 ; 1 write 2 ; 2 read -> [2]");
        assert_eq!(anomaly_kinds(&check), ["causal-reverse"]);
        assert_eq!(check.broken, ["strict-serializable"]);
        for legal in [
            "0 write 1 ; 1 write 2 ; 2 read -> [1]",
            "0 write 1 ; 1 write 2 ; 2 read -> [1,2]",
            "0 write 1 | 1 write 2 ; 2 read -> [2]",
            "0 write 1 ? ; 1 write 2 ; 2 read -> [2]",
            "0 write 1 ! ; 1 write 2 ; 2 read -> [2]",
            "0 write 1 ; 1 write 2 ; 2 read -> [] ; 2 read -> [1]",
        ] {
            assert_eq!(of(legal).verdict, Verdict::Valid, "{legal}");
        }
        // Writes that are concurrent with the last one do not make up for missing ones.
        assert_eq!(
            anomaly_kinds(&of("0 write 1 ; 3 write 9 ... ; 1 write 2 ; 3 ok ; 2 read -> [2,9]")),
            ["causal-reverse"]
        );
    }
}
