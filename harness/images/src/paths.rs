//! Paths that must stay below the root of an image.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use crate::refuse;

/// Maximum number of symbolic links in one path, as in Linux.
const LINKS_MAX: usize = 40;

fn leaves_root<T>(path: &Path) -> io::Result<T> {
    refuse(format!("the path {path:?} leaves the root of the image"))
}

/// A path of an archive without `/` and `.` in front. Refuses one with `..`.
pub(crate) fn sanitize_archive_path(path: &Path) -> io::Result<PathBuf> {
    if path.components().any(|part| part == Component::ParentDir) {
        return leaves_root(path);
    }
    Ok(path.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

/// The place of a path below `root`, as a process with that root would find it. The result has no
/// symbolic link, and need not exist.
pub(crate) fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let reversed = |path: &Path| -> Vec<OsString> { path.iter().rev().map(Into::into).collect() };
    let mut waiting = reversed(path);
    let mut place = root.to_owned();
    let mut links = 0;
    while let Some(part) = waiting.pop() {
        match part.to_str() {
            Some("/") => root.clone_into(&mut place),
            Some(".") => {}
            Some("..") if place == root => return leaves_root(path),
            Some("..") => {
                place.pop();
            }
            _ => {
                place.push(part);
                let Ok(target) = fs::read_link(&place) else { continue };
                links += 1;
                if links > LINKS_MAX {
                    return refuse(format!("the path {path:?} has a loop of symbolic links"));
                }
                place.pop();
                waiting.extend(reversed(&target));
            }
        }
    }
    Ok(place)
}
