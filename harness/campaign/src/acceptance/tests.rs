use super::*;

#[test]
fn a_fault_excuses_no_failure_that_came_before_it() {
    let stale = "check = 'linearizable', anomaly = 'stale-read'";
    let accepted = Accepted { entries: vec![Entry::example(&["pause"], &[stale])] };
    let mut run = Evidence::example(&["pause"], &[stale]);
    assert_eq!(accepted.unaccepted_failures(&run), []);
    run.early.push(runner::failure::EarlyFailure {
        failure: run.failures[0].clone(),
        faults: BTreeSet::new(),
    });
    assert_eq!(accepted.unaccepted_failures(&run), run.failures);
}

#[test]
fn a_loss_counts_from_the_first_stale_read_unless_that_is_accepted() {
    let stale = "check = 'linearizable', anomaly = 'stale-read'";
    let loss = "check = 'linearizable', anomaly = 'not-linearizable'";
    let mut run = Evidence::example(&["pause", "kill"], &[loss]);
    run.early.push(runner::failure::EarlyFailure {
        failure: Signature::example(stale),
        faults: [FaultClass::Outage].into(),
    });
    let mut accepted = Accepted { entries: vec![Entry::example(&["kill"], &[loss, stale])] };
    assert_eq!(accepted.unaccepted_failures(&run), run.failures);
    accepted.entries.push(Entry::example(&["pause"], &[stale]));
    assert_eq!(accepted.unaccepted_failures(&run), []);
}

const PANIC: &str = "check = 'crash', message = 'a'";
const DOWN: &str = "check = 'recovery', asked = 'status'";

#[test]
fn an_entry_suppresses_its_failures_in_runs_with_its_faults_and_settings() {
    let mut entry = Entry::example(&["kill", "sync=off"], &[PANIC]);
    entry.consequences.push(Signature::example(DOWN));
    let accepted = Accepted { entries: vec![entry] };
    let left =
        |had, failures| accepted.unaccepted_failures(&Evidence::example(had, failures)).len();
    assert_eq!(left(&["power-loss", "sync=off"], &[PANIC, DOWN]), 0);
    assert_eq!(left(&["kill", "sync=off"], &[PANIC, "anomaly = 'G1a'"]), 1);
    assert_eq!(left(&["kill", "sync=off"], &[DOWN]), 1);
    assert_eq!(left(&["pause", "sync=off"], &[PANIC]), 1);
    assert_eq!(left(&["kill", "sync=on"], &[PANIC]), 1);
}

#[test]
fn a_failure_without_the_trigger_that_is_left_out_is_another_defect() {
    let leave_out = vec!["operation:cas".parse().unwrap()];
    let accepted = Accepted { entries: vec![Entry { leave_out, ..Entry::example(&[], &[PANIC]) }] };
    let mut run = Evidence::example(&[], &[PANIC]);
    assert_eq!(accepted.unaccepted_failures(&run), run.failures);
    run.conditions.operations.insert("cas".to_owned());
    assert_eq!(accepted.unaccepted_failures(&run), []);
}

#[test]
fn a_loss_is_struck_only_with_the_class_of_its_trigger() {
    const LOST: &str = "anomaly = 'lost-element'";
    const VANISHED: &str = "anomaly = 'vanished-write'";
    let is_struck = |entry: &str, fault: &str, seen: &str| {
        let accepted = Accepted { entries: vec![Entry::example(&["partition"], &[entry])] };
        accepted.unaccepted_failures(&Evidence::example(&[fault], &[seen])).is_empty()
    };
    assert!(is_struck(LOST, "pause", LOST) && !is_struck(LOST, "power-loss", LOST));
    assert!(!is_struck(LOST, "pause", VANISHED) && !is_struck(VANISHED, "pause", LOST));

    let documented = Entry { is_documented: true, ..Entry::example(&["partition"], &[LOST]) };
    let run = Evidence::example(&["power-loss"], &[LOST]);
    assert_eq!(Accepted { entries: vec![documented] }.unaccepted_failures(&run), run.failures);
}

#[test]
fn a_read_that_went_back_is_accepted_under_a_stronger_restart_but_a_loss_is_not() {
    let back = "anomaly = 'went-back'";
    let lost = "anomaly = 'lost-write'";
    let accepted = Accepted { entries: vec![Entry::example(&["kill"], &[back])] };
    let left = |fault| accepted.unaccepted_failures(&Evidence::example(&[fault], &[back, lost]));
    assert_eq!(left("power-loss"), [Signature::example(lost)]);
    assert_eq!(left("pause").len(), 2);
}

