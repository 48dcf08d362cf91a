//! A campaign that is killed and continued has every failure that its runs had shown.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use systems::seed::stream_seed;
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::{Running, TestFolder};
use crate::exit_codes::{expect, folder_with};
use crate::nights::text;
use crate::red_nights::find;

pub(crate) fn tests() -> Vec<Test> {
    let seeded = |seed: u64| {
        let tier = if seed < 4 { Test::ci } else { Test::full };
        tier(&format!("killed_campaigns::at_the_moment_of_seed_{seed}"), &[Python], move || {
            at_a_random_moment(seed, false)
        })
    };
    let mut tests = Vec::from_iter((0..30).map(seeded));
    tests.extend([
        Test::ci("killed_campaigns::during_a_control", &[Python], || at_a_random_moment(1, true)),
        Test::ci("killed_campaigns::a_silent_crash_is_kept", &[Python], a_silent_crash_is_kept),
        Test::ci("killed_campaigns::crash_points", &[Python, Simulation], crash_points),
    ]);
    tests
}

const SUITE: &str = r#"
reruns = 0
options = { adapter = "mine.toml", nodes = 1, keys = 1, rate = 30, time-limit = "1s" }
matrix = [{ workloads = ["register"], faults = ["none"], seeds = 4 }]
"#;
const HUNT: &str = "hunt --adapter=mine.toml --world=real --faults=none --time-limit=1s --jobs=1";

fn start<'a>(dir: &'a TestFolder, line: &str) -> Running<'a> {
    dir.start(&Vec::from_iter(line.split(' ')))
}

/// Ends the command with SIGKILL, or with two Ctrl-C.
fn abort(mut running: Running<'_>, is_killed: bool) {
    let mut signal = |signal| {
        // The first Ctrl-C may have ended the command.
        let _ = kill(running.pid(), signal);
        // Two signals count as one unless they are a tenth of a second apart.
        let later = Instant::now() + Duration::from_millis(150);
        running.until("the next signal is due", |_| Instant::now() >= later);
    };
    match is_killed {
        true => signal(Signal::SIGKILL),
        false => [Signal::SIGINT; 2].into_iter().for_each(signal),
    }
    running.wait();
}

/// While the file `armed` exists, each node logs a panic with a message of its own. No panic recurs after
/// the kill, so only the killed command's runs can fail the result. With `in_control`, two Ctrl-C come
/// as soon as the node of a negative control has panicked.
fn at_a_random_moment(seed: u64, in_control: bool) {
    let dir = folder_with("panics-if-armed");
    let path = |name: &str| dir.path().join(name);
    fs::write(path("n.toml"), SUITE).expect("the folder is ours");
    fs::write(path("armed"), "").expect("the folder is ours");
    let (is_suite, is_shard) = (seed.is_multiple_of(2), seed % 4 >= 2);
    let mut line = if is_suite { "suite n.toml --jobs=2" } else { HUNT }.to_owned();
    line += if is_shard { " --explain-budget=0s --shard=1/1" } else { " --explain-budget=0s" };

    // A campaign may delete the files of a failed run, so the logs are read while it runs.
    let panics = RefCell::new(BTreeSet::new());
    let has_panics = || {
        let logs = find(&path("results"), "n1/log");
        for log in logs.iter().filter(|log| log.iter().any(|part| part == "runs")) {
            let log = fs::read_to_string(log).unwrap_or_default();
            let messages = log.lines().filter(|line| line.starts_with("lost "));
            panics.borrow_mut().extend(messages.map(str::to_owned));
        }
        !panics.borrow().is_empty()
    };
    // With this budget, the command cannot end before the kill.
    let mut running = start(&dir, &format!("{line} --budget=1h"));
    assert!(running.until("a node panics", |_| has_panics()));
    let delay = stream_seed(seed, "moment") % if is_suite { 3_000 } else { 6_000 };
    let moment = Instant::now() + Duration::from_millis(delay);
    let has_control_panicked = || {
        let mut logs = find(&path("results"), "n1/log").into_iter();
        logs.any(|log| {
            log.to_string_lossy().contains("/runs/control-")
                && fs::read_to_string(log).is_ok_and(|log| log.contains("lost "))
        })
    };
    running.until("the moment", |_| {
        has_panics() && if in_control { has_control_panicked() } else { Instant::now() >= moment }
    });
    abort(running, !in_control && !stream_seed(seed, "signal").is_multiple_of(3));
    dir.assert_nothing_runs();
    has_panics();
    fs::remove_file(path("armed")).expect("the folder is ours");

    let group = path(if is_suite { "results/n" } else { "results/hunt" });
    let campaign = || {
        let folders = fs::read_dir(&group).expect("it has results").flatten().map(|it| it.path());
        let [only] = &Vec::from_iter(folders.filter(|it| it.is_dir()))[..] else {
            panic!("the campaign was not continued")
        };
        only.clone()
    };
    if !is_suite && !is_shard {
        line = format!("hunt --explain-budget=0s --continue={}", campaign().display());
    }
    line += if is_suite { "" } else { " --budget=0s" };
    expect(&dir, 1, &line, "");
    if is_shard {
        expect(&dir, 1, "merge results", "");
    }
    let record = text(&campaign().join(if is_suite { "record.json" } else { "hunt.json" }));
    for message in panics.borrow().iter() {
        assert!(record.contains(message), "the run with the panic `{message}` is missing");
    }
}

fn a_silent_crash_is_kept() {
    let dir = folder_with("dies-at-a-write");
    let suite = SUITE.replace("seeds = 4", "seeds = 1").replace("\"1s\"", "\"60s\"");
    fs::write(dir.path().join("n.toml"), suite).expect("the folder is ours");
    let line = "suite n.toml --explain-budget=0s";
    let mut running = start(&dir, line);
    let notes = "grep -qs 'status.:139' results/n/*/runs/*/latest/node-events.jsonl";
    let is_noted = || dir.command_of("sh".as_ref(), &["-c", notes]).status().expect("sh").success();
    assert!(running.until("the crash is noted", |_| is_noted()));
    abort(running, true);
    let continued = expect(&dir, 1, line, "SIGSEGV");
    assert!(continued.stderr.contains("left by an interrupted command"), "{continued:?}");
    assert!(continued.stdout.contains("1 run: 0 valid, 1 invalid"), "{continued:?}");
}

fn crash_points() {
    let dir = folder_with("forgets-all");
    let run = "--adapter=mine.toml --world=sealed --faults=none --nodes=1 --rate=20 --seed=1";
    expect(&dir, 0, &format!("{run} --time-limit=3s"), "");
    let line = "crash-points results/latest --crash=kill --jobs=1";
    let mut running = start(&dir, &format!("{line} --findings=100"));
    running.await_stderr(": invalid");
    abort(running, true);
    // Without a budget, only the runs of the killed command can fail this one.
    expect(&dir, 1, &format!("{line} --budget=0s"), "left by an interrupted command");
    expect(&dir, 2, &format!("{line} --budget=0s"), "0 of ");
}
