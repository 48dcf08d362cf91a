//! /dev, /proc and /sys of a container. No write to them reaches the machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use nix::mount::{MsFlags, mount};

use crate::layers::create_folders;
use crate::mounts::{NONE, make_read_only, make_tree_read_only};
use crate::{Bind, Container, failed};

pub(crate) const FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];
/// The devices that the OCI runtime specification gives every container.
const DEVICES: [&str; 6] =
    ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];
/// Each link with its target.
const LINKS: [[&str; 2]; 5] = [
    ["/dev/fd", "/proc/self/fd"],
    ["/dev/stdin", "/proc/self/fd/0"],
    ["/dev/stdout", "/proc/self/fd/1"],
    ["/dev/stderr", "/proc/self/fd/2"],
    ["/dev/ptmx", "pts/ptmx"],
];
const SHARED_MEMORY: &str = "/dev/shm";
/// The parts of /proc through which root could change the machine.
const SETTINGS: [&str; 7] = [
    "/proc/acpi",
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/scsi",
    "/proc/sys",
    "/proc/sysrq-trigger",
];

fn existing<'a>(paths: impl IntoIterator<Item = &'a str>) -> impl Iterator<Item = &'a Path> {
    paths.into_iter().map(Path::new).filter(|path| path.exists())
}

/// The parts that a container takes from its caller.
pub(crate) fn binds(container: &Container) -> Vec<Bind> {
    let mut paths = vec!["/proc", "/sys"];
    if container.allows_namespaces {
        // It is the harness itself, which needs /dev/fuse.
        paths.push("/dev");
    } else {
        paths.extend(DEVICES);
        // A node has a /dev/shm of its own already, which a power loss empties.
        paths.extend(container.layer.as_ref().map(|_| SHARED_MEMORY));
    }
    existing(paths).map(|path| Bind { inside: path.into(), outside: path.into() }).collect()
}

/// Must be called within the container, before its binds are mounted.
pub(crate) fn create_dev() -> io::Result<()> {
    create_folders("/dev".as_ref())?;
    mount(Some("tmpfs"), "/dev", Some("tmpfs"), MsFlags::MS_NOSUID, Some("mode=755"))?;
    for [link, target] in LINKS {
        symlink(target, link)?;
    }
    fs::create_dir(SHARED_MEMORY)?;
    fs::set_permissions(SHARED_MEMORY, Permissions::from_mode(0o1777))?;
    create_folders("/dev/pts".as_ref())?;
    let options = Some("newinstance,ptmxmode=666");
    // Few programs need terminals, and they report it if there are none.
    let _ = mount(Some("devpts"), "/dev/pts", Some("devpts"), MsFlags::MS_NOSUID, options);
    Ok(())
}

/// Must be called within the container, after its binds are mounted.
pub(crate) fn protect() -> io::Result<()> {
    // That protects the mode and the owner of a device, which can still be written.
    existing(DEVICES).try_for_each(make_read_only)?;
    for path in existing(SETTINGS) {
        mount(Some(path), path, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
        make_tree_read_only(path).map_err(failed(path.display()))?;
    }
    existing(["/sys"]).try_for_each(make_tree_read_only)
}
