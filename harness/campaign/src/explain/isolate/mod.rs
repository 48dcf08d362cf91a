//! Finds out by experiment which faults and settings a failure needs.
//!
//! ```text
//! usual options ──> fewer steps ──> leave out each class of fault ──> milder classes ──> other settings
//! ```
//!
//! A fault class is needed if runs with just the remaining classes failed with two seeds, and runs
//! without that class passed. [`Isolation::trigger`] is pure: it answers from the experiments so
//! far, or asks for the next experiment. So a search can execute the experiments between its other
//! runs.

#[cfg(test)]
mod tests;
mod variations;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use nemesis::FaultClass;
use report::checklist::COMPLETE;
use runner::failure::{
    CRASH, Evidence, Failure, FaultEffects, FaultsAndSettings, START, Signature, Trigger,
};
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::combined::workload_names;
use runner::run::detection::evidence;
use runner::run::prepare::fit::refusal_reason;

pub use self::variations::ExperimentSpace;
use self::variations::{RunVariant, Variations};
pub(crate) use self::variations::{in_real_world, short_simulations};
use crate::acceptance::Accepted;
use crate::explain::oracle::{Oracle, OracleAnswer};

/// Number of seeds with which a variant is tried before it counts as passing.
const TRIES: usize = 3;
/// Maximum number of seeds with which the smallest variant is tried in order to see it fail twice.
const SEEDS_MAX: usize = 8;
/// The faults in which a disk loses data, and (below) the options that matter only then.
const DISK_CLASSES: [FaultClass; 3] =
    [FaultClass::PowerLoss, FaultClass::DiskFull, FaultClass::DiskError];
const DISK_OPTIONS: [&str; 2] = ["--disk-model", "--first-start"];

/// The experiment that an [`Isolation`] needs next. [`Isolation::spec`] gives the options of its
/// run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextExperiment(RunVariant);

/// The outcome of one run of a [`RunVariant`].
#[derive(Debug, Clone, PartialEq, Eq)]
enum ExperimentOutcome {
    Failed(FailedExperiment),
    /// The run could have shown the failure, and did not.
    Passed,
    /// The run was inconclusive.
    NotReached,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct FailedExperiment {
    folder: PathBuf,
    /// The classes of the faults that were injected in the run.
    faults: BTreeSet<FaultClass>,
}

/// The search for the trigger of one failure: the failed run, and the experiments on it so far.
pub struct Isolation {
    oracle: Oracle,
    variations: Variations,
    /// The outcomes of the runs of each variant, in the order of their seeds.
    attempts: BTreeMap<RunVariant, Vec<ExperimentOutcome>>,
    /// Smaller runs that are still to be tried. The first one that fails replaces the original run
    /// as the base of all further experiments.
    smaller: VecDeque<RunSpec>,
    /// The folders of the failed runs that a smaller run has replaced.
    replaced: Vec<PathBuf>,
    /// The outcomes of the runs in which an unusual option had its usual value.
    put_back: BTreeMap<String, Vec<ExperimentOutcome>>,
    /// Whether a disk may have lost data that the failure depends on.
    may_need_disk: bool,
}

impl Isolation {
    /// Begins to isolate the trigger of `failure`, which the run in the folder `run` has.
    pub fn new(
        run: &Run,
        failure: &Failure,
        baseline: &ExperimentSpace,
    ) -> anyhow::Result<Isolation> {
        let variations = Variations::new(run, baseline)?;
        let smaller = variations.smaller(run, failure)?;
        let first = FailedExperiment {
            folder: run.folder().to_owned(),
            faults: evidence::of_finished(run)?.conditions.had.faults,
        };
        let oracle = Oracle::new(vec![failure.signature.in_any_workload()], FaultEffects::Required);
        // A node crashes because of its own disk, but wrong data may come from any.
        let crashed = failure.node.filter(|_| failure.signature.check == CRASH);
        let may_need_disk = run.faults.iter().any(|fault| {
            fault.was_injected()
                && FaultClass::of(&fault.kind).is_some_and(|class| DISK_CLASSES.contains(&class))
                && crashed.is_none_or(|node| fault.targets.contains(&node))
        });
        Ok(Isolation { smaller, may_need_disk, ..Isolation::of(oracle, variations, first) })
    }

