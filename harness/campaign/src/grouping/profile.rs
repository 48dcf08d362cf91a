//! The rules that decide whether two sets of failed runs show the same defect. Pure.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use runner::failure::{
    FaultsAndSettings, RECOVERY, STALE_READ, Signature, WENT_BACK, without_numbers,
};
use serde::{Deserialize, Serialize};

use super::Occurrence;
use crate::acceptance::Label;
use crate::outcome::Explanation;

/// The distinct failures and faults of a finding's runs. Comparing these sets instead of the runs
/// keeps the time for grouping linear in the number of runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Profile {
    /// The name of the system under test. Empty if it was not recorded.
    pub system: String,
    #[serde(skip)]
    pub(super) accepted: Option<Label>,
    /// The primary failure of the run that represents the finding.
    pub(super) primary: Signature,
    /// The primary failures of all runs.
    primaries: BTreeSet<Signature>,
    /// All failures of all runs.
    pub failures: BTreeSet<Signature>,
    /// Each combination of fault classes under which the failure has occurred.
    pub(super) fault_sets: BTreeSet<BTreeSet<FaultClass>>,
    /// The faults and settings that the failure needs. `None` unless experiments have isolated them.
    pub(super) needs: Option<FaultsAndSettings>,
    /// The function of a crash whose signature has only a signal.
    #[serde(skip)]
    function: Option<String>,
    /// The link of the known bug whose symptom the failure has.
    #[serde(skip)]
    known_as: Option<String>,
    /// Each pair of an unusual option that the failure needs and a file that its run has lost.
    #[serde(skip)]
    option_and_loss: BTreeSet<(String, String)>,
}

impl Profile {
    pub(super) fn new(occurrence: &Occurrence, explanation: Option<&Explanation>) -> Profile {
        let trigger = explanation.and_then(|it| it.trigger.as_ref());
        let smaller = explanation.and_then(|it| it.smaller_run.as_ref()?.failures.first());
        let smallest = smaller.unwrap_or(occurrence.primary());
        let lost = &smallest.lost_files;
        let isolated =
            trigger.iter().flat_map(|it| &it.needs.settings).filter(|it| it.starts_with("--"));
        let options = explanation.iter().flat_map(|it| &it.needed_options).chain(isolated);
        let pairs =
            options.flat_map(|it| lost.iter().map(|file| (it.clone(), without_numbers(file))));
        let primary = occurrence.primary().signature.clone();
        let mut profile = Profile {
            system: occurrence.run.evidence.conditions.system.clone(),
            accepted: occurrence.accepted.clone(),
            primaries: [primary.clone()].into(),
            primary,
            failures: occurrence.signatures().cloned().collect(),
            fault_sets: [occurrence.possible_causes().faults].into(),
            needs: None,
            known_as: smallest.known_as.as_ref().map(|it| it.issue.clone()),
            function: occurrence.primary().function.clone(),
            option_and_loss: pairs.collect(),
        };
        profile.needs =
            trigger.map(|it| it.needs.clone()).filter(|needs| profile.always_had(needs));
        profile.fault_sets.extend(profile.needs.iter().map(|needs| needs.faults.clone()));
        profile
    }

    pub(super) fn add(&mut self, other: Profile) {
        self.primaries.extend(other.primaries);
        self.failures.extend(other.failures);
        self.known_as = self.known_as.take().or(other.known_as);
        self.function = self.function.take().or(other.function);
        self.option_and_loss.extend(other.option_and_loss);
        self.fault_sets.extend(other.fault_sets);
        let triggers = [self.needs.take(), other.needs];
        self.needs = triggers.into_iter().flatten().find(|needs| self.always_had(needs));
    }

    /// What later campaigns need to recognise the defect. A setting may be a secret, and does not matter for that.
    pub(crate) fn for_record(&self) -> Profile {
        let mut profile = self.clone();
        profile.needs.iter_mut().for_each(|needs| needs.settings.clear());
        profile
    }

    pub(crate) fn change_failures(&mut self, change: impl Fn(&Signature) -> Signature) {
        self.primary = change(&self.primary);
        for all in [&mut self.primaries, &mut self.failures] {
            *all = all.iter().map(&change).collect();
        }
    }

    /// Whether every run had the faults of `needs`, or stronger faults that include them.
    pub(super) fn always_had(&self, needs: &FaultsAndSettings) -> bool {
        self.fault_sets.iter().all(|faults| {
            FaultsAndSettings { faults: faults.clone(), ..Default::default() }
                .meet_faults(&needs.faults)
        })
    }

