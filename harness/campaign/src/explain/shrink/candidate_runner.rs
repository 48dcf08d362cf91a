//! Executes the candidates of `shrink` in child processes, to learn which of them still fail.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use report::exit_code::Exit;
use runner::failure::FaultsAndSettings;
use runner::run::RunSpec;
use runner::scenario::Step;

use crate::executor::child_runs::ChildRuns;
use crate::executor::jobs::expected_duration;
use crate::executor::pool::{Pool, Request, cancel_signal};
use crate::explain::Verbosity;
use crate::explain::candidates::{CandidateTest, FailureHints, minimise};
use crate::explain::oracle::{Oracle, OracleAnswer};

/// The reason that is recorded for a candidate whose options the harness refuses as bad usage.
const REFUSED: &str = "the run was refused";
/// Maximum number of untested candidates that are generated in advance.
const LOOKAHEAD_MAX: usize = 64;

/// The resources that shrinking may use.
#[derive(Debug, Clone, Copy)]
pub(super) struct ShrinkLimits {
    /// Number of concurrent runs.
    pub(super) jobs: usize,
    /// Number of runs without the failure after which a candidate is rejected.
    pub(super) tries: u32,
    /// Time after which no run is started.
    pub(super) deadline: Instant,
}

/// The runs of one scenario, counted by their outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reproduction {
    pub(super) runs: usize,
    /// Number of runs that showed the failure which is being shrunk.
    pub(super) failed: usize,
    /// Number of runs that were inconclusive, or showed another failure.
    pub(super) undecided: usize,
}

impl Reproduction {
    fn count(outcomes: &[OracleAnswer]) -> Reproduction {
        let runs = outcomes.len();
        let failed = outcomes.iter().filter(|outcome| **outcome == OracleAnswer::Same).count();
        let valid = outcomes.iter().filter(|outcome| **outcome == OracleAnswer::Passed).count();
        Reproduction { runs, failed, undecided: runs - failed - valid }
    }
}

/// Runs candidates in child processes.
pub(super) struct CandidateRunner<'a> {
    /// The running candidates. Each run is tagged with its options.
    pool: Pool<'a, RunSpec>,
    /// Folder for candidates and their runs.
    folder: PathBuf,
    limits: ShrinkLimits,
    oracle: Oracle,
    progress: Verbosity,
    /// Whether each tested candidate failed, by its [`key`].
    answers: HashMap<String, bool>,
    /// Whether the data of the nodes stays in the folders of failed runs.
    pub(super) keeps_data: bool,
    /// The folders of the first and of the last run that failed.
    pub(super) first_failed: Option<PathBuf>,
    pub(super) last_failed: Option<PathBuf>,
    /// Number of runs whose outcome was used. Cancelled runs are not counted.
    made: u32,
    /// Number of runs that were started and not cancelled. Numbers the folders of the runs.
    started: u32,
    /// Number of candidates that failed, or were valid in every try.
    pub(super) decided: u32,
    /// Number of candidates that never failed, but had inconclusive runs. What such a candidate
    /// dropped may or may not be needed.
    pub(super) undecided: u32,
    /// The last candidate that failed, as it was run.
    pub(super) smallest: Option<RunSpec>,
    /// Duration of the last run.
    took: Duration,
    /// Whether a run was not started because it would end after the deadline.
    is_late: bool,
    /// Why no further runs are started, once that is so.
    pub(super) stop_reason: Option<StopReason>,
}

/// A reason to start no further runs.
#[derive(Debug)]
pub(super) enum StopReason {
    /// The time budget is used up.
    OutOfTime,
    /// The user stopped the command.
    Stopped,
    /// The harness could not start a run, or wait for one.
    Failed(io::Error),
}

