//! Skipped tests: tests that need a feature that the machine lacks.
//!
//! Each prints a line `skipped: NAME: reason`, and adds it to the file named by
//! BREAKWATER_SKIP_FILE. With BREAKWATER_NO_SKIP=1 a skipped test is a failure.

use std::fs::File;
use std::io::Write;

/// The only reason that BREAKWATER_NO_SKIP accepts. `.ci/run` repeats these tests with sudo.
pub(crate) const NOT_ROOT: &str = "the tests were not started by root";

/// Records a skipped test. Panics if skips are forbidden.
pub(crate) fn record(name: &str, reason: &str) {
    let line = format!("skipped: {name}: {reason}\n");
    // The test runner would capture `eprint!`.
    std::io::stderr().write_all(line.as_bytes()).expect("stderr is open");
    if let Some(path) = std::env::var_os("BREAKWATER_SKIP_FILE") {
        let file = File::options().append(true).create(true).open(path);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("a writable skip file");
    }
    let is_forbidden = std::env::var_os("BREAKWATER_NO_SKIP").is_some_and(|value| value == "1");
    assert!(!is_forbidden || reason == NOT_ROOT, "BREAKWATER_NO_SKIP forbids this skip: {reason}");
}
