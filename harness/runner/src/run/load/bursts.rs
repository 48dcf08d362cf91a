//! `--bursts`: the load follows the faults. Operations cost most of the time of a simulated run, and
//! matter most while a fault begins and heals. Pure.
//!
//! ```text
//! faults     ██████████            ████████████████████████████
//! rate     ▔▔▔▔▔▔▔▔▔▔▔▔▔▁▁▁▁▁▁▁▁▁▔▔▔▔▔▔▔▔▔▔▔▔▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▔▔▔▔▔▁▁▁▁
//! volleys    ↑         ↑           ↑                           ↑
//! ```

use std::ops::Range;
use std::time::Duration;

use nemesis::plan::PlannedFault;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use report::metrics::Backlog;

/// The fraction of the rate that remains in a lull, the time away from faults.
const LULL: f64 = 0.15;
/// The full rate holds from this long before a fault begins or heals, until `AFTER` after it has healed.
const BEFORE: Duration = Duration::from_millis(400);
const AFTER: Duration = Duration::from_millis(800);
/// The full rate holds for this long after the start of a long fault, or of the wait for an event.
const BUSY_MAX: Duration = Duration::from_secs(4);
const WAITING: Duration = Duration::from_millis(500);
/// Share of the runs with volleys, in which many clients start an operation at the same moment.
const VOLLEYS_SHARE: f64 = 0.5;
/// Maximum time by which a volley precedes a fault, so that its operations are in flight.
const LEAD_MAX: Duration = Duration::from_millis(6);
/// Maximum time by which a volley follows a heal, or the start of the wait for an event.
const LAG_MAX: Duration = Duration::from_millis(60);
/// Minimum time between two volleys.
const VOLLEY_GAP: Duration = Duration::from_millis(700);
/// The share of the clients in a volley. The others are still free if the fault holds these up.
const CLIENTS_SHARE: f64 = 0.6;

/// The changes of the rate over time, with `--bursts`. The default is a constant rate.
#[derive(Debug, Clone, Default)]
pub(super) struct Bursts {
    /// The periods with a low rate, and (below) the times of the volleys, both in order.
    lulls: Vec<Range<Duration>>,
    volleys: Vec<Duration>,
    /// The start of the first episode that may still be postponed, and the lulls from there on.
    held_from: Option<Duration>,
    held_lulls: Vec<Range<Duration>>,
    follows_faults: bool,
}

impl Bursts {
    pub(super) fn around(plan: &[PlannedFault], seed: u64) -> Bursts {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let has_volleys = rng.random_bool(VOLLEYS_SHARE);
        let mut up_to = |most: Duration| most.mul_f64(rng.random());
        let mut busy = Vec::new();
        let mut volleys = Vec::new();
        for fault @ PlannedFault { start, stop, .. } in plan {
            let waits = nemesis::faults::event_triggered_fault(fault).is_some();
            let end = if waits { (*start + WAITING).max(*stop) } else { *stop };
            busy.push(start.saturating_sub(BEFORE)..end.min(*start + BUSY_MAX) + AFTER);
            busy.push(stop.saturating_sub(BEFORE)..*stop + AFTER);
            let first =
                if waits { *start + up_to(LAG_MAX) } else { start.saturating_sub(up_to(LEAD_MAX)) };
            volleys.extend([first, *stop + up_to(LAG_MAX)].into_iter().filter(|_| has_volleys));
        }
        volleys.sort();
        volleys.dedup_by(|later, earlier| *later < *earlier + VOLLEY_GAP);
        Bursts { lulls: between(busy), volleys, follows_faults: true, ..Bursts::default() }
    }

    /// Postpones the pending lulls and volleys by `delay`, and leaves those from `held_from` on pending. A long wait is
    /// a lull.
    pub(super) fn postpone(&mut self, delay: Duration, held_from: Option<Duration>) {
        let moved_from = self.held_from.unwrap_or(Duration::MAX).saturating_sub(LEAD_MAX);
        self.volleys.iter_mut().filter(|time| **time >= moved_from).for_each(|time| *time += delay);
        if let Some(wait) = self.lulls.pop_if(|lull| lull.end == Duration::MAX) {
            self.lulls.extend(Some(wait.start..moved_from + delay).filter(|wait| !wait.is_empty()));
        }
        self.lulls
            .extend(self.held_lulls.drain(..).map(|lull| lull.start + delay..lull.end + delay));
        let kept =
            self.lulls.partition_point(|lull| held_from.is_none_or(|held| lull.start < held));
        self.held_lulls = self.lulls.split_off(kept);
        self.held_from = held_from;
        self.lulls.extend(
            held_from.filter(|_| self.follows_faults).map(|held| held + AFTER..Duration::MAX),
        );
    }

