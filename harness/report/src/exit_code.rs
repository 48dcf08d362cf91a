//! The exit codes of all commands, and the one rule that chooses them.
//!
//! A command counts its work in a [`Tally`], and never names a code. The first line that applies
//! decides:
//!
//! | code | if |
//! |---|---|
//! | 130 | a shard was stopped; its command continues it, and then reports what it has seen |
//! | 1 | a violation was seen |
//! | 3 | a cluster did not recover |
//! | 254 | input was refused |
//! | 130 | a run was abandoned |
//! | 255 | a run could not be made |
//! | 2 | the work was stopped, a planned part or some input is missing, or nothing was valid |
//! | 2 | a run is undecided |
//! | 0 | otherwise |
//!
//! `git bisect run` takes every code below 125 for a bad commit. So work that is made for it has
//! 130 if it was stopped, 1 in place of 3, and 125 in place of 2 and 255.

use workloads::checker::Verdict;

/// Every check is valid and the system recovered.
pub const VALID: i32 = 0;
/// A check found a counterexample, or a node crashed by itself.
pub const INVALID: i32 = 1;
/// No check is invalid, but at least one is unknown, or the run is inconclusive.
pub const UNKNOWN: i32 = 2;
/// No check is invalid, but the system did not serve again within the limit after the last heal.
pub const NOT_RECOVERED: i32 = 3;
/// The command line, or a file named on it, cannot be used.
pub const BAD_USAGE: i32 = 254;
/// The harness itself failed: set-up, permissions, or a defect of the harness. Says nothing about
/// the store.
pub const HARNESS_FAILURE: i32 = 255;
/// The programs could not be tested, so `git bisect run` skips their commit.
pub const UNTESTABLE: i32 = 125;
/// The second Ctrl-C: the run was abandoned at once. Also a shard that was stopped.
pub const INTERRUPTED_TWICE: i32 = record::stop::ABANDONED;

/// [`Tally::search`] passes if at most one in this many runs has no verdict.
const SEARCH_TOLERANCE: u64 = 10;

/// The meaning of an exit code. It is also the result of one piece of work in a [`Tally`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// [`VALID`].
    Valid,
    /// [`INVALID`].
    Invalid,
    /// [`UNKNOWN`].
    Unknown,
    /// [`NOT_RECOVERED`].
    NotRecovered,
    /// [`BAD_USAGE`].
    BadUsage,
    /// [`HARNESS_FAILURE`].
    HarnessFailure,
    /// [`INTERRUPTED_TWICE`].
    Abandoned,
    /// [`UNTESTABLE`].
    Untestable,
}

impl Exit {
    /// The results that a piece of work can have.
    const ALL: [Exit; 7] = [
        Exit::Valid,
        Exit::Invalid,
        Exit::Unknown,
        Exit::NotRecovered,
        Exit::BadUsage,
        Exit::HarnessFailure,
        Exit::Abandoned,
    ];

    /// The meaning of a recorded code. One that no command has is a failure of the harness.
    pub fn from_code(code: i32) -> Exit {
        Exit::ALL.into_iter().find(|exit| exit.code() == code).unwrap_or(Exit::HarnessFailure)
    }

    /// Its position in [`Exit::ALL`]. A piece of work that could not be tested is undecided.
    fn position(self) -> usize {
        let result = if self == Exit::Untestable { Exit::Unknown } else { self };
        result as usize
    }

    /// The number, for the end of a process and for files.
    pub fn code(self) -> i32 {
        match self {
            Exit::Valid => VALID,
            Exit::Invalid => INVALID,
            Exit::Unknown => UNKNOWN,
            Exit::NotRecovered => NOT_RECOVERED,
            Exit::BadUsage => BAD_USAGE,
            Exit::HarnessFailure => HARNESS_FAILURE,
            Exit::Abandoned => INTERRUPTED_TWICE,
            Exit::Untestable => UNTESTABLE,
        }
    }

    /// The result in a few lowercase words, for display.
    pub fn label(self) -> &'static str {
        match self {
            Exit::Valid => "valid",
            Exit::Invalid => "invalid",
            Exit::Unknown => "unknown",
            Exit::NotRecovered => "did not recover",
            Exit::BadUsage => "bad usage",
            Exit::HarnessFailure => "harness failure",
            Exit::Abandoned => "stopped",
            Exit::Untestable => "untestable",
        }
    }

    /// The verdict whose colour and symbol this result is shown with. Only exit code 0 looks valid.
    pub fn verdict(self) -> Verdict {
        match self {
            Exit::Valid => Verdict::Valid,
            Exit::Invalid => Verdict::Invalid,
            _ => Verdict::Unknown,
        }
    }
}

