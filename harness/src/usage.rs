//! Errors for invalid options.

pub use check::usage::{BadUsage, bytes, duration, unknown};

/// Refuses `--bug` in a build without planted bugs, and unknown bugs.
pub fn check_bug(bug: Option<&str>) -> Result<(), BadUsage> {
    #[cfg(feature = "simulation")]
    return simulation::worlds::bug(bug).map(drop);
    #[cfg(not(feature = "simulation"))]
    bug.map_or(Ok(()), |name| Err(check::usage::no_planted_bugs(name)))
}