    fn of(oracle: Oracle, variations: Variations, first: FailedExperiment) -> Isolation {
        let attempts = BTreeMap::from([(
            variations.unchanged_variant(),
            vec![ExperimentOutcome::Failed(first)],
        )]);
        let (smaller, replaced, put_back) = Default::default();
        Isolation { oracle, variations, attempts, smaller, replaced, put_back, may_need_disk: true }
    }

    /// The options of the run for the experiment that [`Isolation::trigger`] asked for.
    pub fn spec(&self, NextExperiment(variant): &NextExperiment) -> RunSpec {
        let next = || self.variations.spec(variant, self.attempts.get(variant).map_or(0, Vec::len));
        let smaller = self.smaller.front().filter(|_| variant.setting.is_none());
        let mut spec = smaller.cloned().unwrap_or_else(next);
        // An experiment ends at the failure that it looks for. Only a stale read is certain before
        // the final reads, and only `register` is checked without a thread that would change a
        // simulation.
        spec.stop_at_crash = self.oracle.wanted.iter().all(|wanted| wanted.check == CRASH);
        spec.fail_fast |= self.oracle.wanted.iter().all(Signature::is_stale_read)
            && spec.workload == "register"
            && refusal_reason(&spec.clone().fail_fast(true)).is_none();
        spec
    }

    fn outcome(
        &self,
        run: &Evidence,
        folder: Option<&Path>,
        accepted: &Accepted,
    ) -> ExperimentOutcome {
        let remaining = accepted.unaccepted_failures(run);
        match (self.oracle.classify_run(run), folder) {
            // An accepted entry suppresses the failure here, so the cause may be the accepted
            // defect.
            (OracleAnswer::Same, _) if !remaining.iter().any(|seen| self.oracle.is_same(seen)) => {
                ExperimentOutcome::NotReached
            }
            (OracleAnswer::Same, Some(folder)) => ExperimentOutcome::Failed(FailedExperiment {
                folder: folder.to_owned(),
                faults: run.conditions.had.faults.clone(),
            }),
            (OracleAnswer::Passed, _) => ExperimentOutcome::Passed,
            // Another crash has ended the run before it could show the failure.
            (OracleAnswer::Other(_), _)
                if run.inconclusive.iter().any(|gap| gap.check == COMPLETE) =>
            {
                ExperimentOutcome::NotReached
            }
            (OracleAnswer::Other(_), _) if run.masking_failures().next().is_none() => {
                ExperimentOutcome::Passed
            }
            _ => ExperimentOutcome::NotReached,
        }
    }

    /// Counts an experiment on another finding if this isolation needs the same run next, or takes it as the base of
    /// all further experiments if it has this failure with fewer steps. Returns whether the caller must keep its `folder`.
    pub(crate) fn adopt(
        &mut self,
        spec: &RunSpec,
        run: &Evidence,
        folder: Option<&Path>,
        accepted: &Accepted,
    ) -> bool {
        if let Err(next) = self.trigger() {
            let own = self.spec(&next).stop_at_crash(spec.stop_at_crash).fail_fast(spec.fail_fast);
            // A run that has ended early at another failure says nothing about this one.
            if own == *spec && self.outcome(run, folder, accepted) != ExperimentOutcome::NotReached
            {
                return self.record(next, run, folder, accepted);
            }
        }
        let is_smaller = spec.steps.len() < self.variations.spec.steps.len()
            && self.variations.has_system_of(spec);
        let outcome = self.outcome(run, folder, accepted);
        let next =
            outcome.failed().filter(|_| is_smaller).and_then(|it| self.restart_from(&it.folder));
        next.map(|next| *self = next).is_some()
    }

    /// Counts the experiments without faults that were made for any finding, as far as they could have shown this
    /// failure, and did not.
    pub(crate) fn count_fault_free(&mut self, runs: &[(RunSpec, Evidence)], accepted: &Accepted) {
        let own = &self.variations.spec;
        let has_passed = |(spec, run): &&(RunSpec, Evidence)| {
            let has_workload = |name| workload_names(&spec.workload).any(|other| other == name);
            self.variations.has_system_of(spec)
                && workload_names(&own.workload).all(has_workload)
                && spec.rate >= own.rate
                && spec.time_limit >= own.time_limit
                && self.outcome(run, None, accepted) == ExperimentOutcome::Passed
        };
        let passed = runs.iter().filter(has_passed).count().min(TRIES);
        let attempts = self.attempts.entry(RunVariant::default()).or_default();
        if attempts.len() < passed && attempts.iter().all(|it| *it == ExperimentOutcome::Passed) {
            attempts.resize(passed, ExperimentOutcome::Passed);
        }
    }

