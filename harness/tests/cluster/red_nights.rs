//! A night in which much fails stays small, always has a result, and leads its reader to the failure.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use test_runner::Requirement::{Namespaces, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::exit_codes::expect;
use crate::nights::{json, text};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("red_nights::many_failures_keep_little", &[Simulation], many_failures_keep_little),
        Test::quick(
            "red_nights::a_full_disk_has_a_result",
            &[Namespaces],
            a_full_disk_has_a_result,
        ),
    ]
}

const SUITE: &str = r#"
reruns = 0
options = { world = "sealed", nodes = 3, keys = 1, rate = 100, time-limit = "2s" }
matrix = [{ workloads = ["register"], faults = ["none"], seeds = 6 }]
"#;

/// All paths below `folder` that end with `name`.
pub(crate) fn find(folder: &Path, name: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let below = |entry: fs::DirEntry| match entry.path() {
        path if path.is_symlink() => Vec::new(),
        path if path.ends_with(name) => vec![path],
        path => find(&path, name),
    };
    entries.flat_map(below).collect()
}

fn many_failures_keep_little() {
    let dir = TestFolder::new();
    let path = |name: &str| dir.path().join(name);
    fs::write(path("n.toml"), SUITE).expect("the folder is ours");
    let suite = "suite n.toml --bug=local-reads --seed=1 --explain-budget=0s";
    expect(&dir, 1, &format!("{suite} --shard=1/1 --out=shard"), "6 invalid");
    assert_eq!(find(&path("shard"), "n1/log").len(), 6);
    // Three runs of each finding keep their data, and a run may have a second finding.
    let with_data = find(&path("shard"), "n1/data").len();
    assert!((3..6).contains(&with_data), "{with_data}");
    expect(&dir, 254, "hunt --adapter=missing.toml --shard=1/1 --out=shard", "");

    let mut merge = dir.command(&["merge", "shard"]);
    merge.env(
        "BREAKWATER_FETCH_COMMAND",
        format!("{} export --out fetched", env!("CARGO_BIN_EXE_harness")),
    );
    merge.env("BREAKWATER_FETCHED_RESULTS", "fetched").env("CI_JOB_URL", "https://ci.example/7");
    merge.env("BREAKWATER_COMMAND", env!("CARGO_BIN_EXE_harness")).env_remove("GITHUB_RUN_ID");
    dir.start_command(merge).wait().assert_code(1);
    assert_eq!(find(&path("results"), "n1/data").len(), with_data);
    let summary = text(&find(&path("results"), "summary.md")[0]);
    assert!(summary.contains("the shard hunt-1-of-1 did not start"), "{summary}");
    let commands = Vec::from_iter(summary.lines().filter_map(|line| line.strip_prefix("    ")));
    let mut shell = Command::new("sh");
    shell.args(["-ec", &commands.join("\n")]).current_dir(dir.path());
    let repeated = dir.start_command(shell).wait();
    repeated.assert_code(1);
    assert!(repeated.stdout.contains("history.jsonl  the same"), "{}", repeated.stdout);

    expect(&dir, 0, "site", "");
    assert!(text(&path("site/index.html")).contains("href=\"https://ci.example/7\""));
    assert_eq!(find(&path("site"), "calls.log"), [] as [PathBuf; 0]);
    let world = find(&path("site"), "world.json").remove(0);
    let hashes =
        [&json(&world)["files"], &json(&world)["fingerprint"]["code"]].map(ToString::to_string);
    assert_eq!(hashes, ["{}", "{}"]);
    let replay = format!("replay {}", world.with_file_name("").display());
    expect(&dir, 1, &replay, "history.jsonl  the same");
}

fn a_full_disk_has_a_result() {
    let dir = TestFolder::new();
    let suite = "matrix = [{ workloads = ['register'], faults = ['none'] }]";
    fs::write(dir.path().join("n.toml"), suite).expect("the folder is ours");
    let script = "mkdir results; mount -t tmpfs -o size=8m none results; head -c 7000000 /dev/zero >results/x
                  \"$0\" suite n.toml || echo \"ended with $?\"; cat results/n/*/summary.md";
    let mut shell = Command::new("unshare");
    shell.args(["-rm", "sh", "-ec", script, env!("CARGO_BIN_EXE_harness")]).current_dir(dir.path());
    let ended = dir.start_command(shell).wait();
    ended.assert_code(0);
    for part in ["ended with 2", "0 of 1 case ran", "| **the disk was nearly full"] {
        assert!(ended.stdout.contains(part), "{}{}", ended.stdout, ended.stderr);
    }
}
