//! Tests which failed runs end up in one finding.

use std::sync::Arc;

use runner::failure::Signature;
use runner::failure::{FaultsAndSettings, Trigger};

use super::*;
use crate::outcome::{Explanation, FailureId};

/// A campaign whose runs had these faults and failures. Experiments have shown that each of the first
/// `isolated` runs needs exactly what it had.
pub(super) fn with_triggers(runs: &[(&[&str], &[&str])], isolated: usize) -> Campaign {
    let mut campaign = campaign(runs.iter().map(|(had, failures)| outcome("a", had, failures)));
    for (run, (had, _)) in campaign.journal.runs.iter().zip(runs).take(isolated) {
        campaign.journal.explanations.push(Explanation {
            about: FailureId { run: run.id, index: 0 },
            trigger: Some(Trigger { needs: FaultsAndSettings::example(had), ..Trigger::default() }),
            ..Explanation::default()
        });
    }
    campaign
}

fn triggers(campaign: &Campaign) -> Vec<String> {
    finished(campaign).findings.iter().filter_map(|it| it.describe_trigger()).collect()
}

fn follow_up(purpose: RunPurpose, failures: &[&str]) -> Arc<RunOutcome> {
    Arc::new(RunOutcome { purpose, ..run(failures) })
}

#[test]
fn a_run_without_the_needed_fault_gets_its_own_finding() {
    let runs: [(&[&str], &[&str]); 2] = [(&["power-loss"], &[LOST]), (&["kill"], &[LOST])];
    assert_eq!(triggers(&with_triggers(&runs, 0)).len(), 1);
    assert_eq!(triggers(&with_triggers(&runs, 1)), ["needs a power loss", "seen with a kill"]);
}

#[test]
fn failures_that_need_one_option_and_lose_one_file_are_one_finding() {
    const POSIX: &str = "--disk-model=posix";
    let titles = |files: [&str; 2], needed: [&str; 2]| {
        let runs = [PANIC, LOST].into_iter().zip(files).map(|(failure, file)| {
            let mut run = outcome("a", &["power-loss", POSIX, "--fsync=off"], &[failure]);
            run.failures[0].lost_files = [file.to_owned()].into();
            run
        });
        let mut campaign = campaign(runs);
        for (run, option) in campaign.journal.runs.iter().zip(needed) {
            let about = FailureId { run: run.id, index: 0 };
            let mut explanation = Explanation { about, ..Explanation::default() };
            explanation.set_needed_options([option.to_owned()].into());
            campaign.journal.explanations.push(explanation);
        }
        Vec::from_iter(finished(&campaign).findings.iter().map(|it| it.title()))
    };
    let [title] = &titles(["wal/1", "wal/2"], [POSIX; 2])[..] else { panic!("there are two") };
    assert!(title.starts_with("Lost write") && title.ends_with("posix; lost wal/2)"), "{title}");
    assert_eq!(titles(["wal/1", "snap/1"], [POSIX; 2]).len(), 2);
    assert_eq!(titles(["wal/1"; 2], [POSIX, "--fsync=off"]).len(), 2);
}

#[test]
fn silent_crashes_in_different_functions_are_different_findings() {
    let runs = [Some("read"), None, Some("write"), Some("read")].map(|function| {
        let mut run = run(&["check = 'crash', ended = 'SIGSEGV'"]);
        run.failures[0].function = function.map(str::to_owned);
        run
    });
    let findings = finished(&campaign(runs)).findings;
    assert_eq!(Vec::from_iter(findings.iter().map(|it| it.run_count())), [3, 1]);
}

#[test]
fn a_run_without_the_needed_setting_refutes_it() {
    let campaign = with_triggers(
        &[(&["kill", "sync=off", "--fsync=off"], &[LOST]), (&["kill", "sync=on"], &[LOST])],
        1,
    );
    assert_eq!(triggers(&campaign), ["needs a restart"]);
    let trigger = finished(&campaign).findings.remove(0).trigger.unwrap();
    assert_eq!(Vec::from_iter(trigger.untested), ["sync=off", "sync=on"]);
}

