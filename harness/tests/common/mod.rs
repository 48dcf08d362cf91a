//! Code that is shared by the test programs with a `main` of their own.
//!
//! ```text
//! main ── suite::trial ──> libtest-mimic ──> skip (tests that cannot run here)
//!              └─ observes processes directly: witness
//! ```

pub(crate) mod skip;
pub(crate) mod suite;
pub(crate) mod witness;

use std::path::Path;
use std::process::Command;

use libtest_mimic::{Arguments, Trial};

/// Most tests at a time; their nodes share one disk.
const THREADS_MAX: usize = 8;

/// Runs tests that mostly wait: three on each core, unless `--test-threads` is given.
pub(crate) fn run_side_by_side(trials: Vec<Trial>) -> ! {
    let mut arguments = Arguments::from_args();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    arguments.test_threads.get_or_insert((3 * cores).min(THREADS_MAX));
    libtest_mimic::run(&arguments, trials).exit()
}

/// Copies a program, so that every user can run it.
///
/// Another process writes the copy. A file that this one has open for writing leaks into the forks
/// of other tests, and then cannot be executed (ETXTBSY).
pub(crate) fn install(program: &Path, copy: &Path) {
    let status = Command::new("install").arg(program).arg(copy).status();
    assert!(status.expect("install starts").success(), "copy {}", program.display());
}
