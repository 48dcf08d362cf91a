//! Work that must not end with exit code 0: it saw a defect, was stopped, or judged too little.

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::{Signal, kill};
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, Running, TestFolder};
use crate::common::witness;
use crate::nights::{json, text};

pub(crate) fn tests() -> Vec<Test> {
    let simulated = |name: &str, test: fn()| {
        Test::ci(&format!("exit_codes::{name}"), &[Python, Simulation], test)
    };
    vec![
        simulated("a_violation_of_the_simulated_test_run_is_a_finding", violation_of_the_test_run),
        simulated("a_node_that_spins_is_a_finding", a_node_that_spins),
        simulated("a_cluster_that_stays_down_did_not_recover", a_cluster_that_stays_down),
        simulated("a_search_without_verdicts_gives_the_reasons", a_search_without_verdicts),
        simulated("a_panic_would_print_its_stack_in_both_worlds", nodes_print_stacks),
        simulated("a_stopped_search_is_not_finished", a_stopped_search),
        simulated("the_loss_of_an_old_key_is_seen", the_loss_of_an_old_key),
        simulated("no_write_hides_the_loss_of_the_last_restart", no_write_hides_the_loss),
        simulated("a_final_read_that_fails_is_no_recovery", a_final_read_that_fails),
        simulated("a_custom_workload_must_delete_a_key_that_exists", a_refused_delete),
        Test::quick(
            "exit_codes::a_client_that_crashes_is_unknown",
            &[Python, Simulation],
            a_client_that_crashes,
        ),
        simulated("changes_after_the_last_fault_prove_nothing", changes_after_the_last_fault),
        simulated("a_search_keeps_to_the_given_faults", a_search_keeps_to_the_given_faults),
        Test::ci("exit_codes::a_stopped_suite_repeats_the_cut_run", &[Python], a_stopped_suite),
        Test::quick("exit_codes::a_hangup_heals_the_faults", &[Python], a_hangup_heals_the_faults),
    ]
}

const RUN: &str = "--adapter=mine.toml --nodes=1 --keys=1 --rate=30 --waive=control";
const HUNT: &str = "hunt --adapter=mine.toml --jobs=1 --seed=1 --explain-budget=0s";

/// A folder with `mine.toml`, whose server has this defect.
pub(crate) fn folder_with(switch: &str) -> TestFolder {
    let dir = TestFolder::new();
    let adapter_file = format!(
        r#"
        format = 2
        workloads = ["register"]
        node.start = ["python3", "-S", "{{{{ here }}}}/flawed.py", "{{{{ ip }}}}", "{{{{ port }}}}", "{{{{ data }}}}", "{switch}"]
        node.own-ports = false
        client.run = ["python3", "-S", "{{{{ here }}}}/flawed.py"]
        exits.shutdown = 143
        hunt.options = {{ nodes = [1], faults = ["kill"], rate = [30], keys = [1] }}
        fault = [{{ name = "mark", install = ["touch", "{mark}"], heal = ["rm", "{mark}"] }}]
        "#,
        mark = dir.path().join("in-force").display()
    );
    fs::write(dir.path().join("mine.toml"), adapter_file).expect("the folder is ours");
    fs::write(dir.path().join("flawed.py"), include_str!("flawed.py")).expect("it is ours");
    dir
}

fn start<'a>(dir: &'a TestFolder, line: &str) -> Running<'a> {
    dir.start(&line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
pub(crate) fn expect(dir: &TestFolder, code: i32, line: &str, said: &str) -> Ended {
    let ended = start(dir, line).wait();
    ended.assert_code(code);
    assert!(ended.said().contains(said), "{said:?} in {ended:?}");
    ended
}

/// The only night of a suite or a search, once it has this file.
pub(crate) fn night(dir: &TestFolder, group: &str, file: &str) -> PathBuf {
    let find = || {
        let nights = fs::read_dir(dir.path().join("results").join(group)).ok()?;
        nights.flatten().map(|night| night.path()).find(|night| night.join(file).exists())
    };
    witness::eventually("the night has begun", || find().is_some());
    find().expect("it was seen")
}

/// Runs a command beside one that is running, whose output stays in the files of the folder.
fn beside(dir: &TestFolder, line: &str) -> String {
    let output = dir.command(&line.split(' ').collect::<Vec<_>>()).output().expect("it starts");
    assert_eq!(output.status.code(), Some(254), "{output:?}");
    String::from_utf8_lossy_owned(output.stderr)
}

fn violation_of_the_test_run() {
    let dir = folder_with("forgets-if-sealed");
    let ended = expect(&dir, 1, &format!("{HUNT} --budget=0s"), "finding 1 after");
    let scenario = ended.stdout.lines().find_map(|line| line.split_once(" --scenario "));
    let scenario = text(&dir.path().join(scenario.expect("it can be repeated").1));
    assert!(scenario.contains("world = \"sealed\""), "{scenario}");
    assert!(!ended.stderr.contains("all runs are real"), "{}", ended.stderr);
}

fn a_refused_delete() {
    let workload = r#"workload.own = { model = "kv", operations = [
        { f = "write", value = { unique = true } }, { f = "delete" }, { f = "read" }] }"#;
    for (switch, code, said) in [("correct", 0, "Linearizable"), ("keeps-keys", 1, "no such key")] {
        let dir = folder_with(switch);
        let adapter = dir.path().join("mine.toml");
        let without_list = text(&adapter).replace(r#"workloads = ["register"]"#, "");
        fs::write(&adapter, without_list + workload).expect("it is ours");
        let options = "--workload=own --world=simulated --faults=none --seed=1 --time-limit=6s";
        expect(&dir, code, &format!("{RUN} {options}"), said);
    }
}

