//! Tests of whole worlds: small programs run in them, each twice with the same seed.
//!
//! ```text
//! cargo test ── for each program ── world ── this program: program NAME ── its nodes
//! ```
//!
//! This test program is itself the program that runs inside: `program NAME`, or `server NAME PATH`.
//!
//! `run SEED FOLDER PROGRAM ARGUMENTS...` runs any program, to find out what it needs.

#![expect(clippy::print_stdout, reason = "`run` and `compare` report on stdout")]

mod crashes;
mod disks;
mod durability;
mod host;
mod networks;
mod polls;
mod programs;
mod schedules;
mod servers;
mod spins;

use std::path::Path;
use std::time::Duration;

use test_runner::Requirement::Simulation;
use test_runner::Test;
use tracer::{Ended, WorldError, WorldOptions};

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["program", name] => programs::run(name),
        ["server", name, path] => servers::run(name, path),
        ["run", seed, folder, program @ ..] => {
            let folder = Path::new(folder);
            std::fs::create_dir_all(folder).expect("a new folder");
            let ended = world(seed.parse().expect("a number"), folder, program, true);
            println!("{ended:?}");
        }
        ["spin", role] => spins::first_program(role),
        ["loop-world", role, folder] => spins::run_impatient_world(role, folder.as_ref()),
        ["spin-world", role, reports_spins, folder] => {
            spins::run_world(role, *reports_spins == "true", folder.as_ref());
        }
        ["as-user", folder] => host::as_user(folder.as_ref()),
        ["compare", before, now] => {
            println!("{:#?}", tracer::compare(before.as_ref(), now.as_ref()));
        }
        _ => test_runner::main(tests(), 1),
    }
}

fn tests() -> Vec<Test> {
    let of_programs = programs::PROGRAMS.iter().map(|&(name, _)| {
        let is_slow = matches!(name, "long-computation" | "busy-wait-with-vectors");
        let in_tier = if is_slow { Test::ci } else { Test::quick };
        in_tier(name, &[Simulation], move || compare_worlds(&["program", name]))
    });
    let of_servers = servers::CASES.iter().map(|case| {
        Test::ci(case.name, &[Simulation, case.server], || {
            compare_worlds(&["server", case.name, &case.server.path().to_string_lossy()]);
        })
    });
    of_servers.chain(of_programs).chain(host::tests()).chain(spins::tests()).collect()
}

/// Runs this program with these arguments twice with one seed and once with another. The first two
/// must be the same, call by call.
fn compare_worlds(arguments: &[&str]) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let own = std::env::current_exe().expect("a running program has a path");
    let own = own.to_string_lossy();
    let mut outputs = Vec::new();
    for (run, seed) in [("first", 1), ("again", 1), ("other", 2)] {
        let folder = folder.path().join(run);
        std::fs::create_dir(&folder).expect("a new folder");
        let ended = world(seed, &folder, &[&[&*own], arguments].concat(), false);
        let output = std::fs::read_to_string(folder.join("output.txt")).unwrap_or_default();
        assert!(ended.as_ref().is_ok_and(|ended| ended.status == 0), "{ended:?}\n{output}");
        outputs.push(output);
    }
    let log = |run: &str| folder.path().join(run).join(tracer::CALLS);
    let difference = |run: &str| tracer::compare(&log("first"), &log(run)).expect("two logs");
    assert_eq!(difference("again"), None, "the same seed");
    assert_eq!(outputs[0], outputs[1], "the same seed, but another output");
    assert!(difference("other").is_some(), "another seed changes nothing");
}

fn world(
    seed: u64,
    folder: &Path,
    program: &[&str],
    shows_output: bool,
) -> Result<Ended, WorldError> {
    let setup = tracer::Setup {
        has_clock_jitter: true,
        holds_strikes: true,
        strikes: match program {
            [_, "program", name] => crashes::strikes(name),
            [_, "server", ..] => servers::strikes(),
            _ => Vec::new(),
        },
        ..tracer::Setup::default()
    };
    Ok(tracer::run_world(options(seed, folder, program, shows_output), setup)?.ended)
}

fn options(seed: u64, folder: &Path, program: &[&str], shows_output: bool) -> WorldOptions {
    WorldOptions {
        folder: folder.to_owned(),
        program: program[0].into(),
        arguments: program.iter().map(Into::into).collect(),
        environment: vec![("PATH".into(), "/usr/bin:/bin".into())],
        seed,
        limit: Duration::from_secs(100_000),
        full_log: std::env::var_os("FULL").is_some(),
        has_disks: true,
        keeps_data: false,
        shows_output,
        leaks_clock: false,
    }
}
