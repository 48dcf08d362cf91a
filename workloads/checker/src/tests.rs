//! Tests all checkers of the table with synthetic histories, whose verdicts are known.

use history::{Operation, Outcome, Value};
use synthetic::{SYNTHETIC, SyntheticModel, SyntheticOptions, find_synthetic_model, generate};

use super::linearizable::Unlimited;
use super::script::{anomaly_kinds, check_script, explanations, options};
use super::{
    CHECKERS, Check, CheckOptions, Verdict, check_filtered, checker, doubt_vacuous, final_anomalies,
};

/// The result of the checker for this model and property, if the table has one.
fn judge(model: &SyntheticModel, property: &str, operations: &[Operation]) -> Option<Check> {
    let info =
        CHECKERS.iter().find(|it| it.models.contains(&model.model) && it.property == property)?;
    Some((info.check)(operations, &options(), &Unlimited).expect("operations of the model"))
}

#[test_tiers::tier(quick = 4, ci = 40)]
fn generated_histories_are_valid(seeds: u64) {
    for model in SYNTHETIC {
        for seed in 0..seeds {
            let (history, planted) =
                generate(model, None, &SyntheticOptions::varied(seed)).unwrap();
            assert!(planted.is_none());
            let Some(check) = judge(model, model.property, &history) else { break };
            assert_ne!(
                check.verdict,
                Verdict::Invalid,
                "{} {seed}: {}",
                model.model,
                explanations(&check)
            );
        }
    }
}

#[test_tiers::tier(ci)]
fn planted_violations_are_found() {
    for model in SYNTHETIC {
        for violation in model.violations {
            let mut found = 0;
            for seed in 0..40 {
                let shape = SyntheticOptions::varied(seed);
                let Some((history, planted)) = generate(model, Some(violation), &shape) else {
                    continue;
                };
                assert!(planted.is_some());
                found += 1;
                let Some(check) = judge(model, model.property, &history) else { continue };
                // Registers do not show the order of their versions, so not every violation can be
                // proved.
                let may_be_unknown = model.model == "rw-register";
                assert!(
                    check.verdict == Verdict::Invalid
                        || (may_be_unknown && check.verdict == Verdict::Unknown),
                    "{} {} {seed}: {planted:?} is {:?}",
                    model.model,
                    violation.name,
                    check.verdict
                );
                // Anomaly checkers must name the planted violation.
                if !check.anomalies.is_empty() && model.property != "strict-serializable" {
                    assert!(
                        anomaly_kinds(&check).contains(&violation.name),
                        "{} {}: {:?}",
                        model.model,
                        violation.name,
                        anomaly_kinds(&check)
                    );
                }
            }
            assert!(found > 10, "{} {}: {found}", model.model, violation.name);
        }
    }
}

/// Lost elements of a set have their own property, besides linearizability.
#[test]
fn a_lost_element_is_found_by_set_full() {
    let model = find_synthetic_model("set-full").unwrap();
    let mut found = 0;
    for seed in 0..40 {
        let lost =
            generate(model, model.violation("lost-element"), &SyntheticOptions::varied(seed));
        if let Some((history, _)) = lost {
            let check = judge(model, "set-full", &history).unwrap();
            assert_eq!(anomaly_kinds(&check), ["lost-element"], "{seed}");
            found += 1;
        }
        let (history, _) = generate(model, None, &SyntheticOptions::varied(seed)).unwrap();
        assert_ne!(judge(model, "set-full", &history).unwrap().verdict, Verdict::Invalid);
    }
    assert!(found > 10);
}

#[test]
fn balances_are_explained_by_transfers() {
    let model = find_synthetic_model("bank").unwrap();
    for seed in 0..40 {
        let (history, _) = generate(model, None, &SyntheticOptions::varied(seed)).unwrap();
        let check = judge(model, "bank-balances", &history).unwrap();
        assert_ne!(check.verdict, Verdict::Invalid, "{seed}: {}", explanations(&check));
    }
}

/// The beginning of a history, up to and including the event with this index.
fn beginning(operations: &[Operation], last: u64) -> Vec<Operation> {
    let begun = operations.iter().filter(|it| it.invoke_index <= last).cloned();
    begun
        .map(|mut operation| {
            if operation.complete_index.is_some_and(|index| index > last) {
                (operation.outcome, operation.result) = (Outcome::Info, Value::Null);
                (operation.complete_index, operation.complete_time) = (None, None);
            }
            operation
        })
        .collect()
}