impl<'a> CandidateRunner<'a> {
    pub(super) fn new(
        runs: &'a ChildRuns,
        folder: PathBuf,
        limits: ShrinkLimits,
        oracle: Oracle,
        progress: Verbosity,
    ) -> CandidateRunner<'a> {
        let answers = HashMap::new();
        CandidateRunner {
            pool: Pool::new(runs, limits.jobs),
            folder,
            limits,
            oracle,
            progress,
            answers,
            keeps_data: false,
            first_failed: None,
            last_failed: None,
            made: 0,
            started: 0,
            decided: 0,
            undecided: 0,
            smallest: None,
            took: Duration::ZERO,
            is_late: false,
            stop_reason: None,
        }
    }

    /// Number of runs so far.
    pub(super) fn run_count(&self) -> u32 {
        self.made
    }

    /// Measures how often `candidate` fails in `times` runs, or in fewer if the time runs out.
    pub(super) fn measure_failure_rate(&mut self, candidate: &RunSpec, times: u32) -> Reproduction {
        let mut waiting = std::iter::repeat_n(candidate, times as usize).cloned();
        let ended = (0..times).map_while(|_| self.next(&mut waiting));
        let outcomes: Vec<OracleAnswer> = ended.map(|(_, outcome)| outcome).collect();
        self.cancel(candidate);
        Reproduction::count(&outcomes)
    }

    /// Runs the candidates of [`minimise`], until none is left or no further run can be started.
    pub(super) fn search(
        &mut self,
        start: &RunSpec,
        failure: &FailureHints,
        needs: &FaultsAndSettings,
    ) {
        while self.stop_reason.is_none() {
            let open = Forecast::upcoming_candidates(&self.answers, start, failure, needs);
            let Some((_, first)) = open.first() else { break };
            let seed = self.smallest.as_ref().unwrap_or(first).seed.unwrap_or_default();
            // With another seed, the decisions of a listed storm would not fit the elections.
            let is_listed = self
                .smallest
                .as_ref()
                .unwrap_or(start)
                .steps
                .iter()
                .any(|step| step.fault.is_listed_storm());
            let tries = if is_listed { 1 } else { self.limits.tries };
            let mut waiting = open.iter().flat_map(|(_, candidate)| {
                (0..u64::from(tries))
                    .map(move |number| with_seed(candidate, seed.wrapping_add(number)))
            });
            for (what, candidate) in &open {
                if self.fails(what, candidate, tries, &mut waiting) || self.stop_reason.is_some() {
                    break;
                }
            }
            self.cancel(start);
        }
    }

    /// Whether `candidate` fails with its own seed, or with one of the following seeds. It gets `factor` times the usual
    /// tries, and at least one.
    pub(super) fn try_seeds(&mut self, what: &str, candidate: &RunSpec, factor: u32) -> bool {
        let (tries, seed) =
            ((self.limits.tries * factor).max(1), candidate.seed.unwrap_or_default());
        let mut waiting =
            (0..tries).map(|number| with_seed(candidate, seed.wrapping_add(number.into())));
        let fails = self.stop_reason.is_none() && self.fails(what, candidate, tries, &mut waiting);
        self.cancel(candidate);
        fails
    }

    /// Whether any try of `candidate` fails. The tries must be the next runs in the pool, followed
    /// by those in `waiting`.
    fn fails(
        &mut self,
        what: &str,
        candidate: &RunSpec,
        tries: u32,
        waiting: &mut impl Iterator<Item = RunSpec>,
    ) -> bool {
        let mut outcomes = Vec::new();
        let mut fails = false;
        while !fails && outcomes.len() < tries as usize {
            let Some((tried, outcome)) = self.next(waiting) else { return false };
            fails = outcome == OracleAnswer::Same;
            outcomes.push(outcome);
            if fails {
                self.smallest = Some(tried);
            }
        }
        self.answers.insert(key(candidate), fails);
        let Reproduction { runs, undecided, .. } = Reproduction::count(&outcomes);
        let mut details = workloads::plural::format_count(runs as u64, "run");
        let refused = OracleAnswer::NotReached(REFUSED.to_owned());
        let verdict = if outcomes.iter().all(|outcome| *outcome == refused) {
            "not possible"
        } else if fails || undecided == 0 {
            self.decided += 1;
            if fails { "fails still " } else { "did not fail" }
        } else {
            self.undecided += 1;
            if let Some(outcome) = outcomes.iter().find(|outcome| **outcome != OracleAnswer::Passed)
            {
                details.push_str(&format!("; {outcome}"));
            }
            "undecided   "
        };
        self.progress.note(&format!("{verdict}  {what} ({details})"));
        fails
    }

    /// Waits for the next run, and refills the pool from `waiting`. Returns `None`, and sets
    /// `stop_reason`, if no run was completed.
    fn next(
        &mut self,
        waiting: &mut impl Iterator<Item = RunSpec>,
    ) -> Option<(RunSpec, OracleAnswer)> {
        let request = || {
            let Some(candidate) = waiting.next() else { return Ok(None) };
            let expected =
                if candidate.is_simulated() { self.took } else { expected_duration(&candidate) };
            // No later run may take the place of one that was left out.
            self.is_late |= Instant::now() + expected > self.limits.deadline;
            if self.is_late {
                return Ok(None);
            }
            self.started += 1;
            let out = self.folder.join(format!("{:03}", self.started));
            let request = Request::of_steps(&candidate.clone().disposable(true), &out)?;
            Ok(Some((candidate, request)))
        };
        self.stop_reason = Some(match self.pool.next_in_order(request) {
            Ok(Some((candidate, run))) => {
                self.made += 1;
                self.took = run.took;
                let outcome = match run.exit {
                    Exit::BadUsage => OracleAnswer::NotReached(REFUSED.to_owned()),
                    _ => self.oracle.classify_run(&run.evidence()),
                };
                // To save space, runs that did not fail are deleted; of the others only the node
                // data is.
                match &run.folder {
                    Some(folder) if outcome == OracleAnswer::Same => {
                        if !self.keeps_data {
                            crate::executor::node_data::remove(folder);
                        }
                        self.first_failed.get_or_insert_with(|| folder.clone());
                        self.last_failed = Some(folder.clone());
                    }
                    Some(_) | None => run.remove(),
                }
                if !run.interrupted {
                    return Some((candidate, outcome));
                }
                StopReason::Stopped
            }
            Ok(None) if self.pool.is_stopped() => StopReason::Stopped,
            Ok(None) => StopReason::OutOfTime,
            Err(error) => StopReason::Failed(error),
        });
        None
    }

    /// Ends the runs that were started ahead and are not needed.
    fn cancel(&mut self, spec: &RunSpec) {
        self.started = self.made;
        self.is_late = false;
        if let Err(error) = self.pool.cancel(cancel_signal(spec)) {
            self.stop_reason = Some(StopReason::Failed(error));
        }
    }
}

