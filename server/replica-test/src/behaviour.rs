//! The behaviour of a run: the pairs of facts that held for a replica at each of its signals.
//!
//! Recent events are facts too, so the behaviour includes the orders of messages, syncs, restarts
//! and elections at each replica.

use super::signal::{FACTS, Facts, SIGNALS, Signal};

/// A coverage feature: a signal with two facts that held at it, or with one if both are the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Feature(u32);

/// The coverage features that a run has reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Behaviour {
    /// For each signal and fact, the facts that were seen with both.
    seen: Vec<Facts>,
    /// Each feature once, with the time at which it was first seen (microseconds).
    pub(super) features: Vec<(Feature, u64)>,
}

impl Feature {
    /// Number of different features, including impossible ones.
    pub(super) const COUNT: usize = SIGNALS * FACTS * FACTS;

    pub(super) fn index(self) -> usize {
        self.0 as usize
    }

    pub(super) fn signal(self) -> Signal {
        Signal::from_number(self.index() / (FACTS * FACTS))
    }

    pub(super) fn facts(self) -> Facts {
        Facts(1 << (self.index() / FACTS % FACTS) | 1 << (self.index() % FACTS))
    }
}

impl Default for Behaviour {
    fn default() -> Behaviour {
        Behaviour { seen: vec![Facts::default(); SIGNALS * FACTS], features: Vec::new() }
    }
}

impl Behaviour {
    pub(super) fn add(&mut self, signal: Signal, facts: Facts, now: u64) {
        for fact in facts.indices() {
            let cell = signal.index() * FACTS + fact;
            let new = facts.without(self.seen[cell]);
            if new != Facts::default() {
                self.seen[cell] = self.seen[cell].with(new);
                let lower = new.indices().take_while(|other| *other <= fact);
                self.features.extend(lower.map(|it| (Feature((cell * FACTS + it) as u32), now)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::signal::Condition::{Joint, Leader};
    use super::super::signal::ReplicaEvent::{Crash, Truncation};
    use super::*;

    #[test]
    fn facts_form_a_feature_only_if_they_held_together() {
        let (crash, mut behaviour) = (Signal::Event(Crash), Behaviour::default());
        behaviour.add(crash, Facts::new(&[Leader], &[Truncation]), 1);
        behaviour.add(crash, Facts::new(&[Joint], &[]), 2);
        behaviour.add(crash, Facts::new(&[Leader], &[]), 3);
        assert!(behaviour.features.iter().all(|(it, _)| it.signal() == crash));
        let expected = [
            (Facts::new(&[Leader], &[]), 1),
            (Facts::new(&[Leader], &[Truncation]), 1),
            (Facts::new(&[], &[Truncation]), 1),
            (Facts::new(&[Joint], &[]), 2),
        ];
        assert!(behaviour.features.iter().map(|&(it, time)| (it.facts(), time)).eq(expected));
    }
}
