//! Evidence that comes from the node: its writes, its syncs, and the ends of its child processes.

use std::fs;

use test_runner::Requirement::{Fuse, Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

/// A test in each world, which it gets by name.
type InWorld = fn(&str);

const IN_BOTH_WORLDS: [(&str, InWorld); 4] = [
    ("a_fault_of_an_unused_disk_is_unknown", an_unused_disk),
    ("sync_and_syncfs_save_data", sync_and_syncfs),
    ("the_first_start_is_synced", the_first_start),
    ("a_child_that_crashes_is_a_violation", a_child_that_crashes),
];

pub(crate) fn tests() -> Vec<Test> {
    let mut tests = vec![Test::ci(
        "evidence::no_write_hides_the_loss_of_an_outage",
        &[Python, Simulation],
        no_write_hides_the_loss,
    )];
    for (name, test) in IN_BOTH_WORLDS {
        for (world, requirement) in [("sealed", Simulation), ("real", Fuse)] {
            let name = format!("evidence::{world}::{name}");
            tests.push(Test::ci(&name, &[Python, requirement], move || test(world)));
        }
    }
    tests
}

const POWER_LOSS: &str = "1500ms for 200ms: power-loss all";

/// The server of `flawed.py`.
struct Server {
    /// Commands of a shell before each start.
    before: &'static str,
    /// The folder of its file.
    folder: &'static str,
    switch: &'static str,
}

const CORRECT: Server = Server { before: ":", folder: "{{ data }}", switch: "calls-fsync" };

impl Server {
    fn describe(&self) -> TestFolder {
        let Server { before, folder, switch } = self;
        let dir = TestFolder::new();
        let adapter_file = format!(
            r#"
            format = 2
            workloads = ["register"]
            node.start = ["sh", "-c", """{before}
                exec python3 -S {{{{ here }}}}/flawed.py {{{{ ip }}}} {{{{ port }}}} {folder} {switch}"""]
            node.own-ports = false
            client.run = ["python3", "-S", "{{{{ here }}}}/flawed.py"]
            exits.shutdown = 143
            "#
        );
        fs::write(dir.path().join("mine.toml"), adapter_file).expect("the folder is ours");
        fs::write(dir.path().join("flawed.py"), include_str!("flawed.py")).expect("it is ours");
        dir
    }

    /// Makes a run with one fault, and checks its exit code and a part of its summary.
    #[track_caller]
    fn expect(&self, world: &str, step: &str, code: i32, said: &str) -> TestFolder {
        self.run(&[&format!("--world={world}"), "--step", step], code, said)
    }

    #[track_caller]
    fn run(&self, options: &[&str], code: i32, said: &str) -> TestFolder {
        let usual = "--adapter=mine.toml --nodes=1 --keys=1 --rate=40 --faults=none --seed=1 \
                     --time-limit=4s --waive=control";
        let dir = self.describe();
        let ended = dir.run(&Vec::from_iter(usual.split(' ').chain(options.iter().copied())));
        ended.assert_code(code);
        assert!(ended.said().contains(said), "{said:?} in {}", ended.stdout);
        dir
    }
}

fn an_unused_disk(world: &str) {
    let beside = Server { folder: "{{ folder }}", switch: "correct", ..CORRECT };
    for step in [POWER_LOSS, "1s for 500ms: disk-error all, writes"] {
        beside.expect(world, step, 2, "n1 wrote nothing to its disk");
    }
    let with_pid_file = Server { before: "echo $$ >{{ data }}/pid", ..beside };
    with_pid_file.expect(world, POWER_LOSS, 2, "n1 wrote to its disk only while it started");
}

fn sync_and_syncfs(world: &str) {
    for switch in ["calls-sync", "calls-syncfs"] {
        Server { switch, ..CORRECT }.expect(world, POWER_LOSS, 0, "power-loss: 1 installed");
    }
    let elsewhere = Server { switch: "calls-syncfs-elsewhere", ..CORRECT };
    elsewhere.expect(world, POWER_LOSS, 1, "Invalid  linearizable");
}

fn the_first_start(world: &str) {
    let before = "[ -e {{ folder }}/is-set-up ] || echo access >>{{ data }}/rules
                  : >{{ folder }}/is-set-up; cat {{ data }}/rules";
    let server = Server { before, ..CORRECT };
    let starts_with_rules =
        |dir: &TestFolder| dir.only_run().text("nodes/n1/log").matches("access").count();
    let synced = server.expect(world, POWER_LOSS, 0, "");
    assert_eq!(starts_with_rules(&synced), 2);
    let options = [&format!("--world={world}"), "--step", POWER_LOSS, "--first-start=unsynced"];
    assert_eq!(starts_with_rules(&server.run(&options, 0, "")), 1);

    // The scenario as an earlier release wrote it.
    let earlier = synced.only_run().text("scenario.toml").replace("first-start = \"synced\"", "");
    let again = TestFolder::new();
    fs::write(again.path().join("earlier.toml"), earlier).expect("the folder is ours");
    again.expect_run(0, &["--scenario=earlier.toml"]);
    assert_eq!(starts_with_rules(&again), 1);
}

fn a_child_that_crashes(world: &str) {
    let options = [&format!("--world={world}"), "--time-limit=1s"];
    // Nobody reaps the child, because its parent becomes the server.
    let crash =
        Server { before: "ulimit -c 0; (sleep 0.1; exec sh -c 'kill -SEGV $$') &", ..CORRECT };
    crash.run(&options, 1, "n1 had a child process that died of SIGSEGV: sh");
    let ends = "sh -c 'kill -TERM $$'; sh -c 'kill -KILL $$'; sh -c 'exit 139'; yes | head -n 1";
    Server { before: ends, ..CORRECT }.run(&options, 0, "");
    if world == "sealed" || keeps_statuses_in_pidfds() {
        let reaped = Server { before: "ulimit -c 0; sh -c 'kill -ABRT $$'", ..CORRECT };
        reaped.run(&options, 1, "n1 had a child process that died of SIGABRT");
    }
}

/// Linux does so since 6.15.
fn keeps_statuses_in_pidfds() -> bool {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").expect("/proc has it");
    let numbers = release.split(['.', '-']).map_while(|part| part.trim().parse::<u32>().ok());
    numbers.ge([6, 15])
}

fn no_write_hides_the_loss() {
    let server = Server { switch: "forgets-all", ..CORRECT };
    let steps = [
        "1s for 300ms: kill all",
        "1s for 300ms: restart all",
        "1s for 300ms: kill all, after answer",
    ];
    for (seed, step) in (1..=9).zip(steps.iter().cycle()) {
        let options =
            ["--world=sealed", "--time-limit=3s", &format!("--seed={seed}"), "--step", step];
        server.run(&options, 1, "Invalid  linearizable");
    }
}
