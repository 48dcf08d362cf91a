//! All changes that any operation reported, by revision.

use history::Value;
use rustc_hash::FxHashMap;

use super::streams::{Change, Stream, name};
use crate::findings::Findings;

/// All changes, sorted by revision.
#[derive(Debug)]
pub(super) struct Changes<'a> {
    /// The first report of each. Sorted by revision, then in the order of the reports.
    pub(super) all: Vec<Change<'a>>,
    /// Positions in `all` of the changes of each key.
    keys: FxHashMap<&'a Value, Vec<usize>>,
    /// Reports that differ from the first one, each with the witness of the first.
    contradictions: Vec<(usize, Change<'a>)>,
}

impl<'a> Changes<'a> {
    /// Collects the changes of all operations.
    pub(super) fn new(streams: &[Stream<'a>]) -> Self {
        let mut numbers: FxHashMap<(i64, &Value), usize> = FxHashMap::default();
        let mut all: Vec<Change<'a>> = Vec::new();
        let mut contradictions = Vec::new();
        let mut note = |change: &Change<'a>| {
            let number = *numbers.entry((change.revision, change.key)).or_insert(all.len());
            match all.get_mut(number) {
                None => all.push(change.clone()),
                Some(known) if known.value != change.value => {
                    contradictions.push((known.witness, change.clone()));
                }
                // Polls come here with their watch, ahead of their time.
                Some(known) => known.witness = known.witness.min(change.witness),
            }
        };
        for stream in streams {
            match stream {
                Stream::Write(change) => note(change),
                Stream::Watch(watch) => watch.changes().for_each(&mut note),
                Stream::Scan(scan) => {
                    scan.pages.iter().flat_map(|page| &page.entries).for_each(&mut note);
                }
            }
        }
        all.sort_by_cached_key(|known| known.revision);
        let mut keys: FxHashMap<&Value, Vec<usize>> = FxHashMap::default();
        for (number, known) in all.iter().enumerate() {
            keys.entry(known.key).or_default().push(number);
        }
        Changes { all, keys, contradictions }
    }

    /// Reports the changes that two operations describe differently.
    pub(super) fn report_contradictions(&self, findings: &mut Findings<'_>) {
        for (first, change) in &self.contradictions {
            let involved = [*first, change.witness];
            findings.add("inconsistent-change", Some(change.key), &involved, || {
                let mut words = vec![format!(
                    "B reports {}, but A reports something else for that key at that revision.",
                    name(change)
                )];
                let mut reports = self.of_key(change.key, change.revision, change.revision).iter();
                let first = reports.next().and_then(|&number| self.all[number].value);
                if matches!((first, change.value), (None, Some(_)) | (Some(_), None)) {
                    words.push(r#"An event tells of a deletion by "deleted":true."#.to_owned());
                }
                words
            });
        }
    }

    /// All keys that were changed, in no order.
    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &'a Value> {
        self.keys.keys().copied()
    }

    /// Changes with revisions in `from..=to`: positions in `all`, by revision.
    pub(super) fn between(&self, from: i64, to: i64) -> std::ops::Range<usize> {
        let start = self.all.partition_point(|known| known.revision < from);
        let end = self.all.partition_point(|known| known.revision <= to);
        start..end.max(start)
    }

    /// Changes of one key with revisions in `from..=to`: positions in `all`, by revision.
    pub(super) fn of_key(&self, key: &Value, from: i64, to: i64) -> &[usize] {
        let Some(numbers) = self.keys.get(key) else { return &[] };
        let start = numbers.partition_point(|&it| self.all[it].revision < from);
        let end = numbers.partition_point(|&it| self.all[it].revision <= to);
        &numbers[start..end.max(start)]
    }

    /// Approximate memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.all.len() * (size_of::<Change<'_>>() + 48)
    }
}
