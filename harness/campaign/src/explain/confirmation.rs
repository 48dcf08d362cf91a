//! The statistics of `confirm`, which tests whether a defect is fixed: which run comes next, when
//! enough runs have passed, and the probability of having missed the defect. Pure.
//!
//! Runs of the finding's scenario alternate with runs of a search. The measured failure rate
//! applies only to the scenario, and only to runs in which every fault had an effect.

use report::exit_code::{Exit, Tally};
use runner::scenario::Rate;

use crate::executor::jobs::RETRIES_MAX;
use crate::explain::oracle::OracleAnswer;

/// `confirm` passes once the probability of having missed the defect is at most this.
const MISS_PROBABILITY_MAX: f64 = 0.01;
/// Without a measured failure rate, the defect is assumed to show in one of this many runs.
pub const ASSUMED_ONE_IN: u32 = 20;
/// `confirm` gives up its search after this many inconclusive runs in a row.
const SEARCH_INCONCLUSIVE_MAX: u32 = 12;
/// An estimate counts at most this many runs.
const ESTIMATED_RUNS_MAX: usize = 2_000;

/// Where a run of `confirm` comes from: the finding's own scenario, or a search for the defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunOrigin {
    Scenario,
    Search,
}

/// Counts the runs of one [`RunOrigin`].
#[derive(Debug, Clone, Default)]
pub struct OriginCounts {
    started: u32,
    pub passed: u32,
    inconclusive_in_a_row: u32,
}

/// The state of one `confirm` command: what its runs have shown so far.
#[derive(Debug, Clone, Default)]
pub struct Confirmation {
    /// How often the scenario failed on the binaries that had the defect, if that was measured.
    pub rate: Option<Rate>,
    /// The number of passing runs that the user asked for. Replaces the rule based on
    /// [`MISS_PROBABILITY_MAX`].
    pub asked: Option<u32>,
    /// Whether the recorded seed alone decides. That holds for a limit on a simulated run without
    /// faults: its costs hardly change between builds, but with another seed a correct system may
    /// miss the limit.
    pub is_exact: bool,
    /// Whether runs of a search can help. False for a finding without faults.
    pub(crate) can_search: bool,
    /// Whether the scenario waits for an event, and the search has not yet tried every injection
    /// point.
    pub(crate) has_untried_points: bool,
    pub scenario: OriginCounts,
    pub search: OriginCounts,
    pub is_seen: bool,
    pub has_other_failure: bool,
    /// Why the passing runs prove nothing: a run was undecided, or a negative control has failed.
    pub doubt: Option<String>,
    pub not_counted: u32,
    /// Why the first run that counted neither as a pass nor as the defect was inconclusive.
    pub reason: Option<String>,
}

impl Confirmation {
    fn runs(&mut self, source: RunOrigin) -> &mut OriginCounts {
        match source {
            RunOrigin::Scenario => &mut self.scenario,
            RunOrigin::Search => &mut self.search,
        }
    }

    /// Chooses the source of the next run, and counts that run as started. `None` if the outcome is
    /// decided, or if both sources have had too many inconclusive runs.
    pub fn start(&mut self) -> Option<RunOrigin> {
        let has_scenario = self.scenario.inconclusive_in_a_row <= RETRIES_MAX;
        let has_search =
            self.can_search && self.search.inconclusive_in_a_row < SEARCH_INCONCLUSIVE_MAX;
        let source = match () {
            () if self.is_seen || self.has_enough() => return None,
            () if self.is_exact && self.scenario.started > 0 => return None,
            () if has_scenario && (!has_search || self.scenario.started <= self.search.started) => {
                RunOrigin::Scenario
            }
            () if has_search => RunOrigin::Search,
            () => return None,
        };
        self.runs(source).started += 1;
        Some(source)
    }

    pub fn add(&mut self, source: RunOrigin, answer: &OracleAnswer) {
        match answer {
            OracleAnswer::Same => self.is_seen = true,
            OracleAnswer::Passed => {
                self.runs(source).passed += 1;
                self.runs(source).inconclusive_in_a_row = 0;
            }
            OracleAnswer::Other(reason) | OracleAnswer::NotReached(reason) => {
                self.has_other_failure |= matches!(answer, OracleAnswer::Other(_));
                self.runs(source).inconclusive_in_a_row += 1;
                self.not_counted += 1;
                self.reason.get_or_insert_with(|| reason.clone());
            }
        }
    }

    /// How many more runs a fix needs if all of them pass.
    pub fn runs_left(&self) -> u32 {
        if let Some(asked) = self.asked {
            return asked.saturating_sub(self.passed_count());
        }
        let mut future = self.clone();
        let pass = || future.start().map(|source| future.add(source, &OracleAnswer::Passed));
        std::iter::from_fn(pass).take(ESTIMATED_RUNS_MAX).count() as u32
    }

