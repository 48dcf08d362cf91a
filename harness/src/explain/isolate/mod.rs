//! Finds out by experiment which faults and settings a failed run needs, and so which defect it has.
//!
//! ```text
//! the episodes around the violation, or only its workload ── fails ──> go on with this run
//! for each known finding with such a symptom, the most demanding first:
//!     the run without what that finding needs ── fails ──> another defect; go on with this run
//!     the run with only that, against the whole run ── only the whole one fails ──> another defect
//!     otherwise ──> that finding
//! no finding fits ──> leave out and weaken one thing after the other ──> the needs of a new one
//! ```
//!
//! Every change gives another order of threads, so one valid run proves little. A run is therefore
//! told apart from a known finding only by failures: its own without that finding's needs, or many of
//! its own beside none of the reduced run.
//!
//! [`Specimen::needs`] is pure: it answers from the attempts so far, or names the next one. So a
//! search can make the attempts between its other runs.

mod excerpt;
mod pooled;
mod variations;

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

pub(crate) use self::pooled::{Experiments, Limits};
use self::variations::Variations;
pub(crate) use self::variations::{Baseline, in_real_world};
use super::sighting::{Sighting, repeating};
use crate::campaign::outcome::{Faults, Outcome};
use crate::campaign::pool::ChildRun;
use crate::run::RunSpec;
use crate::scenario::{Needs, Symptom};

/// Attempts after which something counts as needed: all faults or settings, and one class of fault.
const TRIES_WITHOUT_ALL: usize = 2;
const TRIES_WITHOUT_ONE: usize = 3;

/// Failures with further seeds that tell a run from its reduced form, which has had none. Fewer are
/// enough if the damage differs too, or if only a setting is in question.
const CLEAR_LEAD: usize = 6;
const SMALL_LEAD: usize = 2;
/// Most seeds of such a comparison.
const ROUNDS_MAX: usize = 12;

/// A finding under which a run may be filed.
#[derive(Debug, Clone)]
pub(crate) struct Known {
    pub(crate) needs: Needs,
    /// Whether it has shown as much damage as the run.
    pub(crate) has_damage: bool,
}

/// The next run that is needed: the failed one with only these things, and its next seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wanted(Needs);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Attempt {
    /// It has the symptom again, in this folder.
    Failed(PathBuf),
    Passed,
    Undecided,
}

/// The course of the experiments if no known finding fits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfUnknown {
    FindNeeds,
    GiveUp,
}

/// A failed run, with the experiments on it so far.
pub(crate) struct Specimen {
    symptom: Symptom,
    variations: Variations,
    /// The attempts with each part of the run, in the order of their seeds.
    attempts: BTreeMap<Needs, Vec<Attempt>>,
    /// The smaller runs that are still to be tried, before any experiment.
    smaller: VecDeque<RunSpec>,
    /// The attempts with those. The one that fails takes the place of the given run.
    earlier: Vec<Attempt>,
    pub(crate) if_unknown: IfUnknown,
}

impl Specimen {
    /// The violation of the run in this folder.
    pub(crate) fn new(
        run: &Path,
        sighting: &Sighting,
        baseline: &Baseline,
    ) -> anyhow::Result<Specimen> {
        let variations = Variations::new(run, sighting, baseline)?;
        let smaller = variations.smaller(sighting.workload.as_deref());
        Ok(Specimen { smaller, ..Specimen::of(sighting.symptom.clone(), variations, run) })
    }

    fn of(symptom: Symptom, variations: Variations, run: &Path) -> Specimen {
        let attempts = BTreeMap::from([(variations.all(), vec![Attempt::Failed(run.to_owned())])]);
        Specimen {
            symptom,
            variations,
            attempts,
            smaller: VecDeque::new(),
            earlier: Vec::new(),
            if_unknown: IfUnknown::FindNeeds,
        }
    }

    /// The run to make.
    pub(crate) fn spec(&self, Wanted(kept): &Wanted) -> RunSpec {
        match self.smaller.front() {
            Some(smaller) => smaller.clone(),
            None => self.variations.spec(kept, self.attempts.get(kept).map_or(0, Vec::len)),
        }
    }

