//! Worlds in which a node spins, until the tracer preempts it or two stop signals abort them.
//!
//! ```text
//! test ── signals ──> this program: spin-world ── world ── this program: spin ROLE ── node 2
//! ```

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "these are tests")]

use std::hint::black_box;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::Pid;
use test_runner::Requirement::Simulation;
use test_runner::Test;
use tracer::requests::{self, NodeState, Request};
use tracer::{Outcome, Setup};

use crate::programs::start;

const NODE: u16 = 2;
/// Virtual time at which the node starts.
const START: Duration = Duration::from_secs(7);
/// The file in the folder of the run that tells that the node begins to spin.
const MARKER: &str = "spinning";
/// Real time for which the node spins before the abort. The tracer looks at the last 4 seconds.
const SPIN_TIME: Duration = Duration::from_secs(5);
/// The `Setup::computation_limit` of the tests of preemption.
const COMPUTATION_LIMIT: Duration = Duration::from_millis(300);
/// The role of a node that counts after the final stop has begun.
const AT_THE_END: &str = "counting-at-the-end";
const TIMEOUT: Duration = Duration::from_secs(100);

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick("a-counting-wait-is-preempted", &[Simulation], a_wait_is_preempted),
        Test::quick("an-endless-loop-ends-the-world", &[Simulation], a_loop_is_endless),
        Test::quick("a-loop-at-the-end-is-killed", &[Simulation], a_final_loop_is_killed),
        Test::quick("a-node-that-yields-spins", &[Simulation], is_reported_at_an_abort),
        Test::quick("a-spin-is-an-error-by-default", &[Simulation], is_an_error_by_default),
    ]
}

/// Runs a world with a low limit on computations, in another process.
fn impatient_world(role: &str) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args(["loop-world", role]).arg(folder.path()).output().unwrap();
    serde_json::from_slice::<Result<Outcome, String>>(&output.stdout).unwrap().unwrap()
}

fn a_wait_is_preempted() {
    let outcome = impatient_world("waiting");
    assert_eq!((outcome.ended.status, outcome.spin), (0, None));
    let preempted = outcome.preempted.unwrap();
    assert_eq!(preempted.stack.function.as_deref(), Some("world::spins::waiting"));
    assert!(!preempted.is_endless);
}

fn a_loop_is_endless() {
    let spin = impatient_world("counting").spin.unwrap();
    assert_eq!((spin.node, spin.is_endless), (NODE, true));
    assert_eq!(spin.stack.function.as_deref(), Some("world::spins::counting"));
}

fn a_final_loop_is_killed() {
    let [first, second] = [AT_THE_END; 2].map(impatient_world);
    assert_eq!((first.ended.status, first.spin, first.preempted), (137, None, None));
    assert_eq!(first.ended.virtual_time, second.ended.virtual_time);
}

fn is_reported_at_an_abort() {
    let folder = tempfile::tempdir().unwrap();
    let outcome = abort("yielding", true, folder.path()).unwrap();
    let spin = outcome.spin.unwrap();
    assert_eq!(spin.node, NODE);
    assert!(spin.program.starts_with("world"), "{spin:?}");
    assert_eq!(spin.stack.function.as_deref(), Some("world::spins::yielding"));
    assert!(!spin.is_endless);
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

pub(crate) fn run_world(role: &str, reports_spins: bool, folder: &Path) {
    print_world(role, Setup { reports_spins, ..Setup::default() }, folder);
}

pub(crate) fn run_impatient_world(role: &str, folder: &Path) {
    let computation_limit = Some(COMPUTATION_LIMIT);
    print_world(role, Setup { reports_spins: true, computation_limit, ..Setup::default() }, folder);
}

/// Runs the world, and prints its result as JSON.
fn print_world(role: &str, setup: Setup, folder: &Path) {
    let own = std::env::current_exe().unwrap();
    let options = crate::options(1, folder, &[own.to_str().unwrap(), "spin", role], false);
    let result = tracer::run_world(options, setup).map_err(|error| error.to_string());
    println!("{}", serde_json::to_string(&result).unwrap());
}

/// Starts the node, outlives the first stop signal, and exits with the status of the node.
pub(crate) fn first_program(role: &str) {
    // SAFETY: installs no handler.
    unsafe { signal(Signal::SIGINT, SigHandler::SigIgn) }.unwrap();
    thread::sleep(START);
    if role == AT_THE_END {
        let () = requests::send(&Request::End).unwrap();
    }
    start(NODE, if role == AT_THE_END { "counting" } else { role });
    loop {
        thread::sleep(Duration::from_secs(1));
        if let NodeState::Gone { status } = requests::send(&Request::State(NODE)).unwrap() {
            std::process::exit(status.unwrap());
        }
    }
}

fn announce() {
    println!("about to spin");
    fs::write(Path::new(tracer::RUN).join(MARKER), "").unwrap();
}

/// A node that counts until another thread has slept.
#[inline(never)]
pub(crate) fn waiting() {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    thread::spawn(|| {
        thread::sleep(Duration::from_millis(5));
        IS_DONE.store(true, Ordering::Relaxed);
    });
    let mut count = 0_u64;
    while !IS_DONE.load(Ordering::Relaxed) {
        count = black_box(count.wrapping_add(1));
    }
}

/// A node with one endless turn.
#[inline(never)]
pub(crate) fn counting() {
    announce();
    let mut count = 0_u64;
    loop {
        count = black_box(count.wrapping_add(1));
    }
}

/// A node whose system calls make virtual time crawl.
#[inline(never)]
pub(crate) fn yielding() {
    announce();
    loop {
        thread::yield_now();
    }
}
