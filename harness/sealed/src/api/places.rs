//! Names of files and addresses in every world.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// The folder that belongs to the world. A program that changes its root folder must keep it.
pub const ROOT: &str = "/mnt";
/// The folder of the run, inside of the world.
pub const RUN: &str = "/mnt/run";
/// The folder of the nodes' data, in memory.
pub const NODES: &str = "/mnt/run/nodes";
/// A folder for temporary files, in memory.
pub const TEMPORARY: &str = "/mnt/tmp";
/// The folder with the images of [`Setup::images`](crate::Setup::images).
pub const IMAGES: &str = "/mnt/images";

/// The folders in which a world has its own files instead of those of the machine.
pub(crate) const OF_THE_WORLD: [&str; 4] = [ROOT, "/dev", "/proc", "/sys"];
/// The files with which a world resolves names.
pub(crate) const NAME_FILES: [&str; 3] = ["/etc/hosts", "/etc/nsswitch.conf", "/etc/resolv.conf"];
/// The folders in which all programs of the machine leave temporary files.
pub(crate) const SHARED_TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/run/lock"];
/// The beginning of the folders in which Java looks at the counters of other processes.
pub(crate) const JAVA_COUNTERS: &str = "/tmp/hsperfdata_";

/// Name of the log of system calls in the folder of the run.
pub const CALLS: &str = "calls.log";
/// Name of the file with the output of the first program, in the folder of the run.
pub const OUTPUT: &str = "output.txt";

/// Addresses of nodes begin with these bytes; the first program has the last one.
pub(crate) const PREFIX: [u8; 3] = [10, 77, 0];
pub(crate) const FIRST_PROGRAM: u8 = 254;

/// The address of a node.
pub fn address(node: u16) -> Ipv4Addr {
    let last = u8::try_from(node).ok().filter(|&node| node > 0).unwrap_or(FIRST_PROGRAM);
    Ipv4Addr::new(PREFIX[0], PREFIX[1], PREFIX[2], last)
}

/// The path of [`removed_files`] below the folder of its node.
pub(crate) const REMOVED_FILES: &str = "disk/lost";

/// The folder in which the disk of a node keeps removed files, until no power loss can bring them back.
pub(crate) fn removed_files(node: u16) -> PathBuf {
    format!("{NODES}/n{node}/{REMOVED_FILES}").into()
}

/// The name of a node, which resolves to its address.
pub(crate) fn host_name(node: u16) -> String {
    if node == 0 { "harness".to_owned() } else { format!("n{node}") }
}

/// Whether a file of the machine at this absolute path shows in a world.
pub fn is_of_host(path: &Path) -> bool {
    !OF_THE_WORLD.iter().any(|own| path.starts_with(own))
        && !NAME_FILES.iter().any(|own| path == Path::new(own))
        && !path.as_os_str().as_encoded_bytes().starts_with(JAVA_COUNTERS.as_bytes())
}
