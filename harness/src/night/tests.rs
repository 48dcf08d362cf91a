use std::path::Path;

use super::item::{Conclusion, Item, Status};
use super::judge::{Judge, Purpose, Seen};
use crate::acceptance::{Accepted, Entry};
use crate::executor::controls::{Control, Observed};
use crate::executor::machine::MissingCapability;
use crate::executor::run_record::RunRecord;
use crate::failure::{Evidence, FaultEffects, InconclusiveCheck, InconclusiveKind};
use crate::run::RunSpec;

const PANIC: &str = "check = 'crash', message = 'the segment has vanished'";
const LOST: &str = "check = 'set', anomaly = 'lost-element'";
const DOWN: &str = "check = 'recovery'";
/// Accepted failures. The second may hide others.
const STALE: &str = "anomaly = 'stale-read'";
const READ_ONLY: &str = "check = 'recovery', asked = 'write'";

fn run(failures: &[&str]) -> Evidence {
    Evidence::example(&["kill"], failures)
}

fn gap(kind: InconclusiveKind, check: &str) -> Evidence {
    Evidence {
        inconclusive: vec![InconclusiveCheck::new(kind, check, "a reason".to_owned())],
        ..run(&[])
    }
}

fn take(judge: &mut Judge, purpose: &Purpose, case: &str, evidence: &Evidence) {
    let accepted = Accepted { entries: vec![Entry::example(&["kill"], &[STALE, READ_ONLY])] };
    let record = RunRecord {
        case: case.to_owned(),
        command: "harness --seed=1".to_owned(),
        ..RunRecord::default()
    };
    let seen = Seen {
        spec: &RunSpec::default(),
        record: &record,
        evidence: &mut evidence.clone(),
        is_late: false,
        about: None,
    };
    judge.take(Path::new("/nowhere"), &accepted, purpose, seen);
}

fn suite(runs: &[(&str, Evidence)]) -> Judge {
    let mut judge = Judge::default();
    runs.iter().for_each(|(case, run)| {
        take(&mut judge, &Purpose::Case(FaultEffects::Required), case, run)
    });
    judge
}

fn code(judge: &Judge) -> i32 {
    judge.conclude(true, None).tally().exit_code()
}

#[test]
fn the_same_evidence_gives_the_same_items_under_every_source_sharded_or_not() {
    let valid = || run(&[]);
    let missed = |check| gap(InconclusiveKind::NothingTested, check);
    let table: [(Vec<Evidence>, i32, &[&str]); 16] = [
        (vec![], 2, &["no run was judged"]),
        (vec![valid()], 0, &[]),
        (vec![run(&[PANIC]), valid(), valid()], 1, &["vanished"]),
        (vec![run(&[PANIC, LOST]); 4], 1, &["Lost write", "vanished"]),
        (vec![run(&[DOWN]), valid()], 3, &["No recovery"]),
        (vec![missed("start"), valid()], 1, &["No start"]),
        (vec![run(&["check = 'progress'"]), valid()], 2, &["Endless loop"]),
        (vec![missed("exercised"), valid()], 0, &[]),
        (vec![missed("exercised"); 2], 2, &["register had no valid run in 2 attempts: a reason"]),
        (vec![gap(InconclusiveKind::Undecided, "recovery"), valid()], 2, &["1 undecided run"]),
        (vec![missed("harness"), valid()], 0, &[]),
        (vec![missed("harness")], 255, &["no valid run"]),
        (vec![missed("usage")], 254, &["no valid run"]),
        (vec![run(&[STALE]), run(&[READ_ONLY])], 0, &[]),
        (vec![run(&[STALE, DOWN])], 3, &["No recovery"]),
        (vec![run(&[READ_ONLY])], 2, &["no valid run"]),
    ];
    // The purposes of the runs of `suite`, `crash-points` and `hunt`.
    let purposes = [
        Purpose::Case(FaultEffects::Required),
        Purpose::Case(FaultEffects::Optional),
        Purpose::Drawn(Box::default(), FaultEffects::Required),
    ];
    for (runs, code, titles) in table {
        let mut results = Vec::new();
        for (purpose, count) in purposes.iter().flat_map(|purpose| [(purpose, 1), (purpose, 3)]) {
            let mut shards = vec![Judge::default(); count];
            runs.iter().enumerate().for_each(|(number, run)| {
                take(&mut shards[number % count], purpose, "register", run)
            });
            let mut whole = shards.remove(0);
            for shard in shards {
                whole.join(serde_json::from_value(serde_json::to_value(shard).unwrap()).unwrap());
            }
            let conclusion = whole.conclude(true, None);
            let items = &conclusion.items;
            assert_eq!(
                (conclusion.tally().exit_code(), items.len()),
                (code, titles.len()),
                "{items:?}"
            );
            assert!(
                items.iter().zip(titles).all(|(item, title)| item.title.contains(title)),
                "{items:?}"
            );
            let tests = conclusion.search_tests("db", &whole);
            assert_eq!(tests.failures + tests.errors, items.len());
            results.push(format!("{items:?}"));
        }
        results.dedup();
        assert_eq!(results.len(), 1, "{results:#?}");
    }
}

