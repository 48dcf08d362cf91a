//! The rules that `suite`, `hunt` and `crash-points` share.

use std::fs;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::exit_codes::{expect, folder_with, night};
use crate::nights::{reachable, text};

pub(crate) fn tests() -> Vec<Test> {
    let simulated = |name: &str, test: fn()| {
        Test::ci(&format!("one_judge::{name}"), &[Python, Simulation], test)
    };
    // The runner hides the namespaces from these tests.
    let real = |name: &str, test: fn()| Test::ci(&format!("one_judge::{name}"), &[Python], test);
    vec![
        simulated("every_source_has_the_same_row_for_a_crash", every_source_has_the_same_row)
            .in_full_tier(),
        simulated("every_source_has_controls", every_source_has_controls).in_full_tier(),
        simulated("a_documented_loss_is_no_crash_point", a_documented_loss).in_full_tier(),
        simulated("a_cluster_that_never_starts_fails_a_suite", a_cluster_that_never_starts),
        simulated("the_heal_of_a_disk_leaves_a_killed_node_down", a_kill_during_a_heal),
        simulated("a_crash_in_the_first_start_is_found", a_crash_in_the_first_start).in_full_tier(),
        simulated("a_crashed_node_gets_no_extra_time", no_extra_time),
        real("a_hang_counts_although_it_does_not_repeat", a_rare_hang),
        real("a_cluster_gets_back_the_time_that_it_waited_for_a_core", a_busy_machine),
        real("a_run_that_is_killed_is_not_forgiven", a_killed_run),
        real("a_machine_without_a_fault_needs_a_waiver", a_weak_machine),
    ]
}

const RUN: &str = "--adapter=mine.toml --world=sealed --nodes=1 --keys=1 --rate=30 --faults=none --time-limit=3s --recovery-limit=2s --seed=1 --out=plain";
const HUNT: &str = "hunt mine.toml --seed=1 --time-limit=7s --explain-budget=0s --findings=1";
const SUITE: &str = "suite s.toml --seed=1 --explain-budget=0s";

/// A folder with a suite of two cases, which have this step.
fn with_suite(switch: &str, world: &str, fault: &str) -> TestFolder {
    let dir = folder_with(switch);
    let suite = format!(
        "reruns = 0\n[options]\nadapter = 'mine.toml'\nworld = '{world}'\nnodes = 1\nkeys = 1\n\
         time-limit = '3s'\nrecovery-limit = '3s'\nstep = '2s for 500ms: {fault} all'\n\
         [[matrix]]\nworkloads = ['register']\nfaults = ['none']\noptions = [{{ rate = 30 }}, {{ rate = 40 }}]"
    );
    fs::write(dir.path().join("s.toml"), suite).expect("the folder is ours");
    dir
}

pub(crate) fn edit(dir: &TestFolder, file: &str, old: &str, new: &str) {
    let path = dir.path().join(file);
    assert!(text(&path).contains(old), "{old} in {file}");
    fs::write(&path, text(&path).replace(old, new)).expect("the folder is ours");
}

/// Runs a printed command in a shell.
fn repeat(dir: &TestFolder, command: &str, code: i32) {
    let command = command.replace("cargo run -p harness --", "harness");
    dir.shell(&command).assert_code(code);
}

/// The commands of all sources, after a run for `crash-points` and two shards with this exit code.
fn sources(dir: &TestFolder, code: i32, crash: &str) -> [String; 4] {
    expect(dir, 0, RUN, "");
    for shard in ["1/2", "2/2"] {
        expect(dir, code, &format!("{SUITE} --shard={shard} --out=shards"), "");
    }
    [
        SUITE.to_owned(),
        "merge shards --out=merged".to_owned(),
        format!("{HUNT} --world=sealed --jobs=1 --budget=8s"),
        format!("crash-points plain/latest --crash={crash} --jobs=1 --budget=30s"),
    ]
}

fn every_source_has_the_same_row() {
    let dir = with_suite("panics", "sealed", "kill");
    for line in sources(&dir, 1, "kill") {
        let ended = expect(&dir, 1, &line, "findings    1\n");
        let index = ended.stdout.lines().find_map(|line| line.strip_prefix("index"));
        let index = dir.path().join(index.expect("a page").trim());
        assert!(reachable(&index).iter().any(|page| page.ends_with("findings/1.html")));
        assert!(
            text(&index.with_file_name("junit.xml")).contains("<failure message=\"the segment has")
        );
        let summary = text(&index.with_file_name("summary.md"));
        let rows = Vec::from_iter(summary.lines().skip(6).take_while(|line| !line.is_empty()));
        let [row] = rows[..] else { panic!("{line}: {summary}") };
        assert!(row.starts_with("| new | **the segment has vanished: crash of n1"), "{row}");

        let command = row.rsplit('`').nth(1).expect("a command");
        assert!(!command.contains(&*dir.path().to_string_lossy()), "{command}");
        repeat(&folder_with("panics"), command, 1);
    }
}

fn every_source_has_controls() {
    let dir = with_suite("correct", "sealed", "power-loss");
    edit(&dir, "flawed.py", "os.path.join(data, ", "os.path.join('/tmp', ");
    edit(&dir, "flawed.py", "count = 0", "print(1, file=open(sys.argv[3] + '/requests', 'a'))");
    for line in sources(&dir, 2, "power-loss") {
        expect(&dir, 2, &line, "--waive control:register");
    }
    expect(&dir, 0, &format!("{SUITE} --waive=control:register"), "waived      control:register");
    edit(&dir, "s.toml", "power-loss", "kill");
    expect(&dir, 0, SUITE, "passed with register");
}

