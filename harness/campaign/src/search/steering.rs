//! Keeps a search from seeing the same failure again and again. Pure.
//!
//! A failure's prime suspect is usually the exact fault before it, such as `kill leader`, and later runs mostly leave
//! that fault out. They keep the other faults of its class, because other defects are often near: a store that crashes
//! when one node restarts may also lose writes when all do. If the failure comes without its prime suspect, it has a
//! further trigger, which is avoided too.
//!
//! A failure with many triggers probably depends on something else. Its suspects are then the switches that all runs
//! with that failure had, and a new run with all suspects mostly leaves out one of them.
//!
//! A documented failure that leaves its run valid is avoided only now and then. Another defect may cause
//! the same failure without its trigger, and would be excused in every run with that trigger.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::FaultClass;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use runner::failure::Signature;
use serde::{Deserialize, Serialize};

use super::switches::{Kind, Switch, Switches};
use crate::executor::maps::join_maps;

/// Maximum number of failures that are remembered. A system may crash with a different message each time.
const FAILURES_MAX: usize = 200;
/// Maximum number of triggers that are avoided beside the first trigger of a failure.
const FURTHER_TRIGGERS_MAX: usize = 5;
/// The greatest share of the runs that avoid a failure. The others keep its trigger, which other defects may need too.
const AVOIDING_SHARE_MAX: f64 = 0.9;
/// The share of the runs that avoid a tolerated failure.
const TOLERATED_SHARE: f64 = 0.3;
pub const HARSH_DISKS: &str = "--disk-model=posix";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Known {
    suspects: Switches,
    #[serde(default)]
    prime_suspects: Switches,
    /// The prime suspects of the runs that had the failure without the first prime suspects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    further_triggers: Vec<Switches>,
    /// Number of runs with the failure, and (below) of runs that had all suspected switches and passed.
    failed: u32,
    passed: u32,
    #[serde(default)]
    is_tolerated: bool,
}

impl Known {
    /// The switches that a run probably needs for the failure.
    fn trigger(&self) -> &Switches {
        if self.prime_suspects.is_empty() { &self.suspects } else { &self.prime_suspects }
    }
}

/// A failure that is worth avoiding.
pub(super) struct Seen {
    signature: Signature,
    prime_suspects: Switches,
    is_tolerated: bool,
}

impl Seen {
    /// Picks the prime suspects: the optional operations that the counterexample has `shown`, or else a power loss with
    /// its options under the harsh disk model, where one lost folder causes many failures.
    pub(super) fn new(signature: Signature, shown: Switches, had: &Switches) -> Seen {
        let mut of_disks = Switches::from([
            Kind::Class.named(FaultClass::PowerLoss.display_text()),
            Kind::Setting.named(HARSH_DISKS),
        ]);
        of_disks.extend(had.get(&Kind::Setting.named("--first-start=unsynced")).cloned());
        let needs_disks = shown.is_empty() && of_disks.is_subset(had);
        let prime_suspects = if needs_disks { of_disks } else { shown };
        Seen { signature, prime_suspects, is_tolerated: false }
    }

    /// Takes this fault as the prime suspect, unless the failure has one already.
    pub(super) fn or_trigger(mut self, fault: Option<Switch>) -> Seen {
        if self.prime_suspects.is_empty() {
            self.prime_suspects.extend(fault);
        }
        self
    }

    /// A documented failure that leaves its run valid. `faults` are the faults that its entry requires.
    pub(super) fn from_documented_failure(
        signature: Signature,
        faults: &BTreeSet<FaultClass>,
    ) -> Seen {
        let prime_suspects = faults.iter().copied().filter_map(Switch::of_class).collect();
        Seen { signature, prime_suspects, is_tolerated: true }
    }

    fn key(&self) -> String {
        let prefix = if self.is_tolerated { "accepted " } else { "" };
        format!("{prefix}{}", self.signature.in_any_workload())
    }
}

/// The known failures that later runs should avoid, by the text of each failure.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Steering(BTreeMap<String, Known>);

impl Steering {
    /// Counts a run with these switches, and with these failures.
    pub(super) fn add_run(&mut self, switches: &Switches, failures: &[Seen]) {
        let mut seen = BTreeMap::from_iter(failures.iter().map(|failure| {
            (
                failure.key(),
                Known {
                    suspects: switches.clone(),
                    prime_suspects: failure.prime_suspects.clone(),
                    further_triggers: Vec::new(),
                    failed: 1,
                    passed: 0,
                    is_tolerated: failure.is_tolerated,
                },
            )
        }));
        for (failure, known) in &mut self.0 {
            known.passed +=
                u32::from(!seen.contains_key(failure) && known.trigger().is_subset(switches));
        }
        seen.retain(|failure, _| self.0.len() < FAILURES_MAX || self.0.contains_key(failure));
        self.join(Steering(seen));
    }

