//! SIGKILL in the middle of a run: no process, mount or device is left, and the recorded part can
//! be checked.

use std::collections::BTreeSet;
use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use test_runner::Requirement::Namespaces;
use test_runner::Test;

use crate::binary::{Running, TestFolder};
use crate::common::witness::{children, eventually};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("ended::outer_process_of_namespaces", &[Namespaces], || {
            killed("namespaces", outer)
        }),
        Test::ci("ended::inner_process_of_namespaces", &[Namespaces], || {
            killed("namespaces", inner)
        }),
        Test::ci("ended::process_of_loopback", &[], || killed("loopback", outer)),
    ]
}

/// The process that was started.
fn outer(running: &Running<'_>) -> Pid {
    running.pid()
}

/// The only child of the outer process.
fn inner(running: &Running<'_>) -> Pid {
    let [inner] = children(running.pid())[..] else { panic!("the outer process has one child") };
    inner
}

/// Mounts and network devices of this program's namespaces.
fn mounts_and_devices() -> BTreeSet<String> {
    let mounts = fs::read_to_string("/proc/self/mountinfo").expect("/proc is mounted");
    let devices = fs::read_to_string("/proc/self/net/dev").expect("/proc is mounted");
    let devices = devices.lines().filter_map(|line| line.split_once(':'));
    let devices = devices.map(|(name, _)| name.trim().to_owned());
    mounts.lines().map(str::to_owned).chain(devices).collect()
}

fn killed(platform: &str, victim: fn(&Running<'_>) -> Pid) {
    let before = mounts_and_devices();
    let dir = TestFolder::new();
    let options = ["--nodes", "3", "--time-limit", "60s", "--interval", "10s"];
    let options = [&options[..], &["--platform", platform]].concat();
    let mut running = dir.start(&options).await_operations();
    running.await_stderr(" s  partition");
    assert!(dir.nodes().len() >= 3, "{:?}", dir.nodes());
    kill(victim(&running), Signal::SIGKILL).expect("it runs");
    let ended = running.wait();
    assert_ne!(ended.code(), Some(0));
    dir.assert_nothing_runs();
    eventually("no mount or network device is new", || mounts_and_devices().is_subset(&before));

    let run = dir.only_run();
    // Simulates a kill in the middle of a line.
    let history = run.0.join("history.jsonl");
    let mut text = fs::read_to_string(&history).expect("it is there");
    text.push_str("{\"index\":");
    fs::write(&history, text).expect("it is ours");
    let check = dir.expect_run(0, &["check", run.path()]);
    assert!(check.stderr.contains("is truncated and was left out"), "{}", check.stderr);
    let report = dir.expect_run(255, &["report", run.path()]);
    let failure = "the run was cut off by a kill or a full disk";
    assert!(report.stdout.contains(failure), "{}", report.stdout);
    assert!(run.text("report.html").contains(failure));
    let results = run.json("results.json");
    assert_eq!(results["exit_code"], 255);
    let linearizable = &results["checks"][0];
    assert_eq!(
        (&linearizable["name"], &linearizable["verdict"]),
        (&"linearizable".into(), &"valid".into())
    );
}
