//! The released ways to run a world, which [`run_world`] replaces. Only the root of the crate names
//! this module.

use crate::{Branch, Ended, Outcome, Setup, WorldError, WorldOptions, run_world};

/// The same as [`run_world`] with the default [`Setup`].
///
/// # Errors
/// Fails as [`run_world`] does.
#[doc(hidden)]
pub fn run(options: WorldOptions) -> Result<Ended, WorldError> {
    run_branch(options, None)
}

/// The same as [`run_world`] with [`Setup::branch`].
///
/// # Errors
/// Fails as [`run_world`] does.
#[doc(hidden)]
pub fn run_branch(options: WorldOptions, branch: Option<Branch>) -> Result<Ended, WorldError> {
    run_world(options, Setup { branch, ..Setup::default() }).map(|outcome| outcome.ended)
}

/// The same as [`run_world`].
///
/// # Errors
/// Fails as [`run_world`] does.
#[doc(hidden)]
pub fn run_with(options: WorldOptions, setup: Setup) -> Result<Outcome, WorldError> {
    run_world(options, setup)
}
