use rand::prelude::*;
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::script::{anomaly_kinds, check_script, parse_script};
use crate::{CheckFn, Verdict};

#[test]
fn only_a_write_without_an_acknowledgement_may_come_and_go() {
    let check = |text| check_script(check_registers, text);
    assert_eq!(
        check("0 write 1 ; 0 write 2 ? ; 1 read -> 2 ; 1 read -> 1").verdict,
        Verdict::Valid
    );
    assert_eq!(anomaly_kinds(&check("0 write 1 ; 0 write 2 ; 1 read -> 1")), ["missed-write"]);
    assert_eq!(anomaly_kinds(&check("0 write 1 ; 0 write 2 ; 1 cas [1,3]")), ["missed-write"]);
    assert_eq!(anomaly_kinds(&check("0 write 1 ! ; 1 read -> 1")), ["never-written"]);
    assert_eq!(check("0 write 1").verdict, Verdict::Unknown);
    assert_eq!(
        anomaly_kinds(&check_script(check_sets, "0 add 1 ; 1 read -> [1,1]")),
        ["duplicate-element"]
    );
}

/// Whether some order of the writes and this one read respects real time and gives the read its result.
fn has_order(state: &Value, writes: &[&Operation], read: &Operation, result: &Value) -> bool {
    let may_be_next = |next: &Operation| {
        writes
            .iter()
            .chain([&read])
            .all(|other| acknowledged_at(other).is_none_or(|end| end > next.invoke_index))
    };
    may_be_next(read) && state == result
        || (0..writes.len()).filter(|next| may_be_next(writes[*next])).any(|next| {
            let mut rest = writes.to_vec();
            let write = rest.remove(next);
            has_order(
                if write.f == "remove" { &NOTHING } else { &write.invoked },
                &rest,
                read,
                result,
            )
        })
}

fn agrees_with_brute_force(check: CheckFn, writes: &[&str], results: &[&str]) {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let mut invalid = 0;
    for _ in 0..4_000 {
        let texts = (0..6).map(|process| match rng.random_ratio(2, 3) {
            true => format!(
                "{process} {}{}",
                writes.choose(rng).unwrap(),
                ["", "", "", " ?", " !"].choose(rng).unwrap()
            ),
            false => format!("{process} read -> {}", results.choose(rng).unwrap()),
        });
        let mut operations = parse_script(&Vec::from_iter(texts).join(" ; "));
        for (number, operation) in (0..).zip(&mut operations) {
            operation.invoke_index = 10 * number;
            operation.complete_index =
                Some(11 * number + 1 + [0, 0, 10, 20, 40].choose(rng).unwrap());
        }
        let effective = operations.iter().filter(|it| it.outcome != Outcome::Fail);
        let (reads, writes): (Vec<_>, Vec<_>) = effective.partition(|it| it.f == "read");
        let explains = |read: &&Operation| match read.result.as_list() {
            None => has_order(&NOTHING, &writes, read, &read.result),
            Some(list) => [Value::from(1), Value::from(2)].iter().all(|element| {
                let own =
                    Vec::from_iter(writes.iter().copied().filter(|it| it.invoked == *element));
                has_order(
                    &NOTHING,
                    &own,
                    read,
                    if list.contains(element) { element } else { &NOTHING },
                )
            }),
        };
        let verdict = check(&operations, &CheckOptions::default(), &crate::linearizable::Unlimited)
            .unwrap()
            .verdict;
        assert_eq!(verdict != Verdict::Invalid, reads.iter().all(explains), "{operations:#?}");
        invalid += u32::from(verdict == Verdict::Invalid);
    }
    assert!((1_000..3_200).contains(&invalid), "{invalid}");
}

#[test]
fn registers_agree_with_brute_force() {
    agrees_with_brute_force(
        check_registers,
        &["write 1", "write 2", "delete"],
        &["1", "2", "null"],
    );
}

#[test]
fn sets_agree_with_brute_force() {
    agrees_with_brute_force(
        check_sets,
        &["add 1", "add 2", "remove 1"],
        &["[]", "[1]", "[2]", "[1,2]"],
    );
}