#[test]
fn different_anomalies_are_one_finding_only_if_they_share_a_run_and_a_trigger() {
    let count = |first: &[&str], had, failures, isolated| {
        triggers(&with_triggers(&[(&["kill"], first), (&[had], &[failures])], isolated)).len()
    };
    assert_eq!([count(&[LOST, LOW], "kill", LOW, 2), count(&[LOST, LOW], "kill", LOW, 1)], [1, 2]);
    assert_eq!([count(&[LOST, LOW], "pause", LOW, 2), count(&[LOST], "pause", LOST, 2)], [2, 2]);
    assert_eq!(count(&[LOST], "kill", LOW, 2), 2);
}

#[test]
fn one_crash_is_one_finding_with_its_mildest_trigger() {
    let elsewhere = format!("{PANIC}, location = 'b.rs'");
    let campaign = with_triggers(
        &[(&["kill"], &[PANIC]), (&["pause"], &[PANIC]), (&["kill"], &[&elsewhere])],
        3,
    );
    assert_eq!(triggers(&campaign), ["needs an outage", "needs a restart"]);
}

#[test]
fn an_entry_takes_only_the_runs_with_its_faults_out_of_a_finding() {
    let result = finished(&campaign([
        outcome("a", &["kill"], &[STALE]),
        outcome("a", &["pause"], &[STALE]),
    ]));
    assert_eq!(
        Vec::from_iter(result.findings.iter().map(|it| (it.is_failure(), it.run_count()))),
        [(false, 1), (true, 1)]
    );
}

#[test]
fn lost_writes_stand_first_and_an_accepted_stale_read_does_not_cover_them() {
    let back = "check = 'linearizable', anomaly = 'went-back'";
    let items =
        finished(&campaign([run(&[PANIC]), run(&[STALE, back, LOST, "anomaly = 'reliable'"])]))
            .items;
    let titles = Vec::from_iter(
        items.iter().map(|it| (it.title.split(' ').next().unwrap(), it.failures.len())),
    );
    assert_eq!(titles, [("Lost", 2), ("Error:", 1), ("Read", 1)]);
}

#[test]
fn a_read_that_may_show_a_loss_joins_the_loss_and_a_stale_read_does_not() {
    let doubtful = "check = 'linearizable', workload = 'register', anomaly = 'possible-loss'";
    let stale =
        |may_be_loss| outcome("a", &["pause"], &[if may_be_loss { doubtful } else { STALE }]);
    let counts = |runs: Vec<RunOutcome>| {
        Vec::from_iter(finished(&campaign(runs)).items.iter().map(|it| it.runs.runs))
    };
    assert_eq!(counts(vec![stale(true), run(&[LOST])]), [2]);
    assert_eq!(counts(vec![stale(true), run(&[LOST]), stale(false)]), [2, 1]);
}

#[test]
fn a_failure_under_another_fault_names_its_entry_until_that_is_widened() {
    let mut campaign =
        campaign([outcome("a", &["disk-error"], &[PANIC]), outcome("a", &["disk-full"], &[PANIC])]);
    campaign.accepted.entries = vec![Entry::example(&["disk-full"], &[PANIC])];
    assert_eq!(
        finished(&campaign).items[0].accepted_elsewhere.as_deref(),
        Some("https://example.org/7")
    );
    let widened =
        campaign.accepted.entries.remove(0).widened_by(Entry::example(&["disk-error"], &[PANIC]));
    campaign.accepted.entries.push(widened);
    assert_eq!(code(&campaign), 0);
    campaign.journal.runs.push(run(&[PANIC]).into());
    assert_eq!(code(&campaign), 1);
}

#[test]
fn a_row_quotes_and_repeats_the_same_run() {
    let mut campaign = with_triggers(&[(&["kill"], &[LOST]), (&["kill"], &[LOST])], 1);
    let mut smaller =
        RunOutcome { portable_command: "a much longer command".repeat(9), ..run(&[LOST]) };
    smaller.failures[0].summary = "element 7 is lost".to_owned();
    campaign.journal.explanations[0].smaller_run = Some(smaller.clone().into());
    let item = finished(&campaign).items.remove(0);
    assert_eq!(
        (item.detail.unwrap(), item.command.unwrap()),
        ("element 7 is lost".to_owned(), smaller.portable_command)
    );
}

