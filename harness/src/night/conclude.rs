//! Turns the evidence of a night into its items. Pure.

use report::exit_code::{Exit, Tally};
use report::words;

use super::bug_report;
use super::finding::Finding;
use super::findings::suspicion;
use super::item::{Conclusion, Item, Kind, Note};
use super::judge::Judge;
use crate::executor::jobs::RETRIES_MAX;
use crate::executor::shards::Merged;
use crate::failure::{CRASH, RECOVERY};

/// Most cases that a sentence names.
const SUBJECTS_MAX: usize = 5;
/// Most characters of each name. The name of a case includes its steps.
const NAME_MAX: usize = 100;
/// Most further failures in the row of a finding.
const FAILURES_MAX: usize = 12;

impl Judge {
    pub(crate) fn conclude(&self, is_finished: bool, merged: Option<&Merged>) -> Conclusion {
        let open = (1..).zip(&self.findings.0).filter(|(_, finding)| finding.accepted.is_none());
        let mut open = Vec::from_iter(open);
        open.sort_by_key(|(_, finding)| finding.needs_posix);
        let mut items =
            Vec::from_iter(open.into_iter().map(|(number, finding)| of_finding(number, finding)));
        let has_findings = !items.is_empty();
        items.extend(self.untested.items());
        let has_crash = items.iter().flat_map(|item| &item.failures).any(|it| it.check == CRASH);
        items.extend(self.controls.items(&self.untested, has_crash));
        // Otherwise one item says that accepted failures have spoiled every run.
        if self.acceptance.lost_runs < self.runs || self.has_valid_run() {
            items.extend(self.subjects_without_verdict(has_findings));
        }
        // A failure may have kept the checks from running.
        if !has_findings && self.runs > 0 {
            items.extend(self.unproved_checks(is_finished));
            items.extend(self.limits.gaps(&self.untested));
        }
        let problems = merged.iter().flat_map(|merged| &merged.problems);
        items
            .extend(problems.map(|problem| Item::new(Kind::Shard, Exit::Unknown, problem.clone())));
        if !is_finished {
            let title = "it ended before it had done its work".to_owned();
            items.push(Item::new(Kind::Unfinished, Exit::Unknown, title));
        }
        if items.is_empty() {
            items.extend(self.lack_of_valid_runs());
        }
        items.extend(self.history.items());
        Conclusion { items, notes: self.notes() }
    }

    /// Whether any run was judged.
    pub(crate) fn has_verdicts(&self) -> bool {
        self.valid > 0
            || !self.findings.0.is_empty()
            || match self.ledger {
                Some(_) => self.has_valid_run(),
                None => self.runs > self.failed + self.unknown,
            }
    }

    fn has_valid_run(&self) -> bool {
        self.accounts().any(|(_, account)| account.valid > 0)
    }

    /// Subjects with the same reason share an item.
    fn subjects_without_verdict(&self, has_findings: bool) -> Vec<Item> {
        let mut groups: Vec<(bool, Item)> = Vec::new();
        for (subject, account) in self.accounts().filter(|(_, it)| it.exit() != Exit::Valid) {
            let is_undecided = account.undecided > 0;
            // A search with a finding does not use all attempts.
            let is_open = account.is_open() && account.runs <= RETRIES_MAX.into();
            if has_findings && !is_undecided && (account.failed > 0 || is_open) {
                continue;
            }
            let same = groups
                .iter()
                .position(|(_, it)| it.title == account.reason && it.exit == account.exit());
            let position = same.unwrap_or_else(|| {
                let command = Some(account.command.clone()).filter(|command| !command.is_empty());
                groups.push((
                    is_undecided,
                    Item {
                        command,
                        ..Item::new(Kind::Gap, account.exit(), account.reason.clone())
                    },
                ));
                groups.len() - 1
            });
            let item = &mut groups[position].1;
            item.runs = item.runs.max(if is_undecided { account.undecided } else { account.runs });
            item.subjects.insert(subject.clone());
        }
        let titled = |(is_undecided, item): (bool, Item)| {
            let lack = match is_undecided {
                true => format!("had {}", words::counted(item.runs, "undecided run")),
                false => format!("had no valid run in {}", words::counted(item.runs, "attempt")),
            };
            Item { title: format!("{} {lack}: {}", names(&item), item.title), ..item }
        };
        groups.into_iter().map(titled).collect()
    }

