//! The rule for regressions, which nights and `compare` share: a metric is worse by more than its
//! margin, and neither chance, the seed nor the machine explains that. Pure.
//!
//! `docs/reference/performance.md` has the measurements behind the margins.

use runner::host::PROCESSOR;

use super::case_metrics::CaseMetrics;
use super::series::{Kind, MILLION, Series, median};

/// A metric must be worse by at least this factor to count as a regression.
const FACTOR_MIN: f64 = 1.2;
/// Availability must drop by at least this fraction of all operations to count as a regression.
pub(super) const SHARE_MIN: f64 = 0.02;
/// The tolerance for recovery times: the interval between status requests, which limits their precision. A real
/// failover gets the same tolerance, to allow for a busy machine.
const OUTAGE_ALLOWANCE: u64 = 250_000_000;
/// The fraction by which the seed alone can shift the median of one run. No rank test sees this, because all samples of
/// a run have the same disks, and a restarted node of the store repeats its election timeouts.
const SEED_EFFECT: f64 = 0.7;
/// The slowest typical fsync and the longest disk stall that a simulation can choose, in nanoseconds.
const SIMULATED_SYNC: u64 = 2_000_000;
const SIMULATED_STALL: u64 = 50_000_000;
/// The factor by which other work on the machine can raise a node's resource usage.
const MACHINE_EFFECT: f64 = 2.0;
/// Like `MACHINE_EFFECT`, for the CPU time of a simulated node, much of which is context switches to the tracer.
const TRACED_EFFECT: f64 = 3.0;
/// The tolerance for memory and data size, in bytes, because heaps and files grow in steps.
const GROWTH_STEP: u64 = 4 << 20;
/// The tolerance for open files and threads. A seed or a busy machine can add this many extra clients, each with a
/// connection and perhaps a thread.
const CONNECTIONS: u64 = 64;
/// The assumed maximum number of fsyncs that one operation waits for. Used when the runs have different seeds.
const SYNCS_PER_OPERATION_MAX: u64 = 8;
/// The accepted probability that the rank tests of a whole suite run report a false regression.
const FALSE_ALARMS: f64 = 0.01;

/// The caveat that the machine may have caused a change. Only interleaved A/B runs rule that out.
pub(super) const MACHINE: &str = "the speed of a run in real time depends on the machine";

/// The caveat for a slowdown that is unproven but too large to ignore; see [`Series::is_clearly_worse_than`].
pub(super) const CLEAR_SLOWDOWN: &str =
    "the machine or the seed may have caused this clear slowdown";

/// The circumstances under which two series are compared.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Conditions {
    pub is_simulated: bool,
    /// Whether both sides had the same faults at the same times.
    pub(crate) has_same_plans: bool,
    /// The number of runs on the smaller side. None if both sides had the same seeds.
    pub(crate) runs_with_other_seeds: Option<usize>,
    pub(crate) has_other_processor: bool,
    /// Whether the configuration or the load is chosen at random from the seed.
    pub(crate) is_drawn: bool,
    /// Whether the clients send as fast as they can.
    pub(crate) is_full_load: bool,
    /// Whether the runs of the two sides were interleaved on one machine.
    pub(crate) is_in_turns: bool,
    /// The number of metrics that are compared together.
    pub metrics: usize,
}

impl Conditions {
    pub(crate) fn between(baseline: &CaseMetrics, now: &CaseMetrics, metrics: usize) -> Conditions {
        let inputs = [&baseline.inputs, &now.inputs];
        Conditions {
            is_simulated: inputs.iter().all(|it| it.is_simulated()),
            has_same_plans: baseline.plans == now.plans,
            runs_with_other_seeds: now.runs_with_other_seeds(&baseline.seeds),
            has_other_processor: baseline.inputs.text(PROCESSOR) != now.inputs.text(PROCESSOR),
            is_drawn: inputs.iter().any(|it| it.are_drawn()),
            is_full_load: inputs.iter().any(|it| it.is_full_load()),
            is_in_turns: false,
            metrics,
        }
    }

