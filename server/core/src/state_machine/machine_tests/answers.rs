//! Tests of long answers, of which sessions keep only the most recent.

use bytes::Bytes;
use prost::Message;

use super::super::*;
use super::fixture::*;
use crate::command::*;
use crate::log_store::LogPosition;
use crate::shard::{Ownership, Sharding};
use crate::types::{LogIndex, Term};

const MIB: usize = 1 << 20;

fn long_put(machine: &mut dyn Machine, session: u64, number: u64) -> Outcome {
    let value = Bytes::from(vec![number as u8; MIB]);
    let put = Put { key: bytes("k"), value, lease: 0 };
    let mut command = LogCommand::new(session, 1, Command::Put(put));
    command.limit_sessions(1_000, 0);
    let entry = entry_as_it_is(machine.applied().index.0 + 1, &command);
    machine.apply(&[entry]).entries.remove(0).outcome
}

#[test]
fn of_long_answers_the_last_ones_are_remembered() {
    on_every_store(|machine| {
        let mut first_answers = Vec::new();
        for session in 101..=180 {
            let mut open = in_no_session(open_session(session));
            open.limit_sessions(1_000, 0);
            machine.apply(&[entry_as_it_is(machine.applied().index.0 + 1, &open)]);
            first_answers.push(long_put(machine, session, session));
        }
        machine.restart();
        let stored = machine.dump().sessions;
        let bytes: usize = stored.iter().map(|(_, session)| session.encoded_len()).sum();
        assert_eq!(stored.len(), 80);
        assert!((60 * MIB..65 * MIB).contains(&bytes), "{bytes} bytes are remembered");
        let last = &first_answers[79];
        assert_eq!(long_put(machine, 180, 180), *last);
        let cut = long_put(machine, 102, 102);
        assert_eq!(cut, first_answers[1].clone().without_findings());
        assert_eq!(machine.get("k").unwrap().version, 80, "a retry has no effect");
    });
}

#[test]
fn an_answer_that_is_too_long_is_not_remembered() {
    on_every_store(|machine| {
        machine.run(open_session(1));
        machine.run_in(
            1,
            1,
            Command::Put(Put { key: bytes("k"), value: vec![7; MIB].into(), lease: 0 }),
        );
        let txn = || Command::Txn(Txn { then: vec![read("k"); 5], ..Txn::default() });
        let first = machine.run_in(1, 2, txn());
        assert_eq!(first.results.len(), 5);
        assert_eq!(machine.run_in(1, 2, txn()), first.without_findings());
    });
}

/// A state of an older version may have answers of any length. A page of sessions is one entry in
/// the new group, and must reach its followers, whose inboxes take 32 MiB.
#[test]
fn a_page_of_sessions_is_limited_in_bytes() {
    let found = Versioned { value: vec![7; MIB].into(), revision: 1, version: 1, lease: 0 };
    let results = vec![StepResult { found: Some(found) }; 40];
    let outcome = Some(Outcome { revision: 1, results, ..Outcome::default() });
    let applied = LogPosition { index: LogIndex(1), term: Term(1) };
    let ownership = Some(Ownership { migration: 5, ..Ownership::default() });
    let sharding = Some(Sharding { ownership, ..Sharding::default() });
    let mut changes = Changes { applied, sharding, ..Changes::default() };
    for id in 1..=3 {
        let outcome = outcome.clone();
        changes.sessions.insert(id, Some(Session { sequence: 1, outcome, ..Session::default() }));
    }
    let mut store = MemoryStateStore::default();
    store.write(changes).unwrap();
    let config = StateMachineConfig::default();
    let machine = StateMachine::new(store, config).unwrap();
    let question = ShardQuestion::Sessions(SessionsQuestion { migration: 5, after: 0 });
    let query = Query::Shards(ShardQuery { question: Some(question) });
    let QueryReply::Shards(ShardReply { answer: Some(ShardAnswer::Sessions(page)) }) =
        machine.query(&query).unwrap()
    else {
        panic!("the group is frozen for the migration");
    };
    assert!(page.encoded_len() < 8 * MIB, "the page has {} bytes", page.encoded_len());
    assert_eq!((page.sessions.len(), page.next), (3, 0));
    assert!(page.sessions.iter().all(|it| it.sequence == 1 && it.outcome.is_some()));
}
