//! The plan of a run without `--interval`: short faults in quick succession, most of them of the leader.
//! A long run also has one long outage, and one election with two candidates.
//!
//! Its times are the least times. The run lengthens each fault until the system has reacted, and each pause
//! until it has recovered, so the last faults of the plan never get a turn.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::{
    ANOTHER_FAULT_PROBABILITY, Drawing, LEAD_IN, LEAD_OUT, PlanOptions, PlannedFault, Program,
    ShuffledVariants,
};
use crate::fault::{ClusterShape, Fault, FaultKind};
use crate::faults::{PARTITION, with_leader_in_minority};
use crate::footprint::resolve_conflicts;
use crate::sequence::EPISODE_GAP;

/// Seconds for which a fault of the leader outlasts the failover. After a short time its clients still
/// wait for it, and a longer time lets the new leader get ahead.
const LEADER_SECONDS: Range<f64> = 0.05..0.8;
/// Seconds for other faults, and for faults that overlap.
const OTHER_SECONDS: Range<f64> = 1.0..2.5;
/// Whether each of four rounds aims at the leader.
const AIMS: [bool; 4] = [false, true, true, true];
/// The fraction of leader faults that another leader fault follows after a short pause, as one follows every other
/// fault. The election then meets nodes that are behind.
const TWICE_SHARE: f64 = 0.6;
const TWICE_PAUSE: Duration = Duration::from_millis(50);
const LEADER_CUT_OFF: &str = "leader, both";
/// The time that is reserved for a round, when kinds are packed into rounds so that each kind occurs.
const ROUND: Duration = Duration::from_secs(5);

/// Minimum length of a run that has time for a long outage and a contested election beside its short faults.
const LONG_RUN: Duration = Duration::from_secs(30);
/// The one long outage of a run lasts for this share of the run, up to the maximum. The node then falls far
/// behind, and the operations that wait for it time out.
const OUTAGE_SHARE: f64 = 0.125;
const OUTAGE_MAX: Duration = Duration::from_secs(20);
/// The rounds, counted from 0, with the long outage and the contested election. They come early, because a run ends
/// before the last rounds of its plan.
const OUTAGE_ROUND: usize = 2;
const CONTEST_ROUND: usize = 5;
/// In a contested election, all nodes are first cut off from each other for longer than usual election
/// timeouts. A bridge then keeps two sides apart, and the node in the middle hears the candidates of both.
const LEADERLESS: Duration = Duration::from_millis(2_200);
/// The planned length of the bridge. It stays for longer, because a run counts a fault's length from the failover.
const CONTEST: Duration = Duration::from_millis(400);
/// The time between the starts of a contested election's two partitions, in which the first one is probed.
const CONTEST_HEAD_START: Duration = Duration::from_millis(200);

/// The time without faults at the end of a run of this length.
pub fn lead_out(time_limit: Duration) -> Duration {
    LEAD_OUT.min(time_limit / 5)
}

