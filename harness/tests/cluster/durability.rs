//! The check `durability` in whole runs of the store.

use test_runner::Requirement::Simulation;
use test_runner::Test;

use crate::binary::TestFolder;

/// One workload for each way in which reads show writes, or in which a generator keeps the evidence.
const WORKLOADS: [&str; 11] = [
    "session",
    "multi-register",
    "kv-append",
    "wr",
    "sequential",
    "monotonic",
    "bank",
    "queue",
    "log",
    "watch",
    "revisions",
];

pub(crate) fn tests() -> Vec<Test> {
    let of_workload = |workload: &'static str| {
        let name = format!("durability::an_empty_cluster_is_a_lost_write::{workload}");
        Test::ci(&name, &[Simulation], move || an_empty_cluster_is_a_lost_write(workload))
    };
    let others = [
        Test::ci("durability::the_store_survives_a_failed_fsync", &[Simulation], failed_fsync),
        Test::ci("durability::the_store_recovers_on_seven_nodes", &[Simulation], seven_nodes),
    ];
    WORKLOADS.map(of_workload).into_iter().chain(others).collect()
}

/// Makes a simulated run with these steps, and returns its summary.
fn run(code: i32, options: &str, steps: &[&str]) -> String {
    let common =
        ["--world=sealed", "--seed=3", "--faults=none", "--rate=40", "--recovery-limit=6s"];
    let mut arguments = Vec::from_iter(common.into_iter().chain(options.split(' ')));
    arguments.extend(steps.iter().flat_map(|step| ["--step", step]));
    TestFolder::new().expect_run(code, &arguments).stdout
}

/// The load goes on after the loss, so it could overwrite the evidence.
fn an_empty_cluster_is_a_lost_write(workload: &str) {
    let options = format!("--workload={workload} --nodes=3 --time-limit=8s");
    let step = ["4s for 500ms: power-loss all"];
    let summary = run(1, &format!("{options} --fsync=off"), &step);
    assert!(summary.contains("found       Lost write after a power loss"), "{summary}");
    assert!(run(0, &options, &step).contains("durability"));
}

fn failed_fsync() {
    let steps = ["2s for 1s: disk-error n1, fsyncs", "7s for 1s: power-loss n1"];
    run(0, "--nodes=1 --time-limit=10s", &steps);
}

/// Two of the nodes have no replica, and so no log that could catch up.
fn seven_nodes() {
    let steps = ["1s for 1s: partition leader", "10s for 1s: partition leader"];
    run(0, "--nodes=7 --time-limit=13s", &steps);
}
