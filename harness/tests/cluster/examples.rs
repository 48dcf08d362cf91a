//! The adapter files in `harness/examples`, used as `docs/reference/examples.md` says.

use std::fs;
use std::path::{Path, PathBuf};

use systems::Adapter;
use test_runner::Requirement::{Clocks, Dqlite, MongoDb, Namespaces, Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::common::install;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick(
            "examples::every_adapter_file_can_be_read",
            &[],
            every_adapter_file_can_be_read,
        ),
        Test::ci(
            "examples::a_concurrent_client_outlives_timeouts",
            &[Python],
            a_concurrent_client_outlives_timeouts,
        ),
        Test::ci(
            "examples::a_maelstrom_program_is_judged",
            &[Python],
            a_maelstrom_program_is_judged,
        ),
        Test::ci(
            "examples::a_maelstrom_counter_must_converge",
            &[],
            a_maelstrom_counter_must_converge,
        ),
        Test::full(
            "examples::dqlite_is_valid_under_faults",
            &[Simulation, Dqlite, Python],
            dqlite_is_valid_under_faults,
        ),
        Test::full(
            "examples::mongodb_loses_writes_with_w_1_only",
            &[Namespaces, MongoDb],
            mongodb_loses_writes_with_w_1_only,
        ),
        Test::full(
            "examples::mongodb_is_valid_under_operators",
            &[Namespaces, Clocks, MongoDb],
            mongodb_is_valid_under_operators,
        ),
    ]
}

pub(crate) const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");
const MAELSTROM_NODE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/maelstrom_node.py");

/// Runs an example on three nodes. `options` has spaces between its words.
fn run(dir: &TestFolder, example: &str, options: &str, variables: &[(&str, &str)]) -> Ended {
    let adapter = format!("{EXAMPLES}/{example}/adapter.toml");
    let mut command = dir.command(&["--adapter", &adapter]);
    command.args("--nodes 3 --keys 1 --rate 40 --seed 1".split(' ').chain(options.split(' ')));
    command.envs(variables.iter().copied());
    dir.start_command(command).wait()
}

#[track_caller]
fn assert_invalid(ended: &Ended, check: &str) {
    ended.assert_code(1);
    assert!(ended.stdout.contains(&format!("Invalid  {check}")), "{}", ended.stdout);
}

#[track_caller]
fn assert_valid_under(dir: &TestFolder, ended: &Ended, faults: &str) {
    ended.assert_code(0);
    for kind in faults.split(',') {
        dir.only_run().installed(kind);
    }
    dir.assert_nothing_runs();
}

fn every_adapter_file_can_be_read() {
    let entries = fs::read_dir(EXAMPLES).expect("the checkout has examples").flatten();
    let files = entries.map(|entry| entry.path().join("adapter.toml")).filter(|file| file.exists());
    let read = |file: PathBuf| Adapter::read(&file).unwrap_or_else(|error| panic!("{error}"));
    let names: Vec<String> = files.map(|file| read(file).name().to_owned()).collect();
    for name in ["dqlite", "maelstrom", "mongodb"] {
        assert!(names.iter().any(|other| other == name), "{name} in {names:?}");
    }
}

/// Runs the program `maelstrom_node.py`, which keeps its state in this service.
fn run_maelstrom(dir: &TestFolder, service: &str, options: &str) -> Ended {
    install(Path::new(MAELSTROM_NODE), &dir.path().join("maelstrom-node"));
    run(dir, "maelstrom", &format!("--programs . --settle 1s {options}"), &[("SERVICE", service)])
}

fn a_maelstrom_program_is_judged() {
    let dir = TestFolder::new();
    let ended = run_maelstrom(&dir, "lin-kv", "--faults kill --time-limit 10s --interval 4s");
    assert_valid_under(&dir, &ended, "kill");

    let stale = run_maelstrom(&TestFolder::new(), "seq-kv", "--faults none --time-limit 4s");
    assert_invalid(&stale, "linearizable");

    let echo = "--workload echo --faults none --time-limit 2s";
    run_maelstrom(&TestFolder::new(), "lin-kv", echo).assert_code(0);
}

