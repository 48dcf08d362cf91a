//! Tests of whole worlds: small programs run in them, each twice with the same seed.
//!
//! ```text
//! cargo test ── for each program ── world ── this program: program NAME ── its nodes
//! ```
//!
//! This test program has its own `main`, because a world is forked from a process with one thread,
//! and because it is itself the program that runs inside: `program NAME`.
//!
//! `run SEED FOLDER PROGRAM ARGUMENTS...` runs any program, to find out what it needs.

#![expect(clippy::print_stdout, reason = "`run` and `compare` report on stdout")]

mod crashes;
mod disks;
mod durability;
mod host;
mod networks;
mod programs;
mod schedules;
mod servers;
#[path = "../../../tests/common/skip.rs"]
mod skip;
#[path = "../../../tests/common/suite.rs"]
mod suite;

use std::path::Path;
use std::time::Duration;

use libtest_mimic::Arguments;
use sealed::{Ended, WorldError, WorldOptions};
use suite::Outcome;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["program", name] => programs::run(name),
        ["run", seed, folder, program @ ..] => {
            let folder = Path::new(folder);
            std::fs::create_dir_all(folder).expect("a new folder");
            let ended = world(seed.parse().expect("a number"), folder, program, true);
            println!("{ended:?}");
        }
        ["as-user", folder] => host::as_user(folder.as_ref()),
        ["compare", before, now] => {
            println!("{:#?}", sealed::compare(before.as_ref(), now.as_ref()));
        }
        _ => test(),
    }
}

fn test() {
    let trials = programs::PROGRAMS.iter().map(|&(name, _)| {
        suite::trial(name, move || match compare_worlds(name) {
            Ok(()) => Outcome::Passed,
            Err(Failure::Skipped(reason)) => Outcome::Skipped(reason),
            Err(Failure::Failed(reason)) => panic!("{reason}"),
        })
    });
    let of_host = host::TESTS.iter().map(|&(name, test)| {
        suite::trial(name, move || {
            match test(tempfile::tempdir().expect("a temporary folder").path()) {
                Ok(()) => Outcome::Passed,
                Err(WorldError::Forbidden(reason)) => Outcome::Skipped(reason),
                Err(error) => panic!("{error}"),
            }
        })
    });
    // With one thread the tests run on the main thread, from which a world can be forked.
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    libtest_mimic::run(&arguments, trials.chain(of_host).collect()).exit();
}

enum Failure {
    Skipped(String),
    Failed(String),
}

/// Runs a program twice with one seed and once with another. The first two must be the same, call
/// by call.
fn compare_worlds(name: &str) -> Result<(), Failure> {
    let servers = [servers::REDIS, servers::NATS, servers::ETCD];
    let needed = servers.into_iter().find(|server| {
        let kind = name.strip_suffix("-power-loss");
        kind.is_some_and(|kind| server.contains(kind)) && !Path::new(server).exists()
    });
    if let Some(server) = needed {
        return Err(Failure::Skipped(format!("there is no {server}")));
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let own = std::env::current_exe().expect("a running program has a path");
    let own = own.to_string_lossy();
    let mut outputs = Vec::new();
    for (run, seed) in [("first", 1), ("again", 1), ("other", 2)] {
        let folder = folder.path().join(run);
        std::fs::create_dir(&folder).expect("a new folder");
        let ended = world(seed, &folder, &[&own, "program", name], false);
        let output = std::fs::read_to_string(folder.join("output.txt")).unwrap_or_default();
        match ended {
            Ok(ended) if ended.status == 0 => outputs.push(output),
            Ok(ended) => return Err(Failure::Failed(format!("{ended:?}\n{output}"))),
            Err(WorldError::Forbidden(reason)) => return Err(Failure::Skipped(reason)),
            Err(error) => return Err(Failure::Failed(format!("{error}\n{output}"))),
        }
    }
    let log = |run: &str| folder.path().join(run).join(sealed::CALLS);
    if let Some(difference) = sealed::compare(&log("first"), &log("again")).expect("two logs") {
        return Err(Failure::Failed(format!("the same seed: {difference:?}")));
    }
    if outputs[0] != outputs[1] {
        return Err(Failure::Failed("the same seed, but another output".to_owned()));
    }
    if sealed::compare(&log("first"), &log("other")).expect("two logs").is_none() {
        return Err(Failure::Failed("another seed changes nothing".to_owned()));
    }
    Ok(())
}

fn world(
    seed: u64,
    folder: &Path,
    program: &[&str],
    shows_output: bool,
) -> Result<Ended, WorldError> {
    sealed::run(options(seed, folder, program, shows_output))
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
