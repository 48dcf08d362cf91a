//! Costs, and their regressions, of a server whose true costs follow from its script.

use std::fs;

use report::recorded_run;
use resources::{Sample, Used};
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::metrics::{describe, run};
use crate::nights::json;

pub(crate) fn tests() -> Vec<Test> {
    let test =
        |name: &str, test: fn()| Test::ci(&format!("costs::{name}"), &[Simulation, Python], test);
    vec![
        test("a_simulated_run_counts_exactly", a_simulated_run_counts_exactly),
        test("a_warm_up_is_left_out", a_warm_up_is_left_out),
        test("cpu_time_has_children_and_restarts", cpu_time_has_children_and_restarts),
        test("nights_notice_each_cost", nights_notice_each_cost).in_full_tier(),
        test("turns_need_no_earlier_night", turns_need_no_earlier_night).in_full_tier(),
    ]
}

fn last_sample(dir: &TestFolder) -> Used {
    let samples: Vec<Sample> =
        recorded_run::read_json_lines(&dir.only_run().0.join(resources::FILE))
            .expect("it has samples");
    *samples.last().and_then(|it| it.nodes.values().next()).expect("it has a node")
}

fn a_simulated_run_counts_exactly() {
    let dir = run("syncs-2", "--rate=100; --time-limit=4s; --limit=syncs per write under 1.9", 1);
    let syncs = json(&dir.only_run().0.join("costs.json"))["syncs per write"].as_f64();
    assert!(syncs.is_some_and(|syncs| (syncs - 2.0).abs() < 0.05), "{syncs:?}");
    let used = last_sample(&dir);
    assert!(used.data > 0);
    assert_eq!(
        json(&dir.only_run().0.join("costs.json"))["data size"].as_f64(),
        Some(used.data as f64)
    );
    assert_eq!(used.io.map(|io| io.written), Some(used.data), "the server only appends");
}

fn a_warm_up_is_left_out() {
    let options =
        "--rate=40; --time-limit=8s; --limit=p95 under 200ms; --limit=throughput over 20/s";
    run("stalls", options, 1);
    run("stalls", &format!("{options}; --warm-up=5s"), 0);
}

fn cpu_time_has_children_and_restarts() {
    for world in ["real", "sealed"] {
        let dir = run(
            "forks",
            &format!(
                "--world={world}; --rate=10; --time-limit=6s; --settle=2s; --keep-data; --step=3500ms for 400ms: kill n1"
            ),
            0,
        );
        let cpu = last_sample(&dir).cpu as f64 / 1e9;
        let of_children: f64 =
            dir.only_run().text("nodes/n1/data/cpu").lines().flat_map(str::parse::<f64>).sum();
        assert!(cpu > 0.2 && cpu > 0.8 * of_children, "{world}: {cpu} s, {of_children} s");
    }
}

/// Returns the output of a night.
#[track_caller]
fn night(dir: &TestFolder, script: &str, options: &[&str], code: i32) -> String {
    describe(dir, script);
    let suite = "options = { adapter = 'scripted.toml', world = 'sealed', nodes = 1, keys = 1, rate = 30, time-limit = '5s' }\n\
        matrix = [{ workloads = ['register'], faults = ['none'] }]";
    fs::write(dir.path().join("costs.toml"), suite).expect("the folder is ours");
    dir.expect_run(
        code,
        &[&["suite", "costs.toml", "--seed=1", "--fail-on-regression"], options].concat(),
    )
    .stdout
}

fn nights_notice_each_cost() {
    let dir = TestFolder::new();
    assert!(night(&dir, "syncs-1", &[], 0).contains("no baseline"));
    for (script, metric) in [
        ("syncs-2", "syncs per write"),
        ("stalls", "p90 of a whole run"),
        ("burns", "CPU per operation"),
        ("leaks", "memory"),
    ] {
        let output = night(&dir, script, &[], 1);
        assert!(output.contains(&format!("{metric} went from")), "{output}");
    }
}

fn turns_need_no_earlier_night() {
    let [dir, old] = [(); 2].map(|()| TestFolder::new());
    let option = format!("--last-good={}/scripted.toml", old.path().display());
    night(&dir, "burns", &[&option], 254);
    describe(&old, "plain");
    assert!(night(&dir, "burns", &[&option], 1).contains("CPU per operation went from"));
    assert!(night(&dir, "burns", &[], 1).contains("ongoing"));
    fs::write(old.path().join("scripted.py"), "exit(1)").expect("the folder is ours");
    assert!(
        night(&dir, "plain", &[&option, "--out=other"], 2).contains("last good version failed")
    );
}
