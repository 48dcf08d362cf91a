//! `corrupt-file` on a running node of a described system, which reads through an open descriptor.

use std::fs;

use test_runner::Requirement::{Fuse, Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("running_damage::real::an_unchecked_read_is_found", &[Python, Fuse], || {
            an_unchecked_read_is_found("real")
        }),
        Test::quick(
            "running_damage::simulated::an_unchecked_read_is_found",
            &[Python, Simulation],
            || an_unchecked_read_is_found("sealed"),
        ),
        Test::ci("running_damage::real::a_node_may_exit", &[Python, Fuse], || {
            a_node_may_exit("real")
        }),
        Test::ci("running_damage::simulated::a_node_may_exit", &[Python, Simulation], || {
            a_node_may_exit("sealed")
        }),
    ]
}

/// Damages the first node, which leads and has this switch of `flawed.py`.
fn run(dir: &TestFolder, world: &str, switch: &str) -> Ended {
    let adapter_file = r#"
        format = 2
        workloads = ["register"]
        node.start = ["python3", "-S", "{{ here }}/flawed.py", "{{ ip }}", "{{ port }}", "{{ data }}", "{{ 'SWITCH' if node == 'n1' else 'follows' }}"]
        client = { run = ["python3", "-S", "{{ here }}/flawed.py"], follow-leader = true }
        exits.shutdown = 143
        cluster.failover = false
    "#;
    fs::write(dir.path().join("mine.toml"), adapter_file.replace("SWITCH", switch))
        .expect("it is ours");
    fs::write(dir.path().join("flawed.py"), include_str!("flawed.py")).expect("it is ours");
    let options = format!(
        "--adapter=mine.toml --world={world} --nodes=3 --keys=1 --rate=30 --seed=1 --faults=none \
         --time-limit=7s"
    );
    let step = "--step=2s for 3s: corrupt-file leader, scatter-running";
    dir.run(&Vec::from_iter(options.split(' ').chain([step])))
}

fn an_unchecked_read_is_found(world: &str) {
    let ended = run(&TestFolder::new(), world, "rereads");
    ended.assert_code(1);
    assert!(ended.stdout.contains("Invalid  linearizable"), "{}", ended.stdout);
}

/// The server cannot start on a damaged log, so a valid run also shows that the bits were restored.
fn a_node_may_exit(world: &str) {
    let dir = TestFolder::new();
    run(&dir, world, "rereads-and-verifies").assert_code(0);
    let fault = dir.only_run().installed("corrupt-file")[0].to_string();
    for part in [r#""file":"registers""#, "the node ended with"] {
        assert!(fault.contains(part), "{part}: {fault}");
    }
}
