//! Adapter files that name a protocol, with real servers.

use std::fs;

use test_runner::Requirement::{Etcd, Namespaces, Nats, Redis, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "a_described_redis_that_syncs_its_writes_is_valid",
            &[Namespaces, Redis],
            durable_redis,
        ),
        Test::ci(
            "a_described_redis_without_a_log_loses_writes",
            &[Namespaces, Redis],
            forgetful_redis,
        ),
        Test::ci("redis_replicas_that_refuse_cas_have_no_outage", &[Simulation, Redis], replicas),
        Test::ci(
            "missing_keys_and_compacted_watches_are_no_errors",
            &[Simulation, Etcd],
            compacted,
        ),
        Test::ci("a_watch_outlasts_a_short_operation_timeout", &[Simulation, Etcd], short_timeout),
        Test::ci(
            "a_nats_that_has_disabled_jetstream_is_restarted",
            &[Simulation, Nats],
            nats_with_a_full_disk,
        ),
    ]
}

/// A single server. Like many compatible ones, it has no command `ROLE`.
const REDIS: &str = r#"format = 2
[settings.log]
values = ["yes", "no"]
[node]
start = [
    "redis-server", "--bind", "{{ ip }}", "--port", "{{ port }}", "--protected-mode", "no",
    "--dir", "{{ data }}", "--save", "", "--appendonly", "{{ settings.log }}",
    "--appendfsync", "always", "--rename-command", "ROLE", "",
]
[client]
protocol = "redis"
"#;

const KILL: &str = r#"format = 1
options = { workload = "set", nodes = 1, keys = 1, rate = 50, time-limit = "6s", seed = "1" }
step = [{ at = "2s", for = "1s", fault = "kill" }]
"#;

fn run_redis(dir: &TestFolder, settings: &str, code: i32) -> Ended {
    fs::write(dir.path().join("redis.toml"), REDIS).expect("the folder is ours");
    fs::write(dir.path().join("kill.toml"), KILL).expect("the folder is ours");
    let files = ["--adapter=redis.toml", "--scenario=kill.toml"];
    dir.expect_run(code, &[files[0], files[1], "--platform=namespaces", "--settings", settings])
}

fn durable_redis() {
    let dir = TestFolder::new();
    run_redis(&dir, "log=yes", 0);
    assert_eq!(dir.only_run().installed("kill").len(), 1);
}

fn forgetful_redis() {
    let ended = run_redis(&TestFolder::new(), "log=no", 1);
    let lost =
        |line: &str| line.contains("Invalid") && line.contains("set-full") && line.contains("lost");
    assert!(ended.stdout.lines().any(lost), "{}", ended.stdout);
}

fn replicas() {
    let options = "--system=redis-sentinel --world=simulated --nodes=3 --workload=register \
                   --rate=200 --time-limit=20s --faults=none --seed=1";
    TestFolder::new().expect_run(0, &Vec::from_iter(options.split(' ')));
}

fn compacted() {
    let options = "--system=etcd --world=simulated --nodes=3 --workload=revisions --rate=100 \
                   --with-operations=compact,old-watch --without-operations=read-put \
                   --settings=progress=off --time-limit=5s --faults=none --seed=1";
    let dir = TestFolder::new();
    dir.expect_run(0, &Vec::from_iter(options.split(' ')));
    let history = dir.only_run().text("history.jsonl");
    assert!(history.contains("there is no such key") && !history.contains("was cancelled"));
}

fn short_timeout() {
    let options = "--system=etcd --world=simulated --nodes=3 --workload=watch --rate=20 \
                   --settings=progress=off --operation-timeout=400ms --time-limit=3s --faults=none --seed=1";
    TestFolder::new().expect_run(0, &Vec::from_iter(options.split(' ')));
}

fn nats_with_a_full_disk() {
    let options = "--system=nats --world=sealed --nodes=3 --workload=set --rate=20 --seed=1 \
                   --time-limit=6s --recovery-limit=10s --faults=none --step";
    let arguments = Vec::from_iter(options.split(' ').chain(["1s for 3s: disk-full n3"]));
    let ended = TestFolder::new().expect_run(0, &arguments);
    let remedy = "n3 is restarted, as its documentation prescribes: JetStream not enabled";
    assert!(ended.stderr.contains(remedy), "{}", ended.stderr);
}
