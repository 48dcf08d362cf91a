//! The accepted findings as `hunt.json` and `record.json` store them. A stored campaign is evaluated
//! again whenever it is read, and must then get the same result without the user's file.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Accepted, Entry, Label};

/// An [`Entry`] with the properties that the user's file does not spell out.
#[derive(Serialize, Deserialize)]
struct StoredEntry {
    entry: Entry,
    is_documented: bool,
    is_of_earlier_release: bool,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    constant_settings: BTreeSet<String>,
}

impl Serialize for Accepted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.entries.iter().map(|entry| StoredEntry {
            // The scenario is long, and has no part in deciding whether a failure is accepted.
            entry: Entry { scenario: None, ..entry.clone() },
            is_documented: entry.is_documented,
            is_of_earlier_release: entry.released.is_some(),
            constant_settings: entry.constant_settings.clone(),
        }))
    }
}

impl<'de> Deserialize<'de> for Accepted {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Accepted, D::Error> {
        let entries =
            Vec::<StoredEntry>::deserialize(deserializer)?.into_iter().map(|stored| Entry {
                is_documented: stored.is_documented,
                released: stored.is_of_earlier_release.then(Default::default),
                constant_settings: stored.constant_settings,
                ..stored.entry
            });
        Ok(Accepted { entries: entries.collect() })
    }
}

impl Accepted {
    /// Adds a placeholder for an entry of which an earlier release stored only the label. A placeholder
    /// lists no failures. It only keeps the failures accepted that were stored with this label.
    pub(crate) fn add_placeholder(&mut self, label: &Label) {
        if !self.has_placeholder(label) {
            let Label { title, issue } = label.clone();
            self.entries.push(Entry { title, issue, ..Entry::default() });
        }
    }

    /// Joins the entries of another shard. An entry that only one shard had is dropped, because it would
    /// hide failures of the other shard. Documented behaviour and placeholders cannot do that.
    pub(crate) fn join_shard(&mut self, other: Accepted) {
        let is_harmless = |entry: &Entry| entry.is_documented || entry.failures.is_empty();
        let text = |entry: &Entry| serde_json::to_string(entry).ok();
        let others = Vec::from_iter(other.entries.iter().map(text));
        self.entries.retain(|entry| is_harmless(entry) || others.contains(&text(entry)));
        self.entries.extend(other.entries.into_iter().filter(is_harmless));
    }

    /// Replaces the user's entries with those of `file`, so that a deleted entry accepts nothing any more.
    pub(crate) fn replace_with(&mut self, file: &Accepted) {
        let mut entries = file.entries.clone();
        for entry in &mut entries {
            // Only the shards have read the adapter file.
            if let Some(stored) = self.entries.iter().find(|it| it.label() == entry.label()) {
                entry.drop_settings_named(stored.constant_settings.clone());
            }
        }
        let is_listed = |entry: &Entry| file.entries.iter().any(|it| it.label() == entry.label());
        self.entries.retain(|it| it.is_documented || it.failures.is_empty() && is_listed(it));
        self.entries.extend(entries);
    }

    pub(crate) fn has_placeholder(&self, label: &Label) -> bool {
        self.entries.iter().any(|entry| entry.failures.is_empty() && entry.label() == *label)
    }
}