    /// Records the outcome of an experiment. Returns whether the run reproduced the failure, in
    /// which case the caller must keep its `folder`.
    pub fn record(
        &mut self,
        NextExperiment(variant): NextExperiment,
        run: &Evidence,
        folder: Option<&Path>,
        accepted: &Accepted,
    ) -> bool {
        let attempt = self.outcome(run, folder, accepted);
        let has_failed = attempt.failed().is_some();
        let option = self.next_to_put_back().filter(|(_, next)| *next == variant);
        let proposal = self.smaller.pop_front_if(|_| option.is_none());
        let is_simpler = proposal.is_some() || option.is_some();
        if let Some((option, _)) = option {
            self.put_back.entry(option).or_default().push(attempt.clone());
        }
        if let Some(next) =
            attempt.failed().filter(|_| is_simpler).and_then(|it| self.restart_from(&it.folder))
        {
            *self = next;
        } else if proposal.is_none() {
            self.attempts.entry(variant).or_default().push(attempt);
        } else if !self.variations.spec.is_simulated() && !has_system_worked(run) {
            self.smaller.retain(|spec| !spec.is_simulated());
            self.variations.baseline.may_simulate = false;
        }
        has_failed
    }

    /// Starts over from the smaller failed run in the folder `run`. `None` if that run cannot be
    /// read.
    fn restart_from(&self, run: &Path) -> Option<Isolation> {
        let run = Run::read(run).ok()?;
        let failure = run.find(self.oracle.wanted.first()?)?;
        let next = Isolation::new(&run, failure, &self.variations.baseline).ok()?;
        let replaced = self.failed_runs().map(Path::to_owned).collect();
        Some(Isolation { replaced, put_back: self.put_back.clone(), ..next })
    }

    fn may_need(&self, option: &str) -> bool {
        self.may_need_disk && DISK_OPTIONS.contains(&FaultsAndSettings::name_of(option))
    }

    /// The unusual option to try next with its usual value. Each gets one run, which may simplify the scenario. Any
    /// option changes the timing, so one pass proves nothing, and an option that may be needed gets [`TRIES`] runs.
    fn next_to_put_back(&self) -> Option<(String, RunVariant)> {
        let outcomes = |option: &str| self.put_back.get(option).map_or(&[][..], Vec::as_slice);
        let mut open = self.variations.with_usual_options();
        open.retain(|(option, _)| {
            outcomes(option).len() < if self.may_need(option) { TRIES } else { 1 }
                && outcomes(option).iter().all(|it| it.failed().is_none())
        });
        open.into_iter().min_by_key(|(option, _)| !self.may_need(option))
    }

    /// The options of the disks with whose usual value the scenario has passed in every try.
    pub(crate) fn needed_options(&self) -> BTreeSet<String> {
        let is_needed = |option: &String| {
            let passes = self.put_back.get(option).into_iter().flatten();
            self.may_need(option)
                && passes.filter(|it| **it == ExperimentOutcome::Passed).count() == TRIES
        };
        self.variations.with_usual_options().into_iter().map(|it| it.0).filter(is_needed).collect()
    }

    /// The folders of all runs that showed the failure, including the original run.
    pub fn failed_runs(&self) -> impl Iterator<Item = &Path> {
        let latest = self.attempts.values().flatten().filter_map(ExperimentOutcome::failed);
        latest.map(|run| &run.folder).chain(&self.replaced).map(PathBuf::as_path)
    }

    /// The folder of the failed run with the fewest and mildest faults, among the runs with
    /// unchanged settings.
    pub fn smallest_run(&self) -> Option<&Path> {
        let unchanged = self.attempts.iter().filter(|(variant, _)| variant.setting.is_none());
        let failed =
            unchanged.flat_map(|(_, all)| all.iter().filter_map(ExperimentOutcome::failed));
        let demands = |run: &&FailedExperiment| {
            run.faults.iter().flat_map(|class| class.and_milder()).count()
        };
        failed.min_by_key(demands).map(|run| run.folder.as_path())
    }

