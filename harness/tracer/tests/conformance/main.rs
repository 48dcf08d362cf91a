//! The same probes run on the kernel and in simulations, and must see the same.
//!
//! Each file `probes_*.py` is one test. It runs as a node, with several seeds, with and without a disk
//! that can fail. `PROBE=NAME` chooses the probes whose names contain that.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;
use tracer::WorldOptions;
use tracer::requests::{self, DiskRequest, NodeState, Request};

const PROBES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance");
/// The worlds: their folders, seeds, and whether the probes run on a disk.
const WORLDS: [(&str, u64, bool); 3] =
    [("first", 1, false), ("again", 1, false), ("disk", 2, true)];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [inside, has_disk, command @ ..] = arguments.as_slice()
        && inside == "inside"
    {
        return run_node(has_disk == "true", command);
    }
    let files = fs::read_dir(PROBES).expect("the folder of the probes");
    let names = files.filter_map(|file| {
        let name = file.ok()?.file_name().into_string().ok()?;
        Some(name.strip_circumfix("probes_", ".py")?.to_owned())
    });
    let test =
        |name: String| Test::quick(&name.clone(), &[Simulation, Python], move || compare(&name));
    test_runner::main(BTreeSet::from_iter(names).into_iter().map(test).collect(), 1)
}

/// The first program of a world: runs the command as a node, in the folder that it gets last.
fn run_node(has_disk: bool, command: &[String]) {
    let folder = format!("{}/n1/disk/data", tracer::NODES);
    if has_disk {
        requests::send::<()>(&Request::Disk(1, DiskRequest::Create)).expect("a disk");
    }
    fs::create_dir_all(&folder).expect("a new folder");
    let start = Request::Start {
        node: 1,
        program: command[0].clone().into(),
        arguments: [command, &[folder]].concat(),
        log: format!("{}/seen", tracer::RUN).into(),
    };
    let mut state = requests::send(&start).expect("a node");
    while let NodeState::Running { .. } = state {
        std::thread::sleep(Duration::from_secs(1));
        state = requests::send(&Request::State(1)).expect("a state");
    }
}

fn compare(name: &str) {
    let python = Python.path();
    let python = python.to_string_lossy();
    let wanted = std::env::var("PROBE").unwrap_or_default();
    let command =
        [&*python, "-B", "-S", &format!("{PROBES}/run.py"), name, &wanted].map(str::to_owned);
    // The temporary folder may be in memory, where files behave differently.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary folder");
    let kernel =
        Command::new(&command[0]).args(&command[1..]).arg(folder.path()).env_clear().output();
    let kernel = kernel.expect("Python starts");
    let expected = String::from_utf8_lossy(&kernel.stdout);
    assert!(kernel.status.success(), "{expected}{}", String::from_utf8_lossy(&kernel.stderr));
    for (world, seed, has_disk) in WORLDS {
        let folder = folder.path().join(world);
        fs::create_dir(&folder).expect("a new folder");
        let ended = tracer::run_world(
            options(folder.clone(), seed, has_disk, &command),
            Default::default(),
        )
        .map(|outcome| outcome.ended);
        let seen = fs::read_to_string(folder.join("seen")).unwrap_or_default();
        let only = |text: &str, other: &str| -> String {
            let own = text.lines().filter(|line| !other.lines().any(|known| known == *line));
            own.map(|line| format!("  {line}\n")).collect()
        };
        assert!(
            seen == expected && ended.is_ok(),
            "only on the kernel:\n{}only in the world `{world}`:\n{}{:?}",
            only(&expected, &seen),
            only(&seen, &expected),
            ended.err()
        );
    }
    let log = |world: &str| folder.path().join(world).join(tracer::CALLS);
    assert_eq!(tracer::compare(&log("first"), &log("again")).expect("two logs"), None);
}

fn options(folder: PathBuf, seed: u64, has_disks: bool, command: &[String]) -> WorldOptions {
    let own = ["conformance".to_owned(), "inside".to_owned(), has_disks.to_string()];
    WorldOptions {
        folder,
        program: std::env::current_exe().expect("a running program has a path"),
        arguments: own.iter().chain(command).map(Into::into).collect(),
        environment: Vec::new(),
        seed,
        limit: Duration::from_secs(3_600),
        full_log: false,
        has_disks,
        keeps_data: false,
        shows_output: false,
        leaks_clock: false,
    }
}
