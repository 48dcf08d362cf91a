//! Each check of a run against the switches of a lying system (`liar`): it fails with its switch, and
//! passes without it.

use test_runner::Requirement::{Clocks, Namespaces};
use test_runner::Test;

use crate::binary::TestFolder;

const QUIET: &str = "--faults=none --time-limit=2s";
const PAUSES: &str = "--faults=client-pause --interval=2s --time-limit=7s";
const CLOCKS: &str = "--faults=clock-jump --interval=2s --time-limit=7s";

/// The name, the switch, options of the run, its exit code, and parts of its summary.
type Case = (&'static str, &'static str, &'static [&'static str], i32, &'static [&'static str]);

const CASES: &[Case] = &[
    (
        "an_honest_system_passes_every_check",
        "none",
        &[CLOCKS],
        0,
        &[
            "Valid    (safe)    linearizable, set-full, durability, terms",
            "faults      1 clock-jump fault on 3 nodes",
            "(3 lines read)",
            "succeeded, on n1, n2 and n3",
        ],
    ),
    ("an_ignored_option_is_refused", "none", &["--fsync=off"], 254, &["--fsync has no effect"]),
    ("a_lost_write_is_invalid", "loses-a-write", &[QUIET], 1, &["checks      Invalid"]),
    ("no_write_is_unknown", "never-writes", &[QUIET], 3, &["Unknown  exercised:", "not recovered"]),
    (
        "a_status_is_no_recovery",
        "stops-writing",
        &[QUIET],
        3,
        &["no `add` succeeded on n1", "database is locked"],
    ),
    ("every_node_must_serve_again", "one-node-stops", &[QUIET], 3, &["no `read` succeeded on n2"]),
    (
        "followers_that_never_serve_are_unknown",
        "only-leader-serves",
        &[QUIET],
        2,
        &["n2 served no `add` as a follower", "`follow-leader = true`"],
    ),
    (
        "a_frozen_replica_is_named",
        "frozen-replica",
        &[QUIET],
        3,
        &["n3 has not caught up: commit 0"],
    ),
    (
        "a_fault_without_service_is_unknown",
        "stops-serving",
        &[PAUSES],
        3,
        &["Unknown  exercised-under-fault:", "Did not recover"],
    ),
    ("the_run_waits_for_slow_clients", "slow-clients", &[PAUSES], 0, &[" ok, 0 fail, 0 info)"]),
    ("a_fatal_line_is_invalid", "logs-fatal", &[QUIET], 1, &["crash: n2 logged: CRITICAL:raft"]),
    ("an_exit_is_invalid", "exits", &[QUIET], 1, &["crash: n2 ended by itself with status 7"]),
    (
        "a_clock_that_was_not_moved_is_unknown",
        "no-clock",
        &[CLOCKS],
        2,
        &["Unknown  faults:", "runs on the machine's clock"],
    ),
    (
        "a_clock_that_only_a_launcher_has_is_unknown",
        "launcher",
        &[CLOCKS],
        2,
        &["Unknown  faults:", "its process `", "runs on the machine's clock"],
    ),
    (
        "a_set_without_elements_is_unknown",
        "never-writes",
        &[QUIET, "--property=set-full"],
        3,
        &["Unknown  set-full:", "Unknown  exercised:"],
    ),
    ("late_elements_are_awaited", "gossips", &[QUIET, "--property=set-full"], 0, &["stable"]),
    (
        "a_lost_element_is_awaited_in_vain",
        "loses-a-write",
        &[QUIET, "--property=set-full"],
        1,
        &["lost"],
    ),
    (
        "a_replica_that_never_converges_is_found",
        "one-node-misses",
        &[QUIET, "--property=set-full"],
        1,
        &["replica-behind in `durability`", "set-full: found 1 lost-element"],
    ),
    (
        "a_replica_that_differs_after_the_settling_time_is_found",
        "one-node-misses",
        &[QUIET, "--property=set-full --settle=1s"],
        1,
        &["replica-behind in `durability`", "set-full: found 1 lost-element"],
    ),
    (
        "final_reads_wait_for_the_settling_time",
        "gossips",
        &[QUIET, "--property=set-full --settle=1s"],
        0,
        &["--settle=1s"],
    ),
];

pub(crate) fn tests() -> Vec<Test> {
    let test = |case: &'static Case| {
        let &(name, _, options, ..) = case;
        let moves_clocks = options.contains(&CLOCKS);
        let requirements = if moves_clocks { &[Namespaces, Clocks][..] } else { &[Namespaces] };
        let is_quick =
            matches!(name, "an_honest_system_passes_every_check" | "no_write_is_unknown");
        let in_tier = if is_quick { Test::quick } else { Test::ci };
        in_tier(&format!("lies::{name}"), requirements, || run(case))
    };
    let doctor = Test::ci("lies::doctor_awaits_late_elements", &[Namespaces], || {
        let dir = with_adapter_file("gossips", "promises.set = 'set-full'");
        // The control fails, because the client of this mock answers without its nodes.
        let ended = dir.expect_run(1, &["doctor", "--adapter=liar.toml"]);
        assert!(ended.stdout.contains("\nfailed: control set\n"), "{}", ended.stdout);
    });
    CASES.iter().map(test).chain([doctor]).collect()
}

/// A folder with `liar.toml`, which has this further line.
fn with_adapter_file(switch: &str, line: &str) -> TestFolder {
    let dir = TestFolder::new();
    let program = std::env::current_exe().expect("a running program has a path");
    // Only a server that replaces its shell gets the clock of the harness.
    let script = match switch {
        "no-clock" => r#""$@"; exit"#,
        "launcher" => r#"exec timeout 600 "$@""#,
        _ => r#"exec "$@""#,
    };
    let adapter = format!(
        "workloads = ['set']\n\
         cluster.failover = false\n\
         {line}\n\
         node.start = ['sh', '-c', '{script}', 'sh', {program:?}, 'liar', '{switch}', '{{number}}', '{{ip}}']\n\
         client.run = [{program:?}, 'liar', '{switch}']\n"
    );
    std::fs::write(dir.path().join("liar.toml"), adapter).expect("the folder is ours");
    dir
}

fn run(&(_, switch, options, code, texts): &Case) {
    let dir = with_adapter_file(switch, "");
    let recovery_limit = if code == 0 { "30s" } else { "3s" };
    let arguments = format!(
        "--system=command --adapter=liar.toml --platform=namespaces --workload=set --nodes=3 --keys=1 \
         --rate=100 --seed=1 --waive=control --recovery-limit={recovery_limit} {}",
        options.join(" ")
    );
    let ended = dir.expect_run(code, &arguments.split(' ').collect::<Vec<_>>());
    let printed = ended.said();
    for text in texts {
        assert!(printed.contains(text), "{text:?} in {printed}");
    }
    if switch == "logs-fatal" {
        let report = dir.only_run().text("report.html");
        assert!(
            report.contains("<code>[WARN] no answer from a peer</code>"),
            "a line without a time"
        );
    }
}
