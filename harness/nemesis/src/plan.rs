//! The schedule of faults: a pure function of the options and the seed.

mod paced;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub use self::paced::{lead_out, plan_paced_faults};
use super::fault::{ClusterShape, Fault, FaultKind};
use super::footprint::resolve_conflicts;

/// Options of a plan.
#[derive(Debug, Clone)]
pub struct PlanOptions {
    /// The requested kinds, without repetition.
    pub kinds: Vec<&'static FaultKind>,
    /// Time from the start of one fault to the start of the next.
    pub interval: Duration,
    /// Length of the run; every fault is healed before its end.
    pub time_limit: Duration,
    /// Number of nodes in the cluster.
    pub nodes: u16,
    /// Whether a majority of the nodes must stay connected and running.
    pub keep_quorum: bool,
    /// The order and the overlap of the faults.
    pub program: Program,
    /// Maximum number of faults that are active at the same time.
    pub at_once_max: u8,
    /// The seed, which makes the plan repeatable.
    pub seed: u64,
}

/// A planned fault. Times count from the start of the run.
#[derive(Debug, Clone)]
pub struct PlannedFault {
    /// Time at which the fault is installed.
    pub start: Duration,
    /// Time at which the fault is healed.
    pub stop: Duration,
    /// The kind of fault.
    pub kind: &'static FaultKind,
    /// The variant of the kind.
    pub fault: Arc<dyn Fault>,
    /// The seed for choosing the fault's targets. Each fault has its own, so that others can be left out of the plan.
    pub seed: u64,
}

/// Time before the first fault, for a quiet baseline, and after the last one.
pub const LEAD_IN: Duration = Duration::from_secs(3);
const LEAD_OUT: Duration = Duration::from_secs(2);
/// Time that a run needs besides one interval to hold a fault.
pub const MARGIN: Duration = Duration::from_secs(5);
/// Probability of another fault in the same window of a mix, if several kinds are requested.
const ANOTHER_FAULT_PROBABILITY: f64 = 0.25;
/// The fraction of the faults with enough time for a multi-step variant that get one.
const STAGED_SHARE: f64 = 0.5;
/// Time without faults before and after a multi-step variant.
const STAGED_MARGIN: Duration = Duration::from_secs(2);

/// Order and overlap of the faults of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Program {
    /// One fault at a time, cycling through the kinds.
    Single,
    /// One fault in each interval, sometimes several at once.
    Mix,
    /// Random mixes of kinds with random weights (swarm testing): each lasts some intervals, with
    /// faults at any time, and is followed by a quiet interval.
    Swarm,
}

/// Draws the faults of a run, sorted by start time. No fault starts while other faults would prevent it.
pub fn plan(options: &PlanOptions) -> Vec<PlannedFault> {
    if options.kinds.is_empty() {
        return Vec::new();
    }
    let mut drawing = Drawing::new(options);
    match options.program {
        Program::Single => drawing.windows(0.0),
        Program::Mix => drawing.windows(ANOTHER_FAULT_PROBABILITY),
        Program::Swarm => drawing.swarm(),
    }
    let mut faults = resolve_conflicts(drawing.faults, usize::from(options.nodes));
    stage(&mut faults, options, &mut drawing.rng);
    faults
}

/// Gives some of the faults that overlap with no other fault a multi-step variant of their kind. `faults` must be
/// sorted by start time.
fn stage(faults: &mut [PlannedFault], options: &PlanOptions, rng: &mut ChaCha8Rng) {
    for &kind in &options.kinds {
        let mut deck = ShuffledVariants::new(kind, options, |fault| fault.length_min().is_some());
        let lengths = deck.variants.iter().filter_map(|fault| fault.length_min());
        let Some(length_min) = lengths.max() else { continue };
        let mut quiet_from = Duration::ZERO;
        for index in 0..faults.len() {
            let PlannedFault { start, stop, .. } = faults[index];
            let is_alone = quiet_from <= start
                && faults.get(index + 1).is_none_or(|next| stop + STAGED_MARGIN <= next.start);
            quiet_from = quiet_from.max(stop + STAGED_MARGIN);
            let has_room = start + length_min <= stop && is_alone;
            if faults[index].kind == kind && has_room && rng.random_bool(STAGED_SHARE) {
                faults[index].fault = deck.draw(rng);
            }
        }
    }
}

/// The requested kinds that do not occur in the plan.
pub fn left_out(options: &PlanOptions, plan: &[PlannedFault]) -> Vec<&'static str> {
    let is_planned = |kind: &FaultKind| plan.iter().any(|fault| fault.kind == kind);
    let kinds = options.kinds.iter().filter(|kind| !is_planned(kind));
    kinds.map(|kind| kind.name).collect()
}