#[test]
fn a_valid_run_makes_up_only_for_misses_of_its_own_case() {
    assert_eq!(
        code(&suite(&[("a", gap(InconclusiveKind::NothingTested, "faults")), ("b", run(&[]))])),
        2
    );
    assert_eq!(code(&suite(&[("a", run(&[READ_ONLY])), ("b", run(&[]))])), 0);
}

#[test]
fn a_gap_of_one_shard_fails_the_night_until_the_line_that_it_names_waives_it() {
    let with_control = |observed| {
        let mut judge = suite(&[("a", run(&[]))]);
        judge.controls.0.push(Control {
            workload: "set".to_owned(),
            setting: String::new(),
            observed,
        });
        judge
    };
    let passed = with_control(Observed::Noticed { verdict: "invalid".to_owned() });
    let mut weak = passed.clone();
    let lack = MissingCapability { reason: "no FUSE".to_owned(), remedy: "modprobe".to_owned() };
    weak.untested
        .lacks
        .extend(["power-loss", "disk-full"].map(|kind| (kind.to_owned(), lack.clone())));
    for shard in [
        weak,
        with_control(Observed::Missing),
        with_control(Observed::NotMade { has_crashed: false, reason: String::new() }),
    ] {
        for [mut whole, other] in [[shard.clone(), passed.clone()], [passed.clone(), shard]] {
            whole.join(other);
            assert_eq!(code(&whole), 2);
            let hint = whole.conclude(true, None).items.remove(0).detail.unwrap();
            whole
                .untested
                .waived
                .extend(hint.split_once("--waive ").unwrap().1.split(',').map(str::to_owned));
            assert_eq!(code(&whole), 0);
        }
    }
}

#[test]
fn a_failure_keeps_its_commits_until_its_case_passes() {
    let mut nights: Vec<Judge> = Vec::new();
    let mut night = |commit: &str, case, failures| {
        let mut judge = suite(&[(case, run(failures))]);
        judge.history.commit = Some(commit.to_owned());
        judge.compare("tonight", nights.iter().map(|night| ("earlier", night)));
        let age = judge.conclude(true, None).items.pop().and_then(|item| item.age);
        nights.insert(0, judge);
        age.map(|age| {
            (
                age.status,
                format!("{}..{}", age.last_good.unwrap_or_default(), age.first_bad.unwrap()),
            )
        })
    };
    let since = |status| Some((status, "1..3".to_owned()));
    assert_eq!([night("1", "a", &[]), night("2", "b", &[])], [None, None]);
    assert_eq!(night("3", "a", &[PANIC]), since(Status::New));
    assert_eq!(night("4", "b", &[]), since(Status::NotRun));
    assert_eq!(night("5", "a", &["check = 'start'"]), since(Status::NotRun));
    night("6", "a", &[PANIC]);
    assert_eq!(night("7", "a", &[]), since(Status::Gone));
    assert_eq!(night("7", "a", &[PANIC]), since(Status::Ongoing));
    assert_eq!([night("8", "a", &[]), night("9", "a", &[])], [since(Status::Gone), None]);
}

