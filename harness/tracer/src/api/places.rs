//! Names of files and addresses in every world.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use ::record::hosts::Hosts;

/// The folder of the simulation's own files. A program that changes its root folder must keep it accessible.
pub const ROOT: &str = "/mnt";
/// Name prefix of the files in `ROOT` that a thread opens instead of a file of /proc.
pub(crate) const STAND_IN: &str = "stand-in-";
/// The folder of the run, inside of the world.
pub const RUN: &str = "/mnt/run";
/// The folder of the nodes' data, in memory.
pub const NODES: &str = "/mnt/run/nodes";
/// A folder for temporary files, in memory.
pub const TEMPORARY: &str = "/mnt/tmp";
/// The folder with the images of [`Setup::images`](crate::Setup::images).
pub const IMAGES: &str = "/mnt/images";

/// The folders in which a simulation has its own files instead of the host's.
pub(crate) const OF_THE_WORLD: [&str; 4] = [ROOT, "/dev", "/proc", "/sys"];
/// The entries of [`ROOT`] that a world makes itself, without the numbers at their ends.
const OWN_ENTRIES: [&str; 8] =
    ["bin", "clock-", "etc", "home", "images", "run", "stand-in-", "tmp"];
/// The files with which a world resolves names.
pub(crate) const NAME_FILES: [&str; 3] = ["/etc/hosts", "/etc/nsswitch.conf", "/etc/resolv.conf"];
/// The folders in which all programs of the machine leave temporary files.
pub(crate) const SHARED_TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/run/lock"];
/// Path prefix of the folders in which a JVM reads the performance counters of other processes.
pub(crate) const JAVA_COUNTERS: &str = "/tmp/hsperfdata_";

/// Name of the log of system calls in the folder of the run.
pub const CALLS: &str = "calls.log";
/// Name of the file with the output of the first program, in the folder of the run.
pub const OUTPUT: &str = "output.txt";

/// The last byte of the first program's usual address, and the end of its IPv6 address.
pub(crate) const FIRST_PROGRAM: u8 = 254;

/// The nodes' addresses and names. Each simulation has its own tracer process, which sets this before any use.
static HOSTS: OnceLock<Hosts> = OnceLock::new();

/// Gives the nodes of this tracer's world other addresses and names than the usual ones.
pub(crate) fn set_hosts(hosts: &Hosts) {
    HOSTS.get_or_init(|| hosts.clone());
}

/// The addresses and names of this simulation's nodes, if they are not the default ones.
pub(crate) fn own_hosts() -> Option<&'static Hosts> {
    HOSTS.get()
}

/// The addresses and names of this simulation's nodes.
pub(crate) fn hosts() -> &'static Hosts {
    static USUAL: OnceLock<Hosts> = OnceLock::new();
    own_hosts().unwrap_or_else(|| {
        USUAL.get_or_init(|| Hosts::with_default_addresses(u16::from(FIRST_PROGRAM) - 1))
    })
}

/// The address of a node. Outside of the tracer it is the usual one, whatever
/// [`Setup::hosts`](crate::Setup::hosts) says.
pub fn address(node: u16) -> Ipv4Addr {
    hosts().get(node).unwrap_or(&hosts().harness).address
}

/// The path of [`removed_files`] below the folder of its node.
pub(crate) const REMOVED_FILES: &str = "disk/lost";

/// The folder in which the disk of a node keeps removed files, until no power loss can bring them back.
pub(crate) fn removed_files(node: u16) -> PathBuf {
    format!("{NODES}/n{node}/{REMOVED_FILES}").into()
}

/// The name of a node, which resolves to its address.
pub(crate) fn host_name(node: u16) -> String {
    hosts().get(node).map_or_else(|| format!("n{node}"), |host| host.name.clone())
}

/// Whether a host file at this absolute path can be visible in a simulation. Below [`ROOT`] it needs
/// [`Setup::needed`](crate::Setup::needed).
pub fn is_of_host(path: &Path) -> bool {
    if let Some(entry) = path.strip_prefix(ROOT).ok().and_then(|below| below.iter().next()) {
        let entry = entry.to_string_lossy();
        let kind = entry.trim_end_matches(|letter: char| letter.is_ascii_digit());
        return !OWN_ENTRIES.contains(&if kind.ends_with('-') { kind } else { &entry });
    }
    !OF_THE_WORLD.iter().any(|own| path.starts_with(own))
        && !NAME_FILES.iter().any(|own| path == Path::new(own))
        && !path.as_os_str().as_encoded_bytes().starts_with(JAVA_COUNTERS.as_bytes())
}