fn a_documented_loss() {
    let dir = folder_with("forgets-all");
    let documented = "documented = [{ issue = '7', title = 'Loss', faults = ['restart'], \
        failures = [{ anomaly = 'not-linearizable' }, { anomaly = 'stale-read' }] }]\nformat";
    edit(&dir, "mine.toml", "format", documented);
    expect(&dir, 0, &format!("{RUN} --rate=10"), "");
    let ended = dir.run(&["crash-points", "plain/latest", "--crash=kill", "--jobs=1"]);
    assert!(ended.stdout.contains("Loss (7): occurred in") && ended.code() != Some(1), "{ended:?}");
}

fn a_cluster_that_never_starts() {
    expect(&with_suite("never-starts", "sealed", "kill"), 1, SUITE, "1. No start of n1");
}

fn a_crash_in_the_first_start() {
    let step = format!("{RUN} --step '0s for 100ms: kill one, after create'");
    folder_with("correct").shell(&format!("harness run {step}")).assert_code(0);
    let dir = folder_with("needs-its-identity");
    let failed = dir.shell(&format!("harness run {step} --quiet"));
    failed.assert_code(1);
    expect(&dir, 0, RUN, "");
    expect(
        &dir,
        1,
        "crash-points plain/latest --crash=kill --jobs=1 --findings=1",
        "in the first start",
    );
}

fn no_extra_time() {
    for (switch, seconds) in [("panics-and-stays-down", 2), ("stays-down", 9)] {
        let dir = folder_with(switch);
        let options = "--step '1s for 100ms: kill all' --election-limit=9s";
        let ended = dir.shell(&format!("harness run {RUN} {options}"));
        let facts = crate::nights::json(&dir.path().join("plain/latest/facts.json"));
        assert_eq!(facts["recovery_limit"], seconds * 1_000_000_000_u64, "{ended:?}");
    }
}

fn a_kill_during_a_heal() {
    let run = RUN.replace("--time-limit=3s", "--time-limit=6s");
    let mut arguments = Vec::from_iter(run.split(' '));
    arguments
        .extend(["--step=1s for 500ms: disk-error all, fsyncs", "--step=1700ms for 2s: kill all"]);
    folder_with("correct").run(&arguments).assert_code(0);
}

fn a_rare_hang() {
    let dir = folder_with("stalls-once");
    edit(&dir, "mine.toml", "keys = [1]", "keys = [1], recovery-limit = ['5s']");

    expect(
        &dir,
        1,
        &format!("{HUNT} --world=real --jobs=2 --budget=40s --cpu-budget=1h"),
        "No recovery",
    );
}

fn a_busy_machine() {
    let dir = with_suite("waits-for-a-core", "real", "kill");
    expect(&dir, 0, &format!("{SUITE} --jobs=1"), "2 valid");
    let record = crate::nights::json(&night(&dir, "s", "record.json").join("record.json"));
    let alone = record["runs"][0]["command"].as_str().expect("a command");
    repeat(&dir, alone, 3);
}

fn a_killed_run() {
    let dir = with_suite("correct", "real", "kill");
    edit(
        &dir,
        "s.toml",
        "options = [{ rate = 30 }, { rate = 40 }]",
        "options = [{ rate = 30, time-limit = '10s' }]",
    );
    let running = dir.start(&Vec::from_iter(SUITE.split(' ')));
    let runs = night(&dir, "s", "runs").join("runs");
    crate::common::witness::eventually("the load has begun", || {
        let mut slots = fs::read_dir(&runs).expect("it is there").flatten();
        slots.any(|slot| {
            fs::metadata(slot.path().join("latest/history.jsonl")).is_ok_and(|it| it.len() > 0)
        })
    });
    let child = text(format!("/proc/{0}/task/{0}/children", running.pid()).as_ref());
    let child = nix::unistd::Pid::from_raw(child.trim().parse().expect("it makes one run"));
    nix::sys::signal::kill(child, nix::sys::signal::SIGKILL).expect("it runs");
    let ended = running.wait();
    ended.assert_code(2);
    assert!(ended.stdout.contains("before its cluster was seen to recover"), "{ended:?}");
}

fn a_weak_machine() {
    let dir = with_suite("correct", "real", "kill");
    edit(&dir, "s.toml", "{ rate = 40 }", "{ step = '1s for 1s: power-loss all' }");
    expect(&dir, 2, SUITE, "--waive power-loss\n");
    expect(&dir, 0, &format!("{SUITE} --waive=power-loss"), "1 valid");
    expect(&dir, 254, &format!("{SUITE} --waive=power-los"), "expected a fault");
    expect(&dir, 254, &format!("{SUITE} --shard=1/1"), "lacks namespaces");
    expect(
        &dir,
        2,
        &format!("{HUNT} --faults=kill,power-loss --budget=1s"),
        "--waive power-loss\n",
    );
    let ended = expect(&dir, 2, &format!("{HUNT} --world=sealed"), "lacks namespaces");
    assert!(!ended.stderr.contains("does not work"), "{ended:?}");
    expect(&dir, 0, "doctor", "simulation          no");
    edit(&dir, "mine.toml", "node.own-ports = false", "");
    expect(&dir, 2, "doctor --adapter=mine.toml", "lacks namespaces");
}
