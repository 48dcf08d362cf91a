//! Carries the records of findings from one campaign to the next, and tells the age of each failure from them. That has
//! no effect on the exit code.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use platform::short_command;
use report::exit_code::Exit;
use runner::failure::FaultsAndSettings;
use serde::{Deserialize, Serialize};
use systems::seed::stream_seed;

use super::finding_record::{Description, FindingRecord, Rate, RunKind, Sighting};
use super::{
    Campaign, CampaignFacts, CaseCounts, Evaluation, FailureAge, Item, ItemKind, Note, Novelty,
};
use crate::executor::redaction::Redactor;
use crate::grouping::{Finding, Occurrence};
use crate::outcome::{Executions, FailureId, RunOutcome, RunPurpose};

/// Number of campaigns after its last sighting that list a failure which is not resolved.
const LISTED_FOR: u64 = 7;
/// Maximum number of records that a campaign keeps beside those of its own findings.
const ABSENT_MAX: usize = 200;
const GIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of the comparison. It is stored, because the earlier campaigns may be deleted later.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The git commit of the working directory, which usually holds the system under test. A merged
    /// campaign has one for each shard. Empty outside a git checkout.
    pub(crate) commits: Vec<String>,
    /// The age of each finding, by the failure of the finding's example run.
    pub(crate) ages: Vec<(FailureId, FailureAge)>,
    pub(crate) absent: Vec<AbsentFailure>,
    /// Number of clusters that the campaign's in-process search has simulated.
    pub(crate) clusters: u64,
    /// The records of all findings so far. `None` before the comparison, and in the campaigns of version 0.4.0.
    #[serde(rename = "finding_records", skip_serializing_if = "Option::is_none")]
    pub(crate) records: Option<Vec<FindingRecord>>,
}

/// A failure that an earlier campaign had, and this campaign does not have.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AbsentFailure {
    title: String,
    age: FailureAge,
    command: Option<String>,
    /// The page of the finding in the earlier campaign, relative to the folder of this campaign.
    page: Option<String>,
    /// See [`FindingRecord::numbers`].
    #[serde(default)]
    numbers: Option<String>,
}

/// The short hash of the working directory's git commit. `None` outside a git checkout.
pub(crate) fn current_commit() -> Option<String> {
    let command = ["git", "rev-parse", "--short", "HEAD"].map(str::to_owned);
    Some(short_command::run(&command, GIT_TIMEOUT).ok()?.into_stdout().ok()?.trim().to_owned())
}

impl History {
    /// The commit of all shards of the campaign, or else `name`, the name of the campaign's folder.
    pub(crate) fn commit_or(&self, name: &str) -> String {
        let first = self.commits.first();
        let common = first.filter(|first| self.commits.iter().all(|it| it == *first));
        common.map_or(name, String::as_str).to_owned()
    }

    /// Removes private texts from the records, which outlive the campaigns that know what is private.
    pub(crate) fn redact_records(&mut self, redactor: &Redactor) {
        for FindingRecord { description, profile, .. } in self.records.iter_mut().flatten() {
            let Description { title, detail, command, .. } = description;
            [title].into_iter().chain(detail).chain(command).for_each(|it| *it = redactor.text(it));
            profile.change_failures(|it| redactor.signature(it));
        }
    }

    pub(crate) fn age_of(&self, finding: &Finding) -> FailureAge {
        let known = self.ages.iter().find(|(failure, _)| finding.contains(*failure));
        known.map(|(_, age)| age.clone()).unwrap_or_default()
    }

    pub(super) fn absent_failures(&self) -> impl Iterator<Item = Item> {
        self.absent.iter().cloned().map(|AbsentFailure { title, age, command, page, numbers }| {
            Item {
                detail: numbers.map(|it| format!("seen {it}")),
                age: Some(age),
                command,
                page,
                ..Item::new(ItemKind::Past, Exit::Valid, title)
            }
        })
    }

    pub(super) fn note_on_mixed_commits(&self) -> Note {
        let commits = Vec::from_iter(BTreeSet::from_iter(self.commits.iter().cloned()));
        let lines = if commits.len() > 1 { commits } else { Vec::new() };
        Note::new("mixed commits", "The shards ran on different commits", lines)
    }
}

/// A digest of the name and the options of each case of a suite run, followed by that of its runs if it is known.
/// The key is the name. A search has a digest of its settings for each workload.
pub(crate) type Definitions = BTreeMap<String, String>;

/// One of the campaigns that are compared.
struct Compared<'a> {
    /// The name of the campaign's folder.
    name: &'a str,
    campaign: &'a Campaign,
    definitions: Definitions,
    /// Of an earlier campaign, only a new finding needs it.
    evaluation: OnceCell<Evaluation>,
}

