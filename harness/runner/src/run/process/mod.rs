//! The process that executes a run: its start, its signals and its command line.

pub mod inherited;
pub mod overtime;
pub mod progress;
pub mod relative_paths;
pub mod stop;

use std::sync::Arc;

use platform::Platform;
use platform::namespaces::Entered;

/// The platform of a run, and the reason for the choice.
pub struct ChosenPlatform {
    /// The platform.
    pub platform: Arc<dyn Platform>,
    /// The reason, for the report.
    pub why: String,
    /// The namespaces that this process entered, if any.
    pub namespaces: Option<Entered>,
}