#[test]
fn a_silent_crash_is_accepted_only_beside_another_failure_or_with_a_trigger_that_is_left_out() {
    let silent = "check = 'crash', ended = 'SIGSEGV'";
    let is_accepted = |entry: Entry, failures| {
        let run = Evidence::example(&["kill"], failures);
        Accepted { entries: vec![entry] }.unaccepted_failures(&run).is_empty()
    };
    let (alone, both) = (&[silent], &[PANIC, silent]);
    let entry = Entry::example(&["kill"], alone);
    assert!(entry.check_silent_crash().is_err() && !is_accepted(entry.clone(), alone));
    let leave_out = vec!["fault:kill".parse().unwrap()];
    assert!(is_accepted(Entry { leave_out, ..entry.clone() }, alone));
    let beside = Entry { consequences: entry.failures, ..Entry::example(&[], &[PANIC]) };
    assert!(is_accepted(beside.clone(), both) && !is_accepted(beside, alone));
}

#[test]
fn a_stack_overflow_is_accepted_only_by_its_function() {
    let released =
        "check = 'crash', ended = 'SIGABRT', message = 'fatal runtime error: stack overflow'";
    let [walk, replay, unknown] =
        ["walk", "replay", ""].map(|it| format!("{released}, function = '{it}'"));
    let accepts = |listed: &str| {
        let accepted = Accepted { entries: vec![Entry::example(&[], &[listed])] };
        [&walk, &replay, &unknown]
            .map(|seen| accepted.unaccepted_failures(&Evidence::example(&[], &[seen])).is_empty())
    };
    assert_eq!(accepts(&walk), [true, false, false]);
    assert_eq!(accepts(&unknown), [false; 3]);
    assert!(Entry::example(&[], &[&unknown]).check_silent_crash().is_err());
    assert_eq!(accepts(released), [true; 3]);
}

#[test]
fn entries_of_earlier_releases_still_name_their_recoveries() {
    let names = |fields: &str, asked: &str, answer: &str| {
        let seen = runner::failure::Failure::unrecovered(None, asked, Some(answer), String::new());
        Signature::example(&format!("check = 'recovery', asked = '{asked}'{fields}"))
            .matches_failure(&seen.signature)
    };
    assert!(names("", "status", "corrupt") && !names(", message = ''", "status", "corrupt"));
    assert!(names(
        ", message = 'no answer in time'",
        "write",
        "the client program is still starting"
    ));
    assert!(!names(", message = 'no answer in time'", "write", "read-only"));
}

#[test]
fn a_disk_fault_excuses_only_a_nats_server_that_says_it_has_stopped() {
    let nats = systems::adapter_file("nats").unwrap();
    let accepted = Accepted::default().and_documented(&nats).unwrap();
    let left = |fault: &str, answers: &[&str]| {
        let failure = |answer: &&str| {
            runner::failure::Failure::unrecovered(None, "status", Some(answer), String::new())
        };
        let mut run = Evidence::example(&[fault], &[]);
        run.conditions.system = "nats".to_owned();
        run.failures.extend(answers.iter().map(failure).map(|failure| failure.signature));
        accepted.unaccepted_failures(&run).len()
    };
    let disabled = "JetStream not enabled (10076)";
    let behind = "JetStream is not current with the meta leader";
    assert_eq!(left("disk-full", &[disabled, behind]), 0);
    assert_eq!(left("disk-full", &[behind]), 1);
    assert_eq!(left("disk-error", &[behind]), 1);
    assert_eq!(left("kill", &[disabled]), 1);
}

#[test]
fn documented_behaviour_holds_only_without_the_stronger_setting() {
    for adapter_file in
        systems::SYSTEMS.iter().filter_map(|system| systems::adapter_file(system.name))
    {
        documented(&adapter_file).unwrap();
    }
    let entry = documented(&systems::adapter_file("nats").unwrap()).unwrap().remove(0);
    let mismatch = |value: &str| {
        entry.mismatch_reason("nats", &[("sync".to_owned(), value.to_owned())].into())
    };
    assert_eq!(mismatch("default"), None);
    assert_eq!(mismatch("always").unwrap(), "these runs have the setting sync=always");
}
