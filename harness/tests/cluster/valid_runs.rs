//! Valid runs on every platform, and the files that they leave.

use std::fs;

use serde_json::Value;
use test_runner::Requirement::{Iptables, Namespaces, OrdinaryUser};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick(
            "valid_runs::a_partition_leaves_all_files",
            &[Namespaces],
            a_partition_leaves_all_files,
        ),
        Test::ci(
            "valid_runs::kill_pause_and_partition_have_evidence",
            &[Namespaces],
            kill_pause_and_partition_have_evidence,
        ),
        Test::ci("valid_runs::iptables_and_json", &[Iptables], iptables_and_json),
        Test::ci("valid_runs::loopback_and_quiet", &[], loopback_and_quiet),
        Test::ci(
            "valid_runs::an_ordinary_user_is_enough",
            &[OrdinaryUser, Namespaces],
            an_ordinary_user_is_enough,
        ),
        Test::ci("valid_runs::two_runs_at_once", &[Namespaces], two_runs_at_once),
    ]
}

/// A run with one fault. The fault is long enough for an election, and leaves nodes that answer,
/// because a run in which nothing succeeds under a fault is unknown.
const SHORT: [&str; 7] =
    ["--nodes", "3", "--time-limit", "14s", "--interval", "9s", "--keep-quorum"];

fn short<'a>(rest: &[&'a str]) -> Vec<&'a str> {
    SHORT.iter().chain(rest).copied().collect()
}

fn a_partition_leaves_all_files() {
    let dir = TestFolder::new();
    let seed = ["--seed", "11", "--platform", "namespaces"];
    let arguments = ["--nodes", "3", "--time-limit", "13s", "--interval", "5s"];
    let ended = dir.expect_run(0, &[&arguments[..], &seed[..]].concat());
    let run = dir.only_run();
    for line in ["verdict     Valid (exit code 0)", "seed        11", "/report.html"] {
        assert!(ended.stdout.contains(line), "{line:?} in {}", ended.stdout);
    }
    run.assert_valid();
    for fault in run.installed("partition") {
        let evidence = &fault["evidence"];
        assert_eq!(evidence["install"]["cut_probes_arrived"], 0, "{fault:#}");
        assert!(evidence["install"]["cut_probes_sent"].as_u64() > Some(0), "{fault:#}");
        assert!(evidence["heal"]["probes_arrived"].as_u64() > Some(0), "{fault:#}");
    }
    let info = run.json("run.json");
    let command = info["command"].as_str().expect("the command is text");
    assert!(
        command
            .ends_with("--nodes 3 --time-limit 13s --interval 5s --platform namespaces --seed 11")
    );
    let junit = quick_junit::Report::deserialize_from_str(&run.text("junit.xml"));
    let junit = junit.expect("junit.xml is JUnit");
    assert_eq!((junit.failures, junit.errors), (0, 0));
    assert!(junit.tests >= 5, "checks, faults and recovery: {}", junit.tests);
    let report = run.text("report.html");
    assert!(report.starts_with("<!DOCTYPE html>") && report.trim_end().ends_with("</html>"));
    for outside in ["src=\"http", "href=\"http", "url(http", "@import", "<link"] {
        assert!(!report.contains(outside), "the report needs nothing else: {outside}");
    }
    for node in ["n1", "n2", "n3"] {
        assert!(!run.text(&format!("nodes/{node}/log")).is_empty(), "{node} has a log");
        assert!(!run.0.join(format!("nodes/{node}/data")).exists(), "a valid run needs no data");
    }
    let latest = fs::canonicalize(dir.path().join("results/latest")).expect("a link");
    assert_eq!(latest, fs::canonicalize(&run.0).expect("a folder"));
    let again = dir.expect_run(0, &["check", run.path()]);
    assert!(again.stdout.contains("Valid    linearizable: "), "{}", again.stdout);
    let again = dir.expect_run(0, &["report", "results/latest"]);
    assert!(again.stdout.contains("verdict     Valid (exit code 0)"), "{}", again.stdout);
}

fn kill_pause_and_partition_have_evidence() {
    let dir = TestFolder::new();
    let faults = ["--faults", "kill,pause,partition", "--seed", "5", "--platform", "namespaces"];
    let time = ["--nodes", "3", "--time-limit", "15s", "--interval", "3500ms"];
    dir.expect_run(0, &[&faults[..], &time[..]].concat());
    let run = dir.only_run();
    run.assert_valid();
    run.installed("partition");
    let pids = |fault: &Value| -> Vec<[(Value, Value); 2]> {
        let evidence = &fault["evidence"];
        let nodes = evidence["install"].as_object().expect("one entry a node");
        assert!(!nodes.is_empty(), "{fault:#}");
        let phase = |phase: &str, node: &str| {
            let seen = &evidence[phase][node];
            (seen["before"].clone(), seen["after"].clone())
        };
        nodes.keys().map(|node| [phase("install", node), phase("heal", node)]).collect()
    };
    for fault in run.installed("kill") {
        for [(killed, _), (before, after)] in pids(&fault) {
            assert_eq!(killed, before, "{fault:#}");
            assert!(after.is_u64() && after != before, "a new pid: {fault:#}");
        }
    }
    for fault in run.installed("pause") {
        for [(paused, _), (before, after)] in pids(&fault) {
            assert!(paused.is_u64() && paused == before && before == after, "{fault:#}");
        }
    }
    dir.assert_nothing_runs();
}

fn iptables_and_json() {
    let dir = TestFolder::new();
    let arguments = ["--platform", "namespaces", "--fabric", "iptables", "--json", "--seed", "3"];
    let ended = dir.expect_run(0, &short(&arguments));
    let run = dir.only_run();
    run.assert_valid();
    run.installed("partition");
    assert!(run.text("run.json").contains("namespaces with iptables"));
    let printed: Value = serde_json::from_str(&ended.stdout).expect("one JSON value, nothing else");
    assert_eq!(printed, run.json("results.json"));
}

fn loopback_and_quiet() {
    let dir = TestFolder::new();
    let ended = dir.run(&short(&["--platform", "loopback", "--quiet", "--seed", "2"]));
    let run = dir.only_run();
    run.assert_valid();
    ended.assert_code(0);
    run.installed("partition");
    assert!(run.text("run.json").contains("platform loopback, as requested"));
    assert_eq!((ended.stdout.as_str(), ended.stderr.as_str()), ("", ""));
    dir.assert_nothing_runs();
}

fn an_ordinary_user_is_enough() {
    let dir = TestFolder::new();
    dir.expect_run(
        0,
        &short(&["--platform", "namespaces", "--faults", "partition", "--seed", "4"]),
    );
    let run = dir.only_run();
    run.assert_valid();
    run.installed("partition");
}

fn two_runs_at_once() {
    let places = [TestFolder::new(), TestFolder::new()];
    let [first, second] = &places;
    // The same seed must give the same names, addresses and ports.
    let arguments = short(&["--seed", "3", "--rate", "120", "--platform", "namespaces"]);
    let running = [first.start(&arguments), second.start(&arguments)];
    let ended = running.map(|running| running.wait());
    for (ended, dir) in ended.into_iter().zip(&places) {
        ended.assert_code(0);
        dir.only_run().assert_valid();
    }
}
