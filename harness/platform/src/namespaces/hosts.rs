//! The names of the nodes, for every process in the namespaces of a run.

use std::fs;
use std::io;
use std::net::Ipv4Addr;

use nix::mount::{MsFlags, mount};

const HOSTS: &str = "/etc/hosts";
const OWN_HOSTS: &str = "/run/hosts";

/// Covers the machine's /etc/hosts, if it has one, with a copy that begins with these names.
pub(super) fn add(names: impl Iterator<Item = (Ipv4Addr, String)>) -> io::Result<()> {
    let Ok(of_machine) = fs::read(HOSTS) else { return Ok(()) };
    let lines: String = names.map(|(address, name)| format!("{address} {name}\n")).collect();
    fs::write(OWN_HOSTS, [lines.into_bytes(), of_machine].concat())?;
    Ok(mount(Some(OWN_HOSTS), HOSTS, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
}
