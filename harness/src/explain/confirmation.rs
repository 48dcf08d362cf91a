//! The account that `confirm` keeps: which run comes next, when it has seen enough, and the chance
//! that it has missed a defect which is still there. Pure.
//!
//! Runs of the finding's scenario take turns with runs of a search. The measured rate applies only to
//! the scenario, and only to its runs in which every fault acted.

use report::exit_code::{Exit, Tally};

use crate::executor::jobs::RETRIES_MAX;
use crate::explain::oracle::OracleAnswer;
use crate::scenario::Rate;

/// The greatest chance of a miss with which it ends.
const RISK: f64 = 0.01;
/// Without a measured rate, one of so many runs is assumed to fail.
pub(crate) const ASSUMED_ONE_IN: u32 = 20;
/// A search is given up after so many runs in a row that did not count.
const SEARCH_MISSES_MAX: u32 = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Scenario,
    Search,
}

#[derive(Debug, Default)]
pub(crate) struct Runs {
    started: u32,
    pub(crate) passed: u32,
    misses_in_a_row: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Confirmation {
    /// The rate of the scenario on the programs that had the defect.
    pub(crate) rate: Option<Rate>,
    /// The number of passes that the user has asked for.
    pub(crate) asked: Option<u32>,
    /// False for a finding without faults.
    pub(crate) can_search: bool,
    /// Whether the scenario waits for an event, and the search has not yet tried every injection point.
    pub(crate) has_untried_points: bool,
    pub(crate) scenario: Runs,
    pub(crate) search: Runs,
    pub(crate) is_seen: bool,
    pub(crate) has_other_failure: bool,
    pub(crate) not_counted: u32,
    /// The reason of the first run that did not count.
    pub(crate) reason: Option<String>,
}

impl Confirmation {
    fn runs(&mut self, source: Source) -> &mut Runs {
        match source {
            Source::Scenario => &mut self.scenario,
            Source::Search => &mut self.search,
        }
    }

    /// The source of the next run; none if no further run is of use.
    pub(crate) fn start(&mut self) -> Option<Source> {
        let has_scenario = self.scenario.misses_in_a_row <= RETRIES_MAX;
        let has_search = self.can_search && self.search.misses_in_a_row < SEARCH_MISSES_MAX;
        let source = match () {
            () if self.is_seen || self.has_enough() => return None,
            () if has_scenario && (!has_search || self.scenario.started <= self.search.started) => {
                Source::Scenario
            }
            () if has_search => Source::Search,
            () => return None,
        };
        self.runs(source).started += 1;
        Some(source)
    }

    pub(crate) fn add(&mut self, source: Source, answer: &OracleAnswer) {
        match answer {
            OracleAnswer::Same => self.is_seen = true,
            OracleAnswer::Passed => {
                self.runs(source).passed += 1;
                self.runs(source).misses_in_a_row = 0;
            }
            OracleAnswer::Other(reason) | OracleAnswer::NotReached(reason) => {
                self.has_other_failure |= matches!(answer, OracleAnswer::Other(_));
                self.runs(source).misses_in_a_row += 1;
                self.not_counted += 1;
                self.reason.get_or_insert_with(|| reason.clone());
            }
        }
    }

    pub(crate) fn passed(&self) -> u32 {
        self.scenario.passed + self.search.passed
    }

    /// The measured rate, while the scenario still does what it did.
    pub(crate) fn usable_rate(&self) -> Option<Rate> {
        self.rate
            .filter(|_| self.scenario.passed > 0 && self.scenario.misses_in_a_row <= RETRIES_MAX)
    }

    /// The chance that a defect which is still there passes as often as this.
    pub(crate) fn chance_of_miss(&self) -> f64 {
        let Some(rate) = self.usable_rate() else {
            return (1.0 - 1.0 / f64::from(ASSUMED_ONE_IN)).powf(self.passed().into());
        };
        // The rate is an estimate, so this is the rule of succession, not a power. The run that found
        // the defect has failed, even if no other seed did.
        let failed = f64::from(rate.failed.max(1));
        let runs = f64::from(rate.runs.max(rate.failed)) + f64::from(u8::from(rate.failed == 0));
        (0..self.scenario.passed)
            .map(f64::from)
            .map(|passes| (runs - failed + 1.0 + passes) / (runs + 2.0 + passes))
            .product()
    }

    /// Whether the place of the defect may have another name now, which the search has not hit yet.
    pub(crate) fn lacks_points(&self) -> bool {
        self.has_untried_points && self.scenario.passed == 0
    }

    pub(crate) fn has_enough(&self) -> bool {
        !self.lacks_points()
            && self.asked.map_or(self.chance_of_miss() <= RISK, |asked| self.passed() >= asked)
    }

    /// Programs with another failure are no good programs for `git bisect` either.
    pub(crate) fn tally(&self) -> Tally {
        let mut tally = Tally::for_bisect(1);
        tally.extend(self.is_seen.then_some(Exit::Invalid));
        tally.extend((self.has_enough() && !self.has_other_failure).then_some(Exit::Valid));
        tally
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Confirms a defect that always failed, with an oracle that answers by the source and the number
    /// of a run. The search has tried all injection points after 200 runs.
    fn confirmed(oracle: impl Fn(Source, u32) -> OracleAnswer) -> Confirmation {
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
    fn a_renamed_function_is_found_by_the_search() {
        let renamed = |found_in| {
            confirmed(move |source, number| match source {
                Source::Scenario => missed(),
                Source::Search if number == found_in => OracleAnswer::Same,
                Source::Search => OracleAnswer::Passed,
            })
        };
        assert_eq!(renamed(150).tally().exit_code(), 1);
        let removed = renamed(u32::MAX);
        assert_eq!(
            (removed.tally().exit_code(), removed.passed(), removed.usable_rate()),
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
