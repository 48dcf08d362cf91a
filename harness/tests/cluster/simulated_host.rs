//! Simulated runs and the machine: programs on the PATH, files that change, and messages.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use test_runner::Requirement::{Consul, MongoDb, Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::examples::EXAMPLES;
use crate::simulated::run_scenario;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "simulated_host::a_replay_names_what_has_changed",
            &[Simulation, Python],
            a_replay_names_what_has_changed,
        ),
        Test::ci(
            "simulated_host::a_failed_start_is_explained",
            &[Simulation, Python],
            a_failed_start_is_explained,
        ),
        Test::ci(
            "simulated_host::a_file_at_rest_is_damaged",
            &[Simulation],
            a_file_at_rest_is_damaged,
        ),
        Test::full(
            "simulated_host::mongodb_repeats_under_faults",
            &[Simulation, MongoDb],
            mongodb_repeats_under_faults,
        ),
        Test::full(
            "simulated_host::consul_repeats_under_faults",
            &[Simulation, Consul],
            consul_repeats_under_faults,
        ),
    ]
}

/// Runs the example with a program `own-python`, which only this PATH has. Its nodes first import a
/// module with this code, which Python has not compiled yet.
fn run_example(dir: &TestFolder, module: &str) -> Ended {
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap_or(&path)).expect("the folder is ours");
        fs::write(&path, text).expect("the folder is ours");
        fs::set_permissions(path, PermissionsExt::from_mode(0o755)).expect("the file is ours");
    };
    let example =
        |name: &str| fs::read_to_string(format!("{EXAMPLES}/adapter/{name}")).expect("a file");
    write("own/adapter.toml", &example("adapter.toml").replace("python3", "own-python"));
    write("own/breakwater_client.py", &example("breakwater_client.py"));
    write("own/client.py", &example("client.py"));
    write("own/store.py", &format!("import first\n{}", example("store.py")));
    write("own/first.py", module);
    write("bin/own-python", &format!("#!/bin/sh\nexec {} \"$@\"\n", Python.path().display()));
    let options = "--world sealed --adapter own/adapter.toml --nodes 1 --keys 1 --faults none \
                   --time-limit 2s --rate 50 --seed 1";
    let mut command = dir.command(&options.split(' ').collect::<Vec<_>>());
    command.env("PATH", format!("{}/bin:/usr/bin:/bin", dir.path().display()));
    dir.start_command(command).wait()
}

fn a_replay_names_what_has_changed() {
    let dir = TestFolder::new();
    let ended = run_example(&dir, "VERSION = 1\n");
    ended.assert_code(0);
    assert!(ended.stdout.contains("world       simulated; programs saw "), "{}", ended.stdout);
    assert!(!ended.stdout.contains("unsupported system calls"), "{}", ended.stdout);
    assert!(!dir.path().join("own/__pycache__").exists());
    let run = dir.only_run();

    let same = dir.run(&["replay", run.path()]);
    same.assert_code(0);
    assert!(same.stdout.contains("system calls   the same"), "{}", same.stdout);
    assert!(!same.stderr.contains("warning"), "{}", same.stderr);

    fs::write(dir.path().join("own/first.py"), "VERSION = 2\n").expect("the folder is ours");
    let changed = dir.run(&["replay", run.path()]);
    changed.assert_code(0);
    assert!(changed.stderr.contains("/own/first.py has changed"), "{}", changed.stderr);
    for part in ["then openat of n1", "/own/first.py has other data"] {
        assert!(changed.stdout.contains(part), "{}", changed.stdout);
    }

    fs::write(dir.path().join("own/first.py"), "import csv\n").expect("the folder is ours");
    assert!(dir.expect_run(255, &["replay", run.path()]).stdout.contains("history.jsonl  differs"));

    // Earlier versions recorded no files but programs.
    let mut world = run.json("world.json");
    world.as_object_mut().expect("an object").remove("files");
    world["fingerprint"]["code"] = serde_json::json!({ "/usr/bin/breakwater": "1" });
    fs::write(Path::new(run.path()).join("world.json"), world.to_string()).expect("a file");
    let old = dir.run(&["replay", run.path()]);
    old.assert_code(0);
    let warning = "warning: another version of the harness made this run";
    assert!(old.stderr.starts_with(warning), "{}", old.stderr);
}

fn a_failed_start_is_explained() {
    let dir = TestFolder::new();
    let io_uring_setup = "import ctypes\nctypes.CDLL(None).syscall(425, 0, 0)\nraise SystemExit(2)";
    let ended = run_example(&dir, io_uring_setup);
    ended.assert_code(255);
    let stderr = &ended.stderr;
    assert!(
        stderr.contains("unsupported system calls of python3: io_uring_setup (1 time)"),
        "{stderr}"
    );
    assert!(!stderr.contains("/mnt/run") && !stderr.contains("rseq"), "{stderr}");
    let log = stderr.lines().find_map(|line| line.strip_prefix("hint: the whole log is "));
    assert!(log.is_some_and(|log| dir.path().join(log).is_file()), "{stderr}");
}

fn a_file_at_rest_is_damaged() {
    let scenario = r#"
        format = 1
        options = { world = "sealed", nodes = 3, time-limit = "9s", rate = 30, seed = "7" }
        step = [{ at = "4s", for = "2s", fault = "corrupt-file", variant = "one, flip" }]
    "#;
    let dir = TestFolder::new();
    let run = run_scenario(&dir, scenario, 0);
    assert_eq!(run.installed("corrupt-file").len(), 1, "{}", run.text("schedule.jsonl"));
}

/// Runs a system with the folder of this program on the PATH, and repeats it without that PATH.
fn repeats_under_faults(system: [&str; 2], program: &Path) {
    let programs = program.parent().expect("it is in a folder");
    let dir = TestFolder::new();
    let options = "--world sealed --nodes 3 --keys 1 --faults kill,partition --interval 6s \
                   --time-limit 18s --rate 20 --seed 1";
    let mut command = dir.command(&system);
    command.args(options.split(' ')).env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
    let ended = dir.start_command(command).wait();
    ended.assert_code(0);
    let run = dir.only_run();
    assert!(!run.installed("kill").is_empty() && !run.installed("partition").is_empty());
    let replayed = dir.run(&["replay", run.path()]);
    replayed.assert_code(0);
    assert!(replayed.stdout.contains("system calls   the same"), "{}", replayed.stdout);
}

fn mongodb_repeats_under_faults() {
    let adapter = format!("{EXAMPLES}/mongodb/adapter.toml");
    repeats_under_faults(["--adapter", &adapter], &MongoDb.path())
}

fn consul_repeats_under_faults() {
    repeats_under_faults(["--system", "consul"], &Consul.path())
}
