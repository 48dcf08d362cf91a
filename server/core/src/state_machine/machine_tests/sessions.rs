//! Sessions.

use super::fixture::*;
use crate::command::{CloseSession, Command, KeepSession, OutcomeKind};

#[test]
fn a_session_is_named_by_its_log_index_or_as_the_command_says() {
    on_every_store(|machine| {
        assert_eq!(machine.run(open_session(0)), done_outcome(1, None));
        assert_eq!(machine.run(open_session(900)), done_outcome(2, None));
        assert_eq!(machine.run_in(1, 1, put("k", "a")), done_outcome(3, None));
        assert_eq!(
            machine.run_in(900, 1, put("k", "b")),
            done_outcome(4, Some(versioned_value("a", 3, 1)))
        );
        let unknown = machine.run_in(2, 1, put("k", "c"));
        assert_eq!(unknown, outcome(5, OutcomeKind::SessionExpired));
        assert_eq!(machine.value("k"), Some(bytes("b")));
    });
}

#[test]
fn a_retry_gets_the_first_answer_and_has_no_effect() {
    on_every_store(|machine| {
        machine.run(open_session(0));
        machine.run(put("k", "a"));
        let first = machine.run_in(1, 1, cas("k", Some("a"), "b"));
        assert_eq!(first, done_outcome(3, Some(versioned_value("a", 2, 1))));
        machine.run(put("k", "a"));
        machine.restart();
        assert_eq!(machine.run_in(1, 1, cas("k", Some("a"), "b")), first);
        assert_eq!(machine.get("k"), Some(versioned_value("a", 4, 3)));
    });
}

#[test]
fn refusals_are_answered_again_too() {
    on_every_store(|machine| {
        machine.run(open_session(0));
        let refused = machine.run_in(1, 1, put_with("k", "a", 3));
        assert_eq!(refused, outcome(2, OutcomeKind::LeaseNotFound));
        machine.run(grant(1));
        assert_eq!(machine.run_in(1, 1, put_with("k", "a", 3)), refused);
        assert_eq!(machine.get("k"), None);
    });
}

#[test]
fn a_sequence_number_of_the_past_is_stale() {
    on_every_store(|machine| {
        machine.run(open_session(0));
        machine.run_in(1, 5, put("k", "a"));
        assert_eq!(machine.run_in(1, 4, put("k", "b")), outcome(3, OutcomeKind::StaleSequence));
        assert_eq!(
            machine.run_in(1, 6, put("k", "c")),
            done_outcome(4, Some(versioned_value("a", 2, 1)))
        );
    });
}

#[test]
fn a_session_that_is_opened_again_is_kept() {
    on_every_store(|machine| {
        machine.run(open_session(7));
        let first = machine.run_in(7, 1, put("k", "a"));
        machine.run(open_session(7));
        assert_eq!(machine.run_in(7, 1, put("k", "b")), first);
        assert_eq!(machine.value("k"), Some(bytes("a")));
        assert_eq!(machine.dump().sessions.len(), 1);
    });
}

/// Using a session, which includes opening it again, protects it from expiry. The restart checks that this is stored,
/// and not only in memory.
#[test]
fn the_least_recently_used_session_expires_also_after_a_restart() {
    for restart in [false, true] {
        on_every_store(|machine| {
            for id in [11, 12, 13] {
                machine.run(open_session(id));
            }
            machine.run_in(11, 1, put("k", "a"));
            machine.run(open_session(12));
            if restart {
                machine.restart();
            }
            machine.run(open_session(14));
            let open: Vec<u64> = machine.dump().sessions.iter().map(|(id, _)| *id).collect();
            assert_eq!(open, [11, 12, 14]);
            machine.run_in(12, 1, put("k", "a"));
            machine.run(open_session(15));
            let expired = machine.run_in(11, 2, put("k", "b"));
            assert_eq!(expired.kind(), OutcomeKind::SessionExpired);
            assert_eq!(machine.run_in(12, 2, put("k", "c")).kind(), OutcomeKind::Done);
        });
    }
}

#[test]
fn a_session_that_is_open_again_makes_no_other_expire() {
    on_every_store(|machine| {
        for id in [11, 12, 13, 11] {
            machine.run(open_session(id));
        }
        let open: Vec<u64> = machine.dump().sessions.iter().map(|(id, _)| *id).collect();
        assert_eq!(open, [11, 12, 13]);
    });
}