    /// The next start of a client that has started an operation at `last`, and would wait for `gap`
    /// under an even load.
    pub(super) fn next_start(
        &self,
        last: Duration,
        gap: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Duration {
        let mut due = last + gap;
        for lull in &self.lulls[self.lulls.partition_point(|lull| lull.end <= last)..] {
            let from = lull.start.max(last);
            let Some(rest) = due.checked_sub(from) else { break };
            let within = rest.div_f64(LULL).min(lull.end - from);
            due += within.mul_f64(1.0 - LULL);
        }
        self.or_volley(last, due, rng)
    }

    /// The time `due`, or a volley between `last` and that time.
    pub(super) fn or_volley(
        &self,
        last: Duration,
        due: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Duration {
        let volley = self.volleys.get(self.volleys.partition_point(|time| *time <= last));
        volley.copied().filter(|time| *time < due && rng.random_bool(CLIENTS_SHARE)).unwrap_or(due)
    }

    /// The operations of a client that were scheduled in the time `missed`, which begins with an operation. `gap` is
    /// the mean time between two of them under an even load.
    pub(super) fn backlogs(
        &self,
        client: usize,
        missed: Range<Duration>,
        gap: Duration,
    ) -> Vec<Backlog> {
        let edges = self.lulls.iter().flat_map(|lull| [lull.start, lull.end]);
        let mut backlogs = Vec::new();
        let mut from = missed.start;
        for to in edges.filter(|edge| missed.contains(edge)).chain([missed.end]) {
            let share = if self.lulls.iter().any(|lull| lull.contains(&from)) { LULL } else { 1.0 };
            let expected = to.saturating_sub(from).div_duration_f64(gap) * share;
            let count = (expected.round() as u64).max(backlogs.is_empty().into());
            if from < to && count > 0 {
                let due = from.as_nanos() as u64..to.as_nanos() as u64;
                backlogs.push(Backlog::new(client, due, count));
            }
            from = to;
        }
        backlogs
    }
}

/// The gaps between these spans, which may overlap.
fn between(mut spans: Vec<Range<Duration>>) -> Vec<Range<Duration>> {
    spans.sort_by_key(|span| span.start);
    let mut gaps = Vec::new();
    let mut covered = spans.first().map_or(Duration::ZERO, |first| first.start);
    for span in spans {
        gaps.extend((covered < span.start).then_some(covered..span.start));
        covered = covered.max(span.end);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSpec;
    use crate::run::prepare::resolved::ResolvedRun;

    /// The starts of 20 clients with one operation a second each, in milliseconds.
    fn starts(seed: u64) -> Vec<u128> {
        let words = ["--faults=none", "--step=2s for 2s: pause one", "--step=15s for 2s: kill one"];
        let spec = RunSpec::from_words(words.map(str::to_owned)).unwrap();
        let bursts = Bursts::around(&ResolvedRun::resolve(spec).unwrap().plan, seed);
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut starts = Vec::new();
        for client in 0..20 {
            let mut start = Duration::from_millis(client * 50 + 20);
            while start.as_secs() < 20 {
                starts.push(start.as_millis());
                start = bursts.next_start(start, Duration::from_secs(1), &mut rng);
            }
        }
        starts
    }

    fn count(starts: &[u128], span: Range<u128>) -> usize {
        starts.iter().filter(|start| span.contains(start)).count()
    }

    #[test]
    fn faults_have_the_whole_rate_and_the_time_between_them_a_part() {
        for starts in (0..10).map(starts) {
            assert!((36..=60).contains(&count(&starts, 14_990..17_000)), "{starts:?}");
            assert!((20..=40).contains(&count(&starts, 4_800..14_500)), "{starts:?}");
        }
    }

    #[test]
    fn fewer_operations_are_dropped_in_a_lull() {
        let second = Duration::from_secs(1);
        let bursts =
            Bursts { lulls: Vec::from_iter(Some(2 * second..4 * second)), ..Bursts::default() };
        let backlogs = bursts.backlogs(0, second..5 * second, second / 100);
        assert_eq!(Vec::from_iter(backlogs.iter().map(|backlog| backlog.count)), [100, 30, 100]);
    }

    #[test]
    fn in_some_runs_most_clients_start_just_before_a_fault() {
        let together: Vec<usize> =
            (0..10).map(|seed| count(&starts(seed), 14_993..15_000)).collect();
        assert!(together.contains(&0) && together.iter().any(|count| *count > 10), "{together:?}");
    }
}
