use report::operations::pair_events;
use workloads::history::Process;

use super::*;

const MS: u64 = 1_000_000;

/// Each line is one operation of 1 ms: `START_MS PROCESS NODE OUTCOME F ARGUMENT RESULT`. Returns the starts of the
/// refusals that `find` lists.
fn found(lines: &[&str], find: fn(&[&TimedOperation<'_>], &Periods) -> Vec<u64>) -> Vec<u64> {
    let mut events = Vec::new();
    for line in lines {
        let words = Vec::from_iter(line.split(' '));
        let start = words[0].parse::<u64>().unwrap() * MS;
        let outcome = serde_json::from_value(words[3].into()).unwrap();
        for (time, kind, value) in [(start, EventKind::Invoke, 5), (start + MS, outcome, 6)] {
            events.push(Event {
                index: 0,
                time,
                scheduled: None,
                process: Process::Client(words[1].parse().unwrap()),
                kind,
                f: words[4].into(),
                key: None,
                value: words.get(value).unwrap_or(&"null").parse().unwrap(),
                error: None,
                node: Some(words[2].into()),
            });
        }
    }
    events.sort_by_key(|it| it.time);
    events.iter_mut().zip(0..).for_each(|(it, index)| it.index = index);
    let operations = pair_events(&events);
    let periods = events.iter().map(|it| (it.index, 0)).collect();
    let indexes = find(&Vec::from_iter(&operations), &periods);
    indexes.into_iter().map(|it| events[it as usize].time / MS).collect()
}

#[test]
fn a_lock_is_refused_for_a_reason_while_another_client_may_hold_it() {
    let lines = [
        "10 1 n1 fail acquire",
        r#"20 1 n1 ok acquire null {"lease-ms":100}"#,
        "30 2 n1 fail acquire",
        "40 1 n1 fail use 7",
        "80 1 n1 fail use 7",
        "500 2 n1 fail acquire",
        "510 1 n1 ok release 7",
        "520 1 n1 fail use 7",
        "530 2 n1 fail acquire",
        "540 2 n1 info acquire",
        "550 3 n1 fail acquire",
    ];
    assert_eq!(found(&lines, of_lock), [10, 40, 530]);
}

#[test]
fn a_delete_is_refused_for_a_reason_unless_its_key_exists() {
    let lines = [
        r#"10 1 n1 fail delete "a""#,
        r#"20 1 n1 ok put ["a",1]"#,
        r#"30 1 n1 fail delete "a""#,
        r#"40 1 n1 fail delete "b""#,
        r#"50 2 n2 fail delete "a""#,
        r#"900 2 n2 fail delete "a""#,
        r#"910 2 n2 ok delete "a""#,
        r#"920 2 n2 fail delete "a""#,
        r#"930 2 n2 ok put ["a",2]"#,
        r#"940 3 n2 info delete "a""#,
        r#"950 2 n2 fail delete "a""#,
    ];
    assert_eq!(found(&lines, |all, calm| of_existing(all, Removed::Element, calm)), [30, 900]);
}

#[test]
fn the_model_tells_what_a_removal_takes_away() {
    let lines = [
        "10 1 n1 ok add 1",
        "20 1 n1 fail remove 2",
        "30 1 n1 fail remove 1",
        "40 1 n1 ok discard 1",
        "50 1 n1 fail remove 1",
    ];
    assert_eq!(found(&lines, |all, calm| of_existing(all, Removed::Element, calm)), [30]);
    let lines = [
        "10 1 n1 ok write 1",
        "20 1 n1 fail delete",
        "30 1 n1 ok cas [1,null]",
        "40 1 n1 fail delete",
        "50 1 n1 ok write 2",
        "60 1 n1 fail cas [1,3]",
        "70 1 n1 fail delete",
    ];
    assert_eq!(found(&lines, |all, calm| of_existing(all, Removed::Key, calm)), [20, 70]);
}

#[test]
fn a_transaction_is_refused_for_a_reason_if_it_has_a_rival() {
    let lines = [
        r#"10 1 n1 ok txn [["w",1,1]]"#,
        r#"20 1 n1 fail txn [["w",1,2]]"#,
        r#"30 2 n2 fail txn [["r",1,null]]"#,
        r#"40 2 n2 fail txn [["w",2,1]]"#,
        r#"50 1 n1 ok txn [["r",3,null]]"#,
        r#"50 2 n2 fail txn [["w",3,1]]"#,
        r#"900 2 n2 fail txn [["w",1,3]]"#,
        r#"910 3 n2 info txn [["r",1,null]]"#,
        r#"2000 2 n2 fail txn [["w",1,4]]"#,
    ];
    assert_eq!(found(&lines, |all, _| without_rival(all, &overlapping(all), 0)), [20, 40, 900]);
}

#[test]
fn a_transfer_is_refused_for_a_reason_if_it_lacks_the_money() {
    let lines = [
        r#"10 1 n1 ok transfer {"from":0,"to":1,"amount":7}"#,
        r#"20 1 n1 fail transfer {"from":0,"to":1,"amount":4}"#,
        r#"30 1 n1 fail transfer {"from":0,"to":1,"amount":3}"#,
        r#"40 1 n1 fail transfer {"from":1,"to":2,"amount":17}"#,
        "50 2 n2 ok read",
        r#"50 1 n1 fail transfer {"from":1,"to":2,"amount":1}"#,
    ];
    assert_eq!(found(&lines, |all, _| without_rival(all, &overlapping(all), 10)), [30, 40]);
}