    pub(crate) fn depends_on_machine(self, kind: Kind) -> bool {
        !self.is_simulated || matches!(kind, Kind::Cpu | Kind::Memory)
    }

    /// A possible cause of a change in this kind of metric, other than the system, that no margin allows for.
    pub(crate) fn other_cause(self, kind: Kind) -> Option<&'static str> {
        let has_other_disks = self.runs_with_other_seeds == Some(1);
        let follows_pace =
            self.is_full_load && matches!(kind, Kind::Pace | Kind::IoCount | Kind::IoBytes);
        Some(match kind {
            Kind::Memory | Kind::Data if self.is_full_load => {
                "at full load, a faster system stores more data, so growth need not be a \
                 regression"
            }
            _ if self.is_in_turns => return None,
            _ if self.is_drawn => {
                "the cluster's configuration or the load was chosen at random, so the runs may \
                 differ by chance"
            }
            Kind::Cpu if self.has_other_processor => "the runs used different processor models",
            Kind::Failover
            | Kind::Cpu
            | Kind::Memory
            | Kind::Files
            | Kind::Threads
            | Kind::Data => return None,
            _ if !self.is_simulated => MACHINE,
            // The seed draws the time of a sync, and an operation may wait for any number of syncs.
            _ if has_other_disks && (kind == Kind::Latency || follows_pace) => {
                "each side of the comparison is a single run, and its seed changes the latency \
                 of the simulated disks"
            }
            _ => return None,
        })
    }

    /// The greatest value that does not count as a regression from the baseline value `usual`.
    pub(super) fn max_tolerated_value(self, kind: Kind, usual: u64) -> u64 {
        // The effects of several seeds average out.
        let seed_weight =
            self.runs_with_other_seeds.map_or(0.0, |runs| 1.0 / (runs.max(1) as f64).sqrt());
        let by_seed = |amount: u64| (amount as f64 * seed_weight) as u64;
        let is_noisy = !self.is_in_turns && self.depends_on_machine(kind);
        let factor = match kind {
            Kind::Cpu if is_noisy && self.is_simulated => TRACED_EFFECT,
            Kind::Cpu | Kind::Memory | Kind::Files | Kind::Threads | Kind::Data if is_noisy => {
                MACHINE_EFFECT
            }
            _ => FACTOR_MIN.max(1.0 + SEED_EFFECT * seed_weight),
        };
        let allowance = match kind {
            Kind::Latency => by_seed(SIMULATED_SYNC),
            Kind::TailLatency if self.is_simulated => by_seed(SIMULATED_STALL),
            // Another build meets other stalls, even with the same seed.
            Kind::TailLatency | Kind::RunTail => SIMULATED_STALL + by_seed(SIMULATED_STALL),
            Kind::FaultLatency => by_seed(OUTAGE_ALLOWANCE),
            Kind::Failover if self.is_simulated => 0,
            Kind::Failover | Kind::Recovery => OUTAGE_ALLOWANCE,
            Kind::Unserved => (SHARE_MIN * MILLION as f64) as u64,
            Kind::Memory | Kind::Data => GROWTH_STEP,
            Kind::Files | Kind::Threads if is_noisy => CONNECTIONS,
            Kind::Files | Kind::Threads => by_seed(CONNECTIONS).max(CONNECTIONS / 4),
            // A rare job in the background must not multiply a cost that is nearly zero.
            Kind::IoCount => MILLION / 10,
            Kind::IoBytes => 16,
            Kind::Pace | Kind::Cpu => 0,
        };
        usual.saturating_add(allowance).max((usual as f64 * factor) as u64)
    }
}

impl Series {
    /// Whether the median is worse by enough to matter, and chance does not explain it. Samples that
    /// were cut short count against that conclusion on both sides.
    pub(crate) fn is_worse_than(&self, baseline: &Series, conditions: Conditions) -> bool {
        self.is_measured()
            && baseline.is_measured()
            && self.median()
                > conditions.max_tolerated_value(self.kind, median(&baseline.at_worst()))
            && (conditions.has_same_plans && self.stands_apart_from(baseline, conditions)
                || self.p_value(baseline) * conditions.metrics as f64 <= FALSE_ALARMS)
    }