/// State while a plan is drawn.
struct Drawing<'a> {
    options: &'a PlanOptions,
    rng: ChaCha8Rng,
    kinds: ShuffledKinds,
    decks: Vec<ShuffledVariants>,
    faults: Vec<PlannedFault>,
}

impl<'a> Drawing<'a> {
    fn new(options: &'a PlanOptions) -> Drawing<'a> {
        let deck = |&kind: &&'static FaultKind| {
            ShuffledVariants::new(kind, options, |fault| fault.length_min().is_none())
        };
        let decks: Vec<ShuffledVariants> = options.kinds.iter().map(deck).collect();
        Drawing {
            options,
            rng: ChaCha8Rng::seed_from_u64(options.seed),
            kinds: ShuffledKinds { kinds: (0..decks.len()).collect(), left: Vec::new() },
            decks,
            faults: Vec::new(),
        }
    }

    /// Maximum number of simultaneous faults. Only one if a quorum must be left, since two faults together may break
    /// it.
    fn at_once_max(&self) -> usize {
        match (self.options.program, self.options.keep_quorum) {
            (Program::Single, _) | (_, true) => 1,
            (_, false) => usize::from(self.options.at_once_max).clamp(1, self.decks.len()),
        }
    }

    /// Draws faults in windows of one interval each. Kinds that have not occurred yet take
    /// precedence, if need be as one more fault in the window.
    fn windows(&mut self, another_probability: f64) {
        let PlanOptions { interval, time_limit, .. } = *self.options;
        // Half of the interval is fault and half recovery; jitter avoids resonance with periods of
        // the system.
        let on = interval.mul_f64(0.55);
        let mut start = LEAD_IN;
        let mut drawn = BTreeSet::new();
        while start + on + LEAD_OUT <= time_limit {
            let windows_left = (time_limit - start - on - LEAD_OUT).div_duration_f64(interval);
            let windows_left = 1 + windows_left as usize;
            let begin = start + interval.mul_f64(self.rng.random_range(0.0..0.1));
            let length = on.mul_f64(self.rng.random_range(0.75..1.0));
            // Each fault is drawn after its kind, as the seeds of stored runs expect.
            let mut here = Vec::new();
            while let Some(kind) =
                self.next_kind(&here, &mut drawn, windows_left, another_probability)
            {
                here.push(kind);
                self.push(kind, begin, begin + length);
            }
            start += interval;
        }
    }

    /// A further kind for a window that has the kinds `here`; none if it gets no more.
    fn next_kind(
        &mut self,
        here: &[usize],
        drawn: &mut BTreeSet<usize>,
        windows_left: usize,
        another_probability: f64,
    ) -> Option<usize> {
        let kinds_left = self.decks.len() - drawn.len();
        let is_needed = here.is_empty() || kinds_left + here.len() > windows_left * here.len();
        if here.len() >= self.at_once_max()
            || !is_needed && !self.rng.random_bool(another_probability)
        {
            return None;
        }
        let kind = self.kinds.draw_other_than(here, &mut self.rng);
        drawn.insert(kind);
        Some(kind)
    }

    /// Draws epochs with many faults, each with its own mix and weights, and a quiet interval after
    /// each.
    fn swarm(&mut self) {
        let PlanOptions { interval, time_limit, .. } = *self.options;
        let end = time_limit.saturating_sub(LEAD_OUT);
        let mut start = LEAD_IN;
        let mut drawn = BTreeSet::new();
        while start + interval / 2 < end {
            let length = interval.mul_f64(self.rng.random_range(3.0..6.0));
            let stop = (start + length).min(end);
            // Mixes are large enough for every kind to occur in one of them.
            let epochs_left = (end - start).div_duration_f64(interval.mul_f64(5.5)).ceil() as usize;
            let kinds_left = self.decks.len() - drawn.len();
            let least = kinds_left.div_ceil(epochs_left.max(1)).max(1);
            let most = (self.at_once_max() + 2).min(self.decks.len()).max(least);
            let size = self.rng.random_range(least..=most);
            let mut mix: Vec<(usize, u32)> = Vec::new();
            for _ in 0..size {
                let chosen: Vec<usize> = mix.iter().map(|(kind, _)| *kind).collect();
                let kind = self.kinds.draw_other_than(&chosen, &mut self.rng);
                mix.push((kind, self.rng.random_range(1..=4)));
                drawn.insert(kind);
            }
            self.epoch(&mix, start, stop);
            start = stop + interval;
        }
    }