impl Campaign {
    /// Compares this campaign, whose folder is called `name` and whose in-process search had this number of `clusters`,
    /// with the `earlier` campaigns. Those are given with the names of their folders, newest first.
    pub fn compare<'a>(
        &mut self,
        name: &str,
        clusters: u64,
        definitions: Definitions,
        earlier: impl Iterator<Item = (&'a str, &'a Campaign, Definitions)>,
    ) {
        self.history.clusters = clusters;
        let earlier = earlier.map(|(name, it, definitions)| Compared::new(name, it, definitions));
        let earlier = Vec::from_iter(earlier);
        let mut stored = earlier.iter().map(|it| &it.campaign.history.records).enumerate();
        let stored = stored.find_map(|(position, records)| Some((position, records.clone()?)));
        let (newest, mut records) = stored.unwrap_or((earlier.len(), Vec::new()));
        // A campaign of an earlier release, or one that was killed, has not added to the records.
        for position in (0..newest).rev() {
            earlier[position].add_to(&mut records, &earlier[position + 1..]);
        }
        let were_resolved = records.iter().filter(|it| it.is_resolved()).map(|it| it.id.clone());
        let were_resolved = BTreeSet::from_iter(were_resolved);
        let ages = Compared::new(name, self, definitions).add_to(&mut records, &earlier);
        let is_listed = |it: &&FindingRecord| match it.is_resolved() {
            true => !were_resolved.contains(&it.id),
            false => (1..=LISTED_FOR).contains(&it.campaigns_since),
        };
        let absent = records.iter().filter(is_listed).map(|record| {
            let Description { title, command, page, .. } = record.description.clone();
            AbsentFailure {
                title,
                age: record.age(),
                command,
                page,
                numbers: Some(record.numbers()),
            }
        });
        (self.history.ages, self.history.absent) = (ages, absent.collect());
        self.history.records = Some(records);
    }
}

