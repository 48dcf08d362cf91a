//! Damage to single entries, in a log that is open and in a log that is closed.

use std::collections::BTreeMap;

use protobuf::Message;

use super::super::files::Slot;
use super::super::fragments::Collector;
use super::super::record::{self, Header, Kind};
use super::super::recovery::recover;
use super::salvage::{fragments, in_new_term, position, written};
use super::*;
use crate::log_store::{SimulatedLog, context_with_checksum};

/// Flips a bit at this distance from the data of an entry, in each file that has the entry.
fn flip(disk: &SimulatedDisk, index: u8, distance: isize) {
    for name in disk.segment_names() {
        if let Some(data) = disk.bytes(&name).windows(100).position(|data| data == [index; 100]) {
            disk.damage(&name, |bytes| bytes[data.strict_add_signed(distance)] ^= 1);
        }
    }
}

#[track_caller]
fn is_damage<T: std::fmt::Debug>(result: Result<T, LogStoreError>) {
    std::assert_matches!(result, Err(LogStoreError::Damaged { .. }));
}

/// Scrubs the whole log in small steps. Returns whether damage was logged.
fn scrub(store: &mut SegmentLogStore) -> Result<bool, LogStoreError> {
    let mut found_damage = false;
    loop {
        let step = store.scrub(300)?;
        found_damage |= step.found_damage;
        if step.is_pass_complete {
            return Ok(found_damage);
        }
    }
}

#[test]
fn a_flip_in_an_open_log_fails_every_read_of_its_entry() {
    let log = written(10);
    let mut store = log.open().unwrap();
    flip(&log.journal, 5, 50);
    is_damage(store.read(GROUP, LogIndex(5), 0));
    is_damage(store.load(GROUP));
    assert_eq!(store.read(GROUP, LogIndex(6), 0).unwrap(), [entry(6, 6, 100)]);
}

#[test]
fn a_compaction_gives_a_damaged_entry_no_new_checksum() {
    let disk = SimulatedDisk::default();
    let mut store = open(&disk).unwrap();
    store.write(&[append(OTHER, 1..=1)], true).unwrap();
    flip(&disk, 1, 50);
    let large = |index| LogBatch { entries: vec![entry(index, 1, 3_400)], ..LogBatch::default() };
    is_damage((1..10).try_for_each(|index| store.write(&[large(index)], true)));
}

#[test]
fn an_entry_without_a_label_is_read_and_verified() {
    let old = entry(1, 3, 100);
    let bytes = old.write_to_bytes().unwrap();
    let length = |more: usize| ((bytes.len() + more) as u32).to_le_bytes();
    let mut buffer = Vec::new();
    record::begin(&mut buffer);
    let run = [&1u64.to_le_bytes()[..], &1u32.to_le_bytes(), &length(0), &bytes].concat();
    buffer.extend([&[6, 0, 0, 0, 0][..], &length(16), &run].concat());
    let disk = SimulatedDisk::default();
    let slot = Slot::create(&disk, 1).unwrap();
    let header = Header { kind: Kind::Head, number: 1, sequence: 1, durable: 0 };
    record::finish(&mut buffer, 0, header, slot.seed);
    slot.write(&buffer, 0).unwrap();
    // In such small segments the entry is too large to be moved, which would give it a label.
    let options = Options { segment_bytes: 512, ..SMALL };
    let mut store = SegmentLogStore::open_with(Arc::new(disk.clone()), options).unwrap();
    assert_eq!(store.load(GROUP).unwrap().entries, [old]);
    flip(&disk, 1, 50);
    is_damage(store.load(GROUP));
}

#[test]
fn an_entry_that_changed_since_its_proposal_is_not_written() {
    let mut batch = append(GROUP, 1..=1);
    let proposed = LogPosition { index: LogIndex(1), term: Term(batch.entries[0].term) };
    batch.entries[0].context = context_with_checksum(proposed, b"other data", &[]).into();
    let written = open(&SimulatedDisk::default()).unwrap().write(&[batch], true);
    std::assert_matches!(written, Err(LogStoreError::Refused(_)));
}

#[test]
fn a_flip_anywhere_in_a_record_loses_one_entry_at_most() {
    let all: Vec<_> = (1..=3).map(|index| entry(index, index, 100)).collect();
    for is_moved in [false, true] {
        for distance in (-90..370).step_by(3) {
            let log = written(0);
            let batch = LogBatch { entries: all.clone(), ..in_new_term(3) };
            log.open().unwrap().write(&[batch], true).unwrap();
            if is_moved {
                log.open().unwrap();
            }
            flip(&log.journal, 1, distance);
            let mut store = log.open().unwrap();
            let mut parts = fragments(&mut store);
            parts.push(store.load(GROUP).unwrap());
            let is_kept = |entry: &&_| parts.iter().any(|part| part.entries.contains(entry));
            assert!(all.iter().filter(is_kept).count() >= 2, "{distance}, moved: {is_moved}");
            for part in &parts {
                assert!(part.entries.iter().all(|entry| all.contains(entry)), "{distance}");
                assert_eq!(part.base, position(part.base.index.0), "{distance}");
            }
        }
    }
}

#[test]
fn a_fragment_is_read_in_pages_behind_the_present_log() {
    let mut collector = Collector::default();
    collector.read(&written(10).journal);
    let index = collector.finish();
    for (present, expected) in [(0, vec![1, 2]), (4, vec![5, 6]), (9, vec![10]), (10, vec![])] {
        let logs = recover(&written(present).journal).unwrap().groups;
        let pages = index.next_pages(&BTreeMap::from([(GROUP, LogIndex(0))]), &logs, 250);
        let entries = pages.values().flatten().flat_map(|page| &page.entries);
        assert_eq!(Vec::from_iter(entries.map(|entry| entry.index)), expected);
    }
}

#[test]
fn a_scrub_finds_a_flip_in_any_segment() {
    for index in [1, 17, 30] {
        let log = written(30);
        let mut store = log.open().unwrap();
        assert!(!scrub(&mut store).unwrap());
        flip(&log.journal, index, 0);
        assert!(scrub(&mut store).unwrap());
    }
}

#[test]
fn a_pass_ends_although_the_log_grows_faster_than_it_is_read() {
    let log = written(30);
    let mut store = log.open().unwrap();
    let has_ended = (0..200).any(|step| {
        for index in 31 + 4 * step..35 + 4 * step {
            let batch = LogBatch {
                group: GROUP,
                entries: vec![entry(index, 30, 100)],
                ..LogBatch::default()
            };
            store.write(&[batch], true).unwrap();
        }
        store.scrub(100).unwrap().is_pass_complete
    });
    assert!(has_ended);
}

#[test]
fn a_scrub_mends_the_trailer_and_the_promises() {
    let flip_promises =
        |log: &SimulatedLog| log.outside.damage("promises", |file| file[4_100] ^= 1);
    let flip_trailers = |log: &SimulatedLog| {
        for name in log.journal.segment_names() {
            log.journal.damage(&name, |file| file[SMALL.segment_bytes - 500] ^= 1);
        }
    };
    for damage in [flip_promises, flip_trailers] {
        let log = written(3);
        let mut store = log.open().unwrap();
        damage(&log);
        assert!(scrub(&mut store).unwrap());
        assert!(!scrub(&mut store).unwrap());
    }
}
