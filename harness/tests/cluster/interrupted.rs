//! Ctrl-C: the first one ends the run in order, the second one at once.

mod phases;

use std::os::unix::process::CommandExt;
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use test_runner::Requirement::Namespaces;
use test_runner::Test;

use crate::binary::TestFolder;
use crate::common::witness;

pub(crate) fn tests() -> Vec<Test> {
    let mut tests = vec![
        Test::ci(
            "interrupted::the_first_heals_saves_and_judges",
            &[Namespaces],
            the_first_heals_saves_and_judges,
        ),
        Test::ci("interrupted::the_second_ends_at_once_namespaces", &[Namespaces], || {
            second("namespaces")
        }),
        Test::ci("interrupted::the_second_ends_at_once_loopback", &[], || second("loopback")),
        Test::ci("interrupted::nohup_survives_its_terminal", &[], nohup_survives_its_terminal),
        Test::ci(
            "interrupted::a_search_ends_although_a_run_hangs",
            &[],
            a_search_ends_although_a_run_hangs,
        ),
    ];
    tests.extend(phases::tests());
    tests
}

/// Longer than the period in which a repeated signal counts as an echo of the first.
const SECOND_THOUGHTS: Duration = Duration::from_millis(200);

fn the_first_heals_saves_and_judges() {
    let dir = TestFolder::new();
    let arguments =
        ["--nodes", "3", "--interval", "20s", "--time-limit", "60s", "--platform", "namespaces"];
    let mut running = dir.start(&arguments).await_operations();
    running.await_stderr(" s  partition");
    running.interrupt();
    let ended = running.wait();
    let run = dir.only_run();
    let results = run.json("results.json");
    ended.assert_code(2);
    assert_eq!(results["exit_code"], 2);
    assert_eq!(results["facts"]["interrupted"], true);
    assert_eq!(results["recovery"]["outcome"], "recovered");
    assert_eq!(run.installed("partition").len(), 1, "healed, with evidence");
    let summary = results["summary"].as_str().expect("the summary is text");
    assert!(summary.contains("the run was stopped early"), "{summary}");
    dir.expect_run(0, &["check", run.path()]);
    dir.assert_nothing_runs();
}

/// The nodes hang, so the first Ctrl-C cannot end the run in order.
fn second(platform: &str) {
    let dir = TestFolder::new();
    let arguments =
        ["--nodes", "3", "--faults", "none", "--time-limit", "60s", "--platform", platform];
    let mut running = dir.start(&arguments).await_operations();
    let nodes = dir.nodes();
    assert!(nodes.len() >= 3, "{nodes:?}");
    for &node in &nodes {
        kill(Pid::from_raw(node), Signal::SIGSTOP).expect("it runs");
    }
    running.interrupt();
    running.await_stderr("again to exit at once");
    std::thread::park_timeout(SECOND_THOUGHTS);
    running.interrupt();
    running.wait().assert_code(130);
    dir.assert_nothing_runs();
}

fn nohup_survives_its_terminal() {
    let dir = TestFolder::new();
    let arguments = ["--nodes", "3", "--faults", "none", "--time-limit", "5s"];
    let mut command = dir.command(&arguments);
    // SAFETY: signal is async-signal-safe, and SIG_IGN runs no code.
    unsafe {
        command.pre_exec(|| {
            libc::signal(libc::SIGHUP, libc::SIG_IGN);
            Ok(())
        });
    }
    let running = dir.start_command(command).await_events(1);
    killpg(running.pid(), Signal::SIGHUP).expect("it runs");
    running.wait().assert_code(0);
    assert_eq!(dir.only_run().json("results.json")["facts"]["interrupted"], false);
}

fn a_search_ends_although_a_run_hangs() {
    let dir = TestFolder::new();
    // A run is started only if 12 s are left behind its time limit.
    let arguments =
        ["hunt", "--world=real", "--jobs=1", "--time-limit=7s", "--budget=23s", "--grace=500ms"];
    let mut search = dir.start(&arguments);
    let is_run = |pid: &Pid| {
        let command = std::fs::read_to_string(format!("/proc/{pid}/cmdline"));
        command.is_ok_and(|it| it.contains("/runs/0001-"))
    };
    let run = || witness::children(search.pid()).into_iter().find(is_run);
    witness::eventually("a run has started", || run().is_some());
    kill(run().expect("it runs"), Signal::SIGSTOP).expect("it runs");
    search.await_stderr("heals its faults and finishes");
    search.await_stderr("did not finish in time, and is aborted");
    let ended = search.wait();
    assert!(
        ended.stdout.contains("of which 0 inconclusive and 1 could not be started"),
        "{}",
        ended.stdout
    );
    dir.assert_nothing_runs();
}
