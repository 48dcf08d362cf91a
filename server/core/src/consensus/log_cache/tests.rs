//! Tests of the log cache.

use raft::Storage as _;

use super::*;

fn entry(index: u64, term: u64) -> Entry {
    Entry { index, term, data: vec![7; 10].into(), ..Entry::default() }
}

fn position(index: u64, term: u64) -> LogPosition {
    LogPosition { index: LogIndex(index), term: Term(term) }
}

fn cache(base: LogPosition, last: u64) -> LogCache {
    let entries = (base.index.0 + 1..=last).map(|index| entry(index, 2)).collect();
    let recovered = RecoveredLog { base, entries, ..RecoveredLog::default() };
    LogCache::new(recovered, ConfState::default(), None)
}

#[test]
fn compaction_leaves_the_term_of_the_last_entry_that_it_forgot() {
    let mut cache = cache(position(0, 0), 10);
    assert_eq!(cache.compact(4), Some(position(4, 2)));
    assert_eq!(cache.first_index(), Ok(5));
    assert_eq!(cache.term(4), Ok(2));
    assert_eq!(cache.term(3), Err(raft::Error::Store(StorageError::Compacted)));
    let context = GetEntriesContext::empty(false);
    assert_eq!(
        cache.entries(4, 6, None, context),
        Err(raft::Error::Store(StorageError::Compacted))
    );
    assert_eq!(cache.compact(3), None, "nothing is left to forget");
    assert_eq!(cache.compact(11), None, "entries that are not there cannot be forgotten");
    cache.append(&[entry(7, 3)]);
    assert_eq!((cache.last_entry_index(), cache.term(7)), (7, Ok(3)));
}

#[test]
fn bytes_are_counted_through_every_change() {
    let mut cache = cache(position(0, 0), 10);
    let one = cache.bytes() / 10;
    cache.append(&[entry(9, 3), entry(10, 3), entry(11, 3)]);
    assert_eq!(cache.bytes(), 11 * one);
    cache.compact(5);
    assert_eq!(cache.bytes(), 6 * one);
    assert_eq!(cache.bytes_between(7, 9), 2 * one);
    assert_eq!(cache.bytes_between(0, 99), 6 * one);
    cache.reset(position(20, 4));
    assert_eq!((cache.bytes(), cache.last_entry_index(), cache.term(20)), (0, 20, Ok(4)));
}

#[test]
fn a_page_of_entries_has_at_least_one() {
    let cache = cache(position(3, 1), 10);
    let page = |max| {
        let context = GetEntriesContext::empty(false);
        cache.entries(4, 11, Some(max), context).map(|entries| entries.len())
    };
    assert_eq!(page(0), Ok(1));
    assert_eq!(page(u64::MAX), Ok(7));
    let size = u64::from(entry(4, 2).compute_size());
    assert_eq!(page(3 * size), Ok(3));
}

#[test]
fn a_snapshot_is_for_its_members_only() {
    let mut cache = cache(position(0, 0), 10);
    assert!(cache.snapshot(0, 1).is_err());
    assert!(cache.take_snapshot_wanted());
    let configuration = Configuration { voters: vec![1, 2], ..Configuration::default() };
    assert!(cache.snapshot_taken((position(8, 2), configuration.clone())));
    assert!(!cache.snapshot_taken((position(7, 2), configuration)), "an older one");
    assert_eq!(cache.snapshot(0, 2).map(|it| it.get_metadata().index), Ok(8));
    assert!(!cache.take_snapshot_wanted());
    assert!(cache.snapshot(0, 3).is_err());
    assert!(cache.take_snapshot_wanted());
}