/// Draws the faults of a run with adaptive timing, sorted by start time. The interval of the options is not used.
pub fn plan_paced_faults(options: &PlanOptions) -> Vec<PlannedFault> {
    if options.kinds.is_empty() {
        return Vec::new();
    }
    let mut drawing = Drawing::new(options);
    let mut aimed = Vec::from_iter(options.kinds.iter().map(|kind| deck(kind, options, true)));
    drawing.decks = options.kinds.iter().map(|kind| deck(kind, options, false)).collect();
    let end = options.time_limit - lead_out(options.time_limit);
    let mut start = LEAD_IN.min(options.time_limit / 4);
    let rounds = (end - start).div_duration_f64(ROUND) as usize;
    let mut drawn = BTreeSet::new();
    // The first round measures a failover.
    let mut aims = vec![true];
    let mut was_aimed = false;
    let is_long_run = options.time_limit >= LONG_RUN;
    for round in 0.. {
        if round == CONTEST_ROUND && is_long_run {
            start = drawing.contested_election(start + EPISODE_GAP, end).unwrap_or(start);
        }
        let is_outage = round == OUTAGE_ROUND && is_long_run;
        if aims.is_empty() {
            aims = AIMS.to_vec();
            aims.shuffle(&mut drawing.rng);
        }
        let kinds = drawing.kinds_of_round(&mut drawn, rounds.saturating_sub(round).max(1));
        let is_aimed =
            (aims.pop() == Some(true) || is_outage) && !aimed[kinds[0]].variants.is_empty();
        let mut faults = Vec::new();
        for (position, &kind) in kinds.iter().enumerate() {
            let decks = if is_aimed && position == 0 { &mut aimed } else { &mut drawing.decks };
            faults.push((decks[kind].kind, decks[kind].draw(&mut drawing.rng)));
        }
        if (round == 0 || is_outage) && is_aimed {
            // These rounds take the longest, so their fault must be one that any system notices.
            let two_way = aimed[kinds[0]].variants.iter().find(|it| it.variant() == LEADER_CUT_OFF);
            faults[0].1 = two_way.unwrap_or(&faults[0].1).clone();
        }
        let is_short = is_aimed && kinds.len() == 1 && !is_outage;
        let seconds = if is_short { LEADER_SECONDS } else { OTHER_SECONDS };
        let length = match is_outage {
            true => options.time_limit.mul_f64(OUTAGE_SHARE).min(OUTAGE_MAX),
            false => Duration::from_secs_f64(drawing.rng.random_range(seconds)),
        };
        if round > 0 {
            let may_follow = is_short && !options.keep_quorum;
            start += match may_follow && (!was_aimed || drawing.rng.random_bool(TWICE_SHARE)) {
                true => TWICE_PAUSE,
                false => EPISODE_GAP.mul_f64(drawing.rng.random_range(1.0..1.3)),
            };
        }
        let mut stop = start + length;
        if stop > end && round > 0 {
            break;
        }
        stop = stop.min(end);
        if let [(kind, fault)] = &mut faults[..]
            && !is_aimed
            && let Some(staged) = drawing.staged(kind, end - start)
        {
            stop = stop.max(start + staged.length_min().unwrap_or_default());
            *fault = staged;
        }
        let planned =
            |(kind, fault)| PlannedFault { start, stop, kind, fault, seed: drawing.rng.random() };
        let faults = faults.into_iter().map(planned).collect();
        drawing.faults.extend(resolve_conflicts(faults, usize::from(options.nodes)));
        start = stop;
        was_aimed = is_short;
    }
    drawing.faults
}

/// The variants of a kind that target the leader if `is_aimed`, or else its other variants. A kind with only leader
/// variants returns them in both cases.
fn deck(kind: &'static FaultKind, options: &PlanOptions, is_aimed: bool) -> ShuffledVariants {
    let mut deck = ShuffledVariants::new(kind, options, |fault| fault.length_min().is_none());
    if *kind == PARTITION {
        deck.variants.extend(with_leader_in_minority(shape(options)));
    }
    let fits = |fault: &Arc<dyn Fault>| fault.variant().contains("leader") == is_aimed;
    if is_aimed || deck.variants.iter().any(fits) {
        deck.variants.retain(fits);
    }
    deck
}

fn shape(options: &PlanOptions) -> ClusterShape {
    ClusterShape { nodes: options.nodes, keep_quorum: options.keep_quorum }
}

