//! The parts of an adapter file, on a mock (`stack.toml`) whose client is this test program.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, Write};

use serde_json::{Value, json};
use test_runner::Requirement::Namespaces;
use test_runner::Test;

use crate::binary::{Ended, TestFolder};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "a_described_system_has_operators_and_clients_that_follow_its_leader",
            &[Namespaces],
            operators,
        ),
        Test::quick(
            "a_workload_of_an_adapter_file_is_judged_by_its_model",
            &[Namespaces],
            own_workload,
        ),
        Test::quick("replicas_with_different_digests_are_invalid", &[Namespaces], digests),
        Test::ci(
            "a_transfer_that_changes_no_leader_is_not_confirmed",
            &[Namespaces],
            idle_transfer,
        ),
        Test::quick("a_cluster_whose_init_fails_does_not_start", &[Namespaces], failed_init),
        Test::ci(
            "a_node_may_end_with_the_statuses_of_its_adapter_file_only",
            &[Namespaces],
            expected_exit,
        ),
        Test::ci("a_described_system_is_upgraded", &[Namespaces], upgrade),
    ]
}

const MODEL: &str = r#"(.state // []) as $stack
| if .f == "push" then $stack + [.value]
  elif .known and $stack[-1] != .result then empty
  elif .f == "pop" then $stack[:-1]
  else $stack end"#;

pub(crate) fn client(defect: &str) {
    let mut address = String::new();
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).expect("a request is JSON");
        address = request["address"].as_str().map_or(address, str::to_owned);
        let ip = address.split(':').next().unwrap_or_default();
        let leads = fs::read(format!("node-{ip}")).ok() == fs::read("leader").ok();
        let reply = match request["f"].as_str() {
            None => json!({ "type": "ok", "leads": leads }),
            Some(_) if !leads => json!({ "type": "fail", "error": "not the leader" }),
            Some(f) => json!({ "type": "ok", "value": apply(defect, f, &request) }),
        };
        if writeln!(std::io::stdout(), "{reply}").is_err() {
            return;
        }
    }
}

fn apply(defect: &str, f: &str, request: &Value) -> Value {
    let lock = File::create("lock").expect("the folder is ours");
    lock.lock().expect("files can be locked");
    let path = format!("stack-{}", request["key"]);
    let stored = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut stack: Vec<Value> = stored.unwrap_or_default();
    if f == "push" {
        stack.push(request["value"].clone());
    }
    let top = stack.last().cloned().unwrap_or_default();
    if f == "pop" && defect != "pops-twice" {
        stack.pop();
    }
    fs::write("written", json!(stack).to_string()).expect("the folder is ours");
    fs::rename("written", path).expect("the folder is ours");
    top
}

fn run(dir: &TestFolder, adapter_file: &str, code: i32, options: &str) -> Ended {
    let system = dir.path().join("my system");
    let program = std::env::current_exe().expect("a running program has a path");
    fs::create_dir(&system).expect("the folder is ours");
    fs::write(system.join("stack.toml"), adapter_file).expect("the folder is ours");
    fs::write(system.join("stack.jq"), MODEL).expect("the folder is ours");
    std::os::unix::fs::symlink(program, system.join("client")).expect("the folder is ours");
    let options = format!(
        "--platform=namespaces --workload=stack --nodes=3 --keys=1 --rate=40 --seed=1 --waive=control {options}"
    );
    let arguments = ["--adapter=my system/stack.toml"].into_iter().chain(options.split(' '));
    dir.expect_run(code, &Vec::from_iter(arguments))
}

const ADAPTER_FILE: &str = include_str!("stack.toml");
const QUIET: &str = "--faults=none --time-limit=2s";

#[track_caller]
fn assert_says(ended: &Ended, text: &str) {
    let printed = ended.said();
    assert!(printed.contains(text), "{text:?} in {printed}");
}

fn operators() {
    let dir = TestFolder::new();
    let options = "--faults=transfer,wipe --faults-at-once=1 --interval=3s --time-limit=13s";
    let ended = run(&dir, ADAPTER_FILE, 0, options);
    assert_says(&ended, "3 nodes have the same digest at position 7");
    let run = dir.only_run();
    assert!(!run.installed("transfer").is_empty() && !run.installed("wipe").is_empty());
    let history = run.text("history.jsonl");
    let events = history.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let served = events.filter(|event| event["type"] == "ok");
    let nodes: BTreeSet<String> = served.map(|event| event["node"].to_string()).collect();
    assert!(nodes.len() > 1, "{nodes:?}");
}

fn own_workload() {
    let dir = TestFolder::new();
    let ended = run(&dir, ADAPTER_FILE, 1, &format!("{QUIET} --settings=defect=pops-twice"));
    assert_says(&ended, "Invalid  linearizable");
    fs::remove_dir_all(dir.path().join("my system")).expect("the folder is ours");
    for command in ["report", "check"] {
        dir.expect_run(1, &[command, dir.only_run().path()]);
    }
}

fn digests() {
    let options = format!("{QUIET} --settings=defect=diverges");
    let ended = run(&TestFolder::new(), ADAPTER_FILE, 1, &options);
    assert_says(&ended, "at position 7, n1 and n2 have different digests");
    let silent = ADAPTER_FILE.replace(r#"digest = ["echo""#, r#"digest = ["false""#);
    let ended = run(&TestFolder::new(), &silent, 2, QUIET);
    assert_says(&ended, "replica.digest ended with status 1");
}

fn idle_transfer() {
    let dir = TestFolder::new();
    let options = "--faults=transfer --interval=2s --time-limit=7s --settings=defect=keeps-leader";
    run(&dir, ADAPTER_FILE, 2, options);
    assert!(dir.only_run().text("schedule.jsonl").contains("no node other than n1 is the leader"));
}

fn failed_init() {
    let impatient = ADAPTER_FILE.replace("30s", "10s");
    let ended =
        run(&TestFolder::new(), &impatient, 255, &format!("{QUIET} --settings=defect=no-init"));
    assert_says(&ended, "cluster.init ended with status 3: no quorum");
}

fn expected_exit() {
    let ends_once = r#"[ -e ended ] || [ $NODE != n2 ] || { until [ -e lock ]; do sleep 0.1; done; touch ended; exit 75; }; exec sleep"#;
    let adapter_file = ADAPTER_FILE.replace("exec sleep", ends_once);
    let ended = run(&TestFolder::new(), &adapter_file, 1, QUIET);
    assert_says(&ended, "n2 ended by itself with status 75");
    let adapter_file = adapter_file.replace("[exits]", "[exits]\nexpected = [75]");
    run(&TestFolder::new(), &adapter_file, 0, QUIET);
}

fn upgrade() {
    let dir = TestFolder::new();
    for version in ["1.0", "2.0"] {
        fs::create_dir(dir.path().join(version)).expect("the folder is ours");
        fs::write(dir.path().join(version).join("release"), version).expect("the folder is ours");
    }
    let adapter_file = ADAPTER_FILE
        .replace("exec sleep", r#"cp "{{ program("release") }}" $NODE; exec sleep"#)
        + "[upgrade]\nprogram = 'release'\n[version]\nrunning = ['cat', '{{ node }}']";
    let options = "--faults=restart --interval=2s --time-limit=7s --programs=1.0 --upgrade-to=2.0";
    assert_says(&run(&dir, &adapter_file, 0, options), "went from 1.0 to 2.0");
}
