//! `--jobs` and `--adapter` of the commands that run a recorded run again.

use std::fs;

use nix::sys::signal::{Signal, kill};
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::run_folder::RunFolder;
use crate::simulated::run_scenario;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::full("reruns::jobs_do_not_change_why", &[Simulation], || {
            jobs_do_not_change(LOSS, "why --futures 2", 0)
        }),
        Test::ci("reruns::jobs_do_not_change_shrink", &[Simulation], || {
            jobs_do_not_change(LOSS, "shrink --runs 2", 0)
        }),
        Test::full("reruns::jobs_do_not_change_crash_points", &[Simulation], || {
            jobs_do_not_change(UNSYNCED, "crash-points", 1)
        }),
        Test::ci(
            "reruns::an_adapter_that_moved_is_replaced",
            &[Simulation, Python],
            an_adapter_that_moved_is_replaced,
        ),
        Test::ci("reruns::no_run_outlives_its_search", &[Simulation], no_run_outlives_its_search),
    ]
}

/// The store syncs nothing here, so the power loss loses elements. The pause does no harm.
const LOSS: &str = r#"
format = 1
options = { world = "sealed", workload = "set", fsync = "off", nodes = 1, time-limit = "2s", rate = 30, seed = "7" }
step = [
    { at = "100ms", for = "200ms", fault = "pause", variant = "one" },
    { at = "1s", for = "500ms", fault = "power-loss", variant = "one" },
]
"#;

/// The store syncs nothing here, so a power loss would lose elements.
const UNSYNCED: &str = r#"
format = 1
options = { world = "sealed", workload = "set", fsync = "off", nodes = 3, time-limit = "2s", rate = 30, seed = "7" }
"#;

/// The followers of this system give stale reads.
const STALE: &str = r#"
format = 1
options = { world = "sealed", system = "command", adapter = "first/adapter.toml", nodes = 2, keys = 1, time-limit = "2s", rate = 100, seed = "7" }
step = [{ at = "500ms", for = "1s", fault = "partition", variant = "one, both" }]
"#;

/// The names in the folder of a command, which has a folder for each run that it keeps.
fn kept(run: &RunFolder, command: &str) -> Vec<String> {
    let folder = match command {
        "shrink" => "shrink/candidates",
        "crash-points" => "crash-points/runs",
        other => other,
    };
    let entries = fs::read_dir(format!("{}/{folder}", run.path())).expect("runs are kept");
    let mut names: Vec<String> =
        entries.flatten().map(|entry| entry.file_name().display().to_string()).collect();
    names.sort();
    names
}

fn jobs_do_not_change(scenario: &str, command: &str, code: i32) {
    let dir = TestFolder::new();
    let run = run_scenario(&dir, scenario, i32::from(scenario == LOSS));
    let words: Vec<&str> = command.split(' ').collect();
    let [one, three] = ["1", "3"].map(|jobs| {
        let ended = dir.run(&[&words[..], &[run.path(), "--jobs", jobs]].concat());
        ended.assert_code(code);
        // The duration of the search is the only part that may differ.
        let lines = ended.stdout.lines().map(|line| line.split(" crash points in ").next());
        (lines.flatten().collect::<Vec<_>>().join("\n"), ended.stderr, kept(&run, words[0]))
    });
    if command == "crash-points" {
        // Runs that are under way at the first failure count too, so more jobs may try further points.
        let title =
            |stdout: &str| stdout.lines().find(|it| it.starts_with("  1. ")).map(str::to_owned);
        assert_eq!(title(&one.0), title(&three.0));
        assert!(three.1.starts_with(&one.1) && one.2.iter().all(|run| three.2.contains(run)));
    } else {
        assert_eq!(one, three);
    }
    dir.assert_nothing_runs();
}

fn an_adapter_that_moved_is_replaced() {
    let dir = TestFolder::new();
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/adapter");
    let first = dir.path().join("first");
    fs::create_dir(&first).expect("the folder is ours");
    for file in ["adapter.toml", "client.py", "breakwater_client.py", "store.py"] {
        fs::copy(format!("{example}/{file}"), first.join(file)).expect("the example has this file");
    }
    let run = run_scenario(&dir, STALE, 1);
    fs::rename(first, dir.path().join("second")).expect("the folder is ours");
    dir.run(&["replay", run.path(), "--harness-image=none"]).assert_code(254);

    let moved = "--adapter=second/adapter.toml";
    let replayed = dir.run(&["replay", run.path(), moved]);
    replayed.assert_code(1);
    assert!(replayed.stdout.contains("the same: invalid"), "{}", replayed.stdout);
    let explained = dir.run(&["why", run.path(), moved, "--budget=0s"]);
    explained.assert_code(2);
    assert!(explained.stderr.contains("the run is invalid by"), "{}", explained.stderr);
    dir.run(&["shrink", run.path(), moved, "--tries=1", "--runs=1"]).assert_code(0);
    assert!(run.text("shrunk.toml").contains("/second/adapter.toml"));
    let pair = ["--pairs=1", "--nodes=1", "--faults=none", "--time-limit=1s", "--no-load"];
    dir.run(&[&["sealed-check", moved], &pair[..]].concat()).assert_code(0);

    let absent = dir.run(&["crash-points", run.path(), "--adapter=absent.toml"]);
    absent.assert_code(254);
    assert!(absent.stderr.contains("absent.toml"), "{}", absent.stderr);
}

fn no_run_outlives_its_search() {
    let dir = TestFolder::new();
    let run = run_scenario(&dir, UNSYNCED, 0);
    for (signal, code) in [(Signal::SIGINT, Some(1)), (Signal::SIGKILL, None)] {
        let mut search = dir.start(&["crash-points", run.path(), "--jobs=3", "--findings=1000"]);
        search.await_stderr("invalid by");
        kill(search.pid(), signal).expect("it runs");
        let ended = search.wait();
        assert_eq!(ended.code(), code, "{ended:?}");
        assert!(ended.stderr.lines().count() < 40, "it went on: {}", ended.stderr);
        dir.assert_nothing_runs();
    }
}
