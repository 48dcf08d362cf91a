//! Reloads files when they change, so that keys and tokens can be replaced while a server runs.

use std::fmt::Display;
use std::path::Path;
use std::sync::Weak;
use std::time::{Duration, SystemTime};

/// Interval at which files are checked for changes.
const INTERVAL: Duration = Duration::from_millis(500);

/// Configuration that was read from files and can be read again.
pub trait Reload: Send + Sync + 'static {
    /// The reason why the files cannot be used.
    type Error: Display;

    /// The name of the configuration in the log, such as `tokens`.
    const WHAT: &'static str;

    /// The files.
    fn paths(&self) -> Vec<&Path>;

    /// Reads the files again. After an error the old configuration stays in use.
    fn reload(&self) -> Result<(), Self::Error>;
}

/// Reloads the configuration whenever a file changes, until it is dropped elsewhere. Files that
/// belong together may be replaced one after the other: an error in between is logged, and the next
/// change is tried again.
pub(crate) async fn follow_files<T: Reload>(files: Weak<T>) {
    let mut seen = match files.upgrade() {
        Some(files) => stamps(&*files),
        None => return,
    };
    let mut interval = tokio::time::interval(INTERVAL);
    loop {
        interval.tick().await;
        let Some(files) = files.upgrade() else { return };
        let now = stamps(&*files);
        if now == seen {
            continue;
        }
        seen = now;
        match files.reload() {
            Ok(()) => tracing::info!(paths = ?files.paths(), "{} read again", T::WHAT),
            Err(error) => tracing::warn!("the {} stay as they were: {error}", T::WHAT),
        }
    }
}

/// Modification time and size of each file.
fn stamps(files: &impl Reload) -> Vec<Option<(SystemTime, u64)>> {
    let stamp = |path: &Path| {
        let metadata = std::fs::metadata(path).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    files.paths().into_iter().map(stamp).collect()
}
