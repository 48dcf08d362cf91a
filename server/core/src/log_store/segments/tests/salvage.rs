//! A log with promises: no damage and no power loss hides a synced write or a vote.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::log_store::segments::files::FileSystem;
use crate::log_store::{Cause, LogDamage, OnDamage, Repair, SimulatedLog};

use super::super::simulated_disk::{Faults, Loss};
use super::*;

fn voters() -> eraftpb::ConfState {
    eraftpb::ConfState { voters: vec![1, 2, 3], ..Default::default() }
}

/// Entry `index` in a term of its own, with a vote in that term. Old entries are compacted.
pub(super) fn in_new_term(index: u64) -> LogBatch {
    let hard_state = eraftpb::HardState { term: index, vote: index % 3 + 1, ..Default::default() };
    let compact = index.checked_sub(20).filter(|base| base % 15 == 0).map(position);
    let entries = vec![entry(index, index, 100)];
    let hard_state = Some(hard_state);
    LogBatch { group: GROUP, hard_state, entries, compact, reset: None }
}

pub(super) fn position(index: u64) -> LogPosition {
    LogPosition { index: LogIndex(index), term: Term(index) }
}

pub(super) fn written(last: u64) -> SimulatedLog {
    let log = SimulatedLog::default();
    let mut store = log.open().unwrap();
    store.bootstrap(GROUP, &voters()).unwrap();
    (1..=last).for_each(|index| store.write(&[in_new_term(index)], true).unwrap());
    log
}

/// Checks that the log has the vote of term `last`, and that entry or a mark that covers it.
#[track_caller]
pub(super) fn remembers(log: &SimulatedLog, last: u64, case: &str) -> Option<Repair> {
    let found = log.open().unwrap_or_else(|error| panic!("{case}: {error}")).load(GROUP).unwrap();
    let eraftpb::HardState { term, vote, .. } = found.hard_state;
    assert!(term > last || (term, vote) == (last, last % 3 + 1), "{case}: {term}, {vote}");
    assert_eq!(found.configuration, Some(voters()), "{case}");
    assert!(found.entries.iter().all(|kept| *kept == entry(kept.index, kept.index, 100)), "{case}");
    let repair = Repair::of(&found.hard_state);
    let end = repair.map_or(found.last_position(), |repair| repair.target);
    assert!(end.term.0 >= last && end.index.0 >= last, "{case}: {end:?} hides entry {last}");
    repair
}

#[test_tiers::tier(ci)]
fn no_damage_hides_a_synced_entry_or_a_vote() {
    for (damage, last) in
        LogDamage::ALL.iter().flat_map(|kind| (1..70).map(move |last| (*kind, last)))
    {
        for loses_power in [false, true] {
            let log = written(last);
            if loses_power {
                log.lose_power();
            }
            log.damage(damage, &mut ChaCha8Rng::seed_from_u64(last)).unwrap();
            let case = format!("{damage:?} after {last} writes, power lost: {loses_power}");
            let repair = remembers(&log, last, &case);
            log.lose_power();
            assert_eq!(remembers(&log, last, &case), repair, "{case}: the mark is durable");
        }
    }
}

#[test]
fn a_damaged_last_record_costs_that_record_only() {
    let log = written(10);
    log.damage(LogDamage::FlipLast, &mut ChaCha8Rng::seed_from_u64(0)).unwrap();
    let refusal = log.open_with_policy(OnDamage::Refuse).map(drop).unwrap_err();
    assert!(matches!(refusal, LogStoreError::Damaged { .. }), "{refusal}");
    let repair = remembers(&log, 10, "flipped");
    assert_eq!(repair, Some(Repair { target: position(10), cause: Cause::Damage }));
    assert_eq!(span(&mut log.open().unwrap(), GROUP), (1, 9));
}

#[test]
fn a_torn_write_is_a_doubt_that_even_a_node_without_peers_starts_with() {
    let log = written(3);
    log.tear_write(log.open().unwrap(), in_new_term(4));
    let found = log.open_with_policy(OnDamage::Refuse).unwrap().load(GROUP).unwrap();
    assert_eq!(found.last_position(), position(3));
    let doubt = Repair { target: position(4), cause: Cause::Doubt };
    assert_eq!(Repair::of(&found.hard_state), Some(doubt));
}

#[test]
fn an_older_copy_of_the_journal_is_damage() {
    let log = written(5);
    let older = log.journal.copy();
    log.open().unwrap().write(&[in_new_term(6)], true).unwrap();
    let log = SimulatedLog { journal: older, ..log };
    assert_eq!(remembers(&log, 6, "older copy").map(|repair| repair.cause), Some(Cause::Damage));
}

#[test]
fn entries_that_a_missing_segment_had_replaced_do_not_come_back() {
    let log = written(1);
    let mut store = log.open().unwrap();
    // Each of these entries fills a segment.
    for (index, term) in [(2, 2), (2, 3), (3, 3)] {
        let data = vec![(10 * index + term) as u8; 3_000].into();
        let entries = vec![eraftpb::Entry { data, ..entry(index, term, 0) }];
        store.write(&[LogBatch { entries, ..in_new_term(3) }], true).unwrap();
    }
    drop(store);
    let has_replacement = |name: &String| log.journal.bytes(name)[1_000..3_000] == [23; 2_000];
    log.journal
        .remove(&log.journal.segment_names().into_iter().find(has_replacement).unwrap())
        .unwrap();
    assert!(remembers(&log, 3, "a segment is missing").is_some());
}

#[test]
fn damage_is_refused_if_the_votes_are_lost_too() {
    for damage in [LogDamage::FlipLast, LogDamage::ZeroLast] {
        let log = written(10);
        log.damage(damage, &mut ChaCha8Rng::seed_from_u64(0)).unwrap();
        log.outside.remove("promises").unwrap();
        let refusal = log.open().map(drop).unwrap_err();
        assert!(matches!(refusal, LogStoreError::Damaged { .. }), "{damage:?}: {refusal}");
    }
}

