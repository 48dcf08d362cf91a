//! Groups the occurrences of all runs of a campaign into findings. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runner::failure::{RECOVERY, SPIN, Signature};

use super::profile::Profile;
use super::{ByLocation, Finding, Occurrence};
use crate::outcome::{Executions, Explanation, FailureId, RunOutcome, RunPurpose};

/// The occurrences that will become one finding.
pub(super) struct OccurrenceGroup {
    pub(super) profile: Profile,
    pub(super) occurrences: Vec<Occurrence>,
}

/// The inputs of a finding besides its occurrences.
pub(super) struct FindingContext<'a> {
    /// The latest explanation of each failure that has one.
    pub(super) explanations: BTreeMap<FailureId, &'a Explanation>,
    /// All repetitions, experiments and real-world checks, also those that passed.
    pub(super) follow_ups: Vec<&'a RunOutcome>,
    /// System calls that the simulation refused in valid runs, and that the system thus tolerates.
    pub(super) harmless_refusals: &'a BTreeSet<String>,
}

/// Returns the findings in the order of their first runs. `runs` and `occurrences` must be sorted by
/// time. Every failure that is not accepted ends up in a finding that is not accepted.
pub(crate) fn group_into_findings(
    runs: &[&Arc<RunOutcome>],
    occurrences: Vec<Occurrence>,
    explanations: &[Explanation],
    harmless_refusals: &BTreeSet<String>,
) -> Vec<Finding> {
    let mut explanations = Vec::from_iter(explanations);
    explanations.sort_by_key(|explanation| explanation.revision);
    let context = FindingContext {
        explanations: explanations.into_iter().map(|it| (it.about, it)).collect(),
        follow_ups: runs
            .iter()
            .filter(|run| run.purpose.is_follow_up())
            .map(|run| &***run)
            .collect(),
        harmless_refusals,
    };
    let (explained, rest): (Vec<_>, Vec<_>) =
        occurrences.into_iter().partition(|it| context.explanations.contains_key(&it.id()));
    let (of_follow_ups, of_tests): (Vec<_>, Vec<_>) =
        rest.into_iter().partition(|it| it.run.purpose.is_follow_up());

    // The explained failures come first, because their triggers decide where the other runs belong.
    let mut groups = Vec::from_iter(explained.into_iter().map(|it| context.group_of(it)));
    groups.sort_by_key(|group| group.profile.needs.is_none());
    let groups = join(groups, of_tests.into_iter().map(|it| context.group_of(it)));

    // Experiments on different runs may have arrived at the same trigger.
    let mut joined = join(Vec::new(), groups);
    join_ambiguous_reads_to_losses(&mut joined);
    let mut findings =
        Vec::from_iter(joined.into_iter().map(|group| Finding::new(group, &context)));

    let mut unrelated = Vec::new();
    for occurrence in of_follow_ups.into_iter().filter(|it| it.accepted.is_none()) {
        if !attach_to_known_finding(&mut findings, &occurrence) {
            unrelated.push(context.group_of(occurrence));
        }
    }
    let unrelated = join(Vec::new(), unrelated);
    findings.extend(unrelated.into_iter().map(|group| Finding::new(group, &context)));
    count_runs_elsewhere(&mut findings);
    // Two findings of one run keep their order, because progress lines have already named their numbers.
    let first = |finding: &Finding| finding.occurrences[0].id();
    findings.sort_by(|one, other| {
        one.found_after()
            .total_cmp(&other.found_after())
            .then_with(|| first(one).cmp(&first(other)))
    });
    findings
}

impl FindingContext<'_> {
    fn group_of(&self, occurrence: Occurrence) -> OccurrenceGroup {
        let explanation = self.explanations.get(&occurrence.id()).copied();
        OccurrenceGroup {
            profile: Profile::new(&occurrence, explanation),
            occurrences: vec![occurrence],
        }
    }
}

