//! Judges each watch separately, and compares it with all changes.

use history::plural::format_count;
use history::{Operation, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::changes::Changes;
use super::origins::report_wrong_revisions;
use super::streams::{Change, Range, Stream, Watch, name, parse_streams};
use crate::findings::{Findings, Spending, VerdictBasis, format_truncated, measurement};
use crate::model::UnsuitableOperation;
use crate::order::expect_some;
use crate::{Budget, Check, CheckOptions};

/// Checks the nine guarantees of watches.
pub(crate) fn check(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    expect_some(operations, &["watch", "put", "delete"], "watch, put or delete")?;
    let streams = parse_streams(operations)?;
    let changes = Changes::new(&streams);
    let mut judge = Judge { changes: &changes, findings: Findings::new(operations) };
    let mut spending = Spending::new(budget);
    let (mut watches, mut delivered, mut spent) = (0_u64, 0_u64, None);
    let mut bookmarks = 0;
    let mut silent = 0;
    changes.report_contradictions(&mut judge.findings);
    report_wrong_revisions(operations, &streams, &changes, &mut judge.findings);
    for stream in &streams {
        let Stream::Watch(watch) = stream else { continue };
        watches += 1;
        let count = watch.changes().count();
        delivered += count as u64;
        let told = watch.bookmarks().count();
        bookmarks += u64::from(told > usize::from(watch.from.is_none()));
        silent += u64::from(count == 0 && told == 0);
        if let Err(reason) = spending
            .step(count + 1, changes.bytes())
            .and_then(|()| judge.watch(watch, &mut spending))
        {
            spent = Some(reason);
            break;
        }
    }
    let measurements = vec![
        measurement("watches", watches),
        measurement("changes delivered", delivered),
        measurement("changes known", changes.all.len() as u64),
    ];
    let summary = format!(
        "{} delivered {} as promised",
        format_count(watches, "watch"),
        format_count(delivered, "change")
    );
    let lack = "no watch delivered anything to check: a change, two bookmarks (progress notifications), \
         or a bookmark after the requested revision";
    let valid = VerdictBasis::new(delivered + bookmarks, summary, lack).with_unchecked(
        silent,
        "watch",
        "that delivered nothing",
    );
    Ok(judge.findings.into_check("watch", spent, valid, measurements))
}

struct Judge<'a, 'c> {
    changes: &'c Changes<'a>,
    findings: Findings<'a>,
}

impl<'a> Judge<'a, '_> {
    fn watch(&mut self, watch: &Watch<'a>, spending: &mut Spending<'_>) -> Result<(), String> {
        let sound = self.alone(watch);
        self.previous_values(watch);
        // Missing changes can only be recognised in a stream that is in order.
        if sound { self.complete(watch, spending) } else { Ok(()) }
    }

    fn found(&mut self, kind: &'static str, watch: &Watch<'_>, change: &Change<'_>, words: String) {
        let (mut involved, mut words) = (vec![watch.position], vec![words]);
        if change.witness != watch.position {
            involved.push(change.witness);
            words.push("B took that change from the stream of A.".to_owned());
        }
        self.findings.add(kind, Some(change.key), &involved, || words);
    }

    /// Checks filter, order, uniqueness, atomicity and bookmarks. Returns whether the stream is in
    /// order.
    fn alone(&mut self, watch: &Watch<'a>) -> bool {
        let mut last: Option<i64> = None;
        let mut seen: FxHashSet<(i64, &Value)> = FxHashSet::default();
        let mut bookmark: Option<i64> = None;
        let mut sound = true;
        for response in &watch.responses {
            let before = last;
            for (number, change) in response.changes.iter().enumerate() {
                let revision = change.revision;
                if !watch.range.contains(change.key) {
                    let words = format!("A did not ask for {}.", name(change));
                    self.found("filter", watch, change, words);
                } else if let Some(from) = watch.from.filter(|&from| revision < from) {
                    let words = format!(
                        "A asked for changes from revision {from} on, and got {}.",
                        name(change)
                    );
                    self.found("filter", watch, change, words);
                }
                if !seen.insert((revision, change.key)) {
                    sound = false;
                    self.found("unique", watch, change, format!("A got {} twice.", name(change)));
                } else if let Some(last) = last.filter(|&last| revision < last) {
                    sound = false;
                    let words =
                        format!("A got {} after a change at revision {last}.", name(change));
                    self.found("ordered", watch, change, words);
                } else if number == 0 && before == Some(revision) {
                    let words = format!(
                        "A got {} in one response and other changes of that revision in the one before.",
                        name(change)
                    );
                    self.found("atomic", watch, change, words);
                }
                if let Some(bookmark) = bookmark.filter(|&bookmark| revision <= bookmark) {
                    let words = format!(
                        "A was told that all changes up to revision {bookmark} had been delivered, \
                        and then got {}.",
                        name(change)
                    );
                    self.found("bookmarkable", watch, change, words);
                }
                last = Some(last.map_or(revision, |last| last.max(revision)));
            }
            if let Some(progress) = response.progress {
                self.bookmark(watch, progress, last, bookmark);
            }
            bookmark = bookmark.max(response.progress);
        }
        sound
    }

    /// Checks that a bookmark is not below the latest change or bookmark. A client that resumed there
    /// would get changes again.
    fn bookmark(
        &mut self,
        watch: &Watch<'a>,
        revision: i64,
        change: Option<i64>,
        bookmark: Option<i64>,
    ) {
        let Some(reached) = change.max(bookmark).filter(|&reached| revision < reached) else {
            return;
        };
        let what = if change == Some(reached) { "a change" } else { "a bookmark" };
        self.findings.add("bookmarkable", None, &[watch.position], || {
            vec![format!(
                "A got {what} at revision {reached}, and then a bookmark that goes back to revision \
                {revision}."
            )]
        });
    }

    /// Checks the previous value in each change, if the same watch received the previous change of
    /// the key.
    fn previous_values(&mut self, watch: &Watch<'a>) {
        let mut before: FxHashMap<&Value, &Change<'a>> = FxHashMap::default();
        for change in watch.changes() {
            let earlier = before.insert(change.key, change);
            self.previous_revision(watch, change, earlier);
            let Some(earlier) = earlier else { continue };
            if earlier.revision >= change.revision {
                continue;
            }
            if let Some(previous) = change.previous.filter(|&previous| previous != earlier.value) {
                let told = previous.map_or("nothing".to_owned(), format_truncated);
                let words = format!(
                    "A got {} with {told} as the value before, but the change before was {}.",
                    name(change),
                    name(earlier)
                );
                self.found("prev-kv", watch, change, words);
            }
            let was_there = earlier.value.is_some();
            if change.value.is_some() && change.creates.is_some_and(|creates| creates == was_there)
            {
                let told = if was_there { "as a creation" } else { "as an update" };
                let words = format!(
                    "A got {} {told}, but the change before was {}.",
                    name(change),
                    name(earlier)
                );
                self.found("is-create", watch, change, words);
            }
        }
    }

    /// Checks the revision of the previous value. `received` is the last change of the key that the
    /// watch got before.
    fn previous_revision(
        &mut self,
        watch: &Watch<'a>,
        change: &Change<'a>,
        received: Option<&Change<'a>>,
    ) {
        let Some(told) = change.previous_revision else { return };
        let changes = self.changes;
        let known = changes.of_key(change.key, told, change.revision.saturating_sub(1)).last();
        let contradicts = |known: &&Change<'a>| {
            known.revision > told || change.previous.is_some_and(|value| value != known.value)
        };
        let other = match received.filter(|received| received.revision < change.revision) {
            Some(received) => Some(received).filter(|received| received.revision != told),
            None => known.map(|&number| &changes.all[number]).filter(contradicts),
        };
        let flaw = match other {
            _ if told >= change.revision => "which is not earlier".to_owned(),
            Some(other) => format!("but there was {}", name(other)),
            None => return,
        };
        let value = change.previous.flatten().map_or("a value".to_owned(), format_truncated);
        let words = format!(
            "A got {} as the change after {value} of revision {told}, {flaw}.",
            name(change)
        );
        self.found("prev-kv", watch, change, words);
    }

    /// Checks that no change is missing between the start of the watch and its last response.
    fn complete(&mut self, watch: &Watch<'a>, spending: &mut Spending<'_>) -> Result<(), String> {
        let first = watch.changes().next().map(|it| it.revision);
        let last = watch.changes().last().map(|it| it.revision);
        let bookmark = watch.bookmarks().max();
        let (Some(from), Some(to)) = (watch.start(), last.max(bookmark)) else {
            return Ok(());
        };
        let got: FxHashSet<(i64, &Value)> =
            watch.changes().map(|it| (it.revision, it.key)).collect();
        let changes = self.changes;
        let wanted: Vec<usize> = match watch.range {
            Range::Key(key) => changes.of_key(key, from, to).to_vec(),
            Range::All | Range::Prefix(_) => {
                let range = changes.between(from, to);
                spending.step(range.len(), changes.bytes())?;
                range.filter(|&it| watch.range.contains(changes.all[it].key)).collect()
            }
        };
        for number in wanted {
            let change = &changes.all[number];
            if got.contains(&(change.revision, change.key)) {
                continue;
            }
            let (kind, where_to) = match (first, bookmark) {
                (Some(first), _) if watch.from.is_some() && change.revision < first => (
                    "resumable",
                    format!(
                        "asked for changes from revision {from} on, and the first that it got has revision {first}"
                    ),
                ),
                (_, Some(bookmark)) if last.is_none_or(|last| change.revision > last) => (
                    "bookmarkable",
                    format!("was told that all up to revision {bookmark} had been delivered"),
                ),
                _ => ("reliable", format!("got changes up to revision {}", last.unwrap_or(to))),
            };
            let involved = [watch.position, change.witness];
            self.findings.add(kind, Some(change.key), &involved, || {
                vec![
                    format!("B shows {}.", name(change)),
                    format!("A {where_to}, but did not get that change."),
                ]
            });
        }
        Ok(())
    }
}
