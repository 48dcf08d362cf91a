//! A run on a disk that is too full is refused or unknown: never a finding, and never a pass.

use std::fs;

use test_runner::Requirement::{Namespaces, Python};
use test_runner::Test;

use crate::binary::Ended;
use crate::exit_codes::folder_with;

pub(crate) fn tests() -> Vec<Test> {
    let needs = &[Python, Namespaces];
    vec![
        Test::quick("low_disk::a_run_is_refused", needs, a_run_is_refused),
        Test::ci("low_disk::a_missed_recovery_is_unknown", needs, a_missed_recovery_is_unknown),
        Test::ci("low_disk::a_continued_suite_is_unknown", needs, a_continued_suite_is_unknown),
        Test::ci(
            "low_disk::a_refused_allocation_is_unknown",
            needs,
            a_refused_allocation_is_unknown,
        ),
        Test::ci("low_disk::a_control_counts_too", needs, a_control_counts_too),
    ]
}

const RUN: &str =
    "\"$0\" --adapter=mine.toml --nodes=1 --keys=1 --rate=30 --faults=none --waive=control";
const SUITE: &str = "reruns = 0
    options = { adapter = 'mine.toml', nodes = 1, keys = 1, rate = 300, time-limit = '4s' }
    matrix = [{ workloads = ['register'], faults = ['none'] }]";
const TOO_FULL: &str = "the machine's disk was too full";

/// Runs a script whose folder `results` is a disk of 140 MiB, with the defect `switch` of `flawed.py`.
fn on_a_small_disk(switch: &str, script: &str) -> Ended {
    let dir = folder_with(switch);
    fs::write(dir.path().join("n.toml"), SUITE).expect("the folder is ours");
    let script = format!(
        "mkdir results; mount -t tmpfs -o size=140m none results
         await() {{ until grep -rqs \"$1\" results; do kill -0 $!; sleep 0.05; done; }}
         {script}"
    );
    let shell = ["-rm", "sh", "-ec", &script, env!("CARGO_BIN_EXE_harness")];
    dir.start_command(dir.command_of("unshare".as_ref(), &shell)).wait()
}

fn a_run_is_refused() {
    let ended = on_a_small_disk("correct", &format!("fallocate -l 20M results/filler; {RUN}"));
    ended.assert_code(255);
    assert!(ended.stderr.contains("is too full: 120 MiB are free"), "{ended:?}");
}

/// The disk has room again long before the run ends.
fn a_missed_recovery_is_unknown() {
    let script = format!(
        "{RUN} --time-limit=2s --recovery-limit=1s --step='1s for 300ms: kill n1' &
         await '\"type\":\"invoke\"'; fallocate -l 20M results/filler
         until test -e results/latest/disk-was-too-full; do kill -0 $!; sleep 0.05; done
         rm results/filler; wait $! || echo \"ended with $?\"; \"$0\" report results/latest"
    );
    let ended = on_a_small_disk("stays-down", &script);
    ended.assert_code(2);
    for part in ["ended with 2", TOO_FULL, "not recovered"] {
        assert!(ended.stdout.contains(part), "{part:?} in {ended:?}");
    }
}

/// The allocation takes no space, so the disk never looks too full.
fn a_refused_allocation_is_unknown() {
    let script = format!(
        "sed -i 's/^    with open(path, .a+.) as log:/&\\n        is_restarted and os.posix_fallocate(log.fileno(), 0, 1 << 30)/' flawed.py
         {RUN} --time-limit=2s --recovery-limit=1s --step='1s for 300ms: kill n1'"
    );
    let ended = on_a_small_disk("correct", &script);
    ended.assert_code(2);
    assert!(ended.stdout.contains(TOO_FULL), "{ended:?}");
}

/// The run of the suite's only case is valid.
fn a_control_counts_too() {
    let script = "sed -i \"s/'4s'/'1s', without-operations = 'cas'/\" n.toml; \"$0\" suite n.toml &
        until test -e results/n/*/runs/control-*/latest/nodes; do kill -0 $!; sleep 0.01; done
        fallocate -l 20M results/filler
        until test -e results/n/*/runs/control-*/latest/disk-was-too-full; do kill -0 $!; sleep 0.01; done
        rm results/filler; wait $!";
    let ended = on_a_small_disk("correct", script);
    ended.assert_code(2);
    for part in ["1 run: 1 valid", "so a run has no verdict"] {
        assert!(ended.stdout.contains(part), "{part:?} in {ended:?}");
    }
}

fn a_continued_suite_is_unknown() {
    // The first node exits because of the disk. The second returns wrong data, which must not become a pass.
    let cases = [
        ("gives-up", "cat /dev/zero >results/filler || true"),
        (
            "garbles",
            "fallocate -l 20M results/filler
             until test -e results/n/*/runs/*/latest/disk-was-too-full; do kill -0 $!; sleep 0.05; done
             kill -9 $!",
        ),
    ];
    for (switch, fill) in cases {
        let script = format!(
            "\"$0\" suite n.toml --explain-budget=0s & await '\"type\":\"ok\"'; {fill}
             ! wait $!; rm results/filler; touch repaired
             \"$0\" suite n.toml --explain-budget=0s"
        );
        let ended = on_a_small_disk(switch, &script);
        ended.assert_code(2);
        assert!(ended.stderr.contains("left by an interrupted command"), "{ended:?}");
        assert!(ended.stdout.contains(TOO_FULL), "{ended:?}");
    }
}
