//! Tells of a test whose requirements the machine lacks.
//!
//! The line `skipped: NAME: reason; enable: COMMAND` goes to stderr, and to the file named by
//! BREAKWATER_SKIP_FILE. With BREAKWATER_NO_SKIP=1 a skipped test is a failure.

use std::fs::File;
use std::io::Write;

use libtest_mimic::Failed;

use crate::requirement::{Missing, Requirement};

pub(crate) fn record(name: &str, missing: &Missing) -> Result<(), Failed> {
    let Missing { requirement, reason, remedy } = missing;
    let line = format!("skipped: {name}: {reason}; enable: {remedy}\n");
    // One write, so that the lines of two tests do not mix.
    std::io::stderr().write_all(line.as_bytes())?;
    if let Some(path) = std::env::var_os("BREAKWATER_SKIP_FILE") {
        File::options().append(true).create(true).open(path)?.write_all(line.as_bytes())?;
    }
    let is_forbidden = std::env::var_os("BREAKWATER_NO_SKIP").is_some_and(|value| value == "1");
    // `.ci/run` repeats the tests that need root with sudo.
    if is_forbidden && *requirement != Requirement::Root {
        return Err(format!("BREAKWATER_NO_SKIP forbids this skip: {reason}").into());
    }
    Ok(())
}
