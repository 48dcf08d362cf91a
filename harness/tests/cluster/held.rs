//! Runs that keep their nodes, and commands that run at the same time.

use test_runner::Requirement::Namespaces;
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick("held::commands_reach_the_nodes_namespaces", &[Namespaces], || {
            commands_reach_the_nodes("namespaces")
        }),
        Test::ci("held::commands_reach_the_nodes_loopback", &[], || {
            commands_reach_the_nodes("loopback")
        }),
    ]
}

fn commands_reach_the_nodes(platform: &str) {
    let dir = TestFolder::new();
    let arguments = [
        "--nodes",
        "3",
        "--faults",
        "none",
        "--time-limit",
        "3s",
        "--hold",
        "--platform",
        platform,
    ];
    let mut running = dir.start(&arguments);
    running.await_stderr("the nodes keep running until Ctrl-C");
    let run = dir.only_run();
    let ctl = |arguments: &[&str]| {
        let exec = ["exec", run.path(), "--", "server", "ctl"];
        dir.expect_run(0, &[&exec, arguments].concat())
    };
    ctl(&["put", "by hand", "seen"]);
    let got = ctl(&["get", "by hand"]);
    assert!(got.stdout.contains("seen"), "{}", got.stdout);
    let environment = dir.expect_run(0, &["exec", run.path(), "--", "env"]);
    assert!(environment.stdout.contains("BREAKWATER_ENDPOINTS="), "{}", environment.stdout);
    dir.expect_run(7, &["exec", run.path(), "--", "sh", "-c", "exit 7"]);

    running.interrupt();
    running.wait().assert_code(0);
    let late = dir.expect_run(254, &["exec", run.path(), "--", "true"]);
    assert!(late.stderr.contains("is not running\nhint: "), "{}", late.stderr);
    dir.assert_nothing_runs();
}
