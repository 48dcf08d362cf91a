//! Each class of disk bug against a server that has it (`saver`): a run finds it, and the repaired
//! server is valid.

use std::fs;

use test_runner::Requirement::{Fuse, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};

/// Most seeds that are tried for a bug that only some torn states show.
const SEEDS_MAX: u64 = 15;

/// The faults of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Faults {
    None,
    PowerLoss,
    /// Failing fsyncs, then a power loss.
    FailedSyncs,
    /// Many power losses, each at the next moment of this kind.
    At(&'static str),
}

const TORN: Faults = Faults::At("before sync {} of n1, torn");

/// The world, the bug, the weakest model that shows it, and the faults.
type Case = (&'static str, &'static str, &'static str, Faults);

const CASES: &[Case] = &[
    ("sealed", "missing-sync", "ext4", Faults::PowerLoss),
    ("sealed", "early-answer", "ext4", Faults::At("after answer {} of n1")),
    ("sealed", "rename-first", "ext4", Faults::PowerLoss),
    ("sealed", "replace-first", "posix", Faults::PowerLoss),
    ("sealed", "unsynced-rename", "ext4", Faults::At("after answer {} of n1")),
    ("sealed", "unsynced-name", "posix", Faults::PowerLoss),
    ("sealed", "reordered-names", "posix", TORN),
    ("sealed", "half-rename", "posix", TORN),
    ("sealed", "tail", "posix", TORN),
    ("sealed", "sectors", "posix", TORN),
    ("sealed", "pages", "ext4", TORN),
    ("sealed", "torn-append", "ext4", TORN),
    ("sealed", "fsync-retry", "ext4", Faults::FailedSyncs),
    ("sealed", "msync-async", "ext4", Faults::PowerLoss),
    ("sealed", "msync-range", "ext4", Faults::PowerLoss),
    ("sealed", "msync-file", "ext4", Faults::PowerLoss),
    ("sealed", "mapped-dsync", "ext4", Faults::PowerLoss),
    ("sealed", "rwf-dsync", "ext4", Faults::PowerLoss),
    ("sealed", "aio", "ext4", Faults::PowerLoss),
    ("real", "rwf-dsync", "ext4", Faults::PowerLoss),
    ("real", "unsynced-name", "posix", Faults::PowerLoss),
    ("real", "fsync-retry", "ext4", Faults::FailedSyncs),
    ("real", "msync-range", "ext4", Faults::PowerLoss),
];

pub(crate) fn tests() -> Vec<Test> {
    let test = |case: &'static Case| {
        let &(world, bug, ..) = case;
        let requirement = if world == "sealed" { Simulation } else { Fuse };
        Test::ci(&format!("disk_bugs::{world}::{bug}"), &[requirement], || find(case))
    };
    let others = [
        Test::ci(
            "disk_bugs::a_race_around_a_sync_is_found",
            &[Simulation],
            a_race_around_a_sync_is_found,
        ),
        Test::ci("disk_bugs::crash_points_tear_writes", &[Simulation], crash_points_tear_writes),
        Test::ci("disk_bugs::simulated_peers_hear_nothing", &[Simulation], || {
            peers_hear_nothing("sealed")
        }),
        Test::ci("disk_bugs::real_peers_hear_nothing", &[Fuse], || peers_hear_nothing("real")),
    ];
    others.into_iter().chain(CASES.iter().map(test)).collect()
}

fn step(at: u32, length: u32, fault: &str, variant: &str) -> String {
    format!(
        "[[step]]\nat = '{at}ms'\nfor = '{length}ms'\nfault = '{fault}'\nvariant = '{variant}'\n"
    )
}

impl Faults {
    /// The time limit in seconds, and the steps.
    fn plan(self) -> (u32, String) {
        match self {
            Faults::None => (1, String::new()),
            Faults::PowerLoss => (3, step(1500, 200, "power-loss", "all")),
            Faults::FailedSyncs => {
                let errors = step(300, 1000, "disk-error", "all, fsyncs");
                (4, errors + &step(2300, 200, "power-loss", "all"))
            }
            Faults::At(moment) => {
                // After each, the client waits for its timeout.
                let steps = (0..16).map(|number| {
                    let moment = moment.replace("{}", &(2 + number % 2).to_string());
                    step(200 + 600 * number, 150, "power-loss", &format!("all, {moment}"))
                });
                (12, steps.collect())
            }
        }
    }
}