impl From<Verdict> for Exit {
    fn from(verdict: Verdict) -> Exit {
        match verdict {
            Verdict::Valid => Exit::Valid,
            Verdict::Invalid => Exit::Invalid,
            Verdict::Unknown => Exit::Unknown,
        }
    }
}

/// Counts the results of a command's work, and derives its exit code. A piece of work is a run, a history, a pair of
/// runs, or whatever else the command checks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Tally {
    /// Number of pieces with each result, in the order of [`Exit::ALL`].
    counts: [u64; Exit::ALL.len()],
    planned: u64,
    /// Number of inputs that are missing, unreadable or left over from earlier work.
    gaps: u64,
    is_stopped: bool,
    is_shard: bool,
    is_search: bool,
    is_for_bisect: bool,
}

impl Tally {
    /// The tally of a command that checks nothing, and has done its one job.
    pub fn single_success() -> Tally {
        Tally::from(Exit::Valid)
    }

    /// An empty tally for this number of planned pieces of work.
    pub fn planned(pieces: u64) -> Tally {
        Tally { planned: pieces, ..Tally::default() }
    }

    /// An empty tally in which a tenth of the pieces may have no verdict, as the searches of earlier releases allowed.
    pub fn search() -> Tally {
        Tally { is_search: true, ..Tally::default() }
    }

    /// An empty tally for `git bisect run`, with this number of planned pieces of work.
    pub fn for_bisect(pieces: u64) -> Tally {
        Tally { is_for_bisect: true, ..Tally::planned(pieces) }
    }

    /// Counts a piece of work.
    pub fn add(&mut self, result: Exit) {
        self.add_many(result, 1);
    }

    /// Counts several pieces with the same result.
    pub fn add_many(&mut self, result: Exit, pieces: u64) {
        let count = &mut self.counts[result.position()];
        *count = count.saturating_add(pieces);
    }

    /// Counts inputs that are missing, unreadable or left over from earlier work, and failed controls.
    pub fn add_gaps(&mut self, inputs: usize) {
        self.gaps += inputs as u64;
    }

    /// Notes that the work ended early, as after a signal.
    pub fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Notes that a shard ended early. A scheduler must not take it for done, whatever it has seen.
    pub fn stop_shard(&mut self) {
        self.is_stopped = true;
        self.is_shard = true;
    }

    /// Number of pieces with this result.
    pub fn count(&self, result: Exit) -> u64 {
        self.counts[result.position()]
    }