#[test]
fn entries_that_are_not_in_memory_are_read_in_pages() {
    let mut cache = cache(position(0, 0), 10);
    let one = cache.bytes() / 10;
    assert_eq!(cache.leave_out(8, 3 * one - 1), 3 * one);
    assert_eq!(cache.leave_out(6, u64::MAX), 3 * one, "the others are needed");
    assert_eq!((cache.bytes(), cache.memory_bytes()), (10 * one, 4 * one));
    assert_eq!((cache.term(3), cache.entries_after(0).len()), (Ok(2), 4));

    let later = || Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
    let read = |cache: &LogCache, low| {
        let found = cache.entries(low, 11, None, GetEntriesContext::empty(true));
        found.map(|entries| entries.iter().map(|entry| entry.index).collect::<Vec<_>>())
    };
    assert_eq!(
        (read(&cache, 2), read(&cache, 2), read(&cache, 7)),
        (later(), later(), Ok(vec![7, 8, 9, 10]))
    );
    assert_eq!(cache.start_reads(0), [LogIndex(2)]);
    assert!(cache.start_reads(0).is_empty());
    assert!(cache.end_read(LogIndex(3), vec![entry(3, 2)]).is_none(), "nobody asked for it");
    assert!(cache.end_read(LogIndex(2), vec![entry(2, 2), entry(3, 2)]).is_some());
    assert_eq!(
        (read(&cache, 2), read(&cache, 3), read(&cache, 4)),
        (Ok(vec![2, 3]), Ok(vec![3]), later())
    );
    // Pages are dropped first.
    assert_eq!(cache.leave_out(10, 1), 2 * one);
    assert_eq!(cache.compact(8), Some(position(8, 2)));
    assert_eq!((cache.entries_after(0).len(), read(&cache, 9)), (2, Ok(vec![9, 10])));
}

#[test]
fn a_page_has_nothing_that_can_be_replaced() {
    let mut cache = cache(position(0, 0), 6);
    cache.leave_out(3, u64::MAX);
    let all = |cache: &LogCache| {
        let read = |low| cache.entries(low, 7, None, GetEntriesContext::empty(true)).ok();
        let found = read(2).into_iter().chain(read(4)).flatten();
        found.map(|entry| (entry.index, entry.term)).collect::<Vec<_>>()
    };
    assert_eq!(all(&cache), [(4, 2), (5, 2), (6, 2)]);
    assert_eq!(cache.start_reads(0), [LogIndex(2)]);
    // The log store has them all, and gives as many as fit into a page.
    cache.end_read(LogIndex(2), (2..=6).map(|index| entry(index, 2)).collect());
    cache.append(&[entry(5, 3), entry(6, 3)]);
    assert_eq!(all(&cache), [(2, 2), (3, 2), (4, 2), (5, 3), (6, 3)]);
}

#[test]
fn a_backlog_is_read_one_page_at_a_time_and_never_gives_a_placeholder() {
    let mut cache = cache(position(0, 0), 2);
    let change = Entry { entry_type: EntryType::EntryConfChangeV2, ..entry(3, 2) };
    cache.append(&[change.clone(), entry(4, 2), entry(5, 2)]);
    cache.leave_out(5, u64::MAX);
    let seen = cache.entries(2, 4, None, GetEntriesContext::empty(false)).unwrap();
    assert_eq!(seen, [Entry { index: 2, term: 2, ..Entry::default() }, change.clone()]);

    assert!(cache.defer_to_backlog(1..4));
    assert_eq!(cache.start_reads(0), [LogIndex(1)]);
    cache.end_read(LogIndex(1), vec![entry(1, 2), entry(2, 2)]);
    assert_eq!(cache.take_backlog(), [entry(1, 2), entry(2, 2)]);
    assert_eq!(cache.start_reads(1), [], "the page is not applied yet");
    assert_eq!(cache.start_reads(2), [LogIndex(3)]);
    // A new leader replaces and commits entry 4 during the read.
    cache.append(&[entry(4, 3)]);
    assert!(cache.defer_to_backlog(4..5));
    cache.end_read(LogIndex(3), vec![change.clone(), entry(4, 2), entry(5, 2)]);
    assert_eq!(cache.take_backlog(), [change, entry(4, 3)]);
    assert_eq!(cache.backlog_end(), None);
}

#[test]
#[should_panic(expected = "a placeholder is written for entry 1")]
fn a_placeholder_never_takes_the_place_of_its_entry() {
    let mut cache = cache(position(0, 0), 2);
    cache.set_unloaded(&[100]);
    cache.append(&Vec::from_iter(cache.with_placeholders(1)));
}

#[test]
#[should_panic(expected = "entry 2 of term 1 was replaced")]
fn a_replaced_entry_is_never_served() {
    let mut cache = cache(position(0, 0), 2);
    cache.pages.push_back([entry(2, 1)].into());
    let _ = cache.entries(2, 3, None, GetEntriesContext::empty(true));
}
