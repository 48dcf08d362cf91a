//! Does what a system's manual prescribes after a documented failure, so that the run can go on and check
//! the data. For example, a NATS server that has disabled JetStream after a full disk must be restarted.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use serde::Deserialize;

use crate::failure::{Failure, FaultsAndSettings, Signature};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::spec::unusual::unusual_options;

/// The parts of a `[[documented]]` table that decide whether its remedy applies.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Documented {
    /// The remedy. An adapter file can name only a restart.
    then: Option<String>,
    faults: BTreeSet<FaultClass>,
    or_faults: Vec<BTreeSet<FaultClass>>,
    settings: BTreeSet<String>,
    failures: Vec<Signature>,
}

/// The failures for which a node is restarted.
#[derive(Debug, Clone, Default)]
pub(in crate::run) struct Remedies(Vec<Signature>);

impl Remedies {
    /// The remedies that apply to `run` once faults of these `kinds` have begun.
    pub(super) fn after<'a>(run: &ResolvedRun, kinds: impl Iterator<Item = &'a str>) -> Remedies {
        let settings = run.settings.iter().map(|(name, value)| format!("{name}={value}"));
        let had = FaultsAndSettings {
            faults: kinds.filter_map(FaultClass::of).collect(),
            settings: settings.chain(unusual_options(&run.spec)).collect(),
        };
        let applies = |entry: &Documented| {
            let is_met = |faults: &BTreeSet<FaultClass>| {
                had.satisfies(&FaultsAndSettings {
                    faults: faults.clone(),
                    settings: entry.settings.clone(),
                })
            };
            entry.then.is_some() && entry.or_faults.iter().chain([&entry.faults]).any(is_met)
        };
        let adapter_file = run.adapter_file();
        let entries = adapter_file.documented().iter().cloned().flat_map(Documented::deserialize);
        Remedies(entries.filter(applies).flat_map(|entry| entry.failures).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a node that answers its status request with `error` must be restarted.
    pub(super) fn prescribe_restart(&self, error: &str) -> bool {
        let seen = Failure::unrecovered(None, "status", Some(error), String::new()).signature;
        self.0.iter().any(|documented| documented.matches_failure(&seen))
    }
}
