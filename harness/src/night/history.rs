//! Tells new failures from ongoing and gone failures, by the nights before. No exit code depends on that.

use std::collections::BTreeSet;
use std::time::Duration;

use platform::short_command;
use report::exit_code::Exit;
use serde::{Deserialize, Serialize};

use super::finding::Finding;
use super::item::{Age, Item, Kind, Status};
use super::judge::Judge;
use crate::failure::FaultsAndSettings;
use crate::night::green::Account;

/// Most earlier nights that are compared. A failure carries its commits from night to night.
pub(crate) const NIGHTS_MAX: usize = 7;
const GIT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct History {
    /// The git commit of the working directory, which is usually that of the tested system.
    pub(crate) commit: Option<String>,
    /// The failures of earlier nights that this night lacks.
    absent: Vec<Absent>,
    /// The commits of the shards of a merged night, if they differ.
    #[serde(default)]
    pub(super) mixed_commits: BTreeSet<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Absent {
    title: String,
    age: Age,
    command: Option<String>,
}

/// None outside of a git checkout.
pub(crate) fn current_commit() -> Option<String> {
    let command = ["git", "rev-parse", "--short", "HEAD"].map(str::to_owned);
    Some(short_command::run(&command, GIT_TIMEOUT).ok()?.success().ok()?.trim().to_owned())
}

impl History {
    pub(super) fn join(&mut self, other: History) {
        if let (Some(own), Some(other)) = (&self.commit, other.commit)
            && *own != other
        {
            self.mixed_commits.extend([own.clone(), other]);
        }
    }

    pub(super) fn items(&self) -> impl Iterator<Item = Item> {
        self.absent.iter().cloned().map(|Absent { title, age, command }| Item {
            age: Some(age),
            command,
            ..Item::new(Kind::Past, Exit::Valid, title)
        })
    }
}

impl Judge {
    /// Compares the night `name` with the `earlier` nights and their names, newest first.
    pub(crate) fn compare<'a>(
        &mut self,
        name: &str,
        earlier: impl Iterator<Item = (&'a str, &'a Judge)>,
    ) {
        let earlier = Vec::from_iter(earlier.take(NIGHTS_MAX));
        for position in 0..self.findings.0.len() {
            self.findings.0[position].age = self.age_of(&self.findings.0[position], name, &earlier);
        }
        self.history.absent.clear();
        for (position, (_, night)) in earlier.iter().enumerate() {
            for old in night.findings.0.iter().filter(|old| old.accepted.is_none()) {
                let is_told = |(_, later): &(&str, &Judge)| {
                    later.same_as(old).is_some() || later.has_tested(old, night)
                };
                if self.same_as(old).is_none() && !earlier[..position].iter().any(is_told) {
                    let status =
                        if self.has_tested(old, night) { Status::Gone } else { Status::NotRun };
                    self.history.absent.push(Absent {
                        title: old.title().to_owned(),
                        age: Age { status, ..old.age.clone() },
                        command: old.portable_command.clone(),
                    });
                }
            }
        }
    }

    fn age_of(&self, finding: &Finding, name: &str, earlier: &[(&str, &Judge)]) -> Age {
        let new = Age { first_bad: Some(self.commit_or(name)), ..Age::default() };
        // A commit that has had the failure is not good, although a night may have missed it.
        let had_it = earlier.iter().filter(|(_, night)| night.same_as(finding).is_some());
        let bad = Vec::from_iter(
            had_it.map(|(name, night)| night.commit_or(name)).chain(new.first_bad.clone()),
        );
        for (name, night) in earlier {
            let commit = night.commit_or(name);
            if let Some(Age { last_good, first_bad, .. }) =
                night.same_as(finding).map(|old| old.age.clone())
            {
                return Age {
                    status: Status::Ongoing,
                    last_good,
                    first_bad: first_bad.or(Some(commit)),
                };
            }
            if night.has_tested(finding, self) && !bad.contains(&commit) {
                return Age { last_good: Some(commit), ..new };
            }
        }
        new
    }

    /// Its commit, or else the name of its night.
    pub(crate) fn commit_or(&self, name: &str) -> String {
        self.history.commit.as_deref().unwrap_or(name).to_owned()
    }

    fn same_as(&self, other: &Finding) -> Option<&Finding> {
        self.findings.0.iter().find(|own| own.is_same_defect(other))
    }

    /// Whether this night could have shown a finding of the night `owner`.
    fn has_tested(&self, finding: &Finding, owner: &Judge) -> bool {
        // An experiment or a simulation belongs to no case.
        let is_asked = |subject: &&str| owner.accounts().any(|(name, _)| name == subject);
        let subjects = Vec::from_iter(finding.subjects().filter(is_asked));
        // A lost write hides a stale read, for example.
        let may_be_hidden = |name: &str| {
            finding.lead.is_wrong_data()
                && self.findings.counting().any(|other| {
                    other.lead.is_wrong_data() && other.subjects().any(|it| it == name)
                })
        };
        // A case has its faults, but a search draws them.
        let has_trigger = |account: &Account| {
            let had = FaultsAndSettings {
                faults: account.faults.clone(),
                ..FaultsAndSettings::default()
            };
            let mut runs = finding.occurrences.iter().peekable();
            runs.peek().is_none()
                || runs.any(|seen| {
                    seen.case.is_some()
                        || had.meet_faults(
                            &finding.needs.as_ref().unwrap_or(&seen.run.conditions.had).faults,
                        )
                })
        };
        self.accounts().any(|(name, account)| {
            account.is_tested()
                && (subjects.is_empty() || subjects.contains(&name.as_str()))
                && (account.valid > 0 || !may_be_hidden(name))
                && has_trigger(account)
        })
    }
}
