//! Examples and seeded property tests of [`evaluate`](super::evaluate).

mod grouping;
mod history;
mod properties;
mod stored;

use std::sync::atomic::{AtomicU64, Ordering};

use runner::failure::{Evidence, InconclusiveCheck, InconclusiveKind};
use runner::run::phases::control::Observed;

use super::{Campaign, CampaignFacts, Evaluation, Request};
use crate::acceptance::{Accepted, Entry};
use crate::executor::controls::Control;
use crate::executor::machine::MissingCapability;
use crate::executor::programs::ProgramDigest;
use crate::outcome::{RunId, RunOutcome, RunPurpose};
use crate::scheduling::read_failures;

pub(crate) const PANIC: &str = "check = 'crash', message = 'the segment has vanished'";
pub(crate) const LOST: &str = "check = 'set', anomaly = 'lost-element'";
pub(crate) const LOW: &str = "check = 'counter', anomaly = 'too-low'";
const DOWN: &str = "check = 'recovery'";
/// [`campaign`] accepts these two failures in runs with a restart. The second one may mask others.
const STALE: &str = "anomaly = 'stale-read'";
const READ_ONLY: &str = "check = 'recovery', asked = 'write'";

/// A run of `case` with the given faults, settings and failures. It ends after all earlier outcomes.
pub(crate) fn outcome(case: &str, had: &[&str], failures: &[&str]) -> RunOutcome {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let (evidence, purpose) = (Evidence::example(had, failures), RunPurpose::Case(case.to_owned()));
    RunOutcome {
        id: RunId(number),
        ended_after: number as f64,
        failures: read_failures(None, &evidence, &purpose),
        folder: Some(format!("runs/{number}")),
        portable_command: format!("harness --seed={number}"),
        evidence,
        purpose,
        ..RunOutcome::default()
    }
}

fn run(failures: &[&str]) -> RunOutcome {
    outcome("register", &["kill"], failures)
}

fn inconclusive(kind: InconclusiveKind, check: &str) -> RunOutcome {
    let mut run = run(&[]);
    run.evidence.inconclusive.push(InconclusiveCheck::new(kind, check, "a reason".to_owned()));
    run
}

/// A suite with these runs, which accepts [`STALE`] and [`READ_ONLY`].
pub(crate) fn campaign(runs: impl IntoIterator<Item = RunOutcome>) -> Campaign {
    let accepted = Accepted { entries: vec![Entry::example(&["kill"], &[STALE, READ_ONLY])] };
    let mut campaign = Campaign { accepted, ..Campaign::default() };
    campaign.request.has_exit_code_3 = true;
    campaign.journal.runs.extend(runs.into_iter().map(Into::into));
    campaign
}

fn finished(campaign: &Campaign) -> Evaluation {
    campaign.evaluate(&CampaignFacts { is_finished: true, ..CampaignFacts::default() })
}

fn code(campaign: &Campaign) -> i32 {
    finished(campaign).tally().exit_code()
}

#[test]
fn each_kind_of_run_gives_its_exit_code_and_items_in_a_suite_and_in_a_search() {
    let valid = || run(&[]);
    let untested = |check| inconclusive(InconclusiveKind::NothingTested, check);
    let undecided = || inconclusive(InconclusiveKind::Undecided, "recovery");
    let table: [(Vec<RunOutcome>, i32, &[&str]); 17] = [
        (vec![], 2, &["no run produced a verdict"]),
        (vec![valid()], 0, &[]),
        (vec![run(&[PANIC]), valid(), valid()], 1, &["vanished"]),
        (vec![run(&[PANIC, LOST]), run(&[PANIC, LOST])], 1, &["Lost write", "vanished"]),
        (vec![run(&[DOWN]), valid()], 3, &["No recovery"]),
        (vec![run(&["check = 'start'"]), valid()], 1, &["No start"]),
        (vec![run(&["check = 'start', ended = 'SIGABRT'"]), valid()], 1, &["No start"]),
        (vec![run(&["check = 'progress'"]), valid()], 2, &["Endless loop"]),
        (vec![untested("exercised"), valid()], 0, &[]),
        (
            vec![untested("exercised"), untested("exercised")],
            2,
            &["register had no valid run in 2 attempts: a reason"],
        ),
        (vec![undecided(), valid()], 2, &["1 undecided run"]),
        (vec![untested("harness"), valid()], 0, &[]),
        (vec![untested("harness")], 255, &["no valid run"]),
        (vec![untested("usage")], 254, &["no valid run"]),
        (vec![run(&[STALE]), run(&[READ_ONLY])], 0, &[]),
        (vec![run(&[STALE, DOWN])], 3, &["No recovery"]),
        (vec![run(&[READ_ONLY])], 2, &["no valid run"]),
    ];
    for (runs, code, titles) in table {
        let generated =
            runs.iter().map(|run| RunOutcome { purpose: RunPurpose::Generated, ..run.clone() });
        for result in [campaign(generated), campaign(runs.clone())].iter().map(finished) {
            let items = &result.items;
            assert_eq!(
                (result.tally().exit_code(), items.len()),
                (code, titles.len()),
                "{items:?}"
            );
            assert!(
                items.iter().zip(titles).all(|(item, title)| item.title.contains(title)),
                "{items:?}"
            );
            let tests = result.search_tests("db", 1.0);
            assert_eq!(tests.failures + tests.errors, items.len());
        }
    }
}