#[test]
fn a_removed_group_does_not_come_back_with_a_repair() {
    let log = written(3);
    log.open().unwrap().remove(GROUP).unwrap();
    log.damage(LogDamage::FlipLast, &mut ChaCha8Rng::seed_from_u64(0)).unwrap();
    assert_eq!(log.open().unwrap().groups().unwrap(), []);
}

pub(super) fn fragments(store: &mut SegmentLogStore) -> Vec<RecoveredLog> {
    store.fragments(BTreeMap::from([(GROUP, LogIndex(0))])).remove(&GROUP).unwrap_or_default()
}

#[test]
fn a_bad_record_costs_no_entry_of_another_record_until_the_files_are_discarded() {
    for (last, bad) in [(12, 1), (12, 6), (69, 50), (69, 58), (69, 68)] {
        let log = written(last);
        let before = log.open().unwrap().load(GROUP).unwrap();
        log.open().unwrap().write(&[in_new_term(last + 1)], true).unwrap();
        for log in [written(last), log] {
            let record = log.record_of(GROUP, LogIndex(bad)).unwrap();
            log.flip_bit(&record);
            drop(log.open().unwrap());
            log.lose_power();
            let mut store = log.open().unwrap();
            let mut parts = fragments(&mut store);
            parts.push(store.load(GROUP).unwrap());
            for kept in &before.entries {
                let is_there = parts.iter().any(|part| part.entries.contains(kept));
                let is_lost = record.entries.contains(&LogIndex(kept.index));
                assert!(is_there || is_lost, "entry {} of {last}, without {bad}", kept.index);
            }
            store.discard_set_aside();
            assert_eq!(fragments(&mut store), []);
        }
    }
}

#[test]
fn entries_on_both_sides_of_a_bad_record_are_not_joined() {
    let log = written(2);
    let mut store = log.open().unwrap();
    // The bad record replaces entry 3 of term 3.
    for (index, term) in [(3, 3), (3, 4), (4, 4)] {
        let entries = vec![entry(index, term, 100)];
        store.write(&[LogBatch { entries, ..in_new_term(term) }], true).unwrap();
    }
    drop(store);
    log.flip_bit(&log.record_of(GROUP, LogIndex(3)).unwrap());
    let found = fragments(&mut log.open().unwrap());
    let with_last = found.iter().filter(|part| part.last_index() == LogIndex(4));
    let bases: BTreeSet<LogPosition> = with_last.map(|part| part.base).collect();
    assert_eq!(bases, [LogPosition { index: LogIndex(3), term: Term(4) }].into());
}

#[test]
fn of_many_groups_only_the_one_with_the_lost_write_is_marked() {
    for is_torn in [false, true] {
        let log = SimulatedLog::default();
        let options = Options { segment_bytes: 64 << 10, ..SMALL };
        let open = || {
            let journal = Arc::new(log.journal.clone());
            SegmentLogStore::open_guarded(journal, &log.outside, options, OnDamage::Repair, false)
        };
        let groups = (0..64).map(GroupId);
        let mut store = open().unwrap();
        for group in groups.clone() {
            store.bootstrap(group, &voters()).unwrap();
            store.write(&[LogBatch { group, ..in_new_term(1) }], true).unwrap();
        }
        if is_torn {
            log.tear_write(store, append(GROUP, 2..=2));
        } else {
            store.write(&[append(GROUP, 2..=2)], true).unwrap();
            drop(store);
            log.flip_bit(&log.record_of(GROUP, LogIndex(2)).unwrap());
        }
        let mut store = open().unwrap();
        let is_marked =
            |group: &GroupId| Repair::of(&store.load(*group).unwrap().hard_state).is_some();
        assert_eq!(groups.filter(is_marked).collect::<Vec<_>>(), [GROUP]);
    }
}

fn cut_power_soon(log: &SimulatedLog, rng: &mut ChaCha8Rng, changes_max: usize) {
    let disk = if rng.random_bool(0.7) { &log.journal } else { &log.outside };
    disk.set_faults(Faults {
        changes_left: Some(rng.random_range(1..changes_max)),
        ..Faults::default()
    });
}

#[test_tiers::tier(quick = 60, ci = 300)]
fn a_power_loss_at_any_point_is_never_taken_for_damage(seeds: u64) {
    let mut doubts = 0;
    for seed in 0..seeds {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let log = written(1);
        cut_power_soon(&log, rng, 200);
        let mut synced = 1;
        if let Ok(mut store) = log.open() {
            while store.write(&[in_new_term(synced + 1)], true).is_ok() {
                synced += 1;
            }
        }
        log.journal.lose_power(Loss::Sectors, rng);
        log.outside.lose_power(Loss::Sectors, rng);
        log.open_with_policy(OnDamage::Refuse)
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        doubts += usize::from(remembers(&log, synced, &format!("seed {seed}")).is_some());
    }
    assert!(doubts > 0);
}

#[test_tiers::tier(quick = 40, ci = 400)]
fn a_power_loss_during_a_salvage_loses_no_mark(seeds: u64) {
    for seed in 0..seeds {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let last = rng.random_range(1..70);
        let damage = LogDamage::ALL[seed as usize % 6];
        let log = written(last);
        log.damage(damage, rng).unwrap();
        cut_power_soon(&log, rng, 20);
        drop(log.open());
        log.journal.lose_power(Loss::Sectors, rng);
        log.outside.lose_power(Loss::Sectors, rng);
        remembers(&log, last, &format!("seed {seed}, {damage:?}"));
    }
}