#[test]
fn an_experiment_without_the_failure_of_its_finding_shows_another_defect() {
    for (first, other) in [(PANIC, &[DOWN][..]), (DOWN, &[PANIC]), (DOWN, &[DOWN, PANIC])] {
        let mut campaign = campaign([run(&[first])]);
        let about = FailureId { run: campaign.journal.runs[0].id, index: 0 };
        campaign.journal.runs.push(follow_up(RunPurpose::Experiment(about), other));
        assert_eq!((finished(&campaign).findings.len(), code(&campaign)), (2, 1));
    }
}

#[test]
fn another_failure_in_an_experiment_counts_once_the_first_failure_is_accepted() {
    let mut campaign = campaign([run(&[LOST]), run(&[])]);
    let about = FailureId { run: campaign.journal.runs[0].id, index: 0 };
    campaign.journal.runs.push(follow_up(RunPurpose::Experiment(about), &[LOST, PANIC]));
    let [item] = &finished(&campaign).items[..] else {
        panic!("the crash is listed with the lost write")
    };
    assert!(item.reasons.iter().any(|it| it.contains("vanished in an experiment")), "{item:?}");
    campaign.accepted.entries.push(Entry::example(&["kill"], &[LOST]));
    assert!(finished(&campaign).items[0].title.contains("vanished"));
}

#[test]
fn a_finding_counts_the_runs_of_other_findings_that_had_its_failure() {
    let campaign = with_triggers(&[(&["kill"], &[LOST]), (&["partition"], &[LOST])], 2);
    assert_eq!(
        Vec::from_iter(finished(&campaign).findings.iter().map(|it| it.describe_frequency())),
        ["in 1 run (1 run of other findings had it too)"; 2]
    );
}

#[test]
fn an_experiment_is_not_counted_as_a_run() {
    let mut campaign = campaign([run(&[LOST])]);
    let about = finished(&campaign).findings[0].example.id();
    let crash = "check = 'crash', message = 'panicked: no entry'";
    campaign.journal.runs.push(follow_up(RunPurpose::Experiment(about), &[crash]));
    let result = finished(&campaign);
    let rows = result.items.iter().map(|item| item.runs.to_string());
    assert_eq!(Vec::from_iter(rows), ["1 run", "1 experiment"]);
    assert_eq!(result.findings[1].describe_frequency(), "in 1 experiment");
}

#[test]
fn a_repetition_that_stops_early_counts_only_if_it_fails() {
    let mut campaign = campaign([run(&[LOST])]);
    let of = campaign.journal.runs[0].id;
    for (stops_early, failures) in
        [(true, &[][..]), (true, &[LOST]), (false, &[]), (false, &[LOST])]
    {
        campaign.journal.runs.push(follow_up(RunPurpose::Repetition { of, stops_early }, failures));
    }
    assert_eq!(
        finished(&campaign).findings[0].describe_frequency(),
        "in 1 run, and in 2 of 3 repetitions"
    );
}

#[test]
fn a_failure_after_a_refused_call_needs_a_real_run_or_a_valid_run_with_that_call() {
    let (mut failed, mut valid) = (run(&[PANIC]), run(&[]));
    failed.failures[0].refused_calls.insert("futex of db".to_owned());
    failed.observations.refused_calls.insert("futex of db".to_owned());
    valid.observations.refused_calls.insert("futex of db".to_owned());
    let check = RunPurpose::RealWorldCheck(FailureId { run: failed.id, index: 0 });
    let with =
        |other: Arc<RunOutcome>| code(&campaign([failed.clone(), RunOutcome::clone(&other)]));
    assert_eq!([with(run(&[]).into()), with(valid.into())], [2, 1]);
    assert_eq!([with(follow_up(check.clone(), &[])), with(follow_up(check, &[PANIC]))], [2, 1]);
}

#[test]
fn a_real_run_that_hangs_after_a_crash_does_not_confirm_an_endless_loop() {
    let spin = run(&["check = 'progress'"]);
    let check = RunPurpose::RealWorldCheck(FailureId { run: spin.id, index: 0 });
    let is_suspected =
        |real: RunOutcome| finished(&campaign([spin.clone(), real])).findings[0].is_suspected;
    let mut crashed = RunOutcome::clone(&follow_up(check.clone(), &[PANIC, DOWN]));
    crashed.evidence.consequences =
        vec![(Signature::example(DOWN), vec![Signature::example(PANIC)])];
    assert!(is_suspected(crashed));
    assert!(!is_suspected(RunOutcome::clone(&follow_up(check, &[DOWN]))));
}
