//! A run is a set of switches: kinds of operation, faults, settings and sizes. The search prefers
//! switches that have seldom acted together. Pure.
//!
//! It chooses the switches of a run one after the other, each with regard to those chosen so far
//! (Cohen and others, "The AETG System", 1997).
//!
//! The switches that all runs of a failure share tell later runs what to leave out. No rule names a
//! system: lengths and rates follow from measured times.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::FaultClass;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::executor::maps::join_maps;

/// A switch that never took effect in this many runs is probably not supported by the system.
const IDLE_RUNS_MAX: u32 = 3;

/// The kinds of switch, ordered by how much a run loses if it leaves one out, least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    /// An operation of a workload, such as `registers/cas`.
    Operation,
    /// A setting or an option, such as `sync=always` or `--nodes=3`.
    Setting,
    /// A light or a heavy load.
    Load,
    /// One variant of a fault, such as `kill leader`.
    Variant,
    /// A fault, such as `kill` or `command vacuum`.
    Fault,
    Workload,
    /// All workloads that use one feature of a system, such as `leases`.
    Feature,
    /// All faults of a class.
    Class,
}

/// A feature that a test case has or lacks, such as an operation, a setting or a fault. Written like `fault:kill`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Switch {
    pub(super) kind: Kind,
    pub(super) name: String,
}

pub(super) type Switches = BTreeSet<Switch>;

impl Kind {
    pub(super) fn named(self, name: impl Into<String>) -> Switch {
        Switch { kind: self, name: name.into() }
    }

    /// Whether switches of this kind count for pairwise coverage. The other kinds only group such switches.
    fn forms_pairs(self) -> bool {
        self <= Kind::Fault && self != Kind::Variant
    }
}

impl Switch {
    /// The switch for a class of faults. `None` for outages, because nearly every fault is one.
    pub(super) fn of_class(class: FaultClass) -> Option<Switch> {
        (class != FaultClass::Outage).then(|| Kind::Class.named(class.display_text()))
    }
}

impl From<Switch> for String {
    fn from(Switch { kind, name }: Switch) -> String {
        format!("{}:{name}", serde_json::json!(kind).as_str().unwrap_or_default())
    }
}

impl TryFrom<String> for Switch {
    type Error = serde_json::Error;

    fn try_from(text: String) -> Result<Switch, Self::Error> {
        let (kind, name) = text.split_once(':').unwrap_or_default();
        Ok(serde_json::from_value::<Kind>(kind.into())?.named(name))
    }
}

/// The number of runs with each pair of switches, stored under the lesser switch. A switch is paired with itself too.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Counts(BTreeMap<Switch, BTreeMap<Switch, u32>>);

impl Counts {
    fn add(&mut self, switches: &Switches) {
        for one in switches {
            let row = self.0.entry(one.clone()).or_default();
            for other in
                switches.range(one..).filter(|other| *other == one || other.kind.forms_pairs())
            {
                *row.entry(other.clone()).or_default() += 1;
            }
        }
    }

    fn get(&self, one: &Switch, other: &Switch) -> u32 {
        self.0.get(one.min(other)).and_then(|row| row.get(one.max(other))).copied().unwrap_or(0)
    }

    fn join(&mut self, other: Counts) {
        join_maps(&mut self.0, other.0, |own, other| {
            join_maps(own, other, |own, other| *own = other.max(*own))
        });
    }
}

/// Pairwise coverage: the pairs of switches in all runs so far.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Pairs {
    planned: Counts,
    acted: Counts,
}

impl Pairs {
    /// Counts a run when it starts, so that concurrent runs get other switches.
    pub(super) fn add_planned(&mut self, switches: &Switches) {
        self.planned.add(switches);
    }

    pub(super) fn add_acted(&mut self, switches: &Switches) {
        self.acted.add(switches);
    }

    pub(super) fn join(&mut self, other: Pairs) {
        self.planned.join(other.planned);
        self.acted.join(other.acted);
    }

    pub(super) fn is_untried(&self, switch: &Switch) -> bool {
        self.planned.get(switch, switch) == 0
    }

    fn is_idle(&self, switch: &Switch) -> bool {
        self.acted.get(switch, switch) == 0 && self.planned.get(switch, switch) >= IDLE_RUNS_MAX
    }