fn a_maelstrom_counter_must_converge() {
    for (last_read, code) in [(-1, 0), (2, 1)] {
        let dir = TestFolder::new();
        let operations = [("add", 2), ("add", -3), ("read", 2), ("final-read", last_read)];
        let events = operations.map(|(f, value)| {
            let event =
                |kind| format!(r#"{{"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#);
            format!("{}\n{}\n", event("invoke"), event("ok"))
        });
        fs::write(dir.path().join("history.jsonl"), events.concat()).expect("the folder is ours");
        let model = format!("{EXAMPLES}/maelstrom/counter.jq");
        dir.expect_run(code, &["check", "history.jsonl", "--model", &model]);
    }
}

fn dqlite_is_valid_under_faults() {
    let dir = TestFolder::new();
    let faults = "partition,kill,transfer";
    let options = format!("--workload append --faults {faults} --program single --time-limit 40s");
    let ended = run(&dir, "dqlite", &options, &[]);
    assert_valid_under(&dir, &ended, faults);
    let dir = TestFolder::new();
    let faults = "partition,kill,power-loss";
    let options = format!(
        "--world sealed --workload append --faults {faults} --program single \
         --time-limit 40s"
    );
    let ended = run(&dir, "dqlite", &options, &[]);
    assert_valid_under(&dir, &ended, faults);
}

/// Runs the MongoDB that `.ci/setup --full` has installed.
fn run_mongodb(dir: &TestFolder, options: &str) -> Ended {
    let programs = MongoDb.path().with_file_name("");
    std::os::unix::fs::symlink(programs, dir.path().join("bin")).expect("the folder is ours");
    run(dir, "mongodb", &format!("--programs bin --workload set {options}"), &[])
}

fn mongodb_loses_writes_with_w_1_only() {
    let lossy = run_mongodb(&TestFolder::new(), "--scenario cut-off-leader --settings w=1");
    assert_invalid(&lossy, "set-full");
    assert!(lossy.stdout.contains("lost-element"), "{}", lossy.stdout);

    let dir = TestFolder::new();
    let control = run_mongodb(&dir, "--scenario cut-off-leader");
    assert_valid_under(&dir, &control, "partition");
}

fn mongodb_is_valid_under_operators() {
    let dir = TestFolder::new();
    let faults = "membership,wipe,transfer,clock-jump";
    let options = format!("--faults {faults} --program single --interval 15s --time-limit 65s");
    let ended = run_mongodb(&dir, &options);
    assert_valid_under(&dir, &ended, faults);
}

fn a_concurrent_client_outlives_timeouts() {
    let dir = TestFolder::new();
    let adapter_file = format!(
        r#"
        format = 2
        workloads = ["register"]
        node.start = ["python3", "{EXAMPLES}/adapter/store.py", "{{{{ address }}}}", "{{{{ data }}}}"]
        node.own-ports = false
        client.concurrent = true
        client.run = ["sh", "-c", "echo started >&2; exec python3 -B {EXAMPLES}/adapter/client.py"]
        "#
    );
    fs::write(dir.path().join("adapter.toml"), adapter_file).expect("the folder is ours");
    let options = "--adapter=adapter.toml --nodes=1 --rate=40 --time-limit=5s --faults=none --operation-timeout=500ms";
    dir.expect_run(0, &Vec::from_iter(options.split(' ').chain(["--step=1s for 2s: pause all"])));
    let run = dir.only_run();
    assert!(run.text("history.jsonl").contains("no answer in time"));
    assert!(run.text("history.jsonl").contains("answered no: "));
    assert_eq!(run.text("clients.log").matches("started").count(), 1);
}