/// Predicts the next candidates of [`minimise`], so that they can run in parallel: replays the
/// known answers, and assumes that no other candidate fails.
struct Forecast<'a> {
    answers: &'a HashMap<String, bool>,
    /// The faults that the failure is known to need. A candidate without them is not run.
    needs: &'a FaultsAndSettings,
    open: Vec<(String, RunSpec)>,
}

impl Forecast<'_> {
    /// The untested candidates that shrinking would try next if none of them fails, with their descriptions.
    fn upcoming_candidates(
        answers: &HashMap<String, bool>,
        start: &RunSpec,
        failure: &FailureHints,
        needs: &FaultsAndSettings,
    ) -> Vec<(String, RunSpec)> {
        let mut forecast = Forecast { answers, needs, open: Vec::new() };
        let _ = minimise(start.clone(), failure, &mut forecast);
        forecast.open
    }
}

impl CandidateTest for Forecast<'_> {
    fn fails(&mut self, what: &str, candidate: &RunSpec) -> bool {
        let has = FaultsAndSettings {
            faults: candidate.steps.iter().filter_map(Step::class).collect(),
            ..FaultsAndSettings::default()
        };
        if self.open.len() == LOOKAHEAD_MAX || !has.meet_faults(&self.needs.faults) {
            return false;
        }
        let known = self.answers.get(&key(candidate)).copied();
        if known.is_none() && self.open.iter().all(|(_, other)| other != candidate) {
            self.open.push((what.to_owned(), candidate.clone()));
        }
        known.unwrap_or(false)
    }
}

/// The options for one try of `candidate`. Only a simulated run gets `seed`, because real runs
/// differ from each other anyway.
fn with_seed(candidate: &RunSpec, seed: u64) -> RunSpec {
    let mut tried = candidate.clone();
    if candidate.is_simulated() {
        tried.seed = Some(seed);
    }
    tried
}

/// The key under which the answer for `candidate` is cached: the text of its scenario.
fn key(candidate: &RunSpec) -> String {
    candidate.to_scenario(String::new()).text()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test that fails if a candidate has the steps at 20 s and at 70 s. Records each candidate once.
    struct TwoSteps(Vec<RunSpec>);

    impl CandidateTest for TwoSteps {
        fn fails(&mut self, _: &str, candidate: &RunSpec) -> bool {
            if !self.0.contains(candidate) {
                self.0.push(candidate.clone());
            }
            [20, 70].iter().all(|at| candidate.steps.iter().any(|step| step.at.as_secs() == *at))
        }
    }

    #[test]
    fn forecasts_lead_to_the_candidates_of_a_sequential_search() {
        let step = |number: u64| Step {
            at: Duration::from_secs(10 * number),
            length: Duration::from_secs(4),
            fault: nemesis::spec::FaultSpec::named("kill", None).unwrap(),
            seed: None,
        };
        let start = RunSpec::default()
            .duration(Duration::from_secs(600))
            .steps((1..50).map(step).collect());
        let mut sequential = TwoSteps(Vec::new());
        assert_eq!(
            minimise(start.clone(), &FailureHints::default(), &mut sequential).steps.len(),
            2
        );

        let mut in_rounds = TwoSteps(Vec::new());
        let mut answers = HashMap::new();
        assert_eq!(
            Forecast::upcoming_candidates(
                &answers,
                &start,
                &FailureHints::default(),
                &FaultsAndSettings::default()
            )
            .len(),
            LOOKAHEAD_MAX
        );
        while let open @ [_, ..] = &Forecast::upcoming_candidates(
            &answers,
            &start,
            &FailureHints::default(),
            &FaultsAndSettings::default(),
        )[..]
        {
            for (what, candidate) in open {
                let fails = in_rounds.fails(what, candidate);
                answers.insert(key(candidate), fails);
                if fails {
                    break;
                }
            }
        }
        assert_eq!(in_rounds.0, sequential.0);
    }

    #[test]
    fn a_run_that_is_neither_valid_nor_the_same_failure_is_undecided() {
        let answers = [
            OracleAnswer::Passed,
            OracleAnswer::Same,
            OracleAnswer::Other(String::new()),
            OracleAnswer::NotReached(String::new()),
        ];
        assert_eq!(
            Reproduction::count(&answers),
            Reproduction { runs: 4, failed: 1, undecided: 2 }
        );
    }
}