#[test]
fn a_failure_is_gone_only_if_tonight_could_have_shown_it() {
    use Status::{Gone, New, NotRun};
    let search = |run: Evidence| {
        let mut judge = Judge::default();
        take(&mut judge, &Purpose::Drawn(Box::default(), FaultEffects::Required), "1", &run);
        judge
    };
    let case = |failures| suite(&[("a", run(failures))]);
    let crash = ["check = 'crash', ended = 'SIGABRT'", DOWN];
    for (before, mut tonight, expected) in [
        (case(&crash), case(&[DOWN]), &[New, Gone][..]),
        (case(&[DOWN]), case(&crash), &[New, Gone]),
        (case(&["anomaly = 'G1a'"]), case(&[LOST]), &[New, NotRun]),
        (case(&[LOST]), case(&[READ_ONLY]), &[NotRun]),
        (search(run(&[PANIC])), search(Evidence::example(&["pause"], &[])), &[NotRun]),
        (search(run(&[PANIC])), search(run(&[])), &[Gone]),
    ] {
        tonight.compare("2", [("1", &before)].into_iter());
        let items = tonight.conclude(true, None).items;
        assert_eq!(
            Vec::from_iter(items.into_iter().filter_map(|it| Some(it.age?.status))),
            expected
        );
    }
}

#[test]
fn one_defect_with_several_messages_has_one_row() {
    let runs_of_rows = |failures: &[&str]| {
        Vec::from_iter(
            suite(&[("a", run(failures))]).conclude(true, None).items.iter().map(|it| it.runs),
        )
    };
    let [one, similar, other] = ["missing user xq", "missing user zv", "sum is wrong"]
        .map(|text| format!("check = 'commands', name = 'audit', message = '{text}'"));
    assert_eq!(runs_of_rows(&[&one, &similar, &other]), [1, 1]);
    let child = "check = 'crash', ended = 'SIGSEGV', name = 'db'";
    assert_eq!(runs_of_rows(&["check = 'crash', ended = 'SIGSEGV'", child]), [1]);
    assert_eq!(runs_of_rows(&["check = 'crash', ended = 'SIGABRT'", child]), [1, 1]);
}

#[test]
fn a_merged_night_names_the_different_commits_of_its_shards() {
    let [mut whole, other] = ["a1", "b2"].map(|commit| {
        let mut shard = suite(&[("a", run(&[]))]);
        shard.history.commit = Some(commit.to_owned());
        shard
    });
    whole.join(other);
    assert!(whole.conclude(true, None).notes.iter().any(|note| note.lines == ["a1", "b2"]));
}

#[test]
fn the_words_of_a_system_stay_in_their_cell() {
    let words = "a|b\n</td><script>`\u{1b}".to_owned();
    let item = Item {
        detail: Some(words.clone()),
        reasons: vec![words.clone()],
        command: Some(words.clone()),
        ..Item::gap(words)
    };
    let conclusion = Conclusion { items: vec![item], notes: Vec::new() };
    let summary = conclusion.markdown("night", "totals", Path::new(""));
    let [title, "", _, _, row, "", "totals", ""] = Vec::from_iter(summary.text().lines())[..]
    else {
        panic!("{}", summary.text())
    };
    assert_eq!((title, row.replace("\\|", "").matches('|').count()), ("## ? night", 7));
    assert!(!conclusion.page_top("", "", maud::html! {}).0.contains("<script>"));
    assert!(!conclusion.terminal(Path::new("")).contains('\u{1b}'));
}
