//! Short runs of `harness bench`: their numbers mean little, but must be present and consistent.

use std::os::unix::fs::PermissionsExt;

use serde_json::Value;
use test_runner::Requirement::Etcd;
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("bench::the_store_alone", &[], the_store_alone).cpu_heavy(),
        Test::full("bench::beside_etcd", &[Etcd], beside_etcd).cpu_heavy(),
        Test::full("bench::another_server_beside_the_store", &[], another_server_beside_the_store)
            .cpu_heavy(),
        Test::quick("bench::without_etcd_there_is_a_hint", &[], without_etcd_there_is_a_hint),
    ]
}

const SHORT: [&str; 11] = [
    "bench",
    "--clients",
    "1,4",
    "--rounds",
    "2",
    "--duration",
    "700ms",
    "--warm-up",
    "100ms",
    "--keys",
    "50",
];

#[track_caller]
fn assert_measured(report: &Value, systems: &[&str]) {
    let rounds = report["rounds"].as_array().expect("there are rounds");
    assert_eq!(rounds.len(), 2 * 2 * 2 * systems.len());
    for it in rounds {
        assert!(systems.contains(&it["system"].as_str().expect("a name")), "{it:#}");
        assert_eq!((&it["errors"], &it["unfinished"]), (&0.into(), &0.into()), "{it:#}");
        let number = |value: &Value| value.as_f64().unwrap_or_else(|| panic!("{it:#}"));
        for positive in ["throughput", "server_cpu_per_1000", "client_cpu_per_1000"] {
            assert!(number(&it[positive]) > 0.0, "{positive}: {it:#}");
        }
        let latency = &it["latency"];
        assert!(0.0 < number(&latency["p50"]), "{it:#}");
        assert!(number(&latency["p50"]) <= number(&latency["p99"]), "{it:#}");
        assert!(number(&it["disk"]["p50"]) > 0.0, "{it:#}");
        assert_eq!(it["servers"].as_array().map(Vec::len), Some(3), "{it:#}");
    }
    assert_eq!(report["findings"], Value::Array(Vec::new()));
    assert_eq!(report["exit_code"], 0);
}

fn the_store_alone() {
    let dir = TestFolder::new();
    let ended = dir.expect_run(0, &SHORT);
    for words in ["put", "get", "clients", "all numbers: results/bench/"] {
        assert!(ended.stdout.contains(words), "{words:?} in {}", ended.stdout);
    }
    let run = dir.only_run();
    let report = run.json("bench.json");
    assert_measured(&report, &["store"]);
    let is_optimised = runner::host::is_optimised();
    assert_eq!(report["optimised"], is_optimised);
    assert_eq!(ended.stderr.contains("not optimised"), !is_optimised, "{}", ended.stderr);
    assert_eq!(report["ratio"]["throughput"], Value::Object(serde_json::Map::new()));
    assert!(!run.text("nodes/store/n1/log").is_empty());
    assert!(!run.0.join("nodes/store/n1/data").exists(), "data is removed");
    assert!(!run.0.join("nodes/disk-probe").exists(), "the probe is removed");
    dir.assert_nothing_runs();
}

fn beside_etcd() {
    let dir = TestFolder::new();
    let arguments: Vec<&str> =
        SHORT.into_iter().chain(["--compare", "etcd", "--json", "--data", "elsewhere"]).collect();
    let ended = dir.expect_run(0, &arguments);
    let report: Value = serde_json::from_str(&ended.stdout).expect("stdout is JSON");
    assert_eq!(report, dir.only_run().json("bench.json"));
    assert_measured(&report, &["store", "etcd", "store-unary"]);
    let version = report["systems"][1]["version"].as_str().expect("etcd has a version");
    assert!(version.starts_with("3."), "{version}");
    for ratio in ["throughput", "p99", "server_cpu_per_1000"] {
        for operation in ["put", "get"] {
            for clients in ["1", "4"] {
                for ratios in [&report["ratio"], &report["unary_ratio"]] {
                    let ratio = ratios[ratio][operation][clients].as_f64();
                    assert!(ratio.is_some_and(|ratio| ratio > 0.0), "{ratios:#}");
                }
            }
        }
    }
    assert!(dir.path().join("elsewhere").is_dir(), "data lies where it should");
    dir.assert_nothing_runs();
}

fn another_server_beside_the_store() {
    let dir = TestFolder::new();
    let program = dir.path().join("old-server");
    let script = format!(
        "#!/bin/sh\n[ $1 = serve ] || exec echo server 0.9\nshift\necho the old one >&2\n\
        exec '{}' node \"$@\"\n",
        env!("CARGO_BIN_EXE_harness")
    );
    std::fs::write(&program, script).expect("the folder is ours");
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).expect("it is ours");
    dir.expect_run(0, &[&SHORT[..], &["--server", "./old-server", "--compare", "store"]].concat());
    let run = dir.only_run();
    let report = run.json("bench.json");
    assert_measured(&report, &["server", "store"]);
    assert_eq!(report["systems"][0]["version"], "0.9");
    assert!(run.text("nodes/server/n1/log").contains("the old one"));
    assert!(!run.text("nodes/store/n1/log").contains("the old one"));
    let missing = dir.run(&["bench", "--server", "./nothing"]);
    assert!(missing.stderr.contains("hint: --server needs"), "{}", missing.stderr);
    dir.run(&["bench", "--compare", "store"]).assert_code(254);
    dir.assert_nothing_runs();
}

fn without_etcd_there_is_a_hint() {
    let dir = TestFolder::new();
    let mut command = dir.command(&["bench", "--compare", "etcd"]);
    command.env("PATH", "/nowhere");
    let ended = dir.start_command(command).wait();
    ended.assert_code(255);
    assert!(ended.stderr.contains("etcd --version: No such file"), "{}", ended.stderr);
    assert!(ended.stderr.contains("hint: apt-get install etcd-server"), "{}", ended.stderr);
    assert!(dir.runs().is_empty(), "nothing was started");
    dir.assert_nothing_runs();
}