    /// Whether a slowdown for which [`Conditions::other_cause`] names the machine or the seed is too large to ignore.
    /// With `--fail-on-regression` it gives exit code 2, until interleaved A/B runs decide it.
    pub(crate) fn is_clearly_worse_than(&self, baseline: &Series, conditions: Conditions) -> bool {
        let usual = median(&baseline.at_worst());
        let ignored = match self.kind {
            _ if conditions.is_drawn || conditions.other_cause(self.kind).is_none() => {
                return false;
            }
            Kind::Memory | Kind::Data => return false,

            Kind::Latency | Kind::Pace if conditions.is_simulated => {
                usual.saturating_add(SYNCS_PER_OPERATION_MAX * SIMULATED_SYNC / 2)
            }
            // Only a simulation draws its disks from the seed, so the seed does not move a real run's median.
            Kind::Latency | Kind::Pace => usual,
            // The other metrics vary much more by chance, and with the faults that a seed draws.
            _ if !self.is_worse_than(baseline, conditions) => return false,
            kind => conditions.max_tolerated_value(kind, usual),
        };
        // A short run has too few samples for the strict rank test, and such a factor is seldom chance.
        let is_no_chance = self.p_value(baseline) <= FALSE_ALARMS
            || self.at_best().first() > baseline.at_worst().last().max(baseline.by_chance.as_ref());
        self.is_measured()
            && baseline.is_measured()
            && is_no_chance
            && self.median() as f64 > MACHINE_EFFECT * ignored as f64
    }

    /// Whether all samples are clearly worse than all of the baseline. Used if there are too few for a rank test, as
    /// with three faults or one run.
    fn stands_apart_from(&self, baseline: &Series, conditions: Conditions) -> bool {
        let before = baseline.at_worst();
        let worst = before.last().copied().max(baseline.by_chance).unwrap_or_default();
        let is_far = match self.kind {
            Kind::Failover | Kind::Recovery => self.median() / 2 >= median(&before),
            Kind::RunTail => self.median() > conditions.max_tolerated_value(self.kind, worst),
            kind => kind.is_of_whole_run(),
        };
        is_far && self.at_best().first() > Some(&worst)
    }

    /// Whether these samples show that a regression from this baseline is over.
    pub(crate) fn is_back_at(&self, baseline: &Series, conditions: Conditions) -> bool {
        self.is_measured()
            && median(&self.at_worst())
                <= conditions.max_tolerated_value(self.kind, median(&baseline.at_worst()))
    }
}

#[cfg(test)]
mod tests {
    use report::fixtures::MS;

    use super::*;

    const SCRIPTED: Conditions = Conditions {
        is_simulated: true,
        has_same_plans: true,
        runs_with_other_seeds: None,
        metrics: 10,
        has_other_processor: false,
        is_drawn: false,
        is_full_load: false,
        is_in_turns: false,
    };

    fn failovers(ms: impl IntoIterator<Item = u64>) -> Series {
        Series::new(Kind::Failover, ms.into_iter().map(|ms| ms * MS).collect())
    }

    #[test]
    fn three_faults_are_enough_only_if_the_same_faults_take_twice_as_long() {
        let before = failovers([500, 600, 800]);
        let tripled = failovers([1_500, 1_900, 4_300]);
        assert!(tripled.is_worse_than(&before, SCRIPTED));
        assert!(!tripled.is_worse_than(&before, Conditions { has_same_plans: false, ..SCRIPTED }));
        assert!(!failovers([850, 900, 950]).is_worse_than(&before, SCRIPTED));
        assert!(!failovers([700, 1_900, 4_300]).is_worse_than(&before, SCRIPTED));
        assert!(!failovers([1_900, 4_300]).is_worse_than(&before, SCRIPTED));
    }

