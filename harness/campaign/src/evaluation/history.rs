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

use super::finding_record::{Description, Exposure, FindingRecord, Sighting};
use super::{
    Campaign, CampaignFacts, CaseCounts, Evaluation, FailureAge, Item, ItemKind, Note, Novelty,
};
use crate::executor::redaction::Redactor;
use crate::grouping::Finding;
use crate::outcome::{Executions, FailureId, RunPurpose};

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
    #[serde(skip_serializing_if = "Option::is_none")]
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
    /// The campaign's commit, or else `name`, the name of the campaign's folder.
    pub(crate) fn commit_or(&self, name: &str) -> String {
        self.commits.first().map_or(name, String::as_str).to_owned()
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
/// The key is the name. A search has none.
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
            let share_a_case = finding.cases().iter().any(|it| record.exposure.cases.contains(*it));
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
            known.iter().for_each(|it| seen[*it].push((number, finding)));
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
        let mut record = FindingRecord {
            id: id_of(finding),
            profile: finding.profile.for_record(),
            exposure: Exposure::default(),
            description: Description::default(),
            last: first.clone(),
            first,
            failed: 0,
            runs: 0,
            has_gaps: false,
            clean_runs: 0,
            campaigns_since: 0,
            before: Vec::new(),
            proved_good: None,
        };
        self.widen(&mut record.exposure, finding);
        // The commit with the failure is not good, however many of its runs have passed.
        let before =
            earlier.iter().map(|it| (it.sighting().commit, it.clean_runs(&record.exposure)));
        record.before =
            before.filter(|(commit, runs)| *commit != record.first.commit && *runs > 0).collect();
        record
    }

    fn widen(&self, exposure: &mut Exposure, finding: &Finding) {
        // The failure of an experiment belongs to no case.
        let cases = finding
            .cases()
            .into_iter()
            .filter(|it| self.evaluation().counts.cases.contains_key(*it));
        for case in cases {
            exposure.cases.insert(case.to_owned());
            exposure.definitions.extend(self.definitions.get(case).cloned());
        }
        for run in finding.occurrences.iter().map(|it| &it.run) {
            exposure.is_in_process |= run.purpose == RunPurpose::StoreSimulation;
            let needs =
                finding.required_faults_and_settings().unwrap_or(&run.evidence.conditions.had);
            // A suite's case always has the same faults, but a search chooses them at random.
            exposure.triggers.insert(if run.case().is_some() {
                BTreeSet::new()
            } else {
                needs.faults.clone()
            });
        }
    }

    /// Widens the exposure of `record` by its findings of this campaign. Further kinds of run may show the failure more
    /// rarely, so their passes in the `earlier` campaigns since the first sighting count too.
    fn widen_record(
        &self,
        record: &mut FindingRecord,
        seen: &[(usize, &Finding)],
        earlier: &[Compared<'_>],
    ) {
        let old = record.exposure.clone();
        seen.iter().for_each(|(_, finding)| self.widen(&mut record.exposure, finding));
        if record.exposure == old {
            return;
        }
        let first = earlier.iter().position(|it| it.name == record.first.campaign);
        let is_new = record.first.campaign == self.name;
        let since = if is_new { 0 } else { first.map_or(earlier.len(), |it| it + 1) };
        let further =
            |it: &Compared<'_>| it.clean_runs(&record.exposure).saturating_sub(it.clean_runs(&old));
        let further: u64 = earlier[..since].iter().map(further).sum();
        let is_edited =
            |case: &String| self.definitions.get(case).is_some_and(|it| !old.has_definition(it));
        if !old.definitions.is_empty() && old.cases.iter().all(is_edited) {
            record.exposure.definitions.retain(|it| !old.definitions.contains(it));
            record.forget_rate();
        }
        record.clean_runs += further;
    }

    /// Counts the runs of this campaign, which has had these numbered findings of the `record`.
    fn count(
        &self,
        record: &mut FindingRecord,
        seen: &[(usize, &Finding)],
        earlier: &[Compared<'_>],
    ) {
        self.widen_record(record, seen, earlier);
        let runs = self.clean_runs(&record.exposure);
        let Some(&(number, finding)) = seen.first() else {
            record.clean_runs += runs;
            record.campaigns_since += 1;
            return;
        };
        // Nothing counts the preliminary runs that have passed.
        let failed = seen.iter().flat_map(|(_, it)| &it.occurrences).map(|it| &*it.run);
        let failed =
            Executions::of(failed.filter(|it| it.purpose != RunPurpose::Preflight)).runs.max(1);
        record.failed += failed;
        // The number of clusters includes those that have failed.
        record.runs += record.clean_runs
            + if record.exposure.is_in_process { runs.max(failed) } else { runs + failed };
        record.has_gaps |= record.clean_runs > 0;
        (record.clean_runs, record.campaigns_since, record.last) = (0, 0, self.sighting());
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

    /// The number of this campaign's valid runs with the cases and the faults that have led to a failure. A run with
    /// another failure says nothing, because that may have ended the run first, or hidden a smaller anomaly.
    fn clean_runs(&self, exposure: &Exposure) -> u64 {
        if exposure.is_in_process {
            return self.campaign.history.clusters;
        }
        let could_show = |(case, counts): &(&String, &CaseCounts)| {
            let had = FaultsAndSettings { faults: counts.faults.clone(), ..Default::default() };
            let is_same = |own: &String| exposure.has_definition(own);
            let is_known_case =
                exposure.cases.contains(*case) && self.definitions.get(*case).is_none_or(is_same);
            (exposure.cases.is_empty() || is_known_case)
                && exposure.triggers.iter().any(|it| had.meet_faults(it))
        };
        self.evaluation().counts.cases.iter().filter(could_show).map(|(_, it)| it.valid).sum()
    }
}

/// The same for the same failure of a system, in any campaign.
fn id_of(finding: &Finding) -> String {
    let failure = finding.signature().in_any_workload();
    format!("{:016x}", stream_seed(0, &format!("{} {failure}", finding.profile.system)))
}