fn a_node_that_spins() {
    let dir = folder_with("spins");
    // The real run waits for several recoveries, and must end within the time that a search has for it.
    let adapter = dir.path().join("mine.toml");
    fs::write(&adapter, text(&adapter) + "options.recovery-limit = '8s'").expect("it is ours");
    let line = "hunt --adapter=mine.toml --jobs=1 --world=sealed --budget=4s --grace=60s";
    expect(&dir, 1, line, "n1 spins in python3");
    assert!(text(&night(&dir, "hunt", "hunt.json").join("findings/1.md")).contains("kill"));
    dir.assert_nothing_runs();
}

/// Otherwise a panic in Rust's standard library would be another finding in each world.
fn nodes_print_stacks() {
    let dir = folder_with("correct");
    let server =
        "import os, sys\nif sys.argv[1:]: sys.exit('stacks=' + os.getenv('RUST_BACKTRACE', '0'))";
    fs::write(dir.path().join("flawed.py"), server).expect("it is ours");
    for world in ["--world=real", "--world=simulated"] {
        let mut command =
            dir.command(&["--adapter=mine.toml", "--nodes=1", "--faults=none", world]);
        command.env_remove("RUST_BACKTRACE");
        let ended = dir.start_command(command).wait();
        assert!(ended.said().contains("stacks=1"), "{ended:?}");
    }
}

fn a_search_keeps_to_the_given_faults() {
    let dir = folder_with("forgets-all");
    let limits = "--world=sealed --time-limit=7s --budget=5m --cpu-budget=1s";
    expect(&dir, 254, &format!("{HUNT} --workload=bank"), "unknown workload");
    expect(&dir, 0, &format!("{HUNT} {limits} --faults=pause"), "of which 0 were skipped");
    let again = format!(
        "hunt --continue={} --jobs=1 --explain-budget=0s {limits}",
        night(&dir, "hunt", "hunt.json").display()
    );
    expect(&dir, 0, &again, "findings    0");
    expect(&dir, 1, &format!("{again} --faults=kill"), "finding 1 after");
}

fn a_cluster_that_stays_down() {
    let dir = folder_with("stays-down");
    let line = format!("{RUN} --world=sealed --faults=kill --interval=2s --time-limit=7s --seed=1");
    let ended = expect(&dir, 3, &line, "verdict     Did not recover (exit code 3)");
    assert!(ended.stdout.contains("Unknown  exercised-under-fault"), "{}", ended.stdout);
}

/// A run with seven keys, one after the other, and a restart near its end.
const MANY_KEYS: &str = "--adapter=mine.toml --nodes=1 --keys=1 --rate=300 --world=sealed --seed=1 \
                         --faults=none --ending=restart --time-limit=9s";

fn the_loss_of_an_old_key() {
    expect(&folder_with("correct"), 0, MANY_KEYS, "Valid (exit code 0)");
    expect(&folder_with("loses-first-key"), 1, MANY_KEYS, "Invalid  linearizable");
}

fn no_write_hides_the_loss() {
    let dir = folder_with("forgets-all");
    for seed in 1..=6 {
        let line = format!(
            "{RUN} --world=sealed --faults=none --ending=restart --time-limit=2s --seed={seed}"
        );
        expect(&dir, 1, &line, "Invalid  linearizable");
    }
}

fn a_final_read_that_fails() {
    let dir = folder_with("hides-first-key");
    let reason = "never succeeded, such as `read` of 0 (last error: not loaded)";
    expect(&dir, 3, &format!("{MANY_KEYS} --recovery-limit=3s"), reason);
    expect(&dir, 3, "report results/latest", reason);
}