    pub fn passed_count(&self) -> u32 {
        self.scenario.passed + self.search.passed
    }

    /// The measured failure rate, if it still applies: the scenario has passed at least once, and
    /// its latest runs were not all inconclusive.
    pub fn usable_rate(&self) -> Option<Rate> {
        self.rate.filter(|_| {
            self.scenario.passed > 0 && self.scenario.inconclusive_in_a_row <= RETRIES_MAX
        })
    }

    /// The probability that this many runs would have passed if the defect were still there.
    pub fn chance_of_miss(&self) -> f64 {
        if self.is_exact && self.scenario.passed > 0 {
            return 0.0;
        }
        let Some(rate) = self.usable_rate() else {
            return (1.0 - 1.0 / f64::from(ASSUMED_ONE_IN)).powf(self.passed_count().into());
        };
        // The rate is an estimate, so this is the rule of succession, not a power. The run that
        // found the defect has failed, even if no other seed did.
        let failed = f64::from(rate.failed.max(1));
        let runs = f64::from(rate.runs.max(rate.failed)) + f64::from(u8::from(rate.failed == 0));
        (0..self.scenario.passed)
            .map(f64::from)
            .map(|passes| (runs - failed + 1.0 + passes) / (runs + 2.0 + passes))
            .product()
    }

    /// Whether the search must first try more injection points. The scenario has never passed, so
    /// the event at which it injects its fault may have been renamed.
    pub fn needs_more_injection_points(&self) -> bool {
        self.has_untried_points && self.scenario.passed == 0
    }

    pub fn has_enough(&self) -> bool {
        !self.needs_more_injection_points()
            && self.asked.map_or(self.chance_of_miss() <= MISS_PROBABILITY_MAX, |asked| {
                self.passed_count() >= asked
            })
    }

    /// The exit status of `confirm`, suitable for `git bisect run`. Binaries that show another
    /// failure do not count as good.
    pub fn tally(&self) -> Tally {
        let mut tally = Tally::for_bisect(1);
        tally.extend(self.is_seen.then_some(Exit::Invalid));
        tally.extend(
            (self.has_enough() && !self.has_other_failure && self.doubt.is_none())
                .then_some(Exit::Valid),
        );
        tally
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Confirms a defect that always failed, with an oracle that answers by the source and the
    /// number of a run. The search has tried all injection points after 200 runs.
    fn confirmed(oracle: impl Fn(RunOrigin, u32) -> OracleAnswer) -> Confirmation {
        let mut account = Confirmation {
            rate: Some(Rate { failed: 5, runs: 5 }),
            can_search: true,
            ..Confirmation::default()
        };
        for number in 0.. {
            account.has_untried_points = number < 200;
            let Some(source) = account.start() else { break };
            account.add(source, &oracle(source, number));
        }
        account
    }

    fn missed() -> OracleAnswer {
        OracleAnswer::NotReached("the event never came".to_owned())
    }

    #[test]
    fn a_fix_is_confirmed_by_the_measured_rate() {
        let account = confirmed(|_, _| OracleAnswer::Passed);
        assert_eq!(
            (account.tally().exit_code(), account.scenario.passed, account.search.passed),
            (0, 4, 3)
        );
        assert!((account.chance_of_miss() - 1.0 / 210.0).abs() < 1e-9);
    }

    #[test]
    fn an_exact_cost_is_judged_with_its_own_seed_only() {
        for (answer, code) in [(OracleAnswer::Passed, 0), (missed(), 125)] {
            let mut account = Confirmation { is_exact: true, ..Confirmation::default() };
            let source = account.start().unwrap();
            account.add(source, &answer);
            assert_eq!((account.start(), account.tally().exit_code()), (None, code));
        }
    }

    #[test]
    fn a_renamed_function_is_found_by_the_search() {
        let renamed = |found_in| {
            confirmed(move |source, number| match source {
                RunOrigin::Scenario => missed(),
                RunOrigin::Search if number == found_in => OracleAnswer::Same,
                RunOrigin::Search => OracleAnswer::Passed,
            })
        };
        assert_eq!(renamed(150).tally().exit_code(), 1);
        let removed = renamed(u32::MAX);
        assert_eq!(
            (removed.tally().exit_code(), removed.passed_count(), removed.usable_rate()),
            (0, 196, None)
        );
    }

    #[test]
    fn misses_and_other_failures_confirm_nothing() {
        assert_eq!(confirmed(|_, _| missed()).tally().exit_code(), 125);
        let once = confirmed(|_, number| {
            if number == 1 { OracleAnswer::Other("crash".to_owned()) } else { OracleAnswer::Passed }
        });
        assert_eq!(once.tally().exit_code(), 125);
    }
}