/// Writes `saver.toml` with these further lines. `server` is its bug and its state.
pub(crate) fn write_saver(dir: &TestFolder, server: [&str; 2], more: &str) {
    let program = std::env::current_exe().expect("a running program has a path");
    let [bug, state] = server;
    let adapter = format!(
        "format = 2\nworkloads = ['set']\n\
         node.start = [{program:?}, 'saver', '{bug}', '{state}', '{{{{ data }}}}', '{{{{ address }}}}', \
         {{ for = 'peer in peers', args = ['{{{{ peer.address }}}}'] }}]\n\
         node.files = [{{ path = 'settings/of/node', text = 'text' }}]\n\
         client = {{ run = [{program:?}, 'saver'], follow-leader = true }}\n\
         cluster.failover = false\n{more}"
    );
    fs::write(dir.path().join("saver.toml"), adapter).expect("the folder is ours");
}

/// Runs the server in a folder of its own.
fn run(server: [&str; 2], (seconds, steps): (u32, String), options: &str) -> (Ended, TestFolder) {
    let dir = TestFolder::new();
    write_saver(&dir, server, "");
    fs::write(dir.path().join("given.toml"), format!("format = 1\n{steps}"))
        .expect("the folder is ours");
    let arguments = format!(
        "--scenario=given.toml --adapter=saver.toml --workload=set --nodes=1 --keys=1 --rate=100 \
         --time-limit={seconds}s --recovery-limit=10s {options}"
    );
    let ended = dir.run(&arguments.split(' ').collect::<Vec<_>>());
    (ended, dir)
}

fn find(&(world, bug, model, faults): &Case) {
    let run = |state, model, seed| {
        run(
            [bug, state],
            faults.plan(),
            &format!("--world={world} --disk-model={model} --seed={seed}"),
        )
    };
    let mut seed = 1;
    let (found, dir) = loop {
        let (ended, dir) = run("broken", model, seed);
        if ended.code() != Some(0) || !matches!(faults, Faults::At(_)) || seed == SEEDS_MAX {
            break (ended, dir);
        }
        seed += 1;
    };
    found.assert_code(1);
    let needs = match model {
        "ext4" => "finding is possible with the disk model ext4",
        _ => "finding may need the disk model posix",
    };
    assert!(found.stdout.contains(needs), "{}", found.stdout);
    let report = dir.only_run().text("report.html");
    let lost = match bug {
        "fsync-retry" => "that a failed fsync had dropped, at ",
        "unsynced-name" => "the creation of data/",
        "missing-sync" | "rwf-dsync" | "aio" => "that no sync had saved, at 0..",
        _ => "data/",
    };
    assert!(report.contains(needs) && report.contains(lost), "{lost}");
    assert!(!report.contains("data/settings"), "the files of the harness are durable");
    assert!(dir.only_run().text("scenario.toml").contains(&format!("disk-model = \"{model}\"")));

    run("repaired", "posix", seed).0.assert_code(0);
    // Only the harsher model shows some bugs, and the repair holds under both.
    let state = if model == "posix" { "broken" } else { "repaired" };
    if world == "sealed" {
        run(state, "ext4", seed).0.assert_code(0);
    }
}

/// The server reads its count, writes there, syncs, and raises the count, all without a lock.
fn a_race_around_a_sync_is_found() {
    for seed in 1..=5 {
        for (state, code) in [("broken", 1), ("repaired", 0)] {
            let options = format!("--world=sealed --seed={seed} --rate=500 --time-limit=2s");
            run(["race", state], Faults::None.plan(), &options).0.assert_code(code);
        }
    }
}

/// Only a torn state shows this bug.
fn crash_points_tear_writes() {
    let options = "--world=sealed --seed=1 --disk-model=posix";
    let (ended, dir) = run(["tail", "broken"], Faults::None.plan(), options);
    ended.assert_code(0);
    let searched = dir.run(&["crash-points", dir.only_run().path(), "--findings=1"]);
    searched.assert_code(1);
    for text in [", torn: ", "it may need the disk model posix: an append left"] {
        assert!(searched.stdout.contains(text), "{}", searched.stdout);
    }
}

/// A kill closes the connections of a node at once, and a power loss does not.
fn peers_hear_nothing(world: &str) {
    for fault in ["kill", "power-loss"] {
        let options = format!("--world={world} --seed=1 --nodes=3 --rate=20");
        let plan = (6, step(1000, 2000, fault, "one"));
        let (ended, dir) = run(["missing-sync", "repaired"], plan, &options);
        ended.assert_code(0);
        let folder = dir.only_run();
        let target = folder.installed(fault)[0]["targets"][0].to_string();
        let number = target.trim_matches(['"', 'n']);
        let log = folder.text(if number == "2" { "nodes/n3/log" } else { "nodes/n2/log" });
        let prefix = format!("10.77.0.{number}:7000 was silent for ");
        let line = log.lines().find_map(|line| line.strip_prefix(&prefix));
        let silence = line.and_then(|line| line.trim_end_matches(" ms").parse::<u64>().ok());
        assert_eq!(silence.map(|silence| silence > 1500), Some(fault == "power-loss"), "{log}");
    }
}