    #[test]
    fn a_change_must_be_large_enough_and_unlikely_among_all_metrics() {
        let before = failovers(500..508);
        assert!(failovers(650..658).is_worse_than(&before, SCRIPTED));
        assert!(!failovers(550..558).is_worse_than(&before, SCRIPTED));
        assert!(
            !failovers(650..658).is_worse_than(&before, Conditions { metrics: 500, ..SCRIPTED })
        );
        assert!(
            !failovers(650..658)
                .is_worse_than(&before, Conditions { is_simulated: false, ..SCRIPTED })
        );
    }

    #[test]
    fn few_runs_with_other_seeds_need_a_larger_change() {
        let with = |runs| Conditions { runs_with_other_seeds: Some(runs), ..SCRIPTED };
        let before = failovers(560..584);
        assert!(!failovers(830..854).is_worse_than(&before, with(1)));
        assert!(failovers(830..854).is_worse_than(&before, with(8)));
        let p90 = |ms| Series { kind: Kind::TailLatency, ..failovers([ms; 12]) };
        assert!(!p90(17).is_worse_than(&p90(3), with(1)));
        assert!(p90(17).is_worse_than(&p90(3), SCRIPTED));
    }

    #[test]
    fn a_lower_bound_can_prove_a_slowdown_but_never_speed() {
        let cut_at = |ms: u64| Series { lower_bounds: vec![ms * MS; 12], ..failovers([]) };
        let exact = failovers(500..512);
        assert!(cut_at(3_000).is_worse_than(&exact, SCRIPTED));
        assert!(!exact.is_worse_than(&cut_at(100), SCRIPTED));
        assert!(!cut_at(100).is_back_at(&exact, SCRIPTED));
        assert!(cut_at(100).median_text().starts_with("at least 100"));
    }

    #[test]
    fn one_run_proves_a_cost_but_the_machine_gets_a_wider_margin() {
        let is_worse = |kind, factor: f64, conditions| {
            let run = |value: f64| Series::new(kind, vec![value as u64]);
            run(1e9 * factor).is_worse_than(&run(1e9), conditions)
        };
        assert!(is_worse(Kind::IoCount, 1.3, SCRIPTED));
        assert!(!is_worse(Kind::Cpu, 2.2, SCRIPTED) && is_worse(Kind::Cpu, 3.1, SCRIPTED));
        assert!(!is_worse(Kind::Memory, 3.0, Conditions { has_same_plans: false, ..SCRIPTED }));
    }

    #[test]
    fn twice_the_latency_of_a_real_run_is_too_much_to_ignore() {
        let real = Conditions { is_simulated: false, runs_with_other_seeds: Some(1), ..SCRIPTED };
        let is_clear = |kind, factor: u64, conditions| {
            let series =
                |factor| Series::new(kind, Vec::from_iter((300..308).map(|it| it * factor)));
            series(factor * 100).is_clearly_worse_than(&series(1_000), conditions)
        };
        assert!(is_clear(Kind::Latency, 30, real) && !is_clear(Kind::Latency, 18, real));
        assert!(!is_clear(Kind::TailLatency, 300, real), "a busy machine adds milliseconds");
        assert!(is_clear(Kind::TailLatency, 10_000, real));
        assert!(!is_clear(Kind::Latency, 30, Conditions { is_drawn: true, ..real }));
        let other_disks = Conditions { is_simulated: true, ..real };
        assert!(
            !is_clear(Kind::Latency, 200, other_disks) && is_clear(Kind::Latency, 900, other_disks)
        );
    }

    #[test]
    fn a_stall_that_the_baseline_had_too_is_no_worse_tail() {
        let tail = |ms, next: u64| Series {
            by_chance: Some(next * MS),
            ..Series::new(Kind::RunTail, vec![ms * MS])
        };
        assert!(tail(810, 890).is_worse_than(&tail(3, 9), SCRIPTED));
        assert!(!tail(200, 300).is_worse_than(&tail(3, 280), SCRIPTED));
    }
}
