//! The harness watches a simulated cluster with few system calls, and still sees what happens.

use std::fs;

use serde_json::Value;
use test_runner::Requirement::{Etcd, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::run_folder::RunFolder;

const SECOND: u64 = 1_000_000_000;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("simulated_watchers::the_store_is_watched_cheaply", &[Simulation], || {
            is_watched_cheaply("store")
        }),
        Test::ci("simulated_watchers::etcd_is_watched_cheaply", &[Simulation, Etcd], || {
            is_watched_cheaply("etcd")
        }),
        Test::ci("simulated_watchers::a_restart_is_seen", &[Simulation], a_restart_is_seen),
    ]
}

fn run(dir: &TestFolder, options: &[&str]) -> RunFolder {
    let common = ["--world=sealed", "--nodes=3", "--faults=none", "--rate=15", "--seed=1"];
    dir.expect_run(0, &[&common, options].concat());
    dir.only_run()
}

/// The number of calls of connect(2) and statx(2) by the harness.
fn connects_and_stats(run: &RunFolder) -> usize {
    let log = fs::read(run.0.join(tracer::CALLS)).expect("a simulated run logs its calls");
    // A record has the number of its call and then its node, which is 0 for the harness.
    let wanted =
        [nix::libc::SYS_connect, nix::libc::SYS_statx].map(|call| (call as u32).to_le_bytes());
    let records = log.as_chunks::<32>().0.iter();
    records.filter(|record| wanted.iter().any(|call| record[24..28] == *call)).count()
}

fn is_watched_cheaply(system: &str) {
    let [short, long] = ["2s", "5s"].map(|limit| {
        let options = ["--system", system, "--compare-every=500ms", "--time-limit", limit];
        connects_and_stats(&run(&TestFolder::new(), &options))
    });
    assert!(short > 0 && long < short + 10, "{short} calls in 2 s, and {long} in 5 s");
}

/// The records in a file of JSON lines whose time is in this second of the run.
fn records_in(run: &RunFolder, file: &str, second: u64) -> Vec<Value> {
    let text = run.text(file);
    let records = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    records
        .filter(|record| record["time"].as_u64().is_some_and(|time| time / SECOND == second))
        .collect()
}

/// A power loss leaves the kept connections open at the harness.
fn a_restart_is_seen() {
    let dir = TestFolder::new();
    let run = run(&dir, &["--time-limit=5s", "--step=900ms for 1600ms: power-loss all"]);
    for (second, answers) in [(1, 0), (3, 3)] {
        let samples = records_in(&run, "roles.jsonl", second);
        let fits = |sample: &Value| {
            sample["nodes"].as_object().is_some_and(|nodes| nodes.len() == answers)
        };
        assert!(!samples.is_empty() && samples.iter().all(fits), "{samples:?}");
    }
    assert!(records_in(&run, "log-arrivals.jsonl", 1).is_empty());
    assert!(records_in(&run, "log-arrivals.jsonl", 2).len() >= 3);
}
