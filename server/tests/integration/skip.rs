//! Tells of a test that is skipped because it may not mount a small disk.
//!
//! The line `skipped: NAME: reason; enable: COMMAND` goes to stderr, and to the file named by
//! BREAKWATER_SKIP_FILE, as in the crate `test-runner`. With BREAKWATER_NO_SKIP=1 a skipped test is
//! a failure.

use std::fs::File;
use std::io::Write;

const REASON: &str = "`unshare` and `mount` may not make a tmpfs in a mount namespace";
const REMEDY: &str = r#"cargo --config 'target."cfg(unix)".runner="sudo"' test --workspace"#;

/// Records a skipped test. Panics if skips are forbidden.
pub(crate) fn without_mounts(name: &str) {
    let line = format!("skipped: {name}: {REASON}; enable: {REMEDY} {name}\n");
    // The test runner would capture `eprint!`.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
    if let Some(path) = std::env::var_os("BREAKWATER_SKIP_FILE") {
        let mut file = File::options().append(true).create(true).open(path).unwrap();
        file.write_all(line.as_bytes()).unwrap();
    }
    let is_forbidden = std::env::var_os("BREAKWATER_NO_SKIP").is_some_and(|value| value == "1");
    assert!(!is_forbidden, "BREAKWATER_NO_SKIP forbids this skip: {REASON}");
}