#[test]
fn a_valid_run_makes_up_only_for_inconclusive_runs_of_its_own_case() {
    let other = || outcome("set", &["kill"], &[]);
    assert_eq!(
        code(&campaign([inconclusive(InconclusiveKind::NothingTested, "faults"), other()])),
        2
    );
    // An accepted failure has masked the only run of its case.
    let mut masked = campaign([run(&[READ_ONLY]), other()]);
    assert_eq!(code(&masked), 2);
    let hint = finished(&masked).items.remove(0).detail.unwrap();
    masked.request.untested.waived.insert(hint.split_once("--waive ").unwrap().1.to_owned());
    assert_eq!(code(&masked), 0);
}

#[test]
fn each_workload_of_a_generated_run_has_its_own_status() {
    let mut run = RunOutcome {
        purpose: RunPurpose::Generated,
        ..run(&["workload = 'kv', anomaly = 'stale-read'"])
    };
    run.evidence.conditions.workloads.extend(["kv", "set"].map(str::to_owned));
    let idle =
        InconclusiveCheck::new(InconclusiveKind::NothingTested, "exercised", "idle".to_owned());
    run.evidence.inconclusive.push(InconclusiveCheck { workload: Some("set".to_owned()), ..idle });
    let titles =
        Vec::from_iter(finished(&campaign([run])).items.into_iter().map(|item| item.title));
    assert_eq!(titles, ["set had no valid run in 1 attempt: idle"]);
}

#[test]
fn after_a_rebuild_only_failures_and_undecided_runs_still_count() {
    let continued = |earlier: RunOutcome, later: Option<RunOutcome>| {
        let mut campaign =
            campaign([RunOutcome { ended_after: 0.0, ..earlier }].into_iter().chain(later));
        campaign.assume_new_build();
        code(&campaign)
    };
    assert_eq!([continued(run(&[]), None), continued(run(&[]), Some(run(&[])))], [2, 0]);
    assert_eq!(continued(run(&[PANIC]), Some(run(&[]))), 1);
    assert_eq!(continued(inconclusive(InconclusiveKind::Undecided, "set"), Some(run(&[]))), 2);
}

#[test]
fn an_untested_part_of_one_shard_fails_the_campaign_until_the_line_in_its_hint_waives_it() {
    let with_control = |observed| {
        let mut shard = campaign([run(&[])]);
        shard.journal.controls.push(Control {
            workload: "set".to_owned(),
            setting: String::new(),
            observed,
        });
        shard
    };
    let passed = with_control(Observed::Noticed { verdict: "invalid".to_owned() });
    let mut without_fuse = passed.clone();
    let missing = MissingCapability { reason: "no FUSE".to_owned(), remedy: "modprobe".to_owned() };
    without_fuse
        .request
        .untested
        .missing
        .extend(["power-loss", "disk-full"].map(|it| (it.to_owned(), missing.clone())));
    let mut unchecked = run(&[]);
    unchecked.observations.checked_limits.insert("failover under 5s".to_owned(), false);
    for shard in [
        without_fuse,
        campaign([unchecked]),
        with_control(Observed::Missing),
        with_control(Observed::NotMade { reason: String::new() }),
    ] {
        for [mut whole, other] in [[shard.clone(), passed.clone()], [passed.clone(), shard]] {
            whole.append(other);
            assert_eq!(code(&whole), 2);
            let hint = finished(&whole).items.remove(0).detail.unwrap();
            let waivers = hint.split_once("--waive ").unwrap().1.split(',');
            whole.request.untested.waived.extend(waivers.map(str::to_owned));
            assert_eq!(code(&whole), 0);
        }
    }
}

