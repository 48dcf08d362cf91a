//! Finds out by experiment which faults and settings a failure needs.
//!
//! ```text
//! fewer steps ──> ext4 ──> leave out each class of fault ──> milder classes ──> other settings
//! ```
//!
//! A class is needed if runs with just the remaining classes failed with two seeds, and runs without
//! it passed. [`Isolation::trigger`] is pure: it answers from the attempts so far, or names the next
//! attempt. So a search can make the attempts between its other runs.

#[cfg(test)]
mod tests;
mod variations;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use nemesis::FaultClass;
use report::analysis::COMPLETE;

pub(crate) use self::variations::{Baseline, in_real_world};
use self::variations::{Variant, Variations};
use crate::acceptance::Accepted;
use crate::explain::oracle::{Oracle, OracleAnswer};
use crate::failure::{
    CRASH, Evidence, Failure, FaultEffects, FaultsAndSettings, START, Signature, Trigger,
};
use crate::run::RunSpec;
use crate::run::detection;
use crate::run::detection::evidence;
use crate::run::prepare::fit::refusal;

/// Seeds with which a variant is tried before it counts as passing.
const TRIES: usize = 3;
/// Seeds among which the smallest variant must fail twice.
const SEEDS_MAX: usize = 8;

/// The next run that is needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wanted(Variant);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Attempt {
    Failed(FailedRun),
    /// The failure was absent.
    Passed,
    NotReached,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct FailedRun {
    folder: PathBuf,
    /// The classes that acted.
    faults: BTreeSet<FaultClass>,
}

/// A failed run, with the experiments on it so far.
pub(crate) struct Isolation {
    oracle: Oracle,
    variations: Variations,
    /// The attempts with each variant, in the order of their seeds.
    attempts: BTreeMap<Variant, Vec<Attempt>>,
    /// The smaller runs that are still to be tried. The first that fails replaces the given run.
    smaller: VecDeque<RunSpec>,
    /// The folders of the failed runs that a smaller run has replaced.
    replaced: Vec<PathBuf>,
    /// By the faults of their variants.
    symptoms: BTreeMap<BTreeSet<FaultClass>, BTreeSet<Signature>>,
}

impl Isolation {
    /// A failure of the run in this folder.
    pub(crate) fn new(
        run: &Path,
        failure: &Failure,
        baseline: &Baseline,
    ) -> anyhow::Result<Isolation> {
        let variations = Variations::new(run, baseline)?;
        let smaller = variations.smaller(run, failure)?;
        let first = FailedRun {
            folder: run.to_owned(),
            faults: evidence::of_run(run)?.conditions.had.faults,
        };
        let oracle = Oracle::new(vec![failure.signature.anywhere()], FaultEffects::Required);
        Ok(Isolation { smaller, ..Isolation::of(oracle, variations, first) })
    }

    fn of(oracle: Oracle, variations: Variations, first: FailedRun) -> Isolation {
        let attempts = BTreeMap::from([(variations.whole(), vec![Attempt::Failed(first)])]);
        Isolation {
            oracle,
            variations,
            attempts,
            smaller: VecDeque::new(),
            replaced: Vec::new(),
            symptoms: BTreeMap::new(),
        }
    }

    /// The run to make.
    pub(crate) fn spec(&self, Wanted(variant): &Wanted) -> RunSpec {
        let next = || self.variations.spec(variant, self.attempts.get(variant).map_or(0, Vec::len));
        let mut spec = self.smaller.front().cloned().unwrap_or_else(next);
        // An experiment ends at the failure that it looks for. Only a stale read is certain before the
        // final reads, and only `register` is checked without a thread that would change a simulation.
        spec.stop_at_crash = self.oracle.wanted.iter().all(|wanted| wanted.check == CRASH);
        spec.fail_fast |= self.oracle.wanted.iter().all(Signature::is_stale_read)
            && spec.workload == "register"
            && refusal(&spec.clone().fail_fast(true)).is_none();
        spec
    }

