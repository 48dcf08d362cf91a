//! A user's system with default options: its rate, its `[options]`, the check `cluster`, and runs that
//! end when their verdict is certain.

use std::fs;

use test_runner::Requirement::{Namespaces, Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::exit_codes::{expect, folder_with};

pub(crate) fn tests() -> Vec<Test> {
    let simulated = |name: &str, test: fn()| {
        Test::ci(&format!("defaults::{name}"), &[Python, Simulation], test)
    };
    vec![
        simulated("the_rate_fits_the_system_and_is_repeated", the_rate_fits_the_system),
        simulated("nodes_that_never_joined_are_no_cluster", nodes_that_never_joined),
        simulated("nodes_can_wait_for_the_first_node", nodes_can_wait_for_the_first_node),
        simulated("a_run_does_not_wait_for_a_node_that_is_gone", a_node_that_is_gone),
        simulated("a_run_of_a_search_ends_at_a_panic", a_run_of_a_search_ends_at_a_panic),
        simulated("an_exit_that_a_fault_excuses_ends_no_run", an_exit_that_a_fault_excuses),
        simulated("a_panic_that_quotes_the_disk_error_is_like_an_exit", panics_and_disk_errors),
        simulated("nodes_that_keep_no_data_are_not_restarted", nodes_that_keep_no_data),
        simulated("nodes_that_flood_each_other_hang", nodes_that_flood_each_other).in_full_tier(),
        Test::ci("defaults::doctor_names_what_is_wrong", &[Python, Namespaces], doctor),
    ]
}

const RUN: &str = "--adapter=replicas.toml --world=sealed --seed=1 --faults=none --time-limit=1s";

/// A folder with `replicas.toml`, which has this further line.
pub(crate) fn replicas(switch: &str, line: &str) -> TestFolder {
    let dir = TestFolder::new();
    let adapter_file = format!(
        r#"
        format = 2
        workloads = ["register"]
        options = {{ nodes = 3, keys = 1, without-operations = "cas", recovery-limit = "3s" }}
        node.start = ["python3", "-S", "replicas.py", "{{{{ address }}}}", "{{{{ peers[0].address }}}}", "{switch}"]
        node.keeps-data = false
        client.run = ["python3", "-S", "replicas.py"]
        client.follow-leader = true
        {line}
        "#
    );
    fs::write(dir.path().join("replicas.toml"), adapter_file).expect("the folder is ours");
    fs::write(dir.path().join("replicas.py"), include_str!("replicas.py")).expect("it is ours");
    dir
}

fn the_rate_fits_the_system() {
    let dir = replicas("serial", "");
    let ended = expect(&dir, 0, RUN, "rate 15 operations per second");
    assert!(ended.stdout.contains(" --rate 15 --seed 1\n"), "{}", ended.stdout);
    assert!(ended.stderr.contains("3 nodes") && !ended.stdout.contains(" cas"), "{ended:?}");
    assert!(dir.only_run().text("scenario.toml").contains("rate = 15"));

    let given = expect(&dir, 0, &format!("{RUN} --rate=20 --nodes=2"), "2 nodes");
    assert!(!given.stderr.contains("probe"), "{}", given.stderr);
}

fn nodes_that_never_joined() {
    for (switch, line, code, text) in [
        ("reads", "", 0, "cluster: all nodes return the same data"),
        // n1 serves alone, so the failover of n2 says nothing about n3.
        ("fails-over", "", 2, "n3 served no operation"),
        ("outside", "", 2, "no node leads"),
        ("outside", "cluster.failover = false", 0, "waived: `failover = false`"),
        ("empty", "cluster.failover = false", 2, "n2 returns different data (null)"),
    ] {
        expect(&replicas(switch, line), code, &format!("{RUN} --rate=20"), text);
    }
}

fn nodes_can_wait_for_the_first_node() {
    let run = format!("{RUN} --rate=20");
    expect(&replicas("joins", ""), 255, &run, "ended at start");
    expect(&replicas("joins", "node.wait-for-first = true"), 0, &run, "return the same data");
}

const RESTART: &str = "--adapter=mine.toml --world=sealed --seed=1 --nodes=1 --keys=1 --rate=10 \
                       --faults=kill --interval=2s --time-limit=7s --recovery-limit=100s --waive=control";

/// The virtual seconds of the only run.
fn length(dir: &TestFolder) -> u64 {
    let results = report::recorded_run::results(&dir.only_run().0).expect("it has results");
    results.facts.end / 1_000_000_000
}

fn a_node_that_is_gone() {
    let dir = folder_with("panics");
    expect(&dir, 1, RESTART, "not recovered after the last heal: n1 does not serve");
    assert!(length(&dir) < 20, "{}", length(&dir));
}

fn a_run_of_a_search_ends_at_a_panic() {
    let dir = folder_with("panics-and-stays-down");
    expect(&dir, 1, &format!("{RESTART} --stop-at-crash"), "the run ended when n1 crashed");
    assert!(length(&dir) < 7, "{}", length(&dir));

    let hunt = "hunt mine.toml --world=sealed --jobs=1 --seed=1 --findings=1 --explain-budget=0s";
    let ended = expect(&dir, 1, &format!("{hunt} --budget=20s"), "findings    1\n");
    let scenario = ended.stdout.lines().find_map(|line| line.split_once(" --scenario "));
    let scenario = fs::read_to_string(dir.path().join(scenario.expect("it can be repeated").1));
    assert!(scenario.expect("the file was written").contains("stop-at-crash = true"));
}

fn an_exit_that_a_fault_excuses() {
    let dir = folder_with("gives-up");
    let run = format!("{RESTART} --faults=disk-full --stop-at-crash");
    expect(&dir, 0, &run, "crash: no node");
    let faults = dir.only_run().installed("disk-full");
    assert!(faults.iter().any(|it| it.to_string().contains(" exited (")), "{faults:?}");
}

fn panics_and_disk_errors() {
    let run =
        |fault: &str| format!("{RESTART} --faults={fault} --stop-at-crash --recovery-limit=3s");
    for fault in ["disk-full", "disk-error"] {
        let dir = folder_with("disk-panic");
        expect(&dir, 0, &run(fault), "crash: no node");
        let faults = dir.only_run().installed(fault);
        assert!(faults.iter().any(|it| it.to_string().contains("with a panic")), "{faults:?}");
    }
    expect(&folder_with("disk-panic-of-a-bug"), 1, &run("disk-full"), "term went back");
    for fault in ["none", "slow-disk"] {
        expect(&folder_with("false-disk-panic"), 1, &run(fault), "No space left on device");
    }
}

fn nodes_that_keep_no_data() {
    let run = format!("{RUN} --rate=20 --nodes=5 --time-limit=5s");
    // Each command, and for each note about omitted faults whether it lists `kill`.
    for (line, expected) in [
        (format!("{run} --faults=all"), &[true][..]),
        (format!("{run} --faults=all,kill"), &[false]),
        (format!("{run} --faults=kill"), &[]),
        ("hunt replicas.toml --world=sealed --budget=1s".to_owned(), &[true]),
    ] {
        let dir = replicas("reads", "");
        let ended = dir.run(&Vec::from_iter(line.split(' ')));
        let notes = ended.stderr.lines().filter(|it| it.contains("`keeps-data = false` leaves"));
        assert_eq!(Vec::from_iter(notes.map(|it| it.contains(" kill,"))), expected, "{ended:?}");
        if !line.starts_with("hunt") && expected != [false] {
            let steps = dir.only_run().text("scenario.toml");
            let restarts = ["kill", "restart", "power-loss"].iter().any(|it| steps.contains(it));
            assert_eq!(restarts, expected.is_empty(), "{steps}");
        }
    }
}

fn nodes_that_flood_each_other() {
    let dir = replicas("floods", "");
    let suite = "reruns = 0\noptions = { adapter = 'replicas.toml', world = 'sealed', rate = 20 }\n\
                 [[matrix]]\nworkloads = ['register']\nfaults = ['none']";
    fs::write(dir.path().join("s.toml"), suite).expect("the folder is ours");
    let ended = dir.run(&["suite", "s.toml", "--seed=1", "--explain-budget=0s"]);
    assert!(ended.code() != Some(0) && ended.stdout.contains("the cluster hangs"), "{ended:?}");
}

fn doctor() {
    let doctor = "doctor --adapter=replicas.toml";
    let ended = expect(&replicas("outside", ""), 1, doctor, "failed: cluster\n");
    assert!(ended.stdout.contains("`failover = false`"), "{}", ended.stdout);

    let dir = folder_with("dies-at-a-write");
    let exit = "FAILED  workload register\n        n1 ended by itself with status 139 (SIGSEGV)";
    let ended = expect(&dir, 1, "doctor --adapter=mine.toml --nodes=1", exit);
    assert!(!ended.stdout.contains("SIGTERM"), "{}", ended.stdout);
}
