//! Each start derives the end of a lost log from the files that are there.

use super::super::files::FileSystem;
use super::salvage::{fragments, in_new_term, position, remembers, written};
use super::*;
use crate::log_store::{Repair, SimulatedLog};

/// The same node, before the volume with its log is mounted.
fn without_volume(log: &SimulatedLog) -> SimulatedLog {
    SimulatedLog { journal: SimulatedDisk::default(), outside: log.outside.clone() }
}

#[track_caller]
fn target(log: &SimulatedLog, last: u64) -> Option<LogPosition> {
    let mark = remembers(log, last, "after the loss").unwrap();
    mark.knows_target().then_some(mark.target)
}

#[test]
fn a_damaged_head_does_not_hide_the_trailer() {
    for last in [5, 30] {
        let log = written(last);
        let marker = log.journal.marker_names().remove(0);
        let newest = log.journal.segment_names().into_iter().find(|name| marker.starts_with(name));
        log.journal.damage(&newest.unwrap(), |bytes| bytes[20] ^= 1);
        assert_eq!(target(&log, last), Some(position(last)));
    }
}

#[test]
fn the_end_is_known_again_when_the_volume_is_back() {
    for starts in 1..=3 {
        let log = written(10);
        let early = without_volume(&log);
        (0..starts).for_each(|_| assert_eq!(target(&early, 10), None));
        log.lose_power();
        assert_eq!(target(&log, 10), Some(position(10)));
    }
}

#[test]
fn files_that_are_copied_back_are_used_and_not_overwritten() {
    let log = written(10);
    let early = without_volume(&log);
    assert_eq!(target(&early, 10), None);
    for name in log.journal.segment_names() {
        early.journal.create(&name).unwrap().write_at(&log.journal.bytes(&name), 0).unwrap();
    }
    assert_eq!(target(&early, 10), Some(position(10)));
    assert_eq!(fragments(&mut early.open().unwrap())[0].entries.len(), 10);
}

#[test]
fn entries_that_were_written_without_the_volume_are_not_forgotten() {
    let log = written(10);
    let entries = (1..=12).map(|index| entry(index, index.min(10), 100)).collect();
    let batch = LogBatch { entries, ..LogBatch::default() };
    without_volume(&log).open().unwrap().write(&[batch], true).unwrap();
    log.lose_power();
    assert_eq!(target(&log, 10), Some(LogPosition { index: LogIndex(12), term: Term(10) }));
}

#[test]
fn a_volume_says_nothing_about_a_log_that_was_repaired_without_it() {
    let log = written(10);
    let repaired = LogBatch { reset: Some(position(10)), ..in_new_term(11) };
    assert_eq!(repaired.hard_state.as_ref().and_then(Repair::of), None);
    without_volume(&log).open().unwrap().write(&[repaired], true).unwrap();
    assert_eq!(target(&log, 11), None);
}

#[test]
fn an_older_copy_of_the_volume_does_not_end_the_doubt() {
    let log = written(5);
    let mut store = log.open().unwrap();
    let older = SimulatedLog { journal: log.journal.copy(), outside: log.outside.clone() };
    store.write(&[in_new_term(6)], true).unwrap();
    assert_eq!(target(&without_volume(&log), 6), None);
    assert_eq!(target(&older, 6), None);
}
