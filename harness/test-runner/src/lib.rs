//! Runs the tests that need more from the machine than a build does.
//!
//! ```text
//! cargo test ── test program ─┬─ the same program: probes the machine, once for each user
//!                             ├─ a requirement is missing: skipped, with the command that enables it
//!                             └─ the same program: hides what the test did not declare, and runs it
//! ```
//!
//! A test that forgets a [`Requirement`] therefore fails on the machine of its author too. Each test
//! has a process of its own with one thread, so it may fork, and no file that it has open for
//! writing leaks into the children of another test. Real-time tests and CPU-heavy tests never run
//! at the same time.

mod group;
mod hiding;
mod probe;
mod program;
mod requirement;
mod skip;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use nix::sys::signal::{SigHandler, SigSet, Signal, signal};

use group::Group;
pub use requirement::{Requirement, ordinary_user};

/// The first argument of a child process that runs one test. The test's name and a temporary folder follow.
const ONE_TEST: &str = "--one-test";
/// Maximum number of concurrent tests; their nodes share one disk.
const THREADS_MAX: usize = 8;
/// Prints the time of each test, like the option of Rust's own test programs.
const REPORT_TIME: &str = "--report-time";
/// Time after which a test counts as hanging, in the quick tier and in the others.
const QUICK_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const TIMEOUT: Duration = Duration::from_secs(30 * 60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A test, which fails by panicking. The constructor names its tier (see the crate `test-tiers`). It can use only the
/// requirements that it declares.
pub struct Test {
    name: String,
    requirements: BTreeSet<Requirement>,
    is_quick: bool,
    group: Group,
    body: Box<dyn FnOnce()>,
}

impl Test {
    /// The name by which filters select the test.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A test of the quick tier.
    pub fn quick(name: &str, requirements: &[Requirement], body: impl FnOnce() + 'static) -> Test {
        // A simulation skips all waiting, so it keeps a core busy.
        let is_simulated = requirements.contains(&Requirement::Simulation);
        Test {
            name: name.to_owned(),
            requirements: requirement::with_implied(requirements),
            is_quick: true,
            group: if is_simulated { Group::CpuHeavy } else { Group::RealTime },
            body: Box::new(body),
        }
    }

    /// A test of the ci tier.
    pub fn ci(name: &str, requirements: &[Requirement], body: impl FnOnce() + 'static) -> Test {
        Test { is_quick: false, ..Test::quick(name, requirements, body) }
    }

    /// A test of the full tier. `::full_size` is appended to its name.
    pub fn full(name: &str, requirements: &[Requirement], body: impl FnOnce() + 'static) -> Test {
        Test::ci(name, requirements, body).in_full_tier()
    }

    /// Moves one test of a list that shares its constructor to the full tier.
    pub fn in_full_tier(self) -> Test {
        Test { name: format!("{}::full_size", self.name), is_quick: false, ..self }
    }

    /// Marks a test that keeps the cores busy without a simulation, such as a benchmark.
    pub fn cpu_heavy(self) -> Test {
        Test { group: Group::CpuHeavy, ..self }
    }

    /// Marks a test that makes real runs beside a few short simulated ones, so that the real runs get
    /// idle cores.
    pub fn real_time(self) -> Test {
        Test { group: Group::RealTime, ..self }
    }
}

/// The `main` of a test program. Runs `per_core` tests at a time on each core, unless
/// `--test-threads` is given. Must be called while the process has one thread.
pub fn main(tests: Vec<Test>, per_core: usize) -> ! {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [probe::ARGUMENT] => probe::answer(),
        [ONE_TEST, name, folder] => {
            let test = tests.into_iter().find(|test| test.name == name).expect("a known test");
            reset_signals();
            hiding::hide_all_but(&test.requirements, Path::new(folder));
            requirement::grant(test.requirements);
            (test.body)();
        }
        _ => run_all(tests, per_core),
    }
    std::process::exit(0)
}

/// Resets ignored and blocked signals, which are inherited: `nohup` ignores SIGHUP, and a shell's `&` SIGINT.
fn reset_signals() {
    let set_by_rust = [Signal::SIGPIPE, Signal::SIGSEGV, Signal::SIGBUS];
    for inherited in Signal::iterator().filter(|other| !set_by_rust.contains(other)) {
        // SAFETY: SIG_DFL runs no code. The call fails only for SIGKILL and SIGSTOP.
        let _ = unsafe { signal(inherited, SigHandler::SigDfl) };
    }
    SigSet::empty().thread_set_mask().expect("an empty mask is valid");
}

fn run_all(mut tests: Vec<Test>, per_core: usize) -> ! {
    // Cores are idle while one group waits for the other to end. Sorted, that happens only once.
    tests.sort_by_key(|test| test.group);
    let mut names = BTreeSet::new();
    for test in &tests {
        assert!(names.insert(&test.name), "two tests are called {}", test.name);
    }
    let reports_time = std::env::args().any(|argument| argument == REPORT_TIME);
    let mut arguments =
        Arguments::from_iter(std::env::args().filter(|argument| argument != REPORT_TIME));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    arguments.test_threads.get_or_insert((per_core * cores).min(THREADS_MAX));
    let shows_output = arguments.nocapture;
    let trial = |Test { name, requirements, is_quick, group, .. }| {
        let timeout = if is_quick { QUICK_TIMEOUT } else { TIMEOUT };
        let trial = Trial::ignorable_test(name.clone(), move || {
            if let Some(missing) = requirement::first_missing(&requirements) {
                return skip::record(&name, &missing).map(|()| Completion::ignored());
            }
            let _turn = group.wait_for_turn();
            let began = Instant::now();
            let result = run_in_child(&name, shows_output, timeout);
            if reports_time {
                let line =
                    format!("test {name} ... took <{:.3}s>\n", began.elapsed().as_secs_f64());
                std::io::stderr().write_all(line.as_bytes())?;
            }
            result.map(|()| Completion::Completed)
        });
        trial.with_ignored_flag(!is_quick)
    };
    let trials: Vec<Trial> = tests.into_iter().map(trial).collect();
    let is_left_out =
        |trial: &&Trial| !arguments.is_filtered_out(trial) && arguments.is_ignored(trial);
    let left_out = trials.iter().filter(is_left_out).count();
    let conclusion = libtest_mimic::run(&arguments, trials);
    if left_out > 0 && !arguments.list {
        eprintln!(
            "tests of slower tiers: {left_out}; add `-- --ignored --skip full_size` for the ci tier, \
             or `-- --ignored full_size` for the full tier"
        );
    }
    conclusion.exit()
}

/// Runs a test in a child process. The error contains the test's output.
fn run_in_child(name: &str, shows_output: bool, timeout: Duration) -> Result<(), Failed> {
    let folder = tempfile::Builder::new().prefix("breakwater-test-").tempdir_in("/tmp")?;
    let output = folder.path().join("output");
    let mut command = Command::new(std::env::current_exe()?);
    command.args([ONE_TEST, name]).arg(folder.path()).stdin(Stdio::null());
    if !shows_output {
        let file = File::create(&output)?;
        command.stdout(file.try_clone()?).stderr(file);
    }
    let mut child = command.spawn()?;
    let deadline = Instant::now() + timeout;
    let failure = loop {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => break status.to_string(),
            None if Instant::now() < deadline => std::thread::park_timeout(POLL_INTERVAL),
            None => {
                child.kill()?;
                child.wait()?;
                break format!("not ended within {timeout:?}");
            }
        }
    };
    let printed = fs::read(&output).unwrap_or_default();
    Err(format!("{}{failure}", String::from_utf8_lossy(&printed)).into())
}
