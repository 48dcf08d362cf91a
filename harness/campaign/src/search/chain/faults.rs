//! Faults as features ("switches") of a test case: those that a run can choose from, and those that it had.

use nemesis::FaultClass;
use nemesis::fault::ClusterShape;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use runner::scenario::Step;

use super::episode::Cluster;
use crate::search::switches::{Chooser, Kind, Offer, Switch, Switches};

pub(super) const COMMAND: &str = "command";
pub(super) const SNAPSHOT: &str = "snapshot";

/// The kinds of fault that make nodes unavailable. Most published defects need one of them.
pub(in crate::search) const OUTAGES: [&str; 4] = ["partition", "pause", "kill", "power-loss"];
const OUTAGE_WEIGHT: f64 = 3.0;
/// The kinds of fault that drive a system into other code paths. They have the weight 1.
const STRONG: [&str; 9] = [
    "restart",
    "transfer",
    "membership",
    "wipe",
    "stuck-disk",
    "disk-full",
    "disk-error",
    SNAPSHOT,
    COMMAND,
];
/// The weight of all other kinds of fault, which mostly just slow a cluster down.
const WEAK_WEIGHT: f64 = 0.3;

/// A group of faults that a test case turns on or off with one switch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::search) enum Choice {
    /// The single-step variants of a kind of fault.
    Plain(&'static str),
    /// The multi-step variants of a kind of fault.
    Staged(&'static str),
    /// A `[[fault]]` of the adapter file.
    Command(String),
    /// A node is unavailable while the others compact their logs, and then has to catch up.
    CatchUp,
}

impl Choice {
    pub(in crate::search) fn switch(&self) -> Switch {
        Kind::Fault.named(match self {
            Choice::Plain(kind) => (*kind).to_owned(),
            Choice::Staged(kind) => format!("staged {kind}"),
            Choice::Command(name) => format!("{COMMAND} {name}"),
            Choice::CatchUp => "catch-up".to_owned(),
        })
    }

    pub(in crate::search) fn of(step: &Step, shape: ClusterShape) -> Option<Choice> {
        let spec = &step.fault;
        Some(match spec.resolve_fault(shape, 0).ok()?.length_min() {
            _ if step.kind() == COMMAND => Choice::Command(spec.variant()?),
            Some(_) => Choice::Staged(spec.kind.name),
            None => Choice::Plain(spec.kind.name),
        })
    }

    fn weight(&self) -> f64 {
        match self {
            Choice::CatchUp => OUTAGE_WEIGHT,
            Choice::Plain(kind) if OUTAGES.contains(kind) => OUTAGE_WEIGHT,
            Choice::Plain(kind) if !STRONG.contains(kind) => WEAK_WEIGHT,
            _ => 1.0,
        }
    }

    pub(super) fn is_weak(&self) -> bool {
        self.weight() < 1.0
    }

    /// Whether this is a single fault, which can share an episode with other faults.
    pub(super) fn is_single(&self) -> bool {
        matches!(self, Choice::Plain(_) | Choice::Command(_))
    }
}

/// The switches for the class of a kind of fault, and for the classes that it includes.
pub(in crate::search) fn classes(kind: &str) -> impl Iterator<Item = Switch> {
    let classes = FaultClass::of(kind).into_iter().flat_map(FaultClass::and_milder);
    classes.filter_map(Switch::of_class)
}

/// The switch for the exact fault of a step, such as `kill leader` or `kill one, at sync`.
pub(in crate::search) fn exact(step: &Step) -> Switch {
    Kind::Variant.named(match step.fault.trigger() {
        Some(trigger) => format!("{}, at {}", step.fault.without_trigger(), trigger.kind.keyword()),
        None if step.fault.storm().is_some() => format!("{} storm", step.kind()),
        None => step.fault.to_string(),
    })
}

pub(in crate::search) fn switches<'a>(
    steps: impl Iterator<Item = &'a Step>,
    shape: ClusterShape,
) -> Switches {
    steps
        .flat_map(|step| {
            classes(step.kind())
                .chain(Choice::of(step, shape).map(|choice| choice.switch()))
                .chain([exact(step)])
        })
        .collect()
}

/// The faults from which the episodes of one run choose. Each is picked in proportion to its weight.
pub(super) struct FaultPool {
    offers: Vec<Offer<Choice>>,
    /// A fault that no run has had yet. It is picked before the others.
    untried: Option<Choice>,
}

impl FaultPool {
    pub(super) fn new(
        cluster: &Cluster<'_>,
        chooser: &Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) -> FaultPool {
        let mut choices = Vec::from_iter(cluster.commands.iter().cloned().map(Choice::Command));
        for &kind in cluster.usable.iter().filter(|kind| **kind != COMMAND) {
            let variants = cluster.variants(kind);
            choices.extend(
                variants
                    .iter()
                    .any(|fault| fault.length_min().is_none())
                    .then_some(Choice::Plain(kind)),
            );
            choices.extend(
                variants
                    .iter()
                    .any(|fault| fault.length_min().is_some())
                    .then_some(Choice::Staged(kind)),
            );
        }
        choices.extend(super::catch_up::is_possible(cluster).then_some(Choice::CatchUp));
        choices.retain(|choice| chooser.allows(&choice.switch()));
        let untried = Vec::from_iter(
            choices.iter().filter(|choice| chooser.pairs.is_untried(&choice.switch())),
        );
        let untried = untried.choose_weighted(rng, |choice| choice.weight()).ok().copied().cloned();
        let offer = |value: Choice| {
            let switch = value.switch();
            Offer { weight: chooser.novelty(&switch, value.weight()), switch, value }
        };
        FaultPool { offers: choices.into_iter().map(offer).collect(), untried }
    }

    /// Picks a random fault that fits, and halves its weight for the rest of the run.
    pub(super) fn pick_fault(
        &mut self,
        fits: impl Fn(&Choice) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<Choice> {
        let chance = |offer: &Offer<Choice>| if fits(&offer.value) { offer.weight } else { 0.0 };
        let choice = match self.untried.take_if(|choice| fits(choice)) {
            Some(untried) => untried,
            None => self.offers.choose_weighted(rng, chance).ok()?.value.clone(),
        };
        self.offers
            .iter_mut()
            .filter(|offer| offer.value == choice)
            .for_each(|offer| offer.weight /= 2.0);
        Some(choice)
    }
}