impl<'a> Compared<'a> {
    fn new(name: &'a str, campaign: &'a Campaign, definitions: Definitions) -> Compared<'a> {
        Compared { name, campaign, definitions, evaluation: OnceCell::new() }
    }

    fn evaluation(&self) -> &Evaluation {
        self.evaluation.get_or_init(|| self.campaign.evaluate(&CampaignFacts::default()))
    }

    fn sighting(&self) -> Sighting {
        Sighting {
            campaign: self.name.to_owned(),
            commit: self.campaign.history.commit_or(self.name),
        }
    }

    /// Adds this campaign, which follows the `earlier` ones, to the `records`. Returns the ages of its findings.
    fn add_to(
        &self,
        records: &mut Vec<FindingRecord>,
        earlier: &[Compared<'_>],
    ) -> Vec<(FailureId, FailureAge)> {
        let findings = &self.evaluation().findings;
        let ids = BTreeMap::from_iter(findings.iter().map(|it| (it.example.id(), id_of(it))));
        let is_of = |finding: &Finding, record: &FindingRecord| {
            let share_a_case = finding.cases().iter().any(|it| record.has_case(it));
            // The record of a crash may have a message without its secrets.
            finding.profile.is_same_defect(&record.profile, share_a_case)
                || !finding.signature().is_wrong_data() && ids[&finding.example.id()] == record.id
        };
        // The file of accepted findings keeps track of those.
        let (accepted, open): (Vec<_>, Vec<_>) =
            (1..).zip(findings).partition(|(_, it)| it.accepted_label().is_some());
        // For each record, the findings of this campaign that it stands for.
        let mut seen = vec![Vec::new(); records.len()];
        let mut positions = Vec::new();
        for &(number, finding) in &open {
            let known = (0..records.len()).filter(|it| is_of(finding, &records[*it]));
            let mut known = Vec::from_iter(known);
            if known.is_empty() {
                known.push(records.len());
                records.push(self.new_record(finding, earlier));
                seen.push(Vec::new());
            }
            for &position in &known {
                let record = &mut records[position];
                if record.is_resolved() {
                    // The failure has a new cause, which the commits of the old one would exclude.
                    let since =
                        earlier.iter().take_while(|it| it.name != record.last.campaign).count();
                    *record = FindingRecord {
                        id: record.id.clone(),
                        ..self.new_record(finding, &earlier[..since])
                    };
                }
                seen[position].push((number, finding));
            }
            positions.push((finding.example.id(), known[0]));
        }
        records.iter_mut().zip(&seen).for_each(|(record, seen)| self.count(record, seen, earlier));
        let ages =
            positions.into_iter().map(|(id, position)| (id, records[position].age())).collect();
        records.retain(|record| record.is_seen() || !accepted.iter().any(|it| is_of(it.1, record)));
        while records.iter().filter(|it| !it.is_seen()).count() > ABSENT_MAX {
            let oldest = (0..records.len())
                .max_by_key(|it| (records[*it].is_resolved(), records[*it].campaigns_since));
            records.remove(oldest.unwrap_or_default());
        }
        ages
    }

    /// The record of a failure that the `earlier` campaigns did not have, before this campaign is counted.
    fn new_record(&self, finding: &Finding, earlier: &[Compared<'_>]) -> FindingRecord {
        let mut first = self.sighting();
        // A campaign of version 0.4.0 may have known of an earlier commit.
        let stored = self.campaign.history.age_of(finding);
        first.commit =
            stored.first_bad.filter(|_| stored.status == Novelty::Ongoing).unwrap_or(first.commit);
        // The commit with the failure is not good, however many of its runs have passed.
        let before = earlier.iter().map(Compared::sighting).filter(|it| it.commit != first.commit);
        FindingRecord {
            id: id_of(finding),
            profile: finding.profile.for_record(),
            description: Description::default(),
            campaigns_before: before.collect(),
            last: first.clone(),
            first,
            triggers: BTreeSet::new(),
            rates: Vec::new(),
            has_gaps: false,
            campaigns_since: 0,
        }
    }

    fn definition(&self, case: &str) -> &str {
        self.definitions.get(case).map_or("", String::as_str)
    }

    /// The kind of run to which an occurrence belongs. A run of several workloads counts once, for the one
    /// that comes first in the `record`.
    fn kind_of(&self, occurrence: &Occurrence, record: &FindingRecord) -> Option<RunKind> {
        if occurrence.run.purpose == RunPurpose::StoreSimulation {
            return Some(RunKind::InProcess);
        }
        let kind = |case: &str| {
            let definition = self.definition(case);
            let known =
                record.rates.iter().map(|it| &it.kind).find(|it| it.is_case(case, definition));
            let new = || RunKind::Case { name: case.to_owned(), definition: definition.to_owned() };
            known.cloned().unwrap_or_else(new)
        };
        // The failure of an experiment belongs to no case.
        let is_case = |case: &&str| self.evaluation().counts.cases.contains_key(*case);
        occurrence.cases().into_iter().filter(is_case).map(kind).min_by_key(|kind| {
            (record.rates.iter().take_while(|it| it.kind != *kind).count(), kind.clone())
        })
    }

    /// For each kind of run that has had the `seen` findings of the `record`, the number of those runs.
    fn failed_runs(
        &self,
        record: &FindingRecord,
        seen: &[(usize, &Finding)],
    ) -> BTreeMap<RunKind, u64> {
        let occurrences = Vec::from_iter(seen.iter().flat_map(|(_, it)| &it.occurrences));
        let mut failed = BTreeMap::<_, Vec<_>>::new();
        for occurrence in &occurrences {
            if let Some(kind) = self.kind_of(occurrence, record) {
                failed.entry(kind).or_default().push(&*occurrence.run);
            }
        }
        if failed.is_empty() && record.rates.iter().all(|it| it.kind == RunKind::Any) {
            failed.insert(RunKind::Any, occurrences.iter().map(|it| &*it.run).collect());
        }
        let count = |(kind, runs): (RunKind, Vec<&RunOutcome>)| {
            // Nothing counts the preliminary runs that have passed.
            let runs = runs.into_iter().filter(|it| it.purpose != RunPurpose::Preflight);
            (kind, Executions::of(runs).runs.max(1))
        };
        failed.into_iter().map(count).collect()
    }

    /// Adds the `kinds` of run and the triggers of the `seen` findings to the `record`. Their passes in the `earlier`
    /// campaigns count too.
    fn widen<'k>(
        &self,
        record: &mut FindingRecord,
        kinds: impl Iterator<Item = &'k RunKind>,
        seen: &[(usize, &Finding)],
        earlier: &[Compared<'_>],
    ) {
        let kinds =
            Vec::from_iter(kinds.filter(|kind| record.rates.iter().all(|it| it.kind != **kind)));
        // A failure that gets a case no longer belongs to all runs.
        record.rates.retain(|it| it.kind != RunKind::Any || kinds.is_empty());
        let old = record.clone();
        record.rates.extend(kinds.into_iter().map(|kind| Rate::new(kind.clone())));
        for (_, finding) in seen {
            for run in finding.occurrences.iter().map(|it| &it.run) {
                let needs =
                    finding.required_faults_and_settings().unwrap_or(&run.evidence.conditions.had);
                // A suite's case always has the same faults, but a search chooses them at random.
                record.triggers.insert(if run.case().is_some() {
                    BTreeSet::new()
                } else {
                    needs.faults.clone()
                });
            }
        }
        if record.rates.len() == old.rates.len() && record.triggers == old.triggers {
            return;
        }
        let first = earlier.iter().position(|it| it.name == record.first.campaign);
        let is_new = record.first.campaign == self.name;
        let since = &earlier[..if is_new { 0 } else { first.map_or(earlier.len(), |it| it + 1) }];
        for (age, campaign) in (0..).zip(since) {
            let counted = campaign.clean_runs(&old).into_iter().chain(std::iter::repeat(0));
            let further = campaign.clean_runs(record).into_iter().zip(counted);
            for (rate, (runs, counted)) in record.rates.iter_mut().zip(further) {
                let is_after_last = age < record.campaigns_since;
                *if is_after_last { &mut rate.clean_runs } else { &mut rate.runs } +=
                    runs.saturating_sub(counted);
            }
        }
        for before in &old.campaigns_before {
            let kept = earlier.iter().find(|it| it.name == before.campaign);
            let runs = kept.map(|it| it.clean_runs(record)).unwrap_or_default();
            for (position, rate) in record.rates.iter_mut().enumerate().skip(old.rates.len()) {
                rate.before.push(runs.get(position).copied().unwrap_or(0));
            }
        }
    }

    /// Counts the runs of this campaign, which has had these numbered findings of the `record`.
    fn count(
        &self,
        record: &mut FindingRecord,
        seen: &[(usize, &Finding)],
        earlier: &[Compared<'_>],
    ) {
        let Some(&(number, finding)) = seen.first() else {
            let runs = self.clean_runs(record);
            record.rates.iter_mut().zip(runs).for_each(|(rate, runs)| rate.clean_runs += runs);
            record.campaigns_since += 1;
            return;
        };
        let failed = self.failed_runs(record, seen);
        self.widen(record, failed.keys(), seen, earlier);
        let clean_runs = self.clean_runs(record);
        for (rate, runs) in record.rates.iter_mut().zip(clean_runs) {
            let failed = failed.get(&rate.kind).copied().unwrap_or(0);
            record.has_gaps |= rate.clean_runs > 0;
            rate.failed += failed;
            rate.runs += std::mem::take(&mut rate.clean_runs) + runs + failed;
        }
        record.add_sighting(self.sighting());
        record.profile = finding.profile.for_record();
        let quoted = &finding.smallest;
        record.description = Description {
            title: finding.title(),
            detail: Some(quoted.primary().summary.clone()),
            command: Some(quoted.run.portable_command.clone()).filter(|it| !it.is_empty()),
            page: self.evaluation().page_of(number).map(|page| format!("../{}/{page}", self.name)),
            job_url: self.campaign.job.url.clone(),
            is_suspected: seen.iter().all(|(_, it)| it.is_suspected),
        };
    }

    /// For each rate of the `record`, the number of this campaign's valid runs that had its kind and one of the
    /// triggers, and that no earlier rate counts. A run with another failure says nothing, because that may have ended
    /// the run first, or hidden a smaller anomaly.
    fn clean_runs(&self, record: &FindingRecord) -> Vec<u64> {
        let counts = &self.evaluation().counts;
        let rate_of = |case: &String| {
            let is_of =
                |it: &Rate| it.kind == RunKind::Any || it.kind.is_case(case, self.definition(case));
            let position = record.rates.iter().position(is_of)?;
            let had = FaultsAndSettings {
                faults: counts.cases.get(case)?.faults.clone(),
                ..Default::default()
            };
            record.triggers.iter().any(|it| had.meet_faults(it)).then_some(position)
        };
        let failed = self
            .campaign
            .journal
            .runs
            .iter()
            .filter(|it| it.purpose == RunPurpose::StoreSimulation);
        let passed = self.campaign.history.clusters.saturating_sub(failed.count() as u64);
        let clusters = |it: &Rate| if it.kind == RunKind::InProcess { passed } else { 0 };
        let mut runs = Vec::from_iter(record.rates.iter().map(clusters));
        for (case, CaseCounts { valid, .. }) in &counts.cases {
            rate_of(case).into_iter().for_each(|position| runs[position] += valid);
        }
        for (cases, count) in &counts.passed_together {
            let mut positions = Vec::from_iter(cases.iter().filter_map(rate_of));
            positions.sort();
            positions.into_iter().skip(1).for_each(|position| runs[position] -= count);
        }
        runs
    }
}

/// The same for the same failure of a system, in any campaign.
fn id_of(finding: &Finding) -> String {
    let failure = finding.signature().in_any_workload();
    format!("{:016x}", stream_seed(0, &format!("{} {failure}", finding.profile.system)))
}
