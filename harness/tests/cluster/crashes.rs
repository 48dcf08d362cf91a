//! A crash is a failure also where the end of a node is expected.

use test_runner::Requirement::{Clocks, Python, Simulation};
use test_runner::Test;

use crate::exit_codes::{expect, folder_with, night};
use crate::nights::{json, text};

const RUN: &str = "--adapter=mine.toml --world=sealed --nodes=1 --keys=1 --rate=30 --seed=1 \
                   --time-limit=7s --interval=2s";

pub(crate) fn tests() -> Vec<Test> {
    let simulated =
        |name: &str, test: fn()| Test::ci(&format!("crashes::{name}"), &[Python, Simulation], test);
    vec![
        simulated("a_crash_at_sigterm_is_a_failure", at_sigterm),
        simulated("a_full_disk_excuses_only_an_abort_that_quotes_its_error", on_a_full_disk),
        simulated("a_crash_signal_has_a_stack_in_both_worlds", has_a_stack),
        Test::ci("crashes::a_suite_repeats_a_crash_for_its_stack", &[Python, Clocks], in_a_suite),
    ]
}

fn has_a_stack() {
    for world in ["sealed", "real"] {
        let dir = folder_with("dies-at-a-write");
        let run = format!("{} --faults=none --stop-at-crash", RUN.replace("sealed", world));
        let ended = expect(&dir, 1, &run, "n1 ended by itself with status 139");
        let latest = dir.path().join("results/latest/node-failures.json");
        let advice = ended.stdout.lines().find_map(|line| line.strip_prefix("stack       "));
        assert_eq!(advice.is_some(), world == "real", "{ended:?}");
        if let Some((_, command)) = advice.and_then(|line| line.split_once("--scenario ")) {
            assert!(json(&latest)[0]["stack"].is_null(), "the node was traced");
            let (arguments, _) = command.split_once("  #").expect("a comment follows");
            // The traced run blames nobody.
            expect(&dir, 2, &format!("--scenario {arguments}"), "_PyEval_EvalFrameDefault");
        }
        let failures = json(&latest);
        let crash = &failures[0];
        assert_eq!(crash["signature"].to_string(), r#"{"check":"crash","ended":"SIGSEGV"}"#);
        let lines = crash["stack"]["lines"].as_array().expect("a stack");
        let has = |part: &str| lines.iter().any(|it| it.to_string().contains(part));
        assert!(has("kill (lib") && has("_PyEval_EvalFrameDefault"), "{world}: {lines:#?}");
    }
}

fn in_a_suite() {
    let dir = folder_with("dies-at-a-write");
    let suite = "reruns = 0
        options = { adapter = 'mine.toml', nodes = 1, keys = 1, rate = 30, time-limit = '1s' }
        matrix = [{ workloads = ['register'], faults = ['none'] }]";
    std::fs::write(dir.path().join("n.toml"), suite).expect("the folder is ours");
    let ended =
        expect(&dir, 1, "suite n.toml --explain-budget=10s", "getting the stack of finding 1");
    assert!(ended.stdout.contains("1 run: 0 valid, 1 invalid"), "{ended:?}");
    let page = text(&night(&dir, "n", "record.json").join("findings/1.html"));
    assert!(page.contains("_PyEval_EvalFrameDefault"), "{page}");
}

fn at_sigterm() {
    for faults in ["none", "restart"] {
        let run = format!("{RUN} --faults={faults}");
        expect(&folder_with("segfaults-at-sigterm"), 1, &run, "n1 ended by itself with status 139");
    }
    let run = format!("{RUN} --faults=none");
    expect(&folder_with("buffers-a-fatal-line"), 1, &run, "the log went backwards");
}

fn on_a_full_disk() {
    let run = format!("{RUN} --faults=disk-full --recovery-limit=3s");
    expect(&folder_with("disk-signal-quotes-SIGABRT"), 0, &run, "crash: no node");
    expect(&folder_with("disk-signal-SIGABRT"), 1, &run, "status 134");
    expect(&folder_with("disk-signal-quotes-SIGSEGV"), 1, &run, "status 139");
}
