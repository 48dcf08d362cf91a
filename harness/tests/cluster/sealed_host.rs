//! Sealed runs and the machine: programs on the PATH, files that change, and messages.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::TestFn;
use crate::binary::{Ended, Skipped, TestFolder};
use crate::examples::{EXAMPLES, installed_tool};
use crate::sealed::{run_scenario, skip_if_forbidden};

pub(crate) const TESTS: &[(&str, TestFn)] = &[
    ("sealed_host::a_replay_names_what_has_changed", a_replay_names_what_has_changed),
    ("sealed_host::a_failed_start_is_explained", a_failed_start_is_explained),
    ("sealed_host::a_file_at_rest_is_damaged", a_file_at_rest_is_damaged),
];

/// Tests that are ignored by default. `.ci/full` installs their servers and runs them.
pub(crate) const FULL_TESTS: &[(&str, TestFn)] = &[
    ("sealed_host::mongodb_repeats_under_faults", mongodb_repeats_under_faults),
    ("sealed_host::consul_repeats_under_faults", consul_repeats_under_faults),
];

const PYTHON: &str = "/usr/bin/python3";

/// Runs the example with a program `own-python`, which only this PATH has. Its nodes first import a
/// module with this code, which Python has not compiled yet.
fn run_example(dir: &TestFolder, module: &str) -> Result<Ended, Skipped> {
    if !Path::new(PYTHON).exists() {
        return Err(Skipped(format!("there is no {PYTHON}")));
    }
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap_or(&path)).expect("the folder is ours");
        fs::write(&path, text).expect("the folder is ours");
        fs::set_permissions(path, PermissionsExt::from_mode(0o755)).expect("the file is ours");
    };
    let example =
        |name: &str| fs::read_to_string(format!("{EXAMPLES}/adapter/{name}")).expect("a file");
    write("own/adapter.toml", &example("adapter.toml").replace("python3", "own-python"));
    write("own/client.py", &example("client.py"));
    write("own/store.py", &format!("import first\n{}", example("store.py")));
    write("own/first.py", module);
    write("bin/own-python", &format!("#!/bin/sh\nexec {PYTHON} \"$@\"\n"));
    let options = "--world sealed --adapter own/adapter.toml --nodes 1 --keys 1 --faults none \
                   --time-limit 2s --rate 50 --seed 1";
    let mut command = dir.command(&options.split(' ').collect::<Vec<_>>());
    command.env("PATH", format!("{}/bin:/usr/bin:/bin", dir.path().display()));
    let ended = dir.start_command(command).wait();
    skip_if_forbidden(&ended.stderr)?;
    Ok(ended)
}

fn a_replay_names_what_has_changed() -> Result<(), Skipped> {
    let dir = TestFolder::new();
    let ended = run_example(&dir, "VERSION = 1\n")?;
    ended.assert_code(0);
    assert!(ended.stdout.contains("world       sealed; programs saw "), "{}", ended.stdout);
    assert!(!ended.stdout.contains("refused calls"), "{}", ended.stdout);
    assert!(!dir.path().join("own/__pycache__").exists());
    let run = dir.only_run();

    let same = dir.run(&["replay", run.path()]);
    same.assert_code(0);
    assert!(same.stdout.contains("system calls   the same"), "{}", same.stdout);
    assert!(!same.stderr.contains("warning"), "{}", same.stderr);

    fs::write(dir.path().join("own/first.py"), "VERSION = 2\n").expect("the folder is ours");
    let changed = dir.run(&["replay", run.path()]);
    changed.assert_code(255);
    assert!(changed.stderr.contains("/own/first.py has changed"), "{}", changed.stderr);
    for part in ["then openat of n1", "/own/first.py has other data"] {
        assert!(changed.stdout.contains(part), "{}", changed.stdout);
    }

    // Earlier versions recorded no files but programs.
    let mut world = run.json("world.json");
    world.as_object_mut().expect("an object").remove("files");
    world["fingerprint"]["code"] = serde_json::json!({ "/usr/bin/breakwater": "1" });
    fs::write(Path::new(run.path()).join("world.json"), world.to_string()).expect("a file");
    let old = dir.run(&["replay", run.path()]);
    old.assert_code(0);
    let warning = "warning: another version of the harness made this run";
    assert!(old.stderr.starts_with(warning), "{}", old.stderr);
    Ok(())
}

fn a_failed_start_is_explained() -> Result<(), Skipped> {
    let dir = TestFolder::new();
    let io_uring_setup = "import ctypes\nctypes.CDLL(None).syscall(425, 0, 0)\nraise SystemExit(2)";
    let ended = run_example(&dir, io_uring_setup)?;
    ended.assert_code(255);
    let stderr = &ended.stderr;
    assert!(stderr.contains("refused calls of python3: io_uring_setup (1 time)"), "{stderr}");
    assert!(!stderr.contains("/mnt/run") && !stderr.contains("rseq"), "{stderr}");
    let log = stderr.lines().find_map(|line| line.strip_prefix("hint: the whole log is "));
    assert!(log.is_some_and(|log| dir.path().join(log).is_file()), "{stderr}");
    Ok(())
}

fn a_file_at_rest_is_damaged() -> Result<(), Skipped> {
    let scenario = r#"
        format = 1
        options = { world = "sealed", nodes = 3, time-limit = "9s", rate = 30, seed = "7" }
        step = [{ at = "4s", for = "2s", fault = "corrupt-file", variant = "one, flip" }]
    "#;
    let dir = TestFolder::new();
    let run = run_scenario(&dir, scenario, 0)?;
    assert_eq!(run.installed("corrupt-file").len(), 1, "{}", run.text("schedule.jsonl"));
    Ok(())
}

/// Runs a system whose programs only this folder on the PATH has, and repeats it without that PATH.
fn repeats_under_faults(system: [&str; 2], programs: &Path) -> Result<(), Skipped> {
    let dir = TestFolder::new();
    let options = "--world sealed --nodes 3 --keys 1 --faults kill,partition --interval 6s \
                   --time-limit 18s --rate 20 --seed 1";
    let mut command = dir.command(&system);
    command.args(options.split(' ')).env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
    let ended = dir.start_command(command).wait();
    skip_if_forbidden(&ended.stderr)?;
    ended.assert_code(0);
    let run = dir.only_run();
    assert!(!run.installed("kill").is_empty() && !run.installed("partition").is_empty());
    let replayed = dir.run(&["replay", run.path()]);
    replayed.assert_code(0);
    assert!(replayed.stdout.contains("system calls   the same"), "{}", replayed.stdout);
    Ok(())
}

fn mongodb_repeats_under_faults() -> Result<(), Skipped> {
    let adapter = format!("{EXAMPLES}/mongodb/adapter.toml");
    repeats_under_faults(["--adapter", &adapter], &installed_tool("mongodb", "mongod")?)
}

fn consul_repeats_under_faults() -> Result<(), Skipped> {
    repeats_under_faults(["--system", "consul"], &installed_tool("consul", "consul")?)
}