    /// Records that run. Returns whether it has failed again, so that its files are needed.
    pub(crate) fn record(&mut self, Wanted(kept): Wanted, run: &ChildRun) -> bool {
        let judged = run.folder.as_ref().zip(run.results.as_ref());
        let failed =
            judged.filter(|(folder, results)| repeating(&self.symptom, folder, results).is_some());
        let attempt = match (failed, run.outcome(Faults::Optional)) {
            (Some((folder, _)), _) => Attempt::Failed(folder.clone()),
            (None, Outcome::Undecided(_)) => Attempt::Undecided,
            (None, _) => Attempt::Passed,
        };
        self.add(kept, attempt);
        failed.is_some()
    }

    fn add(&mut self, kept: Needs, attempt: Attempt) {
        let Some(smaller) = self.smaller.pop_front() else {
            return self.attempts.entry(kept).or_default().push(attempt);
        };
        if attempt.folder().is_some() {
            self.smaller.clear();
            self.variations.go_on_with(smaller);
            let replaced = self.attempts.insert(self.variations.all(), vec![attempt]);
            self.earlier.extend(replaced.into_iter().flatten());
        } else {
            self.earlier.push(attempt);
        }
    }

    /// Number of runs that were made.
    pub(crate) fn runs(&self) -> usize {
        self.attempts.values().map(Vec::len).sum::<usize>() + self.earlier.len() - 1
    }

    /// The folders of the runs that have failed, the given one included.
    pub(crate) fn failed_runs(&self) -> impl Iterator<Item = &Path> {
        self.attempts.values().flatten().chain(&self.earlier).filter_map(Attempt::folder)
    }

    /// The failed run that has these needs and the fewest other things.
    pub(crate) fn smallest_run(&self, needs: &Needs) -> Option<&Path> {
        let fitting = self.attempts.iter().filter(|(kept, _)| kept.include(needs));
        let failed =
            fitting.filter_map(|(kept, all)| Some((kept, all.iter().find_map(Attempt::folder)?)));
        failed.min_by_key(|(kept, _)| demands(kept)).map(|(_, folder)| folder)
    }

    /// Those of one of the known findings with such a symptom, or else its own; none if it gives up.
    pub(crate) fn needs(&self, known: &[Known]) -> Result<Option<Needs>, Wanted> {
        if !self.smaller.is_empty() {
            return Err(Wanted(self.variations.all()));
        }
        let mut known: Vec<&Known> = known.iter().collect();
        known.sort_by_key(|known| Reverse(demands(&known.needs)));
        let mut failing = self.variations.all();
        for finding in known {
            let shared = self.variations.shared(&failing, &finding.needs);
            let has_no_fault = shared.faults.is_empty() && !finding.needs.faults.is_empty();
            if has_no_fault || shared.is_empty() && !finding.needs.is_empty() {
                continue;
            }
            let rest = self.variations.without(&failing, &shared);
            if rest != failing {
                match self.first_decided(&rest)? {
                    Attempt::Passed => {}
                    Attempt::Failed(_) => {
                        failing = rest;
                        continue;
                    }
                    Attempt::Undecided => continue,
                }
            }
            // The system's own words say enough, and some of the finding's faults may be chance.
            if self.symptom.quoted {
                return Ok(Some(Needs { faults: finding.needs.faults.clone(), ..shared }));
            }
            let lead = if finding.has_damage { CLEAR_LEAD } else { SMALL_LEAD };
            if !self.is_told_apart(&failing, &shared, lead)? {
                return Ok(Some(shared));
            }
        }
        (self.if_unknown == IfUnknown::FindNeeds).then(|| self.least(failing)).transpose()
    }

