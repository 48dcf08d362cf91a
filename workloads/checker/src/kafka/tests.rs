use super::*;
use crate::Verdict;
use crate::script::{anomaly_kinds, check_script, explanations, measurement_value};

#[track_caller]
fn valid(text: &str) {
    let check = check_script(check, text);
    assert_eq!(check.verdict, Verdict::Valid, "{text}: {}", explanations(&check));
}

#[track_caller]
fn invalid(text: &str, kind: &str) {
    let check = check_script(check, text);
    assert_eq!(anomaly_kinds(&check), [kind], "{text}: {}", explanations(&check));
}

/// A send of one message that gets an offset.
fn send(process: u64, message: i64, offset: i64) -> String {
    format!(r#"{process} send [["send",1,{message}]] -> [["send",1,[{offset},{message}]]]"#)
}

/// A poll that returns messages with their offsets.
fn poll(process: u64, messages: &[(i64, i64)]) -> String {
    let pairs: Vec<String> =
        messages.iter().map(|(offset, message)| format!("[{offset},{message}]")).collect();
    format!(r#"{process} poll [["poll"]] -> [["poll",{{"1":[{}]}}]]"#, pairs.join(","))
}

fn history(parts: &[String]) -> String {
    parts.join(" ; ")
}

#[test]
fn what_is_sent_is_polled_in_order() {
    valid(&history(&[send(0, 7, 0), send(0, 8, 1), poll(1, &[(0, 7)]), poll(1, &[(1, 8)])]));
    // Offsets may have gaps.
    valid(&history(&[send(0, 7, 0), send(0, 8, 4), poll(1, &[(0, 7), (4, 8)])]));
}

#[test]
fn a_message_before_a_polled_one_must_be_polled_too() {
    let lost = history(&[send(0, 7, 0), send(0, 8, 1), poll(1, &[(1, 8)])]);
    invalid(&lost, "lost-write");
    expect_test::expect![[r#"
        lost-write
          A: send [["send",1,7]] -> [["send",1,[0,7]]]
          B: poll [["poll"]] -> [["poll",{"1":[[1,8]]}]]
          A sent 7 and was acknowledged.
          B polled 8, which comes after 7 in the log; but nobody ever polled 7.
    "#]]
    .assert_eq(&explanations(&check_script(check, &lost)));
    // Another consumer polled it.
    valid(&history(&[send(0, 7, 0), send(0, 8, 1), poll(1, &[(1, 8)]), poll(2, &[(0, 7)])]));
}

#[test]
fn a_message_at_the_end_may_be_unseen_unless_all_was_polled() {
    let unseen = history(&[send(0, 7, 0), send(0, 8, 1), poll(1, &[(0, 7)])]);
    valid(&unseen);
    assert_eq!(measurement_value(&check_script(check, &unseen), "messages unseen"), 1.into());
    assert_eq!(anomaly_kinds(&check_script(check_drained, &unseen)), ["unseen"]);
}

#[test]
fn a_send_of_unknown_outcome_owes_nothing_unless_part_of_it_was_polled() {
    let crashed = r#"0 send [["send",1,7]] ?"#.to_owned();
    valid(&history(&[crashed, send(1, 8, 1), poll(2, &[(1, 8)])]));
    let half = r#"0 txn [["send",1,7],["send",1,8]] -> [["send",1,[0,7]],["send",1,[1,8]]] ?"#;
    invalid(&history(&[half.to_owned(), poll(2, &[(1, 8)])]), "lost-write");
}

#[test]
fn a_failed_send_is_not_polled() {
    let failed = r#"0 send [["send",1,7]] !"#.to_owned();
    invalid(&history(&[failed, poll(1, &[(0, 7)])]), "G1a");
    let crashed = r#"0 send [["send",1,7]] ?"#.to_owned();
    valid(&history(&[crashed, poll(1, &[(0, 7)])]));
    invalid(&poll(1, &[(0, 7)]), "unexpected-message");
}

#[test]
fn an_offset_has_one_message() {
    let text = history(&[send(0, 7, 0), send(1, 8, 0), poll(2, &[(0, 8)]), poll(3, &[(0, 7)])]);
    invalid(&text, "inconsistent-offsets");
}

#[test]
fn a_message_has_one_offset() {
    let text = history(&[send(0, 7, 0), poll(1, &[(0, 7), (1, 7)])]);
    invalid(&text, "duplicate");
}

#[test]
fn a_consumer_neither_skips_nor_goes_back() {
    let sends = [send(0, 7, 0), send(0, 8, 1), send(0, 9, 2)];
    let all = poll(9, &[(0, 7), (1, 8), (2, 9)]);
    let with =
        |polls: &[String]| history(&[&sends[..], std::slice::from_ref(&all), polls].concat());
    invalid(&with(&[poll(1, &[(0, 7)]), poll(1, &[(2, 9)])]), "poll-skip");
    invalid(&with(&[poll(1, &[(0, 7), (2, 9)])]), "int-poll-skip");
    invalid(&with(&[poll(1, &[(1, 8)]), poll(1, &[(0, 7)])]), "nonmonotonic-poll");
    invalid(&with(&[poll(1, &[(1, 8)]), poll(1, &[(1, 8)])]), "nonmonotonic-poll");
    invalid(&with(&[poll(1, &[(1, 8), (0, 7)])]), "int-nonmonotonic-poll");
    let skip = check_script(check, &with(&[poll(1, &[(0, 7)]), poll(1, &[(2, 9)])]));
    assert!(
        explanations(&skip).contains("Between them is 8, which was skipped."),
        "{}",
        explanations(&skip)
    );
    // Another process stands elsewhere.
    valid(&with(&[poll(1, &[(0, 7)]), poll(2, &[(2, 9)])]));
}

#[test]
fn a_consumer_that_was_assigned_anew_stands_elsewhere() {
    let sends = [send(0, 7, 0), send(0, 8, 1), poll(9, &[(0, 7), (1, 8)])];
    let with = |between: &[&str]| {
        let between: Vec<String> = between.iter().map(|it| (*it).to_owned()).collect();
        history(&[&sends[..], &[poll(1, &[(1, 8)])], &between, &[poll(1, &[(0, 7)])]].concat())
    };
    valid(&with(&["1 assign [2]", "1 assign [1]"]));
    // Assigned to the same key, it goes on where it stood.
    invalid(&with(&["1 assign [1]"]), "nonmonotonic-poll");
    // Subscribed clients may be rebalanced.
    valid(&with(&["1 subscribe [1]"]));
}

#[test]
fn a_producer_sends_in_order() {
    let text = history(&[send(0, 7, 1), send(0, 8, 0), poll(1, &[(0, 8), (1, 7)])]);
    invalid(&text, "nonmonotonic-send");
    // Two producers may be in any order.
    valid(&history(&[send(0, 7, 1), send(1, 8, 0), poll(2, &[(0, 8), (1, 7)])]));
    let within = r#"0 txn [["send",1,7],["send",1,8]] -> [["send",1,[1,7]],["send",1,[0,8]]]"#;
    invalid(&history(&[within.to_owned(), poll(1, &[(0, 8), (1, 7)])]), "int-nonmonotonic-send");
}

#[test]
fn a_transaction_does_not_poll_what_it_sends() {
    let text = r#"0 txn [["send",1,7],["poll"]] -> [["send",1,[0,7]],["poll",{"1":[[0,7]]}]]"#;
    invalid(text, "precommitted-read");
}

#[test]
fn other_operations_are_let_pass() {
    let text = history(&["0 crash ? ; 1 assign [1]".to_owned(), send(2, 7, 0), poll(1, &[(0, 7)])]);
    valid(&text);
    assert!(
        check_script(check, &text).summary.ends_with("left out: 1 operation of other functions")
    );
}

#[test]
fn empty_polls_prove_nothing() {
    let text = history(&[send(0, 7, 0), poll(1, &[])]);
    let empty = check_script(check, &text);
    assert_eq!(empty.verdict, Verdict::Unknown);
    assert_eq!(empty.reason.as_deref(), Some("no poll returned a message"));
    let some = check_script(check, &history(&[text, send(0, 8, 1), poll(1, &[(0, 7)])]));
    assert!(some.summary.ends_with("left out: 1 acknowledged message that nobody polled"));
}

#[test]
fn a_message_is_not_polled_before_its_send_began() {
    invalid(&history(&[poll(1, &[(0, 7)]), send(0, 7, 0)]), "polled-before-sent");
    valid(&[poll(1, &[(0, 7)]), send(0, 7, 0)].join(" | "));
}

#[test]
fn transactions_do_not_poll_each_other() {
    // Each process sends its number to the log of that number.
    let txn = |own: u64, other: u64| {
        format!(
            r#"{own} txn [["poll"],["send",{own},{own}]] -> [["poll",{{"{other}":[[0,{other}]]}}],["send",{own},[0,{own}]]]"#
        )
    };
    invalid(&[txn(1, 2), txn(2, 1)].join(" | "), "G1c");
    invalid(&[txn(1, 2), txn(2, 1) + " ?"].join(" | "), "G1c");
    let three = check_script(check, &[txn(1, 2), txn(2, 3), txn(3, 1), txn(4, 1)].join(" | "));
    assert_eq!(
        three.anomalies[0].explanation[..3],
        [
            "A polled 2 from log 2, which B sent.",
            "B polled 3 from log 3, which C sent.",
            "C polled 1 from log 1, which A sent."
        ]
    );
    assert_eq!(three.summary, "found 1 G1c");
    valid(&[send(1, 1, 0), txn(2, 1), txn(3, 2)].join(" | "));
    // The message may be that of the other send.
    valid(&[txn(1, 2), txn(2, 1), send(3, 1, 0)].join(" | "));
}

#[test]
fn polls_count_in_operations_that_did_not_succeed() {
    let all = [send(0, 7, 0), send(0, 8, 1), send(0, 9, 2), poll(9, &[(0, 7), (1, 8), (2, 9)])];
    let with = |polls: &[String]| history(&[&all[..], polls].concat());
    for outcome in [" ?", " !"] {
        invalid(&with(&[poll(1, &[(0, 7)]), poll(1, &[(2, 9)]) + outcome]), "poll-skip");
        invalid(&with(&[poll(1, &[(0, 7), (2, 9)]) + outcome]), "int-poll-skip");
        // After a failure the consumer may go on, or go back.
        for next in [(1, 8), (2, 9)] {
            let failed = poll(1, &[(1, 8)]) + " !";
            valid(&with(&[poll(1, &[(0, 7)]), failed, poll(1, &[next]) + outcome]));
        }
    }
}

#[test]
fn a_consumer_may_go_back_only_after_a_seek() {
    let with = |assigned: &str| {
        let all = poll(1, &[(0, 7), (1, 8)]);
        history(&[send(0, 7, 0), send(0, 8, 1), all.clone(), format!("1 assign {assigned}"), all])
    };
    invalid(&with("[1]"), "nonmonotonic-poll");
    valid(&with(r#"{"keys":[1],"seek-to-beginning?":true}"#));
}
