//! Suites and searches in shards, and their merge.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::signal::{Signal, kill};
use serde_json::Value;
use test_runner::Requirement::Simulation;
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::disk_bugs::write_saver;
use crate::nights::{json, reachable, text};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "shards::a_night_passes_only_with_every_shard",
            &[Simulation],
            a_night_passes_only_with_every_shard,
        ),
        Test::ci("shards::a_stopped_shard_continues", &[Simulation], a_stopped_shard_continues),
        Test::full(
            "shards::searches_share_findings_and_knowledge",
            &[Simulation],
            searches_share_findings_and_knowledge,
        ),
    ]
}

/// With fewer operations, some seeds have no `cas` or `delete` that succeeds.
const SUITE: &str = r#"
reruns = 0
options = { world = "sealed", nodes = 1, rate = 120, time-limit = "2s" }
matrix = [{ workloads = ["register", "set", "counter", "kv"], faults = ["none"] }]
"#;

fn with_suite() -> TestFolder {
    let dir = TestFolder::new();
    fs::write(dir.path().join("small.toml"), SUITE).expect("the folder is ours");
    dir
}

#[track_caller]
fn expect(dir: &TestFolder, code: i32, line: &str) -> Ended {
    dir.expect_run(code, &line.split(' ').collect::<Vec<_>>())
}

/// The folder of the page that a command names.
fn folder(dir: &TestFolder, ended: &Ended) -> PathBuf {
    let index = ended.stdout.lines().find_map(|line| line.strip_prefix("index")).expect("a page");
    dir.path().join(index.trim()).parent().expect("its folder").to_owned()
}

fn cases(folder: &Path) -> Vec<String> {
    let runs = json(&folder.join("record.json"))["runs"].as_array().expect("a list").clone();
    let mut cases =
        Vec::from_iter(runs.iter().map(|run| run["case"].as_str().expect("a name").to_owned()));
    cases.sort();
    cases
}

const ALL: [&str; 4] = ["counter none", "kv none", "register none", "set none"];

fn a_night_passes_only_with_every_shard() {
    let dir = with_suite();
    expect(&dir, 0, "suite small.toml --shard 1/2 --out a");
    let second = folder(&dir, &expect(&dir, 0, "suite small.toml --shard 2/2 --out b"));
    let night = folder(&dir, &expect(&dir, 0, "merge a b"));
    assert_eq!(cases(&night), ALL);
    let reports = reachable(&night.join("index.html"))
        .into_iter()
        .filter(|file| file.ends_with("report.html"));
    assert_eq!(reports.count(), 5, "four runs, and the copy that outlives them");
    for _ in 0..2 {
        assert!(
            expect(&dir, 2, "merge a b").stdout.contains("no shard has run since the last merge")
        );
    }

    let incomplete = |folders: &str, problem: &str| {
        let ended = expect(&dir, 2, &format!("merge {folders}"));
        for shown in [
            ended.stdout.clone(),
            text(&folder(&dir, &ended).join("index.html")),
            text(&folder(&dir, &ended).join("junit.xml")),
        ] {
            assert!(shown.contains(problem), "{problem} in {shown}");
        }
    };
    incomplete("a --out 1", "shard 2/2 is missing");
    incomplete("a b b --out 2", "shard 2/2 is repeated");
    incomplete("a b c --out 3", "c is not a folder");
    let shard = text(&second.join("shard.json"));
    fs::write(second.join("shard.json"), shard.replace("\"version\": \"", "\"version\": \"0"))
        .expect("it is ours");
    incomplete("a b --out 4", "is from another version");
    fs::write(second.join("shard.json"), shard).expect("it is ours");
    fs::write(second.join("record.json"), "{").expect("it is ours");
    incomplete("a b --out 5", "cannot be read");
    expect(&dir, 254, "merge results");
    expect(&dir, 254, "suite small.toml --shard 1/5");
}

fn a_stopped_shard_continues() {
    let dir = with_suite();
    let line = "suite small.toml --shard 1/1 --jobs 1";
    let mut running = dir.start(&Vec::from_iter(line.split(' ')));
    running.await_stderr("valid  ");
    kill(running.pid(), Signal::SIGTERM).expect("it runs");
    let stopped = running.wait();
    stopped.assert_code(130);
    let made = json(&folder(&dir, &stopped).join("record.json"))["runs"][0].clone();
    assert!(expect(&dir, 2, "merge results").stdout.contains("is unfinished"));

    assert_eq!(folder(&dir, &expect(&dir, 0, line)), folder(&dir, &stopped));
    let night = folder(&dir, &expect(&dir, 0, "merge results"));
    assert_eq!(cases(&night), ALL);
    assert_eq!(json(&folder(&dir, &stopped).join("record.json"))["runs"][0], made);
}

fn searches_share_findings_and_knowledge() {
    let dir = TestFolder::new();
    let ranges =
        "hunt.options = { nodes = [1], faults = ['power-loss'], rate = [5], keys = [1] }\n";
    write_saver(&dir, ["missing-sync", "broken"], ranges);
    let hunt = "hunt --adapter saver.toml --world sealed --findings 1 --budget 5m --explain-budget 0s --jobs 1";
    let shard = |index: u8, more: &str| {
        folder(&dir, &expect(&dir, 1, &format!("{hunt} --shard {index}/2 {more}")))
    };
    let shards =
        [shard(1, "--seed 1"), shard(2, "--seed 1")].map(|folder| json(&folder.join("hunt.json")));
    assert_ne!(shards[0]["seed"], shards[1]["seed"]);
    let night = folder(&dir, &expect(&dir, 1, "merge results"));
    let merged = json(&night.join("hunt.json"));

    let names = |list: &Value, field: &str| -> BTreeSet<String> {
        list.as_array()
            .expect("a list")
            .iter()
            .map(|item| item.get(field).unwrap_or(item).to_string())
            .collect()
    };
    let behaviours = |state: &Value| names(&state["corpus"]["behaviours"], "");
    assert_eq!(behaviours(&merged), &behaviours(&shards[0]) | &behaviours(&shards[1]));
    let kinds = |state: &Value| names(&state["findings"], "kind");
    assert_eq!(kinds(&merged), &kinds(&shards[0]) | &kinds(&shards[1]));
    assert!(text(&night.join("junit.xml")).contains("<failure"));
    fs::remove_dir_all(dir.path().join("results/shards")).expect("the folder is ours");
    assert!(
        reachable(&night.join("index.html")).iter().any(|file| file.ends_with("history.jsonl"))
    );
    let run = night.join(merged["findings"][0]["folder"].as_str().expect("a run"));
    expect(&dir, 1, &format!("replay {}", run.display()));

    let next = json(&shard(1, "--from-latest").join("hunt.json"));
    assert!(behaviours(&next).is_superset(&behaviours(&merged)));
    assert_eq!(next["origin"]["name"].as_str(), night.file_name().and_then(|name| name.to_str()));
}