    /// Draws faults of a mix at random times from `start` to `stop`; each kind occurs before any is
    /// repeated.
    fn epoch(&mut self, mix: &[(usize, u32)], start: Duration, stop: Duration) {
        let interval = self.options.interval;
        // The time at which each slot, and each kind of the mix, is free again.
        let mut places = vec![start; self.at_once_max()];
        let mut kinds: Vec<Duration> = vec![start; mix.len()];
        let mut first: Vec<usize> = (0..mix.len()).rev().collect();
        loop {
            let (place, &free) = places
                .iter()
                .enumerate()
                .min_by_key(|(_, free)| **free)
                .expect("there is at least one slot");
            let begin = free + interval.mul_f64(self.rng.random_range(0.05..0.4));
            let length = interval.mul_f64(self.rng.random_range(0.25..0.9));
            if begin + interval / 4 > stop {
                return;
            }
            let at = first.pop().unwrap_or_else(|| {
                let weights = mix.iter().map(|(_, weight)| *weight).sum();
                let mut left = self.rng.random_range(0..weights);
                let is_it = |(_, weight): &(usize, u32)| {
                    let found = left < *weight;
                    left = left.saturating_sub(*weight);
                    found
                };
                mix.iter().position(is_it).unwrap_or(0)
            });
            // A kind is never in force twice, so that faults of the same kind do not collide.
            let begin = begin.max(kinds[at]);
            let end = (begin + length).min(stop);
            if begin < end {
                self.push(mix[at].0, begin, end);
            }
            places[place] = begin.max(end) + interval.mul_f64(0.05);
            kinds[at] = places[place];
        }
    }

    fn push(&mut self, kind: usize, start: Duration, stop: Duration) {
        let deck = &mut self.decks[kind];
        let fault = deck.draw(&mut self.rng);
        self.faults.push(PlannedFault {
            start,
            stop,
            kind: deck.kind,
            fault,
            seed: self.rng.random(),
        });
    }
}

/// Kinds in random order, each before any is repeated.
struct ShuffledKinds {
    kinds: Vec<usize>,
    left: Vec<usize>,
}

impl ShuffledKinds {
    /// Draws the next kind that is not in `these`; there must be one.
    fn draw_other_than(&mut self, these: &[usize], rng: &mut ChaCha8Rng) -> usize {
        let free = |kinds: &[usize]| kinds.iter().rposition(|kind| !these.contains(kind));
        let next = free(&self.left).unwrap_or_else(|| {
            // Skipped kinds keep their turn.
            let mut again: Vec<usize> = self.kinds.clone();
            again.retain(|kind| !self.left.contains(kind));
            again.shuffle(rng);
            again.append(&mut self.left);
            self.left = again;
            free(&self.left).unwrap_or(0)
        });
        self.left.remove(next)
    }
}

/// The variants of one kind in random order, each before any is repeated.
struct ShuffledVariants {
    kind: &'static FaultKind,
    variants: Vec<Arc<dyn Fault>>,
    left: Vec<Arc<dyn Fault>>,
}

impl ShuffledVariants {
    fn new(
        kind: &'static FaultKind,
        options: &PlanOptions,
        is_wanted: fn(&dyn Fault) -> bool,
    ) -> ShuffledVariants {
        let cluster = ClusterShape { nodes: options.nodes, keep_quorum: options.keep_quorum };
        let mut variants = (kind.variants)(cluster);
        variants.retain(|fault| is_wanted(fault.as_ref()));
        ShuffledVariants { kind, variants, left: Vec::new() }
    }