fn a_client_that_crashes() {
    let line = format!("{RUN} --world=sealed --faults=none --time-limit=1s --seed=1");
    expect(&folder_with("garbles"), 2, &line, "Unknown  clients: the client program");
}

fn changes_after_the_last_fault() {
    let dir = folder_with("starts-read-only");
    let line = format!("{RUN} --world=sealed --faults=kill --interval=2s --time-limit=7s --seed=1");
    let reason = "no write succeeded before the last fault ended";
    expect(&dir, 2, &line, reason);
    expect(&dir, 2, "report results/latest", reason);
}

fn a_search_without_verdicts() {
    let dir = folder_with("no-cas");
    let reason = "register had no valid run in";
    expect(&dir, 2, &format!("{HUNT} --world=sealed --budget=4s --grace=2m"), reason);
    let night = night(&dir, "hunt", "hunt.json");
    for file in ["index.html", "summary.md", "junit.xml"] {
        assert!(text(&night.join(file)).contains(reason), "{file}");
    }
    expect(&dir, 254, &format!("{HUNT} --time-limit=3s"), "leave no time for a fault");
}

fn a_stopped_search() {
    let dir = folder_with("correct");
    let mut running = start(&dir, &format!("{HUNT} --world=sealed --budget=1h"));
    let night = night(&dir, "hunt", "hunt.json");
    assert!(running.until("a run is saved", |_| json(&night.join("hunt.json"))["runs"] != 0));
    let again = format!("hunt --continue={} --world=sealed --jobs=1", night.display());
    assert!(beside(&dir, &again).contains("another process is already writing results to"));
    kill(running.pid(), Signal::SIGTERM).expect("it runs");
    let stopped = running.wait();
    stopped.assert_code(2);
    assert!(stopped.stdout.contains("hunt --world sealed --jobs 1 --continue"), "{stopped:?}");
    assert!(text(&night.join("summary.md")).contains("not finished"));

    expect(&dir, 2, &format!("{again} --budget=0s"), "unfinished");
    expect(&dir, 0, &format!("{again} --budget=4s"), "% succeeded\n");
    expect(&dir, 0, &format!("{again} --budget=0s"), "findings    0");
    expect(&dir, 2, &format!("{again} --budget=1s"), "no run fits into the budget");
}

fn a_stopped_suite() {
    let dir = folder_with("correct");
    let suite = "options = { adapter = 'mine.toml', nodes = 1, keys = 1, rate = 30 }\n\
                 [[matrix]]\nworkloads = ['register']\nfaults = ['none']\n\
                 options = [{ time-limit = '3s' }, { time-limit = '10s' }]";
    fs::write(dir.path().join("two.toml"), suite).expect("the folder is ours");
    let line = "suite two.toml --jobs=1";
    let mut running = start(&dir, line);
    running.await_stderr("valid  ");
    assert!(beside(&dir, line).contains("another process is already writing results to"));
    kill(running.pid(), Signal::SIGTERM).expect("it runs");
    let stopped = running.wait();
    stopped.assert_code(2);
    assert!(stopped.stdout.starts_with("suite two: 1 of 2 cases ran\n"), "{}", stopped.stdout);
    let night = night(&dir, "two", "record.json");
    assert!(text(&night.join("junit.xml")).contains("<error"));

    expect(&dir, 0, line, "suite two: 2 of 2 cases ran");
    let seconds = json(&night.join("record.json"))["runs"][1]["seconds"].as_f64();
    assert!(seconds > Some(10.0), "the second case ran to its end: {seconds:?}");
    // A run is started only if 12 s are left behind its time limit.
    let short = expect(&dir, 2, &format!("{line} --budget=17s"), "not run: 1 case");
    assert!(short.stdout.starts_with("suite two: 1 of 2 cases ran\n"), "{}", short.stdout);
}

fn a_hangup_heals_the_faults() {
    let dir = folder_with("correct");
    let line = format!("{RUN} --faults=none --time-limit=10m");
    let arguments: Vec<&str> = line.split(' ').chain(["--step=500ms for 9m: command"]).collect();
    let mut running = dir.start(&arguments);
    let mark = dir.path().join("in-force");
    witness::eventually("the fault is in force", || mark.exists());
    kill(running.pid(), Signal::SIGHUP).expect("it runs");
    running.await_stderr("stopping: the results so far follow");
    // The shell of a closed terminal sends it again. The run may have ended meanwhile.
    let _ = kill(running.pid(), Signal::SIGHUP);
    let ended = running.wait();
    ended.assert_code(2);
    assert!(!mark.exists() && ended.stdout.contains("the run was stopped early"), "{ended:?}");
    assert_eq!(dir.only_run().json("run.json")["options"]["step"][0], "500ms for 9m: command");
}