#[test]
fn a_limit_is_checked_once_any_run_has_checked_it() {
    let runs = [false, true, false].map(|is_checked| {
        let mut run = run(&[]);
        run.observations.checked_limits.insert("failover under 5s".to_owned(), is_checked);
        run
    });
    assert_eq!(code(&campaign(runs)), 0);
}

#[test]
fn a_workload_of_a_search_is_untested_if_the_budget_cut_its_only_run_short() {
    let generated = |workload: &str, mut run: RunOutcome| {
        run.evidence.conditions.workloads = [workload.to_owned()].into();
        RunOutcome { purpose: RunPurpose::Generated, was_cut_short: true, ..run }
    };
    let cut =
        |workload| generated(workload, inconclusive(InconclusiveKind::NothingTested, "expiry"));
    let code = |workload| code(&campaign([generated("lock", run(&[])), cut(workload)]));
    assert_eq!(["lock", "lease"].map(code), [0, 2]);
}

#[test]
fn other_programs_inherit_neither_valid_runs_nor_checked_limits() {
    let with_limit = |is_checked, ended_after| {
        let mut run = RunOutcome { ended_after, ..run(&[]) };
        run.observations.checked_limits.insert("failover under 5s".to_owned(), is_checked);
        run
    };
    let codes = |digest| {
        let mut campaign = campaign([with_limit(true, 0.0)]);
        campaign.continue_with(ProgramDigest(1));
        campaign.continue_with(ProgramDigest(digest));
        let without_runs = code(&campaign);
        campaign.journal.runs.push(with_limit(false, 1.0).into());
        [without_runs, code(&campaign)]
    };
    assert_eq!([1, 2].map(codes), [[0, 0], [2, 2]]);
}

#[test]
fn each_requested_part_is_unknown_until_it_is_tested_or_waived() {
    let with_kill = |mut run: RunOutcome| {
        run.observations.confirmed_faults.insert("kill".to_owned());
        run
    };
    let in_vain = with_kill(inconclusive(InconclusiveKind::NothingTested, "exercised"));
    type Ask = fn(&mut Request);
    let requests: [(Ask, &str); 4] = [
        (|it| _ = it.faults.insert("kill".to_owned()), "kill"),
        (|it| _ = it.workloads.insert("set".to_owned()), "case:set"),
        (|it| _ = it.unsupported_cases.insert("kv".to_owned(), "no".to_owned()), "case:kv"),
        (|it| it.clusters = 5, "budget"),
    ];
    for (request, waiver) in requests {
        let mut campaign = campaign([run(&[]), in_vain.clone()]);
        request(&mut campaign.request);
        assert_eq!(code(&campaign), 2, "{waiver}");
        campaign.request.untested.waived.insert(waiver.to_owned());
        assert_eq!(code(&campaign), 0, "{waiver}");
    }
    let mut tested = campaign([with_kill(run(&[])), outcome("set", &[], &[])]);
    [0, 1, 3].into_iter().for_each(|it| requests[it].0(&mut tested.request));
    let facts = CampaignFacts { is_finished: true, clusters: 5, ..CampaignFacts::default() };
    assert_eq!(tested.evaluate(&facts).tally().exit_code(), 0);
}

#[test]
fn a_run_counts_whatever_it_was_for() {
    let undecided = inconclusive(InconclusiveKind::Undecided, "clients");
    assert_eq!(
        code(&campaign([RunOutcome { purpose: RunPurpose::Preflight, ..undecided }, run(&[])])),
        2
    );
    let codes = [false, true].map(|is_simulated| {
        let purpose = RunPurpose::Experiment(Default::default());
        let failed = run(&["check = 'start', ended = 'status 1'"]);
        let failures = read_failures(None, &failed.evidence, &purpose);
        code(&campaign([RunOutcome { purpose, failures, is_simulated, ..failed }, run(&[])]))
    });
    assert_eq!(codes, [1, 2]);
}
