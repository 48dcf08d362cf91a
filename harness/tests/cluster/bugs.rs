//! A run finds a planted bug, and its report explains the bug.

use test_runner::Requirement::Namespaces;
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick(
            "bugs::local_reads_are_found_and_explained",
            &[],
            local_reads_are_found_and_explained,
        ),
        Test::ci(
            "bugs::a_keep_alive_without_effect_is_found",
            &[],
            a_keep_alive_without_effect_is_found,
        ),
        Test::ci("bugs::a_gap_in_a_watch_is_found", &[], a_gap_in_a_watch_is_found),
        Test::ci(
            "bugs::local_reads_out_of_order_are_found",
            &[],
            local_reads_out_of_order_are_found,
        ),
        Test::ci(
            "bugs::a_proved_violation_ends_the_run",
            &[Namespaces],
            a_proved_violation_ends_the_run,
        ),
        Test::full(
            "bugs::a_shrunk_scenario_fails_with_its_bug_only",
            &[],
            a_shrunk_scenario_fails_with_its_bug_only,
        ),
        Test::ci(
            "bugs::a_voter_that_refuses_a_new_member_is_found",
            &[Namespaces],
            a_voter_that_refuses_a_new_member_is_found,
        ),
    ]
}

fn finds(workload: &str, bug: &str, more: &[&str], anomaly: &str) {
    let dir = TestFolder::new();
    let what = ["--workload", workload, "--bug", bug, "--seed", "1"];
    let where_to = ["--faults", "none", "--nodes", "3", "--time-limit", "8s"];
    let ended = dir.expect_run(1, &[&what[..], &where_to[..], more].concat());
    assert!(ended.stdout.contains(anomaly), "{anomaly:?} in {}", ended.stdout);
}

fn a_keep_alive_without_effect_is_found() {
    finds("lease", "keep-alive-ignored", &[], "two-holders")
}

fn a_gap_in_a_watch_is_found() {
    finds("watch", "watch-gap", &[], "reliable");
    finds("revisions", "watch-gap", &[], "reliable")
}

fn local_reads_out_of_order_are_found() {
    finds("sequential", "fresh-keys-hidden", &["--read-mode", "local"], "trailing-nil")
}

fn local_reads_are_found_and_explained() {
    let dir = TestFolder::new();
    let options = ["--bug", "local-reads", "--faults", "partition", "--nodes", "3", "--seed", "1"];
    let time = ["--time-limit", "13s", "--interval", "5s"];
    let ended = dir.expect_run(1, &[&options[..], &time[..]].concat());
    for text in ["stale-read in `linearizable`", "verdict     Invalid", "  1. "] {
        assert!(ended.stdout.contains(text), "{text:?} in {}", ended.stdout);
    }
    let run = dir.only_run();
    let results = run.json("results.json");
    assert_eq!(results["verdict"], "invalid");
    let anomaly = &results["checks"][0]["anomalies"][0];
    let explanation = anomaly["explanation"].as_array().expect("a list of steps");
    assert!(!explanation.is_empty());
    let report = run.text("report.html");
    let first = explanation[0].as_str().expect("a step is text");
    assert!(report.contains(first.split('`').next().unwrap_or_default()), "{first}");
    assert!(report.contains("local-reads"), "a run with a planted bug says so");
    assert!(run.text("junit.xml").contains("type=\"invalid\""));
    // The data of a failed run is kept.
    assert!(run.0.join("nodes/n1/data").exists());
    let check = dir.expect_run(1, &["check", run.path()]);
    assert!(check.stdout.contains(first), "{}", check.stdout);
}

fn a_voter_that_refuses_a_new_member_is_found() {
    let dir = TestFolder::new();
    let scenario = ["--scenario", "missed-member", "--platform", "namespaces"];
    let ended = dir.expect_run(3, &[&scenario[..], &["--bug", "new-member-refused"]].concat());
    assert!(ended.stdout.contains("1 membership fault"), "{}", ended.stdout);
    dir.expect_run(0, &scenario);
}

fn a_proved_violation_ends_the_run() {
    let dir = TestFolder::new();
    let options = ["--bug", "local-reads", "--faults", "partition", "--nodes", "3", "--seed", "1"];
    let time = ["--fail-fast", "--time-limit", "60s", "--interval", "5s"];
    let ended = dir.expect_run(1, &[&options[..], &time[..]].concat());
    assert!(ended.stderr.contains("--fail-fast ends the run: event "), "{}", ended.stderr);
    let results = dir.only_run().json("results.json");
    assert_eq!(results["verdict"], "invalid");
    let proved = results["facts"]["proved"].as_str().expect("a sentence");
    assert!(results["summary"].as_str().is_some_and(|it| it.contains(proved)), "{proved}");
    let end = results["facts"]["final_heal"].as_u64().expect("nanoseconds");
    assert!(end < 30_000_000_000, "the run went on until {end} ns: {proved}");
}

fn a_shrunk_scenario_fails_with_its_bug_only() {
    let dir = TestFolder::new();
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/lost-log.toml");
    dir.expect_run(1, &["--scenario", scenario, "--bug", "volatile-log"]);
    dir.expect_run(0, &["--scenario", scenario]);
}
