//! Container images, without a daemon and without root. `docs/reference/images.md` is the manual.
//!
//! ```text
//! Source ─┬─ a name: export (docker, podman, skopeo) ─┐
//!         └─ an archive or a layout ──────────────────┴─> bundle ──> manifest ──> layers ──> cache
//!
//! Image ──> Container ──> the command `harness enter-image ...` ──> enter: mounts, chroot, exec
//!                                                                  └─> agent: further commands, name_server
//! ```
//!
//! An image is unpacked once for each digest. A process keeps the first digest that it finds for a
//! source, and passes it on to its children (`context`), so all runs of a command have one image.

mod agent;
mod bundle;
mod cache;
mod command_output;
mod container;
mod context;
mod disk_root;
mod enter;
mod export;
mod extras;
mod files;
mod image;
mod kernel_files;
mod layers;
mod limits;
mod manifest;
mod mounts;
mod name_server;
mod paths;
pub mod sdk;
mod stdin;
mod streams;
#[cfg(test)]
mod tests;
mod tmpfs;
mod ulimits;
mod user;
mod users;
mod written;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

pub use agent::{Ended, LiveCommand};
pub use container::{Bind, Container};
pub use context::{
    cache_folder, environment_within, has_all_users, images_env_var, layers_folder, load, loaded,
    pin,
};
pub use disk_root::DiskRoot;
pub use enter::enter_if_asked;
pub use extras::HealthCheck;
pub use files::AddedFile;
pub use image::Image;
pub use stdin::Stdin;
pub use tmpfs::TmpfsOptions;
pub use ulimits::Ulimits;
pub use written::{file_versions, written_folders};

/// File extensions that mark a text as a relative path, although it could be an image name.
const ARCHIVE_ENDINGS: [&str; 5] = [".tar", ".tar.gz", ".tgz", ".tar.zst", ".oci"];

/// The place from which an image comes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The absolute path of an archive or of an OCI layout.
    Path(PathBuf),
    /// A name such as `quay.io/coreos/etcd:v3.6.4`.
    Name(String),
}

impl Source {
    /// Tells paths from names by their form alone, so that a missing file never becomes a download.
    /// A relative path begins in the absolute folder `here`.
    pub fn new(text: &str, here: &Path) -> Source {
        let is_archive = ARCHIVE_ENDINGS.iter().any(|ending| text.ends_with(ending));
        if text.starts_with(['.', '/']) || is_archive && !text.contains(':') {
            Source::Path(here.join(text).components().collect())
        } else {
            Source::Name(text.to_owned())
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Path(path) => path.display().fmt(formatter),
            Source::Name(name) => name.fmt(formatter),
        }
    }
}

/// An image that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("the image {image}: {reason}")]
pub struct ImageError {
    image: String,
    reason: String,
}

impl ImageError {
    fn new(image: &Source, reason: impl fmt::Display) -> ImageError {
        ImageError { image: image.to_string(), reason: reason.to_string() }
    }

    /// The same error with this hint in place of its own.
    pub fn with_hint(self, hint: &str) -> ImageError {
        let reason = self.reason.split("\nhint: ").next().unwrap_or_default();
        ImageError { reason: format!("{reason}\nhint: {hint}"), ..self }
    }
}

impl From<ImageError> for io::Error {
    fn from(error: ImageError) -> io::Error {
        io::Error::other(error)
    }
}

/// Returns a function that prefixes an error with the attempted action.
fn failed<E: Into<io::Error>>(what: impl fmt::Display) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error: io::Error = error.into();
        io::Error::new(error.kind(), format!("cannot {what}: {error}"))
    }
}

fn refuse<T>(reason: impl Into<String>) -> io::Result<T> {
    Err(io::Error::other(reason.into()))
}
