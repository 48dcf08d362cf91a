//! The metrics of simulated runs against a server whose true metrics follow from its script.

use std::fs;

use report::metrics::{Latency, Metrics, Operations, Percentile, Phase, Row, Scope};
use report::recorded_run;
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    let simulated =
        |name: &str, test: fn()| Test::ci(&format!("metrics::{name}"), &[Simulation, Python], test);
    vec![
        simulated("latency_is_the_scripted_delay", latency_is_the_scripted_delay),
        simulated("an_outage_of_writes_misses_its_limit", an_outage_of_writes_misses_its_limit),
        simulated("a_frozen_server_serves_nothing", a_frozen_server_serves_nothing),
        Test::quick(
            "metrics::recovery_counts_from_the_heal",
            &[Simulation, Python],
            recovery_counts_from_the_heal,
        ),
        simulated("service_must_return_to_its_level", service_must_return_to_its_level),
        simulated("the_timeout_does_not_shape_the_metrics", the_timeout_does_not_shape_the_metrics)
            .in_full_tier(),
    ]
}

/// Writes `scripted.toml`.
pub(crate) fn describe(dir: &TestFolder, script: &str) {
    let adapter_file = format!(
        r#"
        format = 2
        workloads = ["register"]
        node.start = ["python3", "-S", "scripted.py", "{{{{ ip }}}}", "{{{{ port }}}}", "{{{{ data }}}}", "{script}"]
        client.run = ["python3", "-S", "scripted.py"]
        client.env.FIRST_NODE = "{{{{ peers[0].address }}}}"
        "#
    );
    fs::write(dir.path().join("scripted.toml"), adapter_file).expect("the folder is ours");
    fs::write(dir.path().join("scripted.py"), include_str!("scripted.py")).expect("it is ours");
}

/// Runs `scripted.py`. The options are separated by semicolons.
#[track_caller]
pub(crate) fn run(script: &str, options: &str, code: i32) -> TestFolder {
    let dir = TestFolder::new();
    describe(&dir, script);
    let usual = "--adapter=scripted.toml --world=sealed --nodes=1 --keys=1 --faults=none --seed=1";
    dir.expect_run(code, &Vec::from_iter(usual.split(' ').chain(options.split("; "))));
    dir
}

fn metrics(dir: &TestFolder) -> Metrics {
    recorded_run::results_and_metrics(&dir.only_run().0)
        .expect("it has results")
        .1
        .expect("they have figures")
}

fn row(metrics: &Metrics, operations: Operations) -> &Row {
    metrics.row(&Scope::new(Phase::All, operations)).expect("operations were scheduled")
}

fn seconds(time: Option<u64>) -> f64 {
    time.expect("it was measured") as f64 / 1e9
}

#[track_caller]
fn assert_near(measured: f64, truth: f64) {
    assert!((measured - truth).abs() <= 0.02 * truth, "{measured} is not within 2 % of {truth}");
}

fn latency_is_the_scripted_delay() {
    let options = "--concurrency=5; --rate=4; --time-limit=30s; --limit=quiet p50 under 105ms; --limit=availability at least 100%";
    let metrics = metrics(&run("delays", options, 0));
    let latency = row(&metrics, Operations::All).latency;
    assert_near(seconds(latency.get(Percentile::P50).and_then(Latency::time)), 0.1);
    assert_near(seconds(latency.get(Percentile::P90).and_then(Latency::time)), 0.2);
    assert_eq!(metrics.notes, [""; 0]);
}

fn an_outage_of_writes_misses_its_limit() {
    let dir = run("writes-down", "--rate=200; --time-limit=30s; --limit=write outage under 5s", 1);
    let metrics = metrics(&dir);
    assert_near(row(&metrics, Operations::Writes).availability(), 24.0 / 30.0);
    assert_eq!(row(&metrics, Operations::Reads).availability(), 1.0);
    assert_near(seconds(metrics.write_outage.map(|outage| outage.time)), 6.0);

    let run = dir.only_run();
    let junit = run.text("junit.xml");
    let (_, case) = junit.split_once("<testcase name=\"limit write outage").expect("a case");
    assert!(case.lines().nth(1).is_some_and(|line| line.contains("<failure")), "{junit}");
    dir.expect_run(1, &["report", run.path()]);
    let scenario = format!("--scenario={}/scenario.toml", run.path());
    dir.expect_run(1, &[&scenario, "--rate=10", "--time-limit=9s"]);
}

fn a_frozen_server_serves_nothing() {
    let options = "--concurrency=5; --rate=200; --time-limit=15s; --operation-timeout=6s; --step=2s for 5s: pause all";
    let metrics = metrics(&run("plain", options, 0));
    let all = row(&metrics, Operations::All);
    assert_near(all.due as f64, 3_000.0);
    assert_near(all.availability(), 10.0 / 15.0);
    assert_eq!(all.latency.get(Percentile::P90), Some(Latency::NotServed));
    assert_near(seconds(metrics.faults[0].write_outage.map(|outage| outage.time)), 5.0);
    assert_eq!(metrics.longest_failover(), None, "no other node could take over");
}

fn recovery_counts_from_the_heal() {
    let options = "--rate=60; --time-limit=15s; --recovery-limit=2s; --step=1s for 1s: kill all";
    let metrics = metrics(&run("slow-start", options, 3));
    assert!(row(&metrics, Operations::Writes).availability() < 0.2, "it was down for 13 of 15 s");
    assert_near(seconds(metrics.longest_recovery().map(|outage| outage.time)), 12.0);
    assert_near(seconds(metrics.faults[0].write_outage.map(|outage| outage.time)), 13.0);
}

fn service_must_return_to_its_level() {
    let options = "--time-limit=7s; --recovery-limit=2s; --step=2s for 1s: pause all";
    // The errors of the first script also fail the check `serving`.
    for (script, rate, lack, code) in [("degrades", 60, "level", 1), ("slows", 10, "speed", 3)] {
        let dir = run(script, &format!("{options}; --rate={rate}"), code);
        let summary = recorded_run::results(&dir.only_run().0).expect("results").recovery.summary;
        assert!(summary.contains(&format!("service has not returned to its {lack}")), "{summary}");
    }
}

/// The server loses all requests for 3 s after the kill, and for 3 s after the heal.
fn the_timeout_does_not_shape_the_metrics() {
    let measure = |timeout: &str| {
        let options = format!(
            "--nodes=3; --keys=3; --rate=100; --time-limit=14s; --step=3s for 5s: kill n3; --operation-timeout={timeout}"
        );
        let metrics = metrics(&run("loses", &options, 0));
        [
            seconds(metrics.longest_failover().map(|outage| outage.time)),
            seconds(metrics.longest_recovery().map(|outage| outage.time)),
            row(&metrics, Operations::All).availability(),
        ]
    };
    let all = ["300ms", "2s", "5s"].map(measure);
    for (position, truth) in [3.0, 3.0, 8.0 / 14.0].into_iter().enumerate() {
        let values = all.map(|measured| measured[position]);
        let least = values.into_iter().fold(f64::MAX, f64::min);
        assert!(values.iter().all(|value| *value <= 1.1 * least), "{values:?} differ");
        // The end of an outage shows only in the next probe.
        assert!((least - truth).abs() <= 0.15 * truth, "{least} is not near {truth}");
    }
}
