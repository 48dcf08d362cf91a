//! Short entries that name much data.

use bytes::Bytes;

use super::super::*;
use super::fixture::*;
use crate::command::*;
use crate::replica::CommittedEntry;
use crate::types::LogIndex;

const MEGABYTE: usize = 1_000_000;

fn key(number: usize) -> Bytes {
    format!("{number:03}").into()
}

fn put_large(number: usize, lease: u64) -> Command {
    Command::Put(Put { key: key(number), value: vec![7; MEGABYTE].into(), lease })
}

fn append_large(number: usize) -> Command {
    Command::Append(Append { key: key(number), suffix: bytes("x"), value_bytes_max: u64::MAX })
}

fn txn(then: impl IntoIterator<Item = TxnOperation>) -> Command {
    Command::Txn(Txn { then: then.into_iter().collect(), ..Txn::default() })
}

fn entries(after: LogIndex, commands: impl Iterator<Item = LogCommand>) -> Vec<CommittedEntry> {
    (after.0 + 1..).zip(commands).map(|(index, it)| entry_as_it_is(index, &it)).collect()
}

/// A state machine that has applied these commands.
fn machine_after(commands: impl IntoIterator<Item = LogCommand>) -> StateMachine<MemoryStateStore> {
    let config = StateMachineConfig::default();
    let mut machine = StateMachine::new(MemoryStateStore::default(), config).unwrap();
    machine.apply(&entries(LogIndex(0), commands.into_iter())).unwrap();
    machine
}

#[test]
fn the_end_of_a_lease_with_large_values_reports_each_key_and_holds_no_value() {
    const KEYS: usize = 40;
    on_every_store(|machine| {
        machine.run(grant(1));
        for number in 0..KEYS {
            machine.run(put_large(number, 1));
        }
        machine.run(put("other", "old"));
        let commands = [put("other", "new"), revoke(1)].map(in_no_session);
        let events = machine.apply(&entries(machine.applied().index, commands.into_iter())).events;
        assert!(events[0].previous.is_some(), "the entry before has lost its previous value");
        let revision = machine.applied().index.0;
        let deleted =
            |number| ChangeEvent { revision, key: key(number), now: None, previous: None };
        // `assert_eq` would print the values.
        assert!(events[1..] == (0..KEYS).map(deleted).collect::<Vec<_>>());
        let dump = machine.dump();
        assert_eq!((dump.keys.len(), dump.leases.len()), (1, 0));
    });
}

#[test]
fn a_transaction_that_reads_more_than_its_limit_has_no_effect() {
    let compare = |number| {
        let (relation, right) = (Relation::Greater.into(), Some(Operand::Version(0)));
        Comparison { key: key(number), relation, right }
    };
    let commands = |reads: usize| {
        let mark = || step(put("mark", "set"));
        let marked = |steps: Vec<TxnOperation>| txn([mark()].into_iter().chain(steps));
        let deletes = (0..reads).map(|it| step(Command::Delete(Delete { key: key(it) })));
        let compare = (0..reads).map(compare).collect();
        [
            marked((0..reads).map(|it| step(append_large(it))).collect()),
            marked(vec![step(append_large(0)); reads]),
            marked(vec![read("000"); reads]),
            marked((0..reads).map(|it| step(put_large(it, 0))).collect()),
            marked(deletes.collect()),
            Command::Txn(Txn { compare, then: vec![mark()], otherwise: Vec::new() }),
        ]
    };
    let limit = 2 * MEGABYTE as u64 + 1_000;
    for (reads, read_bytes_max, is_refused) in [(2, limit, false), (3, limit, true), (3, 0, false)]
    {
        for command in commands(reads) {
            let mut machine = machine_after((0..3).map(|it| in_no_session(put_large(it, 0))));
            let command = LogCommand { read_bytes_max, ..in_no_session(command) };
            assert_eq!(machine.reads_too_much(&command).unwrap(), is_refused);
            machine.report_events();
            let applied = machine.apply(&[entry(4, &command)]).unwrap();
            let refusal =
                Outcome { exceeded_read_bytes: limit, ..outcome(4, OutcomeKind::ValueTooLong) };
            assert_eq!(applied.entries[0].outcome == refusal, is_refused);
            assert_eq!(applied.events.is_empty(), is_refused);
            assert_eq!(machine.get(b"mark").unwrap().is_none(), is_refused);
        }
    }
}

#[test]
fn the_retry_of_a_transaction_is_not_refused_for_values_that_grew_since() {
    let attempt = |sequence| LogCommand {
        read_bytes_max: 1_000,
        ..LogCommand::new(7, sequence, txn([step(append_large(0))]))
    };
    let machine =
        machine_after([in_no_session(open_session(7)), attempt(1), in_no_session(put_large(0, 0))]);
    assert_eq!([1, 2].map(|it| machine.reads_too_much(&attempt(it)).unwrap()), [false, true]);
}

#[test]
fn a_batch_ends_when_its_entries_have_touched_enough() {
    let too_long = |number| {
        Command::Append(Append { key: key(number), suffix: bytes("x"), value_bytes_max: 1 })
    };
    // The lease and the session of each key.
    let id = |number: usize| number as u64 + 1;
    let kinds: [&dyn Fn(usize) -> Command; 5] = [
        &|number| revoke(id(number)),
        &|number| Command::KeepSession(KeepSession { id: id(number) }),
        &|number| txn([step(append_large(number))]),
        &append_large,
        &too_long,
    ];
    for kind in kinds {
        let grants = (0..6).map(|_| in_no_session(grant(1)));
        let filled = (0..6).flat_map(|number| {
            let put = || put_large(number, id(number));
            let open = in_no_session(open_session(id(number)));
            [open, in_no_session(put()), LogCommand::new(id(number), 1, put())]
        });
        let mut machine = machine_after(grants.chain(filled));
        machine.limit_batches(3 * MEGABYTE);
        let log = entries(machine.last_applied().index, (0..6).map(kind).map(in_no_session));
        let applied = machine.apply(&log).unwrap();
        let count = applied.entries.len();
        assert!(applied.is_at_limit && count <= 3, "{count} entries like {:?}", kind(0));
        assert_eq!(machine.last_applied().index, log[count - 1].index);
    }
}

#[test]
fn a_lease_is_reported_when_its_names_reach_the_limit_and_when_they_fall_below_it() {
    let name = |byte| Bytes::from(vec![byte; LEASE_BYTES_MAX as usize / 2]);
    let attach = || Command::Put(Put { key: name(1), value: Bytes::new(), lease: 1 });
    let resized = |is_full| LeaseChange::Resized { id: 1, is_full };
    let machine: &mut dyn Machine = &mut in_memory();
    let changes = |machine: &mut dyn Machine, command| {
        machine.apply(&[entry(machine.applied().index.0 + 1, &in_no_session(command))]).leases
    };
    machine.run(grant(5));
    assert_eq!(changes(machine, attach()), []);
    assert_eq!(changes(machine, attach()), []);
    assert_eq!(changes(machine, Command::Lock(Lock { name: name(2), lease: 1 })), [resized(true)]);
    machine.restart();
    assert_eq!(machine.living_leases(), [LeaseChange::Granted { id: 1, ttl_ms: 5 }, resized(true)]);
    assert_eq!(changes(machine, Command::Delete(Delete { key: name(1) })), [resized(false)]);
}