    fn draw(&mut self, rng: &mut ChaCha8Rng) -> Arc<dyn Fault> {
        if self.left.is_empty() {
            self.left = self.variants.clone();
            self.left.shuffle(rng);
        }
        self.left.pop().expect("every kind has at least one variant")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::FAULTS;
    use crate::faults::{KILL, PARTITION, PAUSE};

    fn options() -> PlanOptions {
        PlanOptions {
            kinds: vec![&PARTITION],
            interval: Duration::from_secs(9),
            time_limit: Duration::from_secs(60),
            nodes: 5,
            keep_quorum: false,
            program: Program::Mix,
            at_once_max: 2,
            seed: 7,
        }
    }

    #[test]
    fn staged_variants_are_planned_only_where_they_have_room() {
        let kinds = vec![&KILL, &crate::faults::MEMBERSHIP, &crate::faults::CORRUPT_FILE];
        let mut staged = BTreeSet::new();
        for seed in 0..100 {
            let program = [Program::Mix, Program::Swarm][seed as usize % 2];
            let faults = plan(&PlanOptions { kinds: kinds.clone(), program, seed, ..options() });
            for planned in &faults {
                let Some(length_min) = planned.fault.length_min() else { continue };
                let overlaps = |other: &&PlannedFault| {
                    other.start < planned.stop && planned.start < other.stop
                };
                assert_eq!(faults.iter().filter(overlaps).count(), 1);
                assert!(planned.start + length_min <= planned.stop);
                staged.insert(planned.fault.variant());
            }
        }
        assert_eq!(staged.len(), 7, "{staged:?}");
    }

    #[test]
    fn the_default_minute_holds_at_least_five_partitions() {
        for seed in 0..100 {
            let faults = plan(&PlanOptions { seed, ..options() });
            assert!(faults.len() >= 5, "seed {seed}: {} faults", faults.len());
        }
    }

    const PROGRAMS: [Program; 3] = [Program::Single, Program::Mix, Program::Swarm];

    #[test]
    fn the_same_seed_gives_the_same_plan() {
        let written = |options: &PlanOptions| format!("{:?}", plan(options));
        for program in PROGRAMS {
            let options = PlanOptions { program, kinds: FAULTS.to_vec(), ..options() };
            assert_eq!(written(&options), written(&options));
            assert_ne!(written(&options), written(&PlanOptions { seed: 8, ..options.clone() }));
        }
    }

    /// The largest number of faults of a plan that are in force at the same time.
    fn at_once(faults: &[PlannedFault]) -> usize {
        let in_force =
            |at: Duration| faults.iter().filter(move |it| it.start <= at && at < it.stop);
        faults.iter().map(|fault| in_force(fault.start).count()).max().unwrap_or(0)
    }

    #[test]
    fn every_fault_is_healed_before_the_end_and_kinds_do_not_overlap_themselves() {
        let kinds = vec![&PARTITION, &KILL, &PAUSE];
        let time_limit = Duration::from_secs(180);
        for (seed, program) in (0..50).flat_map(|seed| PROGRAMS.map(|program| (seed, program))) {
            let kinds = kinds.clone();
            let options = PlanOptions { kinds, time_limit, seed, program, ..options() };
            let faults = plan(&options);
            for fault in &faults {
                assert!(fault.start < fault.stop && fault.stop < time_limit);
                assert!(fault.start >= LEAD_IN);
            }
            for kind in &options.kinds {
                let of_kind: Vec<_> = faults.iter().filter(|f| f.kind == *kind).collect();
                assert!(of_kind.windows(2).all(|pair| pair[0].stop <= pair[1].start));
                assert!(!of_kind.is_empty(), "{program:?}, seed {seed}: no {kind:?}");
            }
            let most = if program == Program::Single { 1 } else { 2 };
            assert!(at_once(&faults) <= most, "{program:?}, seed {seed}");
            let keep_quorum = plan(&PlanOptions { keep_quorum: true, ..options });
            assert_eq!(at_once(&keep_quorum), 1, "{program:?}, seed {seed}");
        }
    }

    #[test]
    fn a_short_run_of_all_kinds_leaves_out_only_those_without_room() {
        for seed in 0..50 {
            let kinds = FAULTS.to_vec();
            let at_once_max = 4;
            let options = PlanOptions { kinds, at_once_max, seed, ..options() };
            let faults = plan(&options);
            let windows = 6;
            let missing = left_out(&options, &faults).len();
            assert_eq!(missing, FAULTS.len().saturating_sub(windows * 4), "seed {seed}");
            let alone = PlanOptions { program: Program::Single, ..options };
            let faults = plan(&alone);
            assert_eq!(left_out(&alone, &faults).len(), FAULTS.len() - faults.len());
        }
    }

    #[test]
    fn a_swarm_changes_its_mix_and_has_quiet_times() {
        let time_limit = Duration::from_secs(600);
        let swarm = PlanOptions { program: Program::Swarm, at_once_max: 3, ..options() };
        for seed in 0..20 {
            let kinds = FAULTS.to_vec();
            let faults = plan(&PlanOptions { kinds, time_limit, seed, ..swarm.clone() });
            let is_quiet = |at: &u64| {
                let at = Duration::from_secs(*at);
                !faults.iter().any(|fault| fault.start <= at && at < fault.stop)
            };
            let quiet: Vec<u64> = (0..600).filter(is_quiet).collect();
            let longest = quiet.chunk_by(|one, next| one + 1 == *next).map(<[u64]>::len).max();
            assert!(longest >= Some(7), "seed {seed}: {longest:?}");
            let kinds_from = |from: u64| {
                let from = Duration::from_secs(from);
                let to = from + Duration::from_secs(60);
                let here =
                    faults.iter().filter(move |fault| from <= fault.start && fault.start < to);
                here.map(|fault| fault.kind.name).collect::<BTreeSet<_>>()
            };
            assert_ne!(kinds_from(0), kinds_from(300), "seed {seed}");
        }
    }

    #[test]
    fn a_ring_of_three_is_never_drawn_where_a_quorum_must_stay() {
        for seed in 0..100 {
            let faults = plan(&PlanOptions { nodes: 3, keep_quorum: true, seed, ..options() });
            let is_ring =
                |fault: &PlannedFault| fault.fault.variant().starts_with("majorities-ring");
            assert!(!faults.iter().any(is_ring), "seed {seed}");
        }
    }
}
