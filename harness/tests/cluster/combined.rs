//! Runs of several workloads at once.

use test_runner::Requirement::Simulation;
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("combined::similar_workloads_keep_apart", &[Simulation], similar_ones_keep_apart),
        Test::quick(
            "combined::a_violation_names_its_workload",
            &[Simulation],
            a_violation_is_named,
        ),
    ]
}

fn arguments(more: &str) -> Vec<&str> {
    let common =
        "--world sealed --faults none --nodes 3 --keys 1 --rate 30 --time-limit 3s --seed 1";
    common.split(' ').chain(more.split(' ')).collect()
}

/// With the same keys each pair would see the writes of the other.
fn similar_ones_keep_apart() {
    let dir = TestFolder::new();
    dir.expect_run(0, &arguments("--workload register+kv+append+wr --vary-load"));
    let run = dir.only_run();
    dir.run(&["check", run.path()]).assert_code(0);
    dir.run(&["report", run.path()]).assert_code(0);
}

fn a_violation_is_named() {
    let dir = TestFolder::new();
    let ended = dir.expect_run(1, &arguments("--workload register+set --bug scan-cut"));
    assert!(ended.stdout.contains("Invalid  set-full: workload set: "), "{}", ended.stdout);
    let run = dir.only_run();
    dir.run(&["check", run.path()]).assert_code(1);
    dir.run(&["check", run.path(), "--model", "register"]).assert_code(0);
}