#[test_tiers::tier(quick = 1, ci = 3, full = 12)]
fn the_beginning_of_a_valid_history_is_valid(seeds: u64) {
    let mut wrong = std::collections::BTreeSet::new();
    for model in SYNTHETIC {
        let checkers = CHECKERS.iter().filter(|it| it.models.contains(&model.model));
        for (info, filter) in checkers.filter_map(|it| Some((it, final_anomalies(it)?))) {
            for seed in 0..seeds {
                let options_of = SyntheticOptions::varied(seed);
                let (history, _) = generate(model, None, &options_of).unwrap();
                let end = 2 * history.len() as u64;
                for last in (0..7).map(|part| end * part / 7 + seed) {
                    let part = beginning(&history, last);
                    let check =
                        check_filtered(info, &filter, &part, &options(), &Unlimited).unwrap();
                    if check.verdict == Verdict::Invalid {
                        wrong.insert(format!("{} {}", model.model, info.property));
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// A history of unknown functions must not pass as one that was judged.
#[test]
fn foreign_functions_are_refused() {
    let mut operations = history::operations(&history::notation::parse("p0 w1").unwrap()).unwrap();
    operations[0].f = "frobnicate".into();
    for info in CHECKERS.iter().filter(|it| it.property != "availability") {
        let check = (info.check)(&operations, &CheckOptions::default(), &Unlimited);
        assert!(check.is_err(), "{:?} {}: {check:?}", info.models, info.property);
    }
}

#[test]
fn no_checker_says_valid_without_a_comparison() {
    let transfer = r#"0 transfer {"from":1,"to":2,"amount":3}"#;
    for (model, property, text) in [
        ("bank", "bank-total", transfer),
        ("bank", "bank-total", r#"0 read -> {"1":5}"#),
        ("bank", "bank-balances", transfer),
        ("counter", "counter-bounds", "0 add 1 ; 1 read ?"),
        ("long-fork", "snapshot-isolation", r#"0 txn [["w",1,1]] ; 1 txn [["r",1,null]]"#),
        ("set-full", "set-full", "0 add 1"),
        ("total-queue", "total-queue", "0 enqueue 1 ; 1 dequeue ? ; 2 dequeue -> null"),
        ("unique-ids", "unique-ids", "0 generate -> 1"),
        ("lock", "mutual-exclusion", "0 acquire ; 0 release ; 1 acquire !"),
        ("lock", "fencing", "0 acquire ; 0 release ; 1 acquire"),
        ("kafka", "kafka", r#"0 send [["send",1,7]]"#),
        ("watch", "watch", r#"0 put ["a",1] -> {"revision":2} ; 1 watch {"from":1} -> []"#),
        ("watch", "revisions", r#"0 put ["a",1] ; 0 put ["a",2]"#),
        ("monotonic", "monotonic", "0 read -> []"),
        ("sequential", "sequential", "0 write 1 ; 1 read -> [null,null]"),
        ("comments", "strict-serializable", "0 write 1 ; 1 read -> []"),
        ("list-append", "serializable", r#"0 txn [["append",1,1]]"#),
        ("availability", "availability", ""),
    ] {
        let check = check_script(checker(model, Some(property)).unwrap().check, text);
        assert!(check.verdict == Verdict::Unknown && check.reason.is_some(), "{text}: {check:?}");
    }
    for info in CHECKERS {
        let mut check = (info.check)(&[], &options(), &Unlimited).unwrap();
        doubt_vacuous(&mut check, &[], crate::ModelKind::BuiltIn, None);
        assert_eq!(check.verdict, Verdict::Unknown, "{:?} {}", info.models, info.property);
    }
}

#[test]
fn a_summary_says_what_was_left_out() {
    let summary = |model, property, text| {
        check_script(checker(model, Some(property)).unwrap().check, text).summary
    };
    assert_eq!(
        summary("register", "linearizable", "0 write 1 ; 1 write 2 ! ; 2 read ? ; 0 read -> 1"),
        "4 operations on 1 key fit in a legal order; of 4 operations 1 had no effect and 1 has an unknown \
        outcome"
    );
    assert_eq!(
        summary("counter", "counter-bounds", "0 @a add 1 ; 0 @b add 1 ; 0 @a read -> 1"),
        "1 read within bounds; left out: 1 key without a read"
    );
    assert_eq!(
        summary("monotonic", "monotonic", "0 add -> [1,1] ; 0 add -> [2,2]"),
        "2 values in order; left out: 2 additions that no later read of all rows could miss"
    );
}