    /// Records that run. Returns whether it has failed again, so that its folder is needed.
    pub(crate) fn record(
        &mut self,
        Wanted(variant): Wanted,
        run: &Evidence,
        folder: Option<&Path>,
        accepted: &Accepted,
    ) -> bool {
        let remaining = accepted.remaining(run);
        let attempt = match (self.oracle.ask(run), folder) {
            // That may be the accepted defect.
            (OracleAnswer::Same, _) if !remaining.iter().any(|seen| self.oracle.is_same(seen)) => {
                Attempt::NotReached
            }
            (OracleAnswer::Same, Some(folder)) => Attempt::Failed(FailedRun {
                folder: folder.to_owned(),
                faults: run.conditions.had.faults.clone(),
            }),
            (OracleAnswer::Passed, _) => Attempt::Passed,
            // Another crash has ended the run before it could show the failure.
            (OracleAnswer::Other(_), _)
                if run.inconclusive.iter().any(|gap| gap.check == COMPLETE) =>
            {
                Attempt::NotReached
            }
            (OracleAnswer::Other(_), _) if run.masking_failures().next().is_none() => {
                Attempt::Passed
            }
            _ => Attempt::NotReached,
        };
        let has_failed = attempt.failed().is_some();
        let proposal = self.smaller.pop_front();
        let is_simpler =
            proposal.is_some() || self.variations.under_ext4().as_ref() == Some(&variant);
        if let Some(next) =
            attempt.failed().filter(|_| is_simpler).and_then(|it| self.at(&it.folder))
        {
            *self = next;
            self.add_symptoms(&self.variations.whole(), remaining);
        } else if proposal.is_none() {
            self.add_symptoms(&variant, remaining);
            self.attempts.entry(variant).or_default().push(attempt);
        } else if !self.variations.spec.is_sealed() && !has_worked(run) {
            self.smaller.retain(|spec| !spec.is_sealed());
            self.variations.baseline.may_seal = false;
        }
        has_failed
    }

    fn add_symptoms(&mut self, variant: &Variant, failures: Vec<Signature>) {
        let known = self.symptoms.entry(variant.faults.clone()).or_default();
        known.extend(failures.into_iter().filter(Signature::is_outage));
    }

    /// The experiments that go on from the failed run in this folder.
    fn at(&self, run: &Path) -> Option<Isolation> {
        let failure = detection::find(run, self.oracle.wanted.first()?)?;
        let next = Isolation::new(run, &failure, &self.variations.baseline).ok()?;
        Some(Isolation { replaced: self.failed_runs().map(Path::to_owned).collect(), ..next })
    }

    /// Whether it fails under the disk model posix, and has passed under ext4.
    pub(crate) fn needs_posix(&self) -> bool {
        self.variations.under_ext4().is_some_and(|it| self.best(&it) == Ok(&Attempt::Passed))
            && self.variations.whole().faults.iter().any(|class| *class >= FaultClass::PowerLoss)
    }

    /// The folders of the runs that have failed.
    pub(crate) fn failed_runs(&self) -> impl Iterator<Item = &Path> {
        let latest = self.attempts.values().flatten().filter_map(Attempt::failed);
        latest.map(|run| &run.folder).chain(&self.replaced).map(PathBuf::as_path)
    }

    /// The folder of the failed run with the fewest and mildest faults, and with the given settings.
    pub(crate) fn smallest_run(&self) -> Option<&Path> {
        let unchanged = self.attempts.iter().filter(|(variant, _)| variant.setting.is_none());
        let failed = unchanged.flat_map(|(_, all)| all.iter().filter_map(Attempt::failed));
        let demands =
            |run: &&FailedRun| run.faults.iter().flat_map(|class| class.and_milder()).count();
        failed.min_by_key(demands).map(|run| run.folder.as_path())
    }

