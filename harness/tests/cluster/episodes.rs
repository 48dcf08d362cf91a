//! Faults in episodes, and steps that name the leader or the node of the step before.

use test_runner::Requirement::{Etcd, Simulation};
use test_runner::Test;

use crate::events::{STORE, history, repeated_with, run};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "episodes::the_load_ends_once_a_node_is_down_for_good",
            &[Simulation, Etcd],
            the_load_ends_once_a_node_is_down_for_good,
        ),
        Test::ci(
            "episodes::an_episode_can_wait_for_the_recovery",
            &[Simulation],
            an_episode_can_wait_for_the_recovery,
        ),
        Test::ci(
            "episodes::a_run_that_stops_early_is_the_same_until_then",
            &[Simulation],
            a_run_that_stops_early_is_the_same_until_then,
        ),
        Test::ci(
            "episodes::no_later_fault_cures_a_stuck_node",
            &[Simulation],
            no_later_fault_cures_a_stuck_node,
        ),
        Test::ci(
            "episodes::a_step_may_be_missed_only_if_another_acts",
            &[Simulation],
            a_step_may_be_missed_only_if_another_acts,
        ),
        Test::ci(
            "episodes::a_crash_during_a_shutdown_is_no_hang",
            &[Simulation],
            a_crash_during_a_shutdown_is_no_hang,
        ),
        Test::ci(
            "episodes::a_crash_of_all_includes_stalled_nodes",
            &[Simulation],
            a_crash_of_all_includes_stalled_nodes,
        ),
    ]
}

fn no_later_fault_cures_a_stuck_node() {
    let options = format!(
        "{STORE} --time-limit=9s --recovery-limit=4s --snapshot-entries=10 --bug=snapshot-unreported"
    );
    let steps = [
        "500ms for 1500ms: kill one",
        "2s for 300ms: kill one, after log of same: installed a snapshot",
        "5s for 200ms: kill all",
    ];
    run(&options, &steps, 0);
    let (dir, stuck) = run(&format!("{options} --episodes"), &steps, 3);
    assert!(stuck.stdout.contains("after episode 1 (kill at"), "{}", stuck.stdout);
    let again = dir.run(&["replay", dir.only_run().path()]);
    assert!(again.stdout.contains("system calls   the same"), "{}", again.stdout);
}

fn a_step_may_be_missed_only_if_another_acts() {
    let options = format!("{STORE} --time-limit=4s --episodes");
    let steps = [
        "200ms for 100ms: kill one, after create: no such file",
        "200ms for 100ms: power-loss same",
        "1s for 1s: pause thread, after sync of leader",
        "1s for 500ms: partition same, both",
    ];
    run(&options, &steps[..2], 2);
    let (dir, _) = run(&options, &steps, 0);
    let targets = |kind: &str| dir.only_run().installed(kind)[0]["targets"].clone();
    assert_eq!(targets("partition"), targets("pause"));

    let (_, refused) = run(&options, &steps[1..], 254);
    assert!(refused.stderr.contains("this is the first step"), "{}", refused.stderr);
}

fn a_crash_during_a_shutdown_is_no_hang() {
    let steps =
        ["200ms for 100ms: kill one, after log of n1: SIGTERM", "500ms for 500ms: restart n1"];
    let (_, ended) = run(&format!("{STORE} --time-limit=2s"), &steps, 2);
    assert!(ended.stdout.contains("n1 was killed during its shutdown"), "{}", ended.stdout);
}

fn a_crash_of_all_includes_stalled_nodes() {
    let steps = [
        "300ms for 1s: pause thread, after sync of n1",
        "300ms for 1s: pause thread, after sync of n2",
        "300ms for 1s: pause one, after sync of n3",
        "1s for 200ms: kill all",
    ];
    let (dir, _) = run(&format!("{STORE} --time-limit=2s"), &steps, 0);
    let kill = &dir.only_run().installed("kill")[0];
    assert_eq!(kill["targets"].as_array().map(Vec::len), Some(3), "{kill}");
}

fn an_episode_can_wait_for_the_recovery() {
    // With these ticks an election takes at least a second.
    let options = format!("{STORE} --time-limit=3s --setup=plain,tick-ms=100");
    let steps = [
        "500ms for 100ms: kill all",
        "1100ms for 500ms: pause one",
        "1700ms for 100ms: kill one, after answer",
    ];
    let (_, fixed) = run(&format!("{options} --episodes"), &steps, 0);
    assert!(fixed.details.contains("pause: 1 skipped"), "{}", fixed.stdout);

    let (dir, _) = run(&format!("{options} --await-recovery"), &steps, 0);
    let milliseconds = |time: &serde_json::Value| time.as_u64().expect("it is a time") / 1_000_000;
    let pause = &dir.only_run().installed("pause")[0];
    let delay = milliseconds(&pause["parameters"]["postponed"]);
    assert_eq!(milliseconds(&pause["planned_time"]), 1_100 + delay);
    assert!(milliseconds(&pause["healed_time"]) >= 1_600 + delay, "{pause}");
    let crash = &dir.only_run().installed("kill")[1];
    assert!(milliseconds(&crash["installed_time"]) >= 1_699 + delay, "{crash}");
}

fn a_run_that_stops_early_is_the_same_until_then() {
    let options = format!("{STORE} --time-limit=5s --await-recovery");
    let (dir, _) = run(&options, &["500ms for 300ms: kill one"], 0);
    let whole = history(&dir.only_run());
    let short = history(&repeated_with(&dir, "stop-at = '2500ms'").only_run());
    assert!(short.len() * 4 < whole.len() * 3);
    assert_eq!(short[..whole.len() / 3], whole[..whole.len() / 3]);
}

/// The member loses its unsynced folder, and refuses to start.
fn the_load_ends_once_a_node_is_down_for_good() {
    let disks = "--disk-model=posix --first-start=unsynced";
    let limits = "--time-limit=4s --recovery-limit=15s";
    let steps = ["1s for 200ms: power-loss one", "3s for 200ms: pause one"];
    let (dir, ended) =
        run(&format!("{STORE} --system=etcd --await-recovery {disks} {limits}"), &steps, 1);
    assert!(ended.stdout.contains("did not recover"), "{}", ended.stdout);
    let mut times = history(&dir.only_run()).into_iter().filter_map(|event| event["time"].as_u64());
    assert!(!times.any(|time| (8..14).contains(&(time / 1_000_000_000))));
}