/// Adds each of the `further` groups to the first group that it belongs with, or else as a group of its own.
fn join(
    mut groups: Vec<OccurrenceGroup>,
    further: impl IntoIterator<Item = OccurrenceGroup>,
) -> Vec<OccurrenceGroup> {
    let mut index = ByLocation::default();
    (0..)
        .zip(&groups)
        .for_each(|(position, it)| index.insert(position, it.profile.exact_location()));
    for new in further {
        let mut candidates = index.candidates(new.profile.exact_location()).into_iter();
        let known = candidates.find(|it| groups[*it].profile.belongs_with(&new.profile));
        let position = known.unwrap_or(groups.len());
        match groups.get_mut(position) {
            Some(known) => {
                known.profile.add(new.profile);
                known.occurrences.extend(new.occurrences);
            }
            None => groups.push(new),
        }
        index.insert(position, groups[position].profile.exact_location());
    }
    groups
}

/// Notes for each finding how many runs of other findings had its failure too.
fn count_runs_elsewhere(findings: &mut [Finding]) {
    let mut runs = BTreeMap::<_, Vec<&RunOutcome>>::new();
    for occurrence in findings.iter().flat_map(|it| &it.occurrences) {
        occurrence.signatures().for_each(|it| runs.entry(it).or_default().push(&occurrence.run));
    }
    let count = |finding: &Finding| {
        let own = BTreeSet::from_iter(finding.outcomes_with(finding.signature()).map(|run| run.id));
        let all = runs.get(finding.signature()).into_iter().flatten().copied();
        Executions::of(all.filter(|run| !own.contains(&run.id)))
    };
    let counts = Vec::from_iter(findings.iter().map(count));
    findings.iter_mut().zip(counts).for_each(|(finding, count)| finding.elsewhere = count);
}

/// If no run has shown that a missed write arrives late, but some run has proved a loss, then the reads
/// that missed a write are most simply explained by that loss.
fn join_ambiguous_reads_to_losses(groups: &mut Vec<OccurrenceGroup>) {
    let is_ambiguous = |it: &OccurrenceGroup| {
        it.profile.accepted.is_none()
            && it.occurrences.iter().all(|it| it.primary().signature.may_be_loss())
    };
    for position in (0..groups.len()).rev() {
        let reads = &groups[position];
        let explains = |it: &OccurrenceGroup| it.profile.is_loss_that_explains(&reads.profile);
        if let Some(loss) = groups.iter().position(explains).filter(|_| is_ambiguous(reads)) {
            let reads = groups.remove(position);
            let loss = &mut groups[loss - usize::from(loss > position)];
            loss.profile.add(reads.profile);
            loss.occurrences.extend(reads.occurrences);
        }
    }
}

/// Returns whether the failure of a follow-up run needs no finding of its own, because a finding has that
/// failure, or because the run also had the failure that it was meant to provoke.
fn attach_to_known_finding(findings: &mut [Finding], occurrence: &Occurrence) -> bool {
    let failure = &occurrence.primary().signature;
    let has_it = |known: &Finding| match known.is_failure() {
        true => known.profile.includes(failure),
        false => known.is_suspected && known.profile.has_primary_failure_like(failure),
    };
    if findings.iter().any(has_it) {
        return true;
    }
    let is_followed_up = |finding: &Finding| match occurrence.run.purpose {
        RunPurpose::Repetition { of, .. } => finding.example.run.id == of,
        RunPurpose::Experiment(about) | RunPurpose::RealWorldCheck(about) => {
            finding.contains(about)
        }
        _ => false,
    };
    // The finding must give at least the exit code of the failure, and a crash must not hide wrong data.
    let can_list_it = |finding: &Finding| {
        let mut failures = occurrence.run.evidence.failures.iter();
        // With real processes, an endless loop shows as a hang.
        let has_own_failure = finding.signature().check == SPIN && failure.is_hang()
            || failures.any(|it| finding.profile.has_primary_failure_like(it));
        finding.is_failure()
            && has_own_failure
            && (finding.signature().check != RECOVERY || failure.check == RECOVERY)
            && (!failure.is_wrong_data()
                || finding.profile.failures.iter().any(Signature::is_wrong_data))
    };
    let Some(finding) = findings.iter_mut().find(|it| can_list_it(it) && is_followed_up(it)) else {
        return false;
    };
    let folder = finding
        .other_failures
        .entry(format!("{} in an experiment", failure.in_any_workload()))
        .or_default();
    *folder = folder.take().or_else(|| occurrence.run.folder.clone());
    true
}
