//! Worlds in which a node spins, until two stop signals abort them.
//!
//! ```text
//! test ── signals ──> this program: spin-world ── world ── this program: spin ROLE ── node 2
//! ```

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "these are tests")]

use std::hint::black_box;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::Pid;
use test_runner::Requirement::Simulation;
use test_runner::Test;
use tracer::{Outcome, Setup};

use crate::programs::start;

const NODE: u16 = 2;
/// Virtual time at which the node starts.
const START: Duration = Duration::from_secs(7);
/// The file in the folder of the run that tells that the node begins to spin.
const MARKER: &str = "spinning";
/// Real time for which the node spins before the abort. The tracer looks at the last 4 seconds.
const SPIN_TIME: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(100);

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick("a-node-that-counts-spins", &[Simulation], || is_reported("counting")),
        Test::quick("a-node-that-yields-spins", &[Simulation], || is_reported("yielding")),
        Test::quick("a-spin-is-an-error-by-default", &[Simulation], is_an_error_by_default),
    ]
}

fn is_reported(role: &str) {
    let folder = tempfile::tempdir().unwrap();
    let outcome = abort(role, true, folder.path()).unwrap();
    let spin = outcome.spin.unwrap();
    assert_eq!(spin.node, NODE);
    assert!(spin.program.starts_with("world"), "{spin:?}");
    assert_eq!(outcome.ended.status, 137);
    assert!(outcome.ended.virtual_time > START, "{:?}", outcome.ended.virtual_time);
    let log = fs::read_to_string(folder.path().join(format!("nodes/{NODE}.log"))).unwrap();
    assert_eq!(log, "about to spin\n");
    assert!(fs::metadata(folder.path().join(tracer::CALLS)).unwrap().len() > 1_000);
}

fn is_an_error_by_default() {
    let folder = tempfile::tempdir().unwrap();
    let error = abort("counting", false, folder.path()).unwrap_err();
    assert!(error.contains("stopped twice"), "{error}");
}

/// Runs a world in another process, and stops it twice while its node spins.
fn abort(role: &str, reports_spins: bool, folder: &Path) -> Result<Outcome, String> {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["spin-world", role, &reports_spins.to_string()]).arg(folder);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while !folder.join(MARKER).exists() {
        if child.try_wait().unwrap().is_some() || Instant::now() > deadline {
            child.kill().unwrap();
            panic!("the node did not begin to spin: {:?}", child.wait_with_output());
        }
        thread::sleep(Duration::from_millis(20));
    }
    for _ in 0..2 {
        thread::sleep(SPIN_TIME / 2);
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
    }
    // `run_world` kills a tracer that does not end after the abort.
    serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap()
}

/// Runs the world, and prints its result as JSON.
pub(crate) fn run_world(role: &str, reports_spins: bool, folder: &Path) {
    let own = std::env::current_exe().unwrap();
    let options = crate::options(1, folder, &[own.to_str().unwrap(), "spin", role], false);
    let setup = Setup { reports_spins, ..Setup::default() };
    let result = tracer::run_world(options, setup).map_err(|error| error.to_string());
    println!("{}", serde_json::to_string(&result).unwrap());
}

/// Starts the node, and outlives the first stop signal.
pub(crate) fn first_program(role: &str) {
    // SAFETY: installs no handler.
    unsafe { signal(Signal::SIGINT, SigHandler::SigIgn) }.unwrap();
    thread::sleep(START);
    start(NODE, role);
    thread::sleep(Duration::from_secs(86_400));
}

fn announce() {
    println!("about to spin");
    fs::write(Path::new(tracer::RUN).join(MARKER), "").unwrap();
}

/// A node with one endless turn.
pub(crate) fn counting() {
    announce();
    let mut count = 0_u64;
    loop {
        count = black_box(count.wrapping_add(1));
    }
}

/// A node whose system calls make virtual time crawl.
pub(crate) fn yielding() {
    announce();
    loop {
        thread::yield_now();
    }
}
