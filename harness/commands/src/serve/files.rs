//! Finds files of runs, and refuses all others.

use std::io;
use std::path::{Component, Path, PathBuf};

pub(super) const HTML: &str = "text/html; charset=utf-8";
/// Largest file that is served.
const SIZE_MAX: u64 = 512 << 20;

/// The reason why a URL has no file that can be served.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotServed {
    /// The file does not exist, or must not be served. Both give the same answer.
    #[error("there is no such file here")]
    Missing,
    /// The file is too large.
    #[error("the file has more than {} MiB; open it locally", SIZE_MAX >> 20)]
    TooLarge,
    /// The file cannot be read.
    #[error("cannot read the file: {0}")]
    Read(#[from] io::Error),
}

/// Finds a file below `root`, which must not contain links. Returns its canonical path and its content type.
pub(super) fn find(root: &Path, path: &str) -> Result<(PathBuf, &'static str), NotServed> {
    let real = resolve(root, path)?;
    let metadata = std::fs::metadata(&real)?;
    // Reading a pipe or a device might never end.
    if !metadata.is_file() {
        return Err(NotServed::Missing);
    }
    if metadata.len() > SIZE_MAX {
        return Err(NotServed::TooLarge);
    }
    let content = content_type(&real);
    Ok((real, content))
}

/// Whether a file name may be served. Other users of this machine can reach the server, and the files that a run has
/// read may be private.
fn is_public(name: &str) -> bool {
    !name.starts_with('.') && name != runner::run::records::KEPT_FILES
}

/// The canonical path, if it is below `root`.
pub(super) fn resolve(root: &Path, path: &str) -> Result<PathBuf, NotServed> {
    let relative = Path::new(path.trim_matches('/'));
    let is_plain = |part: Component<'_>| match part {
        Component::Normal(name) => is_public(&name.to_string_lossy()),
        Component::Prefix(_) | Component::RootDir | Component::CurDir | Component::ParentDir => {
            false
        }
    };
    if path.contains('\0') || !relative.components().all(is_plain) {
        return Err(NotServed::Missing);
    }
    // A link may lead outside, even if its path does not.
    let real = std::fs::canonicalize(root.join(relative)).map_err(|_| NotServed::Missing)?;
    if real.starts_with(root) { Ok(real) } else { Err(NotServed::Missing) }
}

/// Only pages written by the harness are served as HTML; files written by nodes are plain text.
fn content_type(path: &Path) -> &'static str {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_of_node = path.components().any(|part| part.as_os_str() == "nodes");
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("html") if !is_of_node => HTML,
        Some("json") => "application/json",
        Some("xml") => "application/xml",
        Some("jsonl" | "txt" | "log" | "toml") => "text/plain; charset=utf-8",
        None if name == "log" => "text/plain; charset=utf-8",
        Some(_) | None => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder() -> (tempfile::TempDir, PathBuf) {
        let outer = tempfile::tempdir().unwrap();
        let root = std::fs::canonicalize(outer.path()).unwrap().join("results");
        std::fs::create_dir_all(root.join("a/nodes/n1")).unwrap();
        std::fs::write(root.join("../secret"), "x").unwrap();
        std::fs::write(root.join("a/report.html"), "x").unwrap();
        std::fs::write(root.join("a/nodes/n1/x.html"), "x").unwrap();
        std::fs::write(root.join("a/.hidden"), "x").unwrap();
        std::os::unix::fs::symlink("../secret", root.join("out")).unwrap();
        std::os::unix::fs::symlink("a", root.join("latest")).unwrap();
        (outer, root)
    }

    #[test]
    fn no_path_leads_out() {
        let (_outer, root) = folder();
        for path in [
            "../secret",
            "a/../../secret",
            "/etc/passwd",
            "out",
            "a/.hidden",
            "a\0",
            "..",
            "a/./..",
        ] {
            assert!(matches!(find(&root, path), Err(NotServed::Missing)), "{path} was served");
        }
    }

    #[test]
    fn files_are_found_also_by_links_that_stay_inside() {
        let (_outer, root) = folder();
        let real = root.join("a/report.html");
        assert_eq!(find(&root, "latest/report.html").unwrap(), (real, HTML));
    }

    #[test]
    fn what_a_node_wrote_is_never_markup() {
        let (_outer, root) = folder();
        let found = find(&root, "a/nodes/n1/x.html").unwrap();
        assert_eq!(found.1, "application/octet-stream");
    }
}