impl Drawing<'_> {
    /// Picks the kinds of fault for a round. Kinds that have not occurred yet come first, if need be as extra faults.
    fn kinds_of_round(&mut self, drawn: &mut BTreeSet<usize>, rounds_left: usize) -> Vec<usize> {
        let another = match self.options.program {
            Program::Single => 0.0,
            Program::Mix | Program::Swarm => ANOTHER_FAULT_PROBABILITY,
        };
        let mut kinds = Vec::new();
        while let Some(kind) = self.next_kind(&kinds, drawn, rounds_left, another) {
            kinds.push(kind);
        }
        kinds
    }

    /// Adds the two overlapping partitions of a contested election from `start` on, and returns their end.
    /// `None` if the run may not have such partitions, or they would last beyond `end`.
    fn contested_election(&mut self, start: Duration, end: Duration) -> Option<Duration> {
        let options = self.options;
        let may_overlap = options.at_once_max > 1 && options.program != Program::Single;
        let kind = *options.kinds.iter().find(|kind| may_overlap && ***kind == PARTITION)?;
        // With --keep-quorum, the kind has no variant `shattered`.
        let variants = (kind.variants)(shape(options));
        let variant = |name: &str| variants.iter().find(|it| it.variant() == name).cloned();
        let (bridge, shattered) = (variant("bridge, both")?, variant("shattered, both")?);
        let leaderless = start + CONTEST_HEAD_START..start + CONTEST_HEAD_START + LEADERLESS;
        let stop = Some(leaderless.end + CONTEST).filter(|stop| *stop <= end)?;
        for (fault, Range { start, end: stop }) in [(bridge, start..stop), (shattered, leaderless)]
        {
            self.faults.push(PlannedFault { start, stop, kind, fault, seed: self.rng.random() });
        }
        Some(stop)
    }

    /// Occasionally picks a multi-step variant of the kind, if it has one that fits into the time `room`.
    fn staged(&mut self, kind: &FaultKind, room: Duration) -> Option<Arc<dyn Fault>> {
        let mut variants = (kind.variants)(shape(self.options));
        variants.retain(|fault| fault.length_min().is_some_and(|length| length <= room));
        variants.shuffle(&mut self.rng);
        variants.pop().filter(|_| self.rng.random_bool(super::STAGED_SHARE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::FAULTS;
    use crate::faults::{KILL, PAUSE};
    use crate::plan::left_out;

    fn options(kinds: &[&'static FaultKind], seconds: u64, seed: u64) -> PlanOptions {
        PlanOptions {
            kinds: kinds.to_vec(),
            interval: Duration::ZERO,
            time_limit: Duration::from_secs(seconds),
            nodes: 5,
            keep_quorum: false,
            program: Program::Mix,
            at_once_max: 2,
            seed,
        }
    }

    #[test]
    fn most_faults_hit_the_leader_some_twice_in_a_row_and_some_one_way() {
        for seed in 0..20 {
            let plan = plan_paced_faults(&options(&[&PARTITION], 60, seed));
            let with = |word| plan.iter().filter(|it| it.fault.variant().contains(word)).count();
            assert!(2 * with("leader") > plan.len() && with("leader, incoming") > 0, "seed {seed}");
            let overlaps = plan.windows(2).filter(|pair| pair[0].stop >= pair[1].start);
            let overlaps = Vec::from_iter(overlaps.flatten().map(|it| it.fault.variant()));
            assert_eq!(overlaps, ["bridge, both", "shattered, both"]);
            let is_long = |it: &&PlannedFault| it.stop - it.start > Duration::from_secs(7);
            let long = Vec::from_iter(plan.iter().filter(is_long).map(|it| it.fault.variant()));
            assert_eq!(long, [LEADER_CUT_OFF]);
            assert_eq!(plan[0].fault.variant(), LEADER_CUT_OFF);
        }
        let plan = plan_paced_faults(&options(&[&PARTITION], 600, 1));
        assert!(plan.windows(2).any(|pair| pair[1].start - pair[0].stop == TWICE_PAUSE));
    }

    #[test]
    fn every_kind_fits_into_a_run_of_any_length() {
        for (&kind, seconds) in FAULTS.iter().zip([1, 4, 60].into_iter().cycle()) {
            let options = options(&[kind], seconds, 1);
            let plan = plan_paced_faults(&options);
            let is_within = |it: &PlannedFault| it.start < it.stop && it.stop < options.time_limit;
            assert!(!plan.is_empty() && plan.iter().all(is_within), "{kind:?}");
        }
        for seed in 0..50 {
            let options = options(&[&PARTITION, &KILL, &PAUSE], 15, seed);
            assert_eq!(left_out(&options, &plan_paced_faults(&options)), [""; 0], "seed {seed}");
        }
    }
}
