//! Tests the comparison of a campaign with earlier campaigns.

use super::*;
use crate::evaluation::Definitions;
use crate::evaluation::Novelty::{self, Gone, New, NotRun, Ongoing, Rare, Resolved};

/// The campaigns so far, newest first, and the options of the next one. Each is named after its commit.
#[derive(Default)]
struct Nights(Vec<(String, Campaign, Definitions)>, &'static str);

impl Nights {
    /// Adds a night with these numbers of failed and of valid runs of `case`. Returns the state of its last row, and the
    /// range of commits.
    fn add(&mut self, case: &str, failed: usize, valid: usize) -> Option<(Novelty, String)> {
        let failures = (0..failed + valid).map(|run| if run < failed { &[PANIC][..] } else { &[] });
        let mut tonight = campaign(failures.map(|it| outcome(case, &["kill"], it)));
        let name = (self.0.len() + 1).to_string();
        let definitions = Definitions::from([(case.to_owned(), format!("{case} {}", self.1))]);
        let earlier = self.0.iter().map(|it| (it.0.as_str(), &it.1, it.2.clone()));
        tonight.compare(&name, 0, definitions.clone(), earlier);
        let age = finished(&tonight).items.pop().and_then(|item| item.age);
        let stored = serde_json::from_str(&serde_json::to_string(&tonight).unwrap()).unwrap();
        self.0.insert(0, (name, stored, definitions));
        age.map(|it| {
            (it.status, format!("{}..{}", it.last_good.unwrap_or_default(), it.first_bad.unwrap()))
        })
    }
}

fn state(status: Novelty, commits: &str) -> Option<(Novelty, String)> {
    Some((status, commits.to_owned()))
}

#[test]
fn a_constant_failure_gets_its_commits_at_once_and_is_soon_resolved() {
    let mut nights = Nights::default();
    assert_eq!([nights.add("a", 0, 5), nights.add("b", 0, 5)], [None, None]);
    assert_eq!(nights.add("a", 5, 0), state(New, "1..3"));
    assert_eq!(nights.add("b", 0, 5), state(NotRun, "1..3"));
    assert_eq!(nights.add("a", 5, 0), state(Ongoing, "1..3"));
    assert_eq!(nights.add("a", 0, 1), state(Gone, "1..3"));
    assert_eq!([nights.add("a", 0, 5), nights.add("a", 0, 5)], [state(Resolved, "1..3"), None]);
    // A regression has commits of its own.
    assert_eq!(nights.add("a", 5, 0), state(New, "8..9"));
}

#[test]
fn a_commit_is_no_longer_good_once_the_failure_has_occurred_on_it() {
    let mut nights = Nights::default();
    nights.add("a", 0, 100);
    nights.add("a", 0, 5);
    assert_eq!(nights.add("a", 5, 0), state(New, "2..3"));
    let mut rollback = campaign([outcome("a", &["kill"], &[PANIC])]);
    rollback.history.commits.push("2".to_owned());
    let earlier = nights.0.iter().map(|it| (it.0.as_str(), &it.1, it.2.clone()));
    rollback.compare("4", 0, nights.0[0].2.clone(), earlier);
    let age = &rollback.history.ages[0].1;
    assert_eq!([age.last_good.as_deref(), age.first_bad.as_deref()], [Some("1"), Some("2")]);
}

#[test]
fn runs_with_other_options_neither_clear_a_commit_nor_resolve_a_failure() {
    let mut nights = Nights(Vec::new(), "--time-limit=1s");
    nights.add("a", 0, 50);
    nights.1 = "--time-limit=6s";
    assert_eq!(nights.add("a", 5, 0), state(New, "..2"));
    nights.1 = "--time-limit=1s";
    assert_eq!(nights.add("a", 0, 50), state(NotRun, "..2"));
    nights.1 = "--time-limit=6s";
    assert_eq!(nights.add("a", 0, 50), state(Resolved, "..2"));
}

#[test]
fn a_failure_that_is_rare_with_other_options_does_not_keep_its_old_rate() {
    let mut nights = Nights(Vec::new(), "--time-limit=6s");
    nights.add("a", 5, 0);
    nights.1 = "--time-limit=1s";
    nights.add("a", 0, 10);
    assert_eq!(nights.add("a", 1, 0), state(Rare, "..1"));
    assert_eq!(nights.add("a", 0, 50), state(Rare, "..1"));
    assert!(numbers(&nights.0[0].1).ends_with("resolved after 1,089 clean runs"));
}

fn numbers(campaign: &Campaign) -> String {
    campaign.history.records.as_ref().unwrap()[0].numbers()
}

#[test]
fn a_failure_of_every_night_is_ongoing_although_a_further_case_has_passed_before() {
    let [mut first, mut second] = [&[][..], &[PANIC]].map(|it| {
        campaign([outcome("long", &["kill"], &[PANIC]), outcome("short", &["kill"], it)])
    });
    first.compare("1", 0, Definitions::new(), std::iter::empty());
    second.compare("2", 0, Definitions::new(), [("1", &first, Definitions::new())].into_iter());
    assert_eq!(second.history.ages[0].1.status, Ongoing);
    assert_eq!(numbers(&second), "in 3 of 4 runs from 1 to 2");
}

#[test]
fn a_run_of_several_workloads_counts_once() {
    let run = |workloads: &[&str], failures: &[&str]| {
        let mut run =
            RunOutcome { purpose: RunPurpose::Generated, ..outcome("", &["kill"], failures) };
        run.evidence.conditions.workloads = workloads.iter().map(|it| it.to_string()).collect();
        run
    };
    let mut first = campaign([run(&["register"], &[PANIC]), run(&["set"], &[PANIC])]);
    let mut second = campaign([run(&["register", "set"], &[]), run(&["kv", "set"], &[])]);
    first.compare("1", 0, Definitions::new(), std::iter::empty());
    second.compare("2", 0, Definitions::new(), [("1", &first, Definitions::new())].into_iter());
    assert!(numbers(&second).starts_with("in 2 of 2 runs of 1, and in none of 2 since"));
}

#[test]
fn a_record_keeps_its_commits_and_gaps_if_its_case_is_edited_or_missing() {
    for (case, options) in [("a", "--time-limit=6s"), ("b", "")] {
        let mut nights = Nights::default();
        nights.add("a", 0, 10);
        assert_eq!(nights.add("a", 5, 0), state(New, "1..2"));
        nights.add("a", 0, 1);
        nights.1 = options;
        assert_eq!(nights.add(case, 5, 0), state(Rare, "1..2"));
    }
}

#[test]
fn the_earlier_passes_of_a_further_case_with_the_failure_count() {
    let mut nights = Nights::default();
    nights.add("a", 5, 0);
    nights.add("b", 0, 50);
    assert_eq!(nights.add("b", 1, 0), state(Rare, "..1"));
    assert_eq!(nights.add("b", 0, 10), state(Rare, "..1"));
}

#[test]
fn the_passes_of_a_case_that_rarely_fails_do_not_speak_for_another_case() {
    let mut nights = Nights::default();
    nights.add("short", 0, 5);
    nights.add("short", 2, 3);
    assert_eq!(nights.add("long", 10, 0), state(Ongoing, "..2"));
    assert_eq!(nights.add("short", 0, 5), state(Gone, "..2"));
    assert_eq!(nights.add("long", 0, 2), state(Resolved, "..2"));
}

#[test]
fn a_rare_failure_keeps_its_first_commit_and_stays_open() {
    let mut nights = Nights::default();
    nights.add("a", 0, 20);
    assert_eq!(nights.add("a", 1, 19), state(New, "..2"));
    assert_eq!(nights.add("a", 0, 100), state(Gone, "..2"));
    assert_eq!(nights.add("a", 1, 19), state(Rare, "..2"));
    // The record outlives the nights that had the failure.
    nights.add("a", 0, 500);
    nights.0[1..].iter_mut().for_each(|(_, night, _)| *night = Campaign::default());
    assert_eq!(nights.add("a", 0, 500), state(Rare, "..2"));
    let records = nights.0[0].1.history.records.as_ref().unwrap();
    let numbers =
        "in 2 of 140 runs from 2 to 4, and in none of 1,000 since; resolved after 1,256 clean runs";
    assert_eq!(records[0].numbers(), numbers);
    assert_eq!(nights.add("a", 0, 256), state(Resolved, "..2"));
}

#[test]
fn the_records_are_built_from_campaigns_that_have_none() {
    let mut nights = Nights::default();
    for failed in [0, 5, 0] {
        nights.add("a", failed, 1);
        nights.0[0].1.history = Default::default();
    }
    assert_eq!(nights.add("a", 1, 0), state(Rare, "..2"));
}

#[test]
fn a_failure_is_gone_only_if_the_campaign_could_have_shown_it() {
    let search = |fault, failures| {
        campaign([RunOutcome { purpose: RunPurpose::Generated, ..outcome("", &[fault], failures) }])
    };
    let case = |failures| campaign([run(failures)]);
    let crash = ["check = 'crash', ended = 'SIGABRT'", "check = 'recovery', ended = 'SIGABRT'"];
    for (before, mut now, expected) in [
        (case(&crash), case(&[DOWN]), &[New, NotRun][..]),
        (case(&[DOWN]), case(&crash), &[New, NotRun]),
        (case(&["anomaly = 'G1a'"]), case(&[LOST]), &[New, NotRun]),
        (case(&[LOST]), case(&[READ_ONLY]), &[NotRun]),
        (search("kill", &[PANIC]), search("pause", &[]), &[NotRun]),
        (search("kill", &[PANIC]), search("kill", &[]), &[Gone]),
    ] {
        now.compare("2", 0, Definitions::new(), [("1", &before, Definitions::new())].into_iter());
        assert_eq!(
            Vec::from_iter(finished(&now).items.into_iter().filter_map(|it| Some(it.age?.status))),
            expected
        );
    }
}

#[test]
fn a_merged_campaign_names_the_different_commits_of_its_shards() {
    let [mut whole, other] = ["a1", "b2"].map(|commit| {
        let mut shard = campaign([run(&[])]);
        shard.history.commits.push(commit.to_owned());
        shard
    });
    whole.append(other);
    assert_eq!(whole.history.commit_or("tonight"), "tonight");
    assert!(finished(&whole).notes.iter().any(|note| note.lines == ["a1", "b2"]));
}
