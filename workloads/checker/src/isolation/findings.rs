//! Collects anomalies by kind, and keeps the full description of only some of each.

use std::collections::BTreeMap;

use super::kind::Kind;
use crate::{Anomaly, AnomalyFilter};

/// Maximum number of anomalies of a kind with a full description; further ones are only counted.
const SHOWN_PER_KIND: usize = 4;

/// The anomalies of a history.
#[derive(Default)]
pub(super) struct Findings {
    counts: BTreeMap<Kind, usize>,
    shown: Vec<(Kind, Anomaly)>,
    /// The kinds that count.
    filter: AnomalyFilter,
    /// Number of anomalies of each other kind.
    left_out: BTreeMap<Kind, usize>,
}

impl Findings {
    /// A collection of the anomalies that count.
    pub(super) fn new(filter: &AnomalyFilter) -> Self {
        Self { filter: filter.clone(), ..Self::default() }
    }

    /// Whether anomalies of this kind count.
    pub(super) fn are_wanted(&self, kind: Kind) -> bool {
        self.filter.is_empty() || self.filter.includes_kind(&kind.to_string())
    }

    /// Number of anomalies of each kind that does not count.
    pub(super) fn left_out(&self) -> &BTreeMap<Kind, usize> {
        &self.left_out
    }

    /// Adds an anomaly. `tell` is called only if its description is needed.
    pub(super) fn add(&mut self, kind: Kind, tell: impl FnOnce() -> Anomaly) {
        if !self.are_wanted(kind) {
            *self.left_out.entry(kind).or_default() += 1;
            return;
        }
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        if *count <= SHOWN_PER_KIND {
            self.shown.push((kind, tell()));
        }
    }

    /// Adds all findings of another collection.
    pub(super) fn append(&mut self, other: Findings) {
        for (kind, count) in other.counts {
            let is_wanted = self.are_wanted(kind);
            let counts = if is_wanted { &mut self.counts } else { &mut self.left_out };
            *counts.entry(kind).or_default() += count;
        }
        for (kind, count) in other.left_out {
            *self.left_out.entry(kind).or_default() += count;
        }
        let shown = other.shown.into_iter().filter(|(kind, _)| self.counts.contains_key(kind));
        self.shown.extend(shown);
    }

    /// Number of anomalies of each kind, the most severe kind first.
    pub(super) fn counts_by_kind(&self) -> &BTreeMap<Kind, usize> {
        &self.counts
    }

    /// The kinds.
    pub(super) fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.counts.keys().copied()
    }

    /// The described anomalies, by kind, the smaller ones first.
    pub(super) fn into_shown(mut self) -> Vec<Anomaly> {
        self.shown.sort_by_cached_key(|(kind, anomaly)| (*kind, anomaly.operations.len()));
        self.shown.into_iter().map(|(_, anomaly)| anomaly).collect()
    }
}