    /// How often a pair has been tried. A run in which it took no effect counts half, or more than once if the first
    /// switch has never taken effect.
    fn turns(&self, one: &Switch, other: &Switch) -> f64 {
        let runs = f64::from(self.planned.get(one, other) + self.acted.get(one, other));
        if self.is_idle(one) { runs * 2.0 } else { runs / 2.0 }
    }
}

/// A candidate for a random choice: a switch that a run can have, and the value for which it stands.
#[derive(Debug, Clone)]
pub(super) struct Offer<T> {
    pub(super) value: T,
    pub(super) switch: Switch,
    /// In a long search, offers are chosen in proportion to their weights.
    pub(super) weight: f64,
}

/// Chooses the switches of one run.
pub(super) struct Chooser<'a> {
    pub(super) pairs: &'a Pairs,
    pub(super) left_out: &'a Switches,
    pub(super) chosen: Switches,
}

impl Chooser<'_> {
    /// Picks a random offer. An offer that is left out is picked only if all are left out.
    pub(super) fn pick<'o, T>(
        &self,
        offers: &'o [Offer<T>],
        rng: &mut ChaCha8Rng,
    ) -> Option<&'o Offer<T>> {
        let has_choice = offers.iter().any(|offer| self.allows(&offer.switch));
        let chance = |offer: &Offer<T>| match has_choice && !self.allows(&offer.switch) {
            true => 0.0,
            false => self.novelty(&offer.switch, offer.weight),
        };
        offers.choose_weighted(rng, chance).ok()
    }

    /// Picks a random offer, and adds its switch to the run.
    pub(super) fn take<T: Clone>(
        &mut self,
        offers: &[Offer<T>],
        rng: &mut ChaCha8Rng,
    ) -> Option<T> {
        let offer = self.pick(offers, rng)?;
        self.chosen.insert(offer.switch.clone());
        Some(offer.value.clone())
    }

    pub(super) fn allows(&self, switch: &Switch) -> bool {
        !self.left_out.contains(switch)
    }

    /// A score that falls the more often `switch` has been tried, alone and with each chosen switch.
    pub(super) fn novelty(&self, switch: &Switch, weight: f64) -> f64 {
        let partners = self
            .chosen
            .iter()
            .filter(|other| switch.kind.forms_pairs() && other.kind.forms_pairs());
        let of_pair =
            |other: &Switch| weight / (1.0 + self.pairs.turns(switch, other) / weight).powi(2);
        partners.chain([switch]).map(of_pair).sum()
    }
}

#[cfg(test)]
pub(super) fn example(text: &str) -> Switches {
    text.split_whitespace().map(|switch| switch.to_owned().try_into().unwrap()).collect()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Counts how many of 1,000 runs with these switches choose `kill` over `pause`.
    fn kills(pairs: &Pairs, chosen: &str, left_out: &str) -> usize {
        let offers = ["kill", "pause"].map(|value| Offer {
            value,
            switch: Kind::Fault.named(value),
            weight: 1.0,
        });
        let chooser = Chooser { pairs, left_out: &example(left_out), chosen: example(chosen) };
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        (0..1000).filter(|_| chooser.pick(&offers, &mut rng).unwrap().value == "kill").count()
    }

    #[test]
    fn a_fault_goes_to_the_operation_that_it_has_not_met() {
        let mut pairs = Pairs::default();
        for run in ["operation:watch fault:kill", "operation:put fault:pause"].repeat(3) {
            pairs.add_planned(&example(run));
            pairs.add_acted(&example(run));
        }
        let pairs = serde_json::from_str(&serde_json::to_string(&pairs).unwrap()).unwrap();
        assert!(kills(&pairs, "operation:put", "") > 850);
        assert!(kills(&pairs, "operation:watch", "") < 150);
        assert_eq!(kills(&pairs, "operation:put", "fault:kill"), 0);
    }

    #[test]
    fn a_pair_that_did_not_act_is_tried_again_but_not_for_ever() {
        let mut pairs = Pairs::default();
        let mut after_two_runs = || {
            for _ in 0..2 {
                pairs.add_planned(&example("operation:put fault:kill fault:pause"));
                pairs.add_acted(&example("operation:put fault:pause"));
            }
            kills(&pairs, "operation:put", "")
        };
        assert!(after_two_runs() > 600);
        assert!(after_two_runs() < 300);
    }
}
