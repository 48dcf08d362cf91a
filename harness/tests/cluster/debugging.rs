//! `debug`: a simulated run stops at a function or a time, and gdb sees it there.

use test_runner::Requirement::{Etcd, Gdb, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::simulated::run_scenario;

pub(crate) fn tests() -> Vec<Test> {
    vec![Test::ci(
        "debugging::gdb_sees_a_stopped_node",
        &[Simulation, Etcd, Gdb],
        gdb_sees_a_stopped_node,
    )]
}

/// Debian's etcd has no ELF symbols, but its C library does.
fn gdb_sees_a_stopped_node() {
    let scenario = r#"
        format = 1
        options = { world = "sealed", system = "etcd", nodes = 1, time-limit = "6s", rate = 20, seed = "7" }
        step = [{ at = "1s", for = "1s", fault = "kill", variant = "all" }]
    "#;
    let dir = TestFolder::new();
    let run = run_scenario(&dir, scenario, 0);
    let debug = |options: &str, code: i32| {
        let options: Vec<&str> = options.split(' ').collect();
        let ended = dir.run(&[&["debug", run.path(), "--node=n1"], &options[..]].concat());
        ended.assert_code(code);
        ended.stdout + &ended.stderr
    };
    let expect = |text: String, parts: &[&str]| {
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in {text}");
    };
    expect(
        debug("--at=becomeLeader -- -batch", 0),
        &["before the first operation in ", "(*raft).becomeLeader"],
    );
    expect(
        debug("--at=pthread_create --after=1500ms -- -batch", 0),
        &["stopped at 2.0", "#0 ", "pthread_create"],
    );
    expect(
        debug("--at=3s -- -batch -ex thread", 0),
        &["n1 is stopped at 3.000 s", "Current thread"],
    );
    expect(debug("--at=1500ms", 254), &["n1 is not running at this time"]);
    expect(debug("--at=becomeLead", 254), &["similar names are", "becomeLeader"]);
    expect(debug("--at=becomeLeader --after=1h", 254), &["is not running"]);
    expect(
        debug("--at=handleSnapshot", 254),
        &["the run ended before n1 called", "(*raft).handleSnapshot"],
    );
}
