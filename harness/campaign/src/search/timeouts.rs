//! Decides which runs of a search have the setting `timeouts=short`. Pure.
//!
//! Short timeouts give more elections for each CPU second. They are chosen before the rest of a run, because the lengths
//! of its faults and its limits follow from the failover time.

use std::collections::BTreeMap;

use runner::run::{RunSpec, World};

use super::corpus::Corpus;
use super::draw::due_failover_limit;
use super::measured::Timeouts;
use super::space::Space;
use super::strategy::Started;

/// The name of the setting, and its value, by convention.
const NAME: &str = "timeouts";
const SHORT: &str = "short";
/// One in this many simulated runs keeps the usual timeouts, beginning with the second.
const USUAL_EVERY: u64 = 4;

impl Timeouts {
    /// In a real run, a busy machine would cause elections with short timeouts, and so errors that no fault explains.
    /// A failover limit is meant for the usual timeouts.
    pub(super) fn of_next_run(space: &Space, world: World, corpus: &Corpus) -> Timeouts {
        let tests_limit = corpus.next_basic(space, world).is_none()
            && due_failover_limit(space, corpus).is_some();
        let is_short = usual_value(space).is_some()
            && world == World::Sealed
            && !tests_limit
            && corpus.trials % USUAL_EVERY != 2;
        if is_short { Timeouts::Short } else { Timeouts::Usual }
    }

    pub(super) fn of(space: &Space, spec: &RunSpec) -> Timeouts {
        let mut settings = spec.settings.iter().flat_map(|all| all.split(','));
        let is_short = settings.any(|setting| setting.split_once('=') == Some((NAME, SHORT)));
        if is_short && usual_value(space).is_some() { Timeouts::Short } else { Timeouts::Usual }
    }

    /// Gives a run these timeouts.
    pub(super) fn apply(self, started: &mut Started, space: &Space) {
        let Some(usual) = usual_value(space) else { return };
        let value = if self == Timeouts::Short { SHORT } else { usual };
        let options = BTreeMap::from([(format!("settings.{NAME}"), value.to_owned())]);
        let others = &started.switches - &space.switches(&started.trial.spec);
        started.trial = space.with_options(started.trial.clone(), &options);
        started.switches = &others | &space.switches(&started.trial.spec);
    }
}

/// The value for the runs without short timeouts. `None` unless the search has both kinds of run.
fn usual_value(space: &Space) -> Option<&str> {
    let values = Vec::from_iter(space.values_of_setting(NAME));
    if values.contains(&SHORT) { values.into_iter().find(|value| *value != SHORT) } else { None }
}
