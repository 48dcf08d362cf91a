//! Code that is shared by the test programs with a `main` of their own.

pub(crate) mod witness;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Copies a program, so that every user can run it.
pub(crate) fn install(program: &Path, copy: &Path) {
    fs::copy(program, copy)
        .and_then(|_| fs::set_permissions(copy, Permissions::from_mode(0o755)))
        .unwrap_or_else(|error| panic!("copy {}: {error}", program.display()));
}