    /// Leaves out and weakens what the failure does not need.
    fn least(&self, mut failing: Needs) -> Result<Needs, Wanted> {
        self.try_less(&mut failing, TRIES_WITHOUT_ALL, |less| less.faults.clear())?;
        if let Some(nearby) = self.variations.nearby().filter(|_| failing == self.variations.all())
            && !self.fails_again()?
        {
            // Experiments on a long run that fails so rarely would take minutes, and all pass.
            return Ok(nearby);
        }
        for class in failing.faults.clone().into_iter().rev() {
            if failing.faults.len() > 1 {
                self.try_less(&mut failing, TRIES_WITHOUT_ONE, |less| {
                    less.faults.remove(&class);
                })?;
            }
        }
        for mut class in failing.faults.clone().into_iter().rev() {
            while let Some(milder) = self.variations.milder(class)
                && self.try_less(&mut failing, TRIES_WITHOUT_ONE, |less| {
                    less.faults.remove(&class);
                    less.faults.insert(milder);
                })?
            {
                class = milder;
            }
        }
        self.try_less(&mut failing, TRIES_WITHOUT_ALL, |less| less.settings.clear())?;
        let mut needs = Needs { faults: failing.faults.clone(), ..Needs::default() };
        for setting in failing.settings.clone() {
            let mut less = failing.clone();
            less.settings.remove(&setting);
            // A setting that is there by chance would set the same defect apart in its next run.
            if self.fails(&less, 1)? {
                failing = less;
            } else if self.is_told_apart(&failing, &less, SMALL_LEAD)? {
                needs.settings.insert(setting);
            }
        }
        Ok(needs)
    }

    /// Whether the whole run fails with one of the next seeds.
    fn fails_again(&self) -> Result<bool, Wanted> {
        for number in 1..=TRIES_WITHOUT_ALL {
            if self.attempt(&self.variations.all(), number)?.folder().is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Applies a change, and keeps it if the run still fails.
    fn try_less(
        &self,
        failing: &mut Needs,
        tries: usize,
        change: impl FnOnce(&mut Needs),
    ) -> Result<bool, Wanted> {
        let mut less = failing.clone();
        change(&mut less);
        let less = self.variations.effective(&less);
        let is_kept = less != *failing && self.fails(&less, tries)?;
        if is_kept {
            *failing = less;
        }
        Ok(is_kept)
    }

    /// Whether the whole run fails `lead` times with further seeds before the reduced one fails once.
    /// False for a failure that is too rare to tell.
    fn is_told_apart(&self, whole: &Needs, reduced: &Needs, lead: usize) -> Result<bool, Wanted> {
        if self.variations.effective(reduced) == *whole {
            return Ok(false);
        }
        let mut failures = 0;
        for round in 1..=ROUNDS_MAX {
            if self.fails(reduced, round + 1)? {
                return Ok(false);
            }
            failures += usize::from(self.attempt(whole, round)?.folder().is_some());
            if failures == lead || round - failures > failures + 1 {
                break;
            }
        }
        Ok(failures == lead)
    }

    fn fails(&self, kept: &Needs, tries: usize) -> Result<bool, Wanted> {
        for number in 0..tries {
            if self.attempt(kept, number)?.folder().is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn first_decided(&self, kept: &Needs) -> Result<&Attempt, Wanted> {
        for number in 0..TRIES_WITHOUT_ONE {
            let attempt = self.attempt(kept, number)?;
            if *attempt != Attempt::Undecided {
                return Ok(attempt);
            }
        }
        Ok(&Attempt::Undecided)
    }

    fn attempt(&self, kept: &Needs, number: usize) -> Result<&Attempt, Wanted> {
        let kept = self.variations.effective(kept);
        self.attempts.get(&kept).and_then(|all| all.get(number)).ok_or(Wanted(kept))
    }
}

impl Attempt {
    fn folder(&self) -> Option<&Path> {
        match self {
            Attempt::Failed(folder) => Some(folder),
            Attempt::Passed | Attempt::Undecided => None,
        }
    }
}

/// A measure by which needs come after those that they include.
fn demands(needs: &Needs) -> usize {
    needs.faults.iter().map(|class| class.and_milder().count()).sum::<usize>()
        + needs.settings.len()
}

#[cfg(test)]
mod tests;
