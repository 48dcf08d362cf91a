//! Adds a crash during the first start of a node to some runs of a search. Pure.

use std::time::Duration;

use nemesis::faults::{KILL, POWER_LOSS};
use nemesis::spec::{FaultSpec, Target};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use runner::run::spec::FirstStart;
use runner::scenario::Step;
use tracer::events::Kind;
use tracer::triggers::Trigger;

use super::chain::faults;
use super::space::Space;
use super::strategy::Started;

/// One in this many of the runs that crash nodes also crashes one in its first start.
const EVERY: u32 = 3;
const LENGTH: Duration = Duration::from_millis(100);
/// The events, each with whether the crash follows it. Files are incomplete at these moments.
const EVENTS: [(Kind, bool); 4] =
    [(Kind::Create, true), (Kind::Create, true), (Kind::Sync, false), (Kind::Rename, true)];
/// The crash comes at one of the first 1, 2, 4, 8 or 16 such events.
const DOUBLINGS_MAX: u32 = 4;

/// Uses only a kind of crash that the run has already, so that whatever the search leaves out stays out. The run must
/// have episodes, because only then may the event fail to come.
pub(super) fn add_crash(started: &mut Started, space: &Space, rng: &mut ChaCha8Rng) {
    let (spec, kinds) = (&started.trial.spec, started.trial.kinds());
    let may_lose_power =
        spec.first_start == FirstStart::Unsynced && kinds.contains(POWER_LOSS.name);
    let kind = if may_lose_power { &POWER_LOSS } else { &KILL };
    let is_possible = spec.is_simulated()
        && spec.episodes
        && started.chain.basic.is_none()
        && kinds.contains(kind.name)
        && space.adapter_file.survives_crash_in_first_start();
    if !is_possible || !rng.random_ratio(1, EVERY) {
        return;
    }
    let (event, is_after) = EVENTS[rng.random_range(0..EVENTS.len())];
    let number_max = 1 << rng.random_range(0..=DOUBLINGS_MAX);
    let trigger = Trigger {
        is_after,
        number: rng.random_range(1..=number_max),
        node: Some(rng.random_range(1..=space.nodes(spec))),
        is_torn: may_lose_power && rng.random(),
        ..Trigger::after(event)
    };
    let fault = FaultSpec::new(kind, Target::Event(trigger));
    let step = Step { at: Duration::ZERO, length: LENGTH, fault, seed: None };
    started.switches.insert(faults::exact(&step));
    started.trial.spec.steps.insert(0, step);
}