    /// Whether this profile's trigger could have caused all runs of `other`. True without a trigger.
    fn explains(&self, other: &Profile) -> bool {
        self.needs.as_ref().is_none_or(|needs| other.always_had(needs))
    }

    /// Whether `failure` is the primary failure of any run, in any workload.
    pub(crate) fn has_primary_failure_like(&self, failure: &Signature) -> bool {
        self.primaries.iter().any(|own| own.resembles(failure))
    }

    /// Whether any run had `failure`, as its primary failure or as a consequence.
    pub(super) fn includes(&self, failure: &Signature) -> bool {
        self.failures.iter().any(|own| failure.resembles(own))
    }

    /// A suite may test several systems, and a finding is about only one of them.
    fn has_system_of(&self, other: &Profile) -> bool {
        self.system == other.system || self.system.is_empty() || other.system.is_empty()
    }

    /// Whether this profile is an unaccepted loss whose trigger all runs of `other` had.
    pub(super) fn is_loss_that_explains(&self, other: &Profile) -> bool {
        self.primary.is_loss()
            && self.accepted.is_none()
            && self.has_system_of(other)
            && self.explains(other)
    }

    /// The location of all primary failures, if profiles with another such location cannot belong with this one.
    pub(super) fn exact_location(&self) -> Option<&str> {
        let location = self.primary.exact_location()?;
        let has_other_link =
            self.accepted.is_some() || self.known_as.is_some() || !self.option_and_loss.is_empty();
        let is_common = self.primaries.iter().all(|it| it.exact_location() == Some(location));
        (is_common && !has_other_link).then_some(location)
    }

    /// Whether the runs of two profiles of one campaign belong to one finding.
    pub(super) fn belongs_with(&self, other: &Profile) -> bool {
        if self.accepted.is_some() || other.accepted.is_some() {
            return self.accepted == other.accepted;
        }
        if !self.has_system_of(other) {
            return false;
        }
        if self.known_as.is_some() && self.known_as == other.known_as {
            return true;
        }
        // One lost file has many symptoms: a crash if one node loses it, and lost data if all do.
        if !self.option_and_loss.is_disjoint(&other.option_and_loss) {
            return true;
        }
        if self.function.iter().zip(&other.function).any(|(own, other)| own != other) {
            return false;
        }
        let is_same_failure = self.has_primary_failure_like(&other.primary);
        let (Some(own_needs), Some(other_needs)) = (&self.needs, &other.needs) else {
            // A run that lacks a fault which the failure is known to need has another cause.
            return is_same_failure && self.explains(other) && other.explains(self);
        };
        if own_needs == other_needs && [self, other].iter().all(|it| it.primary.check == RECOVERY) {
            // The error that a hung cluster returns depends on which request reaches it first.
            return true;
        }
        if !self.primary.is_wrong_data() {
            // The message of a crash identifies the defect, so a stronger fault is no new cause.
            return is_same_failure && (self.explains(other) || other.explains(self));
        }
        // Many defects lead to the same anomaly, so wrong data needs the same trigger. Different
        // anomalies with the same trigger belong together only if some run had both.
        let occurred_together = self.includes(&other.primary) || other.includes(&self.primary);
        let are_alike = [STALE_READ, WENT_BACK]
            .iter()
            .all(|it| self.primary.has_anomaly(&[it]) == other.primary.has_anomaly(&[it]))
            && !own_needs.is_empty();
        own_needs.faults == other_needs.faults && is_same_failure
            || own_needs == other_needs && occurred_together && are_alike
    }

    /// Whether a profile of another campaign probably shows the same defect. `share_a_case` says
    /// whether both failed in the same case or workload.
    pub(crate) fn is_same_defect(&self, other: &Profile, share_a_case: bool) -> bool {
        // Many crashes lead to a failed recovery, so that does not link a hang to a crash.
        let includes =
            |one: &Profile, primary: &Signature| primary.check != RECOVERY && one.includes(primary);
        let is_same_failure = self.has_primary_failure_like(&other.primary)
            || includes(self, &other.primary)
            || includes(other, &self.primary);
        // Wrong data says less about its cause than the message of a crash does.
        let is_same_trigger = self.explains(other) && other.explains(self);
        is_same_failure
            && self.has_system_of(other)
            && (!self.primary.is_wrong_data()
                || is_same_trigger && (share_a_case || !self.primary.is_whole_check()))
    }
}
