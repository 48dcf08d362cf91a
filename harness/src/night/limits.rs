//! The limits of a description. A run may leave them undecided, but a whole search must not.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::Path;

use report::recorded_run;
use report::results::{DESCRIPTION, LIMITS};
use serde::{Deserialize, Serialize};

use super::item::Item;
use super::untested::Untested;

pub(super) const WAIVER: &str = "limits";

/// Whether any run has decided each limit.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct DecidedLimits(BTreeMap<String, bool>);

impl DecidedLimits {
    /// Also forgets the limits that the description of this run no longer has.
    pub(super) fn add(&mut self, run: &Path) {
        let Ok(info) = recorded_run::info(run) else { return };
        let checks =
            LazyCell::new(|| recorded_run::results(run).map(|it| it.checks).unwrap_or_default());
        let has_check = |limit: &str| {
            checks.iter().any(|check| check.name.strip_prefix("limit ") == Some(limit))
        };
        let limits = info.options[DESCRIPTION][LIMITS]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it.as_str());
        self.0 = limits
            .map(|it| (it.to_owned(), self.0.get(it) == Some(&true) || has_check(it)))
            .collect();
    }

    pub(super) fn join(&mut self, other: DecidedLimits) {
        other
            .0
            .into_iter()
            .for_each(|(limit, is_decided)| *self.0.entry(limit).or_default() |= is_decided);
    }

    pub(super) fn gaps(&self, untested: &Untested) -> impl Iterator<Item = Item> {
        self.0.iter().filter(|(_, is_decided)| !**is_decided).filter_map(|(limit, _)| {
            untested.gap(
                WAIVER,
                format!("no run decided the limit `{limit}`"),
                "a run with --limit names the reason",
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_a_gap_until_any_shard_decides_it() {
        let folder = tempfile::tempdir().unwrap();
        let mut info = report::fixtures::run(&[]);
        info.options[DESCRIPTION][LIMITS] = ["failover under 5s"].into();
        report::files::write_run(folder.path(), &info).unwrap();
        let mut limits = DecidedLimits::default();
        limits.add(folder.path());
        assert_eq!(limits.gaps(&Untested::default()).count(), 1);
        limits.join(DecidedLimits([("failover under 5s".to_owned(), true)].into()));
        limits.add(folder.path());
        assert_eq!(limits.gaps(&Untested::default()).count(), 0);
    }
}