/// The leader writes the limit into the log, so that another leader or another setting does not
/// change the effect of existing entries.
#[test]
fn the_limit_of_sessions_comes_from_the_log() {
    on_every_store(|machine| {
        let mut open = |ids: std::ops::RangeInclusive<u64>, sessions_max| {
            let first = machine.applied().index.0 + 1;
            let entries = (first..).zip(ids).map(|(index, id)| {
                let mut command = in_no_session(open_session(id));
                if let Some(sessions_max) = sessions_max {
                    command.limit_sessions(sessions_max, 0);
                }
                entry_as_it_is(index, &command)
            });
            machine.apply(&entries.collect::<Vec<_>>());
            machine.dump().sessions.len()
        };
        assert_eq!(open(1..=5, Some(4)), 4);
        assert_eq!(open(6..=6, Some(2)), 2);
        // Old entries have no limit, and mean 10,000.
        assert_eq!(open(7..=10_004, None), 10_000);
        assert_eq!(open(10_005..=10_005, None), 10_000);
    });
}

#[test]
fn a_client_that_says_that_it_lives_keeps_its_session() {
    on_every_store(|machine| {
        let keep = |id| Command::KeepSession(KeepSession { id });
        for id in [11, 12, 13] {
            machine.run(open_session(id));
        }
        machine.run_in(11, 1, put("k", "a"));
        assert_eq!(machine.run(keep(11)).kind(), OutcomeKind::Done);
        machine.restart();
        for id in 21..30 {
            assert_eq!(machine.run(open_session(id)).kind(), OutcomeKind::Done);
        }
        assert_eq!(machine.run_in(11, 2, put("k", "b")).kind(), OutcomeKind::Done);
        assert_eq!(machine.run(keep(13)).kind(), OutcomeKind::SessionExpired);
        // When all clients live, there is no room until one of them was silent for long.
        for id in [28, 29] {
            assert_eq!(machine.run(keep(id)).kind(), OutcomeKind::Done);
        }
        let before = machine.dump().sessions;
        assert_eq!(machine.run(open_session(31)).kind(), OutcomeKind::TooManySessions);
        assert_eq!(machine.dump().sessions, before);
        let mut open = in_no_session(open_session(31));
        open.limit_sessions(SESSIONS_MAX as u64, before[0].1.kept);
        machine.apply(&[entry_as_it_is(machine.applied().index.0 + 1, &open)]);
        let open: Vec<u64> = machine.dump().sessions.iter().map(|(id, _)| *id).collect();
        assert_eq!(open, [28, 29, 31]);
    });
}

/// Entries of command version 1 must keep their effect, or replicas of two versions would differ.
#[test]
fn silent_sessions_expire_first_if_the_entry_says_so() {
    for (version, expected) in [(1, [11, 12, 14]), (2, [11, 13, 14])] {
        on_every_store(|machine| {
            for id in [11, 12] {
                machine.run(open_session(id));
                machine.run(Command::KeepSession(KeepSession { id }));
            }
            let silent_since = machine.applied().index.0;
            machine.run(open_session(13));
            machine.run_in(11, 1, put("k", "a"));
            machine.restart();
            let mut open = in_no_session(open_session(14));
            open.limit_sessions(SESSIONS_MAX as u64, silent_since);
            open.expire_silent_sessions_first(version);
            machine.apply(&[entry_as_it_is(machine.applied().index.0 + 1, &open)]);
            let open: Vec<u64> = machine.dump().sessions.iter().map(|(id, _)| *id).collect();
            assert_eq!(open, expected, "version {version}");
        });
    }
}

#[test]
fn a_closed_session_leaves_nothing() {
    on_every_store(|machine| {
        machine.run(open_session(11));
        machine.run_in(11, 1, put("k", "a"));
        let close = || Command::CloseSession(CloseSession { id: 11 });
        assert_eq!(machine.run(close()).kind(), OutcomeKind::Done);
        assert_eq!(machine.run(close()).kind(), OutcomeKind::Done);
        assert_eq!(machine.dump().sessions, []);
        assert_eq!(machine.run_in(11, 1, put("k", "a")).kind(), OutcomeKind::SessionExpired);
        assert_eq!(machine.get("k").unwrap().version, 1);
    });
}