    /// The reasons why the user's commands and assertions do not let the night pass.
    fn unproved_checks(&self, is_finished: bool) -> Vec<Item> {
        let is_idle =
            |command: &str| self.controls.has_idle(command, |name| self.goals.is_reached(name));
        let gaps = self.test_commands.gaps(self.has_own_load, &is_idle);
        let waivable = |(name, title): &(&str, String)| {
            let remedy = "read its output in the report of a run, or allow more runs";
            self.untested.gap(&format!("command:{name}"), title.clone(), remedy)
        };
        let mut items = Vec::from_iter(gaps.iter().filter_map(waivable));
        if self.has_own_load && self.goals.lacks_any_sometimes() {
            let title =
                "no `sometimes` assertion was ever true, so the load may never have arrived";
            items.extend(self.untested.gap(
                "sometimes",
                title.to_owned(),
                "check the addresses that the load uses",
            ));
        }
        let exit = if is_finished { Exit::Invalid } else { Exit::Unknown };
        let unreached = self.goals.never_reached().into_iter().filter(|_| self.fails_unreached);
        items.extend(unreached.map(|name| {
            Item::new(Kind::Gap, exit, format!("--fail-unreached: no run reached {name}"))
        }));
        items
    }

    fn lack_of_valid_runs(&self) -> Option<Item> {
        let has_valid_run = self.has_valid_run();
        if !has_valid_run
            && self.valid == 0
            && (self.acceptance.lost_runs > 0 || !self.findings.0.is_empty())
        {
            return Some(Item::gap("accepted failures have left no valid run".to_owned()));
        }
        if self.ledger.is_some() || self.runs == 0 {
            return (!has_valid_run).then(|| Item::gap("no run was judged".to_owned()));
        }
        // A stored search keeps the verdict that its release gave it.
        let mut tally = Tally::search();
        tally.add_many(Exit::Valid, self.runs.saturating_sub(self.failed + self.unknown));
        tally.add_many(Exit::Unknown, self.unknown);
        tally.add_many(Exit::HarnessFailure, self.failed);
        Some(Item::new(Kind::Gap, tally.exit(), "too many runs had no verdict".to_owned()))
            .filter(Item::fails)
    }

    fn notes(&self) -> Vec<Note> {
        let standings = self.acceptance.standings(&self.findings);
        let accepted = standings.iter().map(ToString::to_string).collect();
        vec![
            Note {
                total: self.acceptance.totals(&self.findings, self.runs),
                ..Note::new("accepted", "Accepted findings", accepted)
            },
            Note::new(
                "mixed commits",
                "The shards ran on different commits",
                self.history.mixed_commits.iter().cloned().collect(),
            ),
            Note::new("waived", "Waived", self.untested.waived.iter().cloned().collect()),
            Note::new("no verdict", "Runs without a verdict", self.unjudged.lines()),
            Note::new("controls", "Controls", self.controls.lines()),
            Note::new("commands", "Test commands", self.test_commands.lines()),
            Note {
                total: self.goals.totals(),
                ..Note::new("assertions", "Assertions", self.goals.lines())
            },
        ]
    }
}

fn of_finding(number: usize, finding: &Finding) -> Item {
    let failures = || finding.occurrences.iter().flat_map(|seen| &seen.own).chain([&finding.lead]);
    let (kind, exit) = match failures().all(|failure| failure.check == RECOVERY) {
        _ if finding.is_suspected => (Kind::Suspect(number), Exit::Unknown),
        true => (Kind::Finding(number), Exit::NotRecovered),
        false => (Kind::Finding(number), Exit::Invalid),
    };
    let mut item = Item {
        detail: Some(finding.smallest().summary.clone())
            .filter(|summary| *summary != finding.title()),
        age: Some(finding.age.clone()),
        runs: finding.times,
        subjects: finding.subjects().map(str::to_owned).collect(),
        failures: failures().cloned().collect(),
        page: match finding.lacks_page {
            true => finding.folder.as_ref().map(|run| format!("{run}/report.html")),
            false => Some(bug_report::file(number, "html")),
        },
        command: finding.portable_command.clone().or_else(|| Some(finding.command.clone())),
        ..Item::new(kind, exit, finding.title())
    };
    item.reasons.push(format!("seen {}", finding.frequency()));
    item.reasons
        .extend((!item.subjects.is_empty()).then(|| format!("found with {}", names(&item))));
    item.reasons.extend(finding.trigger());
    item.reasons
        .extend(finding.also.keys().take(FAILURES_MAX).map(|failure| format!("also {failure}")));
    let more = finding.also.len().saturating_sub(FAILURES_MAX);
    item.reasons.extend((more > 0).then(|| format!("and {more} more")));
    item.reasons.extend(
        finding.further_plans.iter().map(|(command, summary)| format!("also {summary}: {command}")),
    );
    item.reasons.extend(suspicion(finding));
    item
}

/// Such as `register kill; set kill`. The names may have commas.
fn names(item: &Item) -> String {
    let mut names = Vec::from_iter(
        item.subjects
            .iter()
            .take(SUBJECTS_MAX)
            .map(|name| words::shorten(name, NAME_MAX).to_string()),
    );
    let more = item.subjects.len() - names.len();
    names.extend((more > 0).then(|| format!("{more} more")));
    names.join("; ")
}