    /// None if the experiments have ended without isolating the trigger.
    pub(crate) fn trigger(&self) -> Result<Option<Trigger>, Wanted> {
        let mut failing = self.variations.whole();
        if !self.smaller.is_empty() {
            return Err(Wanted(failing));
        }
        self.first_that_fails(Vec::from_iter(self.variations.under_ext4()))?;
        while let Some(less) = self.first_that_fails(self.variations.reductions(&failing))? {
            failing = less;
        }
        for class in &failing.faults {
            if *self.best(&self.variations.without(&failing, *class))? != Attempt::Passed {
                return Ok(None);
            }
        }
        let had_just_these =
            |attempt: &Attempt| attempt.failed().is_none_or(|run| run.faults == failing.faults);
        if !self.fails_twice(&failing)? || !self.attempts[&failing].iter().all(had_just_these) {
            return Ok(None);
        }
        self.with_settings(&failing).map(Some)
    }

    /// Tries each other value of each setting. A setting that fails with all values is not needed.
    fn with_settings(&self, failing: &Variant) -> Result<Trigger, Wanted> {
        let mut trigger = Trigger {
            needs: FaultsAndSettings {
                faults: failing.faults.clone(),
                ..FaultsAndSettings::default()
            },
            untested: BTreeSet::new(),
            symptoms: self.symptoms.get(&failing.faults).cloned().unwrap_or_default(),
        };
        for setting in self.variations.settings() {
            let mut failing_values = vec![setting.own];
            let mut has_passed = false;
            for other in &setting.others {
                match self.best(&Variant { setting: Some(other.clone()), ..failing.clone() })? {
                    Attempt::Failed(_) => failing_values.push(other.clone()),
                    Attempt::Passed => has_passed = true,
                    Attempt::NotReached => {}
                }
            }
            if has_passed {
                trigger.needs.settings.extend(failing_values);
            } else if failing_values.len() < setting.values {
                trigger.untested.extend(failing_values);
            }
        }
        Ok(trigger)
    }

    fn first_that_fails(&self, variants: Vec<Variant>) -> Result<Option<Variant>, Wanted> {
        for variant in variants {
            if self.best(&variant)?.failed().is_some() {
                return Ok(Some(variant));
            }
        }
        Ok(None)
    }

    /// Whether it fails so often that passes of other variants mean something.
    fn fails_twice(&self, variant: &Variant) -> Result<bool, Wanted> {
        let mut failures = 0;
        for number in 0..SEEDS_MAX {
            failures += usize::from(self.attempt(variant, number)?.failed().is_some());
            if failures == 2 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The most telling attempt with a variant: a failure, or else a pass.
    fn best(&self, variant: &Variant) -> Result<&Attempt, Wanted> {
        let mut best = &Attempt::NotReached;
        for number in 0..TRIES {
            match self.attempt(variant, number)? {
                failed @ Attempt::Failed(_) => return Ok(failed),
                Attempt::Passed => best = &Attempt::Passed,
                Attempt::NotReached => {}
            }
        }
        Ok(best)
    }

    fn attempt(&self, variant: &Variant, number: usize) -> Result<&Attempt, Wanted> {
        self.attempts
            .get(variant)
            .and_then(|all| all.get(number))
            .ok_or_else(|| Wanted(variant.clone()))
    }
}

/// Whether the system has worked in the world of this run.
fn has_worked(run: &Evidence) -> bool {
    let is_fatal =
        |check: &str| [crate::failure::HARNESS, crate::failure::USAGE, START].contains(&check);
    run.failures.iter().all(Signature::allows_experiments)
        && !run.inconclusive.iter().any(|gap| is_fatal(&gap.check))
}

impl Attempt {
    fn failed(&self) -> Option<&FailedRun> {
        match self {
            Attempt::Failed(run) => Some(run),
            Attempt::Passed | Attempt::NotReached => None,
        }
    }
}
