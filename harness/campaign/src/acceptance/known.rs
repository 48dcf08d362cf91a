//! The `[[known]]` tables of an adapter file: published bugs of the system. A finding with the symptom of one
//! links to it, and still fails its campaign, because the same symptom can have a new cause.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use platform::output;
use runner::failure::{FaultsAndSettings, Signature};
use runner::run::Run;
use runner::run::detection::evidence;
use serde::Deserialize;

use super::{Label, check_pattern};

/// One `[[known]]` table.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownBug {
    issue: String,
    title: String,
    /// The first version without the bug. A run records only the bugs of its version.
    #[serde(default, rename = "fixed")]
    _fixed: String,
    #[serde(default)]
    faults: BTreeSet<FaultClass>,
    #[serde(default)]
    settings: BTreeSet<String>,
    /// Paths on a node's disk, one of which a power loss must have taken. With none, any run matches.
    #[serde(default)]
    lost: BTreeSet<String>,
    failures: Vec<Signature>,
}

/// Validates one `[[known]]` table.
pub(super) fn check(table: &toml::Table) -> Result<(), String> {
    let bug = KnownBug::deserialize(table.clone()).map_err(|it| output::one_line(it.message()))?;
    bug.failures.iter().try_for_each(check_pattern)
}

/// The first known bug that fits `failure` of `run`, which has lost these files.
pub(crate) fn matching(run: &Run, failure: &Signature, lost: &BTreeSet<String>) -> Option<Label> {
    let tables = &run.info.options.system.known_bugs;
    let mut bugs = tables.iter().flat_map(KnownBug::deserialize).filter(|bug| {
        let is_lost = |path: &String| lost.iter().any(|it| it == path);
        bug.failures.iter().any(|known| known.matches_failure(failure))
            && (bug.lost.is_empty() || bug.lost.iter().any(is_lost))
    });
    let bug = bugs.find(|KnownBug { faults, settings, .. }| {
        let needs = FaultsAndSettings { faults: faults.clone(), settings: settings.clone() };
        let had = evidence::of_finished(run).map(|it| it.had_before(std::slice::from_ref(failure)));
        had.is_ok_and(|had| had.satisfies(&needs))
    })?;
    Some(Label { title: bug.title, issue: bug.issue })
}