    pub(super) fn join(&mut self, other: Steering) {
        join_maps(&mut self.0, other.0, |own, other| {
            own.suspects.retain(|switch| other.suspects.contains(switch));
            let had = |trigger: &Switches| trigger.is_subset(&other.suspects);
            if !had(&own.prime_suspects) && !own.further_triggers.iter().any(had) {
                let has_room = own.further_triggers.len() < FURTHER_TRIGGERS_MAX;
                if has_room && !other.prime_suspects.is_empty() {
                    own.further_triggers.push(other.prime_suspects);
                } else {
                    own.prime_suspects.clear();
                    own.further_triggers.clear();
                }
            }
            own.failed += other.failed;
            own.passed += other.passed;
        });
    }

    /// The sets of suspected switches that the next run should not have in full. A failure that is rare even with all
    /// its suspects costs little, and is seldom avoided.
    pub(super) fn switch_sets_to_avoid(&self, rng: &mut ChaCha8Rng) -> Vec<&Switches> {
        let is_avoided = |known: &&Known| {
            let recurrence =
                f64::from(known.failed + 1) / f64::from(known.failed + known.passed + 2);
            let share = if known.is_tolerated { TOLERATED_SHARE } else { 1.0 };
            rng.random_bool(recurrence.sqrt().min(AVOIDING_SHARE_MAX) * share)
        };
        let avoided = self.0.values().filter(is_avoided);
        avoided.flat_map(|it| [it.trigger()].into_iter().chain(&it.further_triggers)).collect()
    }

    pub(super) fn is_suspected(&self, switch: &Switch) -> bool {
        self.0.values().any(|known| !known.is_tolerated && known.suspects.contains(switch))
    }
}

#[cfg(test)]
impl Seen {
    pub(super) fn example(prime_suspects: &str) -> Seen {
        Seen {
            signature: Signature::of_check("replicas"),
            prime_suspects: super::switches::example(prime_suspects),
            is_tolerated: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::search::switches::example;

    #[test]
    fn the_common_switches_of_a_failure_are_avoided_until_it_turns_out_to_be_rare() {
        let avoiding = |steering: &Steering| {
            let mut rng = ChaCha8Rng::seed_from_u64(1);
            (0..100)
                .filter(|_| steering.switch_sets_to_avoid(&mut rng) == [&example("operation:cas")])
                .count()
        };
        let mut steering = Steering::default();
        for run in ["operation:cas fault:kill", "operation:cas fault:pause"] {
            steering.add_run(&example(run), &[Seen::example("")]);
        }
        (0..100).for_each(|_| steering.add_run(&example("fault:kill"), &[]));
        assert!(avoiding(&steering) > 75);
        (0..100).for_each(|_| steering.add_run(&example("operation:cas"), &[]));
        assert!(avoiding(&steering) < 30);
    }

    #[test]
    fn some_runs_lack_the_trigger_of_a_tolerated_failure() {
        let restart = Kind::Class.named(FaultClass::Restart.display_text());
        let run = Switches::from([restart.clone(), Kind::Fault.named("pause")]);
        let mut steering = Steering::default();
        for _ in 0..10 {
            let faults = [FaultClass::Restart].into();
            steering.add_run(
                &run,
                &[Seen::from_documented_failure(Signature::of_check("replicas"), &faults)],
            );
        }
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let trigger = Switches::from([restart]);
        let avoiding =
            (0..100).filter(|_| steering.switch_sets_to_avoid(&mut rng) == [&trigger]).count();
        assert!((15..45).contains(&avoiding), "{avoiding}");
    }

    #[test]
    fn a_prime_suspect_is_avoided_until_the_failure_comes_without_it() {
        let mut steering = Steering::default();
        steering.add_run(&example("operation:cas fault:kill"), &[Seen::example("operation:cas")]);
        assert_eq!(*steering.0["replicas"].trigger(), example("operation:cas"));
        steering.add_run(&example("fault:kill"), &[Seen::example("")]);
        assert_eq!(*steering.0["replicas"].trigger(), example("fault:kill"));
    }
}
