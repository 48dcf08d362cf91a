//! Compares a campaign with earlier campaigns, to mark its failures as new or ongoing and to list the
//! failures that are gone. The comparison has no effect on the exit code.

use std::collections::BTreeSet;
use std::time::Duration;

use platform::short_command;
use report::exit_code::Exit;
use runner::failure::FaultsAndSettings;
use serde::{Deserialize, Serialize};

use super::{
    Campaign, CampaignFacts, CaseCounts, Evaluation, FailureAge, Item, ItemKind, Note, Novelty,
};
use crate::grouping::Finding;
use crate::outcome::FailureId;

/// Maximum number of earlier campaigns to compare with. An older failure still keeps its first bad
/// commit, because each campaign copies that from the previous one.
pub(crate) const COMPARED_MAX: usize = 7;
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
}

/// A failure that an earlier campaign had, and this campaign does not have.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AbsentFailure {
    title: String,
    age: FailureAge,
    command: Option<String>,
    /// The page of the finding in the earlier campaign, relative to the folder of this campaign.
    page: Option<String>,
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

    pub(crate) fn age_of(&self, finding: &Finding) -> FailureAge {
        let known = self.ages.iter().find(|(failure, _)| finding.contains(*failure));
        known.map(|(_, age)| age.clone()).unwrap_or_default()
    }

    pub(super) fn absent_failures(&self) -> impl Iterator<Item = Item> {
        self.absent.iter().cloned().map(|AbsentFailure { title, age, command, page }| Item {
            age: Some(age),
            command,
            page,
            ..Item::new(ItemKind::Past, Exit::Valid, title)
        })
    }

    pub(super) fn note_on_mixed_commits(&self) -> Note {
        let commits = Vec::from_iter(BTreeSet::from_iter(self.commits.iter().cloned()));
        let lines = if commits.len() > 1 { commits } else { Vec::new() };
        Note::new("mixed commits", "The shards ran on different commits", lines)
    }
}

/// One of the campaigns that are compared.
struct ComparedCampaign<'a> {
    /// The name of the campaign's folder.
    name: String,
    commit: String,
    history: &'a History,
    evaluation: Evaluation,
}

impl Campaign {
    /// Compares this campaign, whose folder is called `name`, with the `earlier` campaigns. Those are
    /// given with the names of their folders, newest first.
    pub fn compare<'a>(
        &mut self,
        name: &str,
        earlier: impl Iterator<Item = (&'a str, &'a Campaign)>,
    ) {
        let earlier = Vec::from_iter(
            earlier.take(COMPARED_MAX).map(|(name, it)| ComparedCampaign::new(name, it)),
        );
        let own = ComparedCampaign::new(name, self);
        let ages = own
            .evaluation
            .findings
            .iter()
            .map(|it| (it.example.id(), own.age_of(it, &earlier)))
            .collect();
        let mut absent = Vec::new();
        for (position, campaign) in earlier.iter().enumerate() {
            let findings = (1..).zip(&campaign.evaluation.findings);
            for (number, old) in findings.filter(|(_, old)| old.accepted_label().is_none()) {
                // A later campaign has already reported the failure as ongoing or as gone.
                let has_reported = |later: &ComparedCampaign<'_>| {
                    later.same_defect(old).is_some() || later.could_show(old, campaign)
                };
                if own.same_defect(old).is_none() && !earlier[..position].iter().any(has_reported) {
                    let status =
                        if own.could_show(old, campaign) { Novelty::Gone } else { Novelty::NotRun };
                    absent.push(AbsentFailure {
                        title: old.title(),
                        age: FailureAge { status, ..campaign.history.age_of(old) },
                        command: Some(old.smallest.run.portable_command.clone())
                            .filter(|it| !it.is_empty()),
                        page: campaign
                            .evaluation
                            .page_of(number)
                            .map(|page| format!("../{}/{page}", campaign.name)),
                    });
                }
            }
        }
        (self.history.ages, self.history.absent) = (ages, absent);
    }
}

impl<'a> ComparedCampaign<'a> {
    fn new(name: &str, campaign: &'a Campaign) -> ComparedCampaign<'a> {
        let history = &campaign.history;
        ComparedCampaign {
            name: name.to_owned(),
            commit: history.commit_or(name),
            history,
            evaluation: campaign.evaluate(&CampaignFacts::default()),
        }
    }

    fn age_of(&self, finding: &Finding, earlier: &[ComparedCampaign<'_>]) -> FailureAge {
        let new = FailureAge { first_bad: Some(self.commit.clone()), ..FailureAge::default() };
        // A commit that had the failure once is not good, even if another campaign on it passed.
        let failed = earlier.iter().filter(|it| it.same_defect(finding).is_some());
        let bad_commits = Vec::from_iter(failed.map(|it| &it.commit).chain([&self.commit]));
        for campaign in earlier {
            let commit = Some(campaign.commit.clone());
            if let Some(old) = campaign.same_defect(finding) {
                let FailureAge { last_good, first_bad, .. } = campaign.history.age_of(old);
                return FailureAge {
                    status: Novelty::Ongoing,
                    last_good,
                    first_bad: first_bad.or(commit),
                };
            }
            if campaign.could_show(finding, self) && !bad_commits.contains(&&campaign.commit) {
                return FailureAge { last_good: commit, ..new };
            }
        }
        new
    }

    fn same_defect(&self, other: &Finding) -> Option<&Finding> {
        self.evaluation.findings.iter().find(|own| own.is_same_defect(other))
    }

    /// Whether this campaign ran the cases and faults that led to `finding` in the campaign `owner`.
    fn could_show(&self, finding: &Finding, owner: &ComparedCampaign<'_>) -> bool {
        // The failure of an experiment or of the store's simulation belongs to no case.
        let mut cases = finding.cases();
        cases.retain(|case| owner.evaluation.counts.cases.contains_key(*case));
        // One anomaly can hide another in the same history, as a lost write hides a stale read.
        let wrong_data =
            self.evaluation.failing_findings().filter(|it| it.signature().is_wrong_data());
        let with_wrong_data = BTreeSet::from_iter(wrong_data.flat_map(Finding::cases));
        let may_be_hidden =
            |case: &str| finding.signature().is_wrong_data() && with_wrong_data.contains(case);
        // A suite's case always has the same faults, but a search chooses them at random.
        let had_trigger = |counts: &CaseCounts| {
            let had = FaultsAndSettings { faults: counts.faults.clone(), ..Default::default() };
            finding.occurrences.iter().any(|it| {
                it.run.case().is_some()
                    || had.meet_faults(
                        &finding
                            .required_faults_and_settings()
                            .unwrap_or(&it.run.evidence.conditions.had)
                            .faults,
                    )
            })
        };
        self.evaluation.counts.cases.iter().any(|(case, counts)| {
            counts.is_tested()
                && (cases.is_empty() || cases.contains(case.as_str()))
                && (counts.valid > 0 || !may_be_hidden(case))
                && had_trigger(counts)
        })
    }
}