    /// The trigger that the experiments have isolated, or `Ok(None)` if they ended without a clear
    /// result. `Err` asks the caller to run another experiment and to [`Isolation::record`] it.
    pub fn trigger(&self) -> Result<Option<Trigger>, NextExperiment> {
        let mut failing = self.variations.unchanged_variant();
        if let Some((_, variant)) = self.next_to_put_back() {
            return Err(NextExperiment(variant));
        }
        if !self.smaller.is_empty() {
            return Err(NextExperiment(failing));
        }
        while let Some(less) = self.first_that_fails(self.variations.reductions(&failing))? {
            failing = less;
        }
        for class in &failing.faults {
            if *self.best_outcome(&self.variations.without(&failing, *class))?
                != ExperimentOutcome::Passed
            {
                return Ok(None);
            }
        }
        let had_just_these = |attempt: &ExperimentOutcome| {
            attempt.failed().is_none_or(|run| run.faults == failing.faults)
        };
        if !self.fails_twice(&failing)? || !self.attempts[&failing].iter().all(had_just_these) {
            return Ok(None);
        }
        self.with_settings(&failing).map(Some)
    }

    /// Completes the trigger of the `failing` variant by trying every other value of each setting.
    /// A setting is not needed if the failure occurs with all of its values.
    fn with_settings(&self, failing: &RunVariant) -> Result<Trigger, NextExperiment> {
        let mut trigger = Trigger {
            needs: FaultsAndSettings {
                faults: failing.faults.clone(),
                ..FaultsAndSettings::default()
            },
            untested: BTreeSet::new(),
        };
        for setting in self.variations.settings() {
            let mut failing_values = vec![setting.own];
            let mut has_passed = false;
            for other in &setting.others {
                match self
                    .best_outcome(&RunVariant { setting: Some(other.clone()), ..failing.clone() })?
                {
                    ExperimentOutcome::Failed(_) => failing_values.push(other.clone()),
                    ExperimentOutcome::Passed => has_passed = true,
                    ExperimentOutcome::NotReached => {}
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

    fn first_that_fails(
        &self,
        variants: Vec<RunVariant>,
    ) -> Result<Option<RunVariant>, NextExperiment> {
        for variant in variants {
            if self.best_outcome(&variant)?.failed().is_some() {
                return Ok(Some(variant));
            }
        }
        Ok(None)
    }

    /// Whether `variant` fails with two seeds. If it fails more rarely, the passes of other
    /// variants may be luck.
    fn fails_twice(&self, variant: &RunVariant) -> Result<bool, NextExperiment> {
        let mut failures = 0;
        for number in 0..SEEDS_MAX {
            failures += usize::from(self.attempt(variant, number)?.failed().is_some());
            if failures == 2 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The most informative outcome among the runs of `variant`: a failure, or else a pass. `Err`
    /// if more runs are needed to tell.
    fn best_outcome(&self, variant: &RunVariant) -> Result<&ExperimentOutcome, NextExperiment> {
        let mut best = &ExperimentOutcome::NotReached;
        for number in 0..TRIES {
            match self.attempt(variant, number)? {
                failed @ ExperimentOutcome::Failed(_) => return Ok(failed),
                ExperimentOutcome::Passed => best = &ExperimentOutcome::Passed,
                ExperimentOutcome::NotReached => {}
            }
        }
        Ok(best)
    }

    fn attempt(
        &self,
        variant: &RunVariant,
        number: usize,
    ) -> Result<&ExperimentOutcome, NextExperiment> {
        self.attempts
            .get(variant)
            .and_then(|all| all.get(number))
            .ok_or_else(|| NextExperiment(variant.clone()))
    }
}

/// Whether the system started and did not spin in `run`, and the harness worked. If a simulated run
/// fails this test, the system probably cannot be simulated.
pub(super) fn has_system_worked(run: &Evidence) -> bool {
    let is_fatal =
        |check: &str| [runner::failure::HARNESS, runner::failure::USAGE, START].contains(&check);
    run.failures.iter().all(Signature::allows_experiments)
        && !run.inconclusive.iter().any(|gap| is_fatal(&gap.check))
}

impl ExperimentOutcome {
    fn failed(&self) -> Option<&FailedExperiment> {
        match self {
            ExperimentOutcome::Failed(run) => Some(run),
            ExperimentOutcome::Passed | ExperimentOutcome::NotReached => None,
        }
    }
}
