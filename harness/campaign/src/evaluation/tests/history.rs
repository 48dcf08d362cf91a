//! Tests the comparison of a campaign with earlier campaigns.

use super::*;
use crate::evaluation::Novelty::{Gone, New, NotRun, Ongoing};

#[test]
fn a_failure_keeps_its_commits_until_its_case_passes() {
    let mut nights: Vec<Campaign> = Vec::new();
    let mut night = |commit: &str, case, failures| {
        let mut tonight = campaign([outcome(case, &["kill"], failures)]);
        tonight.history.commits.push(commit.to_owned());
        tonight.compare("tonight", nights.iter().map(|night| ("earlier", night)));
        let age = finished(&tonight).items.pop().and_then(|item| item.age);
        nights.insert(0, tonight);
        age.map(|age| {
            (
                age.status,
                format!("{}..{}", age.last_good.unwrap_or_default(), age.first_bad.unwrap()),
            )
        })
    };
    let since = |status| Some((status, "1..3".to_owned()));
    assert_eq!([night("1", "a", &[]), night("2", "b", &[])], [None, None]);
    assert_eq!(night("3", "a", &[PANIC]), since(New));
    assert_eq!(night("4", "b", &[]), since(NotRun));
    assert_eq!(night("5", "a", &["check = 'start'"]), since(NotRun));
    night("6", "a", &[PANIC]);
    assert_eq!(night("7", "a", &[]), since(Gone));
    assert_eq!(night("7", "a", &[PANIC]), since(Ongoing));
    assert_eq!([night("8", "a", &[]), night("9", "a", &[])], [since(Gone), None]);
}

#[test]
fn a_failure_is_gone_only_if_the_campaign_could_have_shown_it() {
    let search = |fault, failures| {
        campaign([RunOutcome { purpose: RunPurpose::Generated, ..outcome("", &[fault], failures) }])
    };
    let case = |failures| campaign([run(failures)]);
    let crash = ["check = 'crash', ended = 'SIGABRT'", "check = 'recovery', ended = 'SIGABRT'"];
    for (before, mut now, expected) in [
        (case(&crash), case(&[DOWN]), &[New, Gone][..]),
        (case(&[DOWN]), case(&crash), &[New, Gone]),
        (case(&["anomaly = 'G1a'"]), case(&[LOST]), &[New, NotRun]),
        (case(&[LOST]), case(&[READ_ONLY]), &[NotRun]),
        (search("kill", &[PANIC]), search("pause", &[]), &[NotRun]),
        (search("kill", &[PANIC]), search("kill", &[]), &[Gone]),
    ] {
        now.compare("2", [("1", &before)].into_iter());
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
    assert!(finished(&whole).notes.iter().any(|note| note.lines == ["a1", "b2"]));
}
