//! The files that a running node uses, as `/proc` shows them.

use std::path::PathBuf;

use procfs::process::{FDPermissions, FDTarget, MMPermissions, MMapPath, Process};

use crate::process::tree::descendants;

/// A path of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodePath {
    /// The path as the node knows it.
    pub inside: PathBuf,
    /// A path by which this process reaches the same file, while the node runs.
    pub outside: PathBuf,
}

/// The places where the node with this main process may keep data: the files that its processes have
/// open or mapped for writing, and the absolute paths in their arguments.
pub fn used_paths(main: i32) -> Vec<NodePath> {
    let pids = descendants(main).unwrap_or_default().into_keys().chain([main]);
    let of_process = |process: Process| {
        let paths = written_files(&process).into_iter().chain(named_paths(&process));
        paths.map(|path| path_of(process.pid, path)).collect::<Vec<_>>()
    };
    pids.filter_map(|pid| Process::new(pid).ok()).flat_map(of_process).collect()
}

/// An absolute path in the mounts of a process.
pub fn path_of(pid: i32, inside: PathBuf) -> NodePath {
    let root = PathBuf::from(format!("/proc/{pid}/root"));
    NodePath { outside: root.join(inside.trim_prefix("/")), inside }
}

fn written_files(process: &Process) -> Vec<PathBuf> {
    let open = process.fd().into_iter().flatten().flatten();
    let open = open.filter(|file| file.mode().contains(FDPermissions::WRITE));
    let open = open.filter_map(|file| match file.target {
        FDTarget::Path(path) => Some(path),
        _ => None,
    });
    let mapped = process.maps().into_iter().flatten();
    let mapped =
        mapped.filter(|map| map.perms.contains(MMPermissions::WRITE | MMPermissions::SHARED));
    let mapped = mapped.filter_map(|map| match map.pathname {
        MMapPath::Path(path) => Some(path),
        _ => None,
    });
    open.chain(mapped).collect()
}

/// The arguments such as `/var/db` and `--dir=/var/db`.
fn named_paths(process: &Process) -> Vec<PathBuf> {
    let arguments = process.cmdline().unwrap_or_default();
    let values = arguments.iter().skip(1).filter_map(|argument| argument.rsplit('=').next());
    values.filter(|value| value.starts_with('/') && value.len() > 1).map(PathBuf::from).collect()
}
