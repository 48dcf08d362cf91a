//! Put, delete, compare-and-set and append.

use super::fixture::*;
use crate::command::{Command, Outcome, OutcomeKind};

#[test]
fn put_answers_what_was_there_and_counts_versions() {
    on_every_store(|machine| {
        assert_eq!(machine.run(put("k", "a")), done_outcome(1, None));
        assert_eq!(machine.run(put("k", "")), done_outcome(2, Some(versioned_value("a", 1, 1))));
        assert_eq!(machine.run(put("other", "b")), done_outcome(3, None));
        assert_eq!(machine.get("k"), Some(versioned_value("", 2, 2)));
        assert_eq!(machine.get("kk"), None);
    });
}

#[test]
fn delete_answers_what_was_there_and_versions_begin_anew() {
    on_every_store(|machine| {
        machine.run(put("k", "a"));
        assert_eq!(machine.run(delete("k")), done_outcome(2, Some(versioned_value("a", 1, 1))));
        assert_eq!(machine.get("k"), None);
        machine.run(put("k", "b"));
        assert_eq!(machine.get("k"), Some(versioned_value("b", 3, 1)));
    });
}

#[test]
fn delete_of_a_missing_key_changes_nothing() {
    on_every_store(|machine| {
        assert_eq!(machine.run(delete("k")), done_outcome(1, None));
        let applied = machine.apply(&[entry(2, &in_no_session(delete("k")))]);
        assert_eq!(applied.events, []);
    });
}

#[test]
fn compare_and_set_compares_values_and_absence() {
    on_every_store(|machine| {
        let mismatch =
            |revision, previous| Outcome { previous, ..outcome(revision, OutcomeKind::Mismatch) };
        assert_eq!(machine.run(cas("k", Some(""), "a")), mismatch(1, None));
        assert_eq!(machine.run(cas("k", None, "a")), done_outcome(2, None));
        assert_eq!(machine.run(cas("k", None, "b")), mismatch(3, Some(versioned_value("a", 2, 1))));
        assert_eq!(
            machine.run(cas("k", Some("b"), "c")),
            mismatch(4, Some(versioned_value("a", 2, 1)))
        );
        assert_eq!(machine.get("k"), Some(versioned_value("a", 2, 1)));
        assert_eq!(
            machine.run(cas("k", Some("a"), "c")),
            done_outcome(5, Some(versioned_value("a", 2, 1)))
        );
        assert_eq!(machine.get("k"), Some(versioned_value("c", 5, 2)));
    });
}

#[test]
fn append_adds_at_the_end_and_a_missing_key_counts_as_empty() {
    on_every_store(|machine| {
        assert_eq!(machine.run(Command::Append(append("k", "abc"))), done_outcome(1, None));
        let second = machine.run(Command::Append(append("k", "def")));
        assert_eq!(second, done_outcome(2, Some(versioned_value("abc", 1, 1))));
        assert_eq!(machine.get("k"), Some(versioned_value("abcdef", 2, 2)));
    });
}

#[test]
fn append_beyond_the_limit_changes_nothing() {
    on_every_store(|machine| {
        machine.run(put("k", "abcdef"));
        let too_long = machine.run(Command::Append(append("k", "g")));
        assert_eq!(too_long, outcome(2, OutcomeKind::ValueTooLong));
        assert_eq!(machine.get("k"), Some(versioned_value("abcdef", 1, 1)));
        assert_eq!(machine.run(Command::Append(append("k", ""))).kind(), OutcomeKind::Done);
    });
}

#[test]
fn events_say_what_changed_and_what_was_there_before() {
    on_every_store(|machine| {
        let commands = [put("b", "1"), put("a", "2"), delete("b"), cas("a", Some("x"), "y")];
        let entries: Vec<_> =
            (1..).zip(commands).map(|(index, it)| entry(index, &in_no_session(it))).collect();
        let events = machine.apply(&entries).events;
        let expected = [
            change_event(1, "b", Some(versioned_value("1", 1, 1)), None),
            change_event(2, "a", Some(versioned_value("2", 2, 1)), None),
            change_event(3, "b", None, Some(versioned_value("1", 1, 1))),
        ];
        assert_eq!(events, expected);
    });
}