    /// Number of pieces that have a result.
    pub fn total(&self) -> u64 {
        self.counts.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Number of planned pieces of work that have no result.
    pub fn not_started(&self) -> u64 {
        self.planned.saturating_sub(self.total())
    }

    /// Whether more pieces are undecided, or could not be started, than this work allows.
    pub(crate) fn lacks_verdicts(&self) -> bool {
        let without = self.count(Exit::Unknown).saturating_add(self.count(Exit::HarnessFailure));
        without > if self.is_search { self.total() / SEARCH_TOLERANCE } else { 0 }
    }

    /// The exit status of the whole work, by the rule in this module's documentation.
    pub fn exit(&self) -> Exit {
        match self.plain_exit() {
            exit if !self.is_for_bisect => exit,
            Exit::NotRecovered => Exit::Invalid,
            Exit::Unknown | Exit::HarnessFailure if self.is_stopped => Exit::Abandoned,
            Exit::Unknown | Exit::HarnessFailure => Exit::Untestable,
            exit => exit,
        }
    }

    fn plain_exit(&self) -> Exit {
        if self.is_shard {
            return Exit::Abandoned;
        }
        let decisive = [Exit::Invalid, Exit::NotRecovered, Exit::BadUsage, Exit::Abandoned];
        if let Some(result) = decisive.into_iter().find(|result| self.count(*result) > 0) {
            return result;
        }
        let not_made = self.count(Exit::HarnessFailure);
        if not_made > 0 && (!self.is_search || not_made == self.total()) {
            return Exit::HarnessFailure;
        }
        let is_whole = !self.is_stopped && self.gaps == 0 && self.not_started() == 0;
        if is_whole && self.count(Exit::Valid) > 0 && !self.lacks_verdicts() {
            Exit::Valid
        } else {
            Exit::Unknown
        }
    }

    /// The number of [`Tally::exit`].
    pub fn exit_code(&self) -> i32 {
        self.exit().code()
    }
}

impl From<Exit> for Tally {
    /// The tally of work in one piece.
    fn from(result: Exit) -> Tally {
        [result].into_iter().collect()
    }
}

impl From<Verdict> for Tally {
    fn from(verdict: Verdict) -> Tally {
        Tally::from(Exit::from(verdict))
    }
}

impl Extend<Exit> for Tally {
    fn extend<Results: IntoIterator<Item = Exit>>(&mut self, results: Results) {
        results.into_iter().for_each(|result| self.add(result));
    }
}

impl FromIterator<Exit> for Tally {
    fn from_iter<Results: IntoIterator<Item = Exit>>(results: Results) -> Tally {
        let mut tally = Tally::default();
        tally.extend(results);
        tally
    }
}

/// The code of a [`Tally`] of these codes. It is [`VALID`] without any, and a code of another program
/// takes precedence.
pub fn worst_exit_code(codes: impl IntoIterator<Item = i32>) -> i32 {
    let mut tally = Tally::single_success();
    for code in codes {
        match Exit::from_code(code) {
            result if result.code() == code => tally.add(result),
            _ => return code,
        }
    }
    tally.exit_code()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every tally with up to two pieces of each result, or many valid ones, in every state.
    fn all_tallies() -> Vec<Tally> {
        let mut tallies = vec![Tally::default(), Tally::search()];
        let mut vary = |changes: &[&dyn Fn(&mut Tally)]| {
            let changed = |tally: &Tally, change: &dyn Fn(&mut Tally)| {
                let mut tally = tally.clone();
                change(&mut tally);
                tally
            };
            let more: Vec<Tally> = changes
                .iter()
                .flat_map(|change| tallies.iter().map(|tally| changed(tally, change)))
                .collect();
            tallies.extend(more);
        };
        for result in Exit::ALL {
            vary(&[&|tally| tally.add(result), &|tally| tally.add_many(result, 2)]);
        }
        vary(&[&|tally| tally.add_many(Exit::Valid, 8), &|tally| tally.add_many(Exit::Valid, 17)]);
        vary(&[&|tally| tally.planned = 10]);
        vary(&[&|tally| tally.add_gaps(1)]);
        vary(&[&Tally::stop, &Tally::stop_shard]);
        tallies
    }

    #[test]
    fn the_rule_holds_for_every_tally() {
        let mut exits = Vec::new();
        for tally in all_tallies() {
            let exit = tally.exit();
            let has = |result| tally.count(result) > 0;
            if tally.is_shard {
                assert_eq!(exit, Exit::Abandoned, "a stopped shard is not done: {tally:?}");
                continue;
            }
            assert_eq!(exit == Exit::Invalid, has(Exit::Invalid), "{tally:?}");
            let stays_down = has(Exit::NotRecovered) && !has(Exit::Invalid);
            assert_eq!(exit == Exit::NotRecovered, stays_down, "{tally:?}");

            let without_verdict = tally.count(Exit::Unknown) + tally.count(Exit::HarnessFailure);
            let is_tolerated = match tally.is_search {
                true => without_verdict * 10 <= tally.total(),
                false => without_verdict == 0,
            };
            let is_earned = has(Exit::Valid)
                && tally.count(Exit::Valid) + without_verdict == tally.total()
                && is_tolerated
                && tally.total() >= tally.planned
                && tally.gaps == 0
                && !tally.is_stopped;
            assert_eq!(exit.code() == 0, is_earned, "{tally:?}");
            assert_eq!(exit.label() == "valid", is_earned, "{tally:?}");
            assert_eq!(exit.verdict() == Verdict::Valid, is_earned, "{tally:?}");

            let has_only_runs = tally.count(Exit::Valid) + without_verdict == tally.total();
            if tally.is_search && has(Exit::Valid) && has_only_runs && !is_tolerated {
                assert_eq!(exit, Exit::Unknown, "{tally:?}");
            }
            if !exits.contains(&exit) {
                exits.push(exit);
            }
        }
        assert_eq!(exits.len(), Exit::ALL.len(), "every code occurred");
    }

    #[test]
    fn a_failure_of_the_harness_is_no_verdict() {
        let of = |results: &[Exit]| results.iter().copied().collect::<Tally>().exit_code();
        assert_eq!(of(&[Exit::Valid, Exit::Unknown, Exit::HarnessFailure]), HARNESS_FAILURE);
        assert_eq!(of(&[Exit::HarnessFailure, Exit::BadUsage]), BAD_USAGE);
        assert_eq!(of(&[]), UNKNOWN);
        let mut search = Tally::search();
        search.add(Exit::HarnessFailure);
        assert_eq!(search.exit_code(), HARNESS_FAILURE);
    }

    #[test]
    fn codes_and_their_meanings_correspond() {
        for (position, exit) in Exit::ALL.into_iter().enumerate() {
            assert_eq!(exit as usize, position);
            assert_eq!(Exit::from_code(exit.code()), exit);
        }
        assert_eq!(Exit::from_code(101), Exit::HarnessFailure);
        assert_eq!(
            [
                worst_exit_code([]),
                worst_exit_code([UNKNOWN, INVALID]),
                worst_exit_code([INVALID, 101])
            ],
            [0, 1, 101]
        );
    }
}
