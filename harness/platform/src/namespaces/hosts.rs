//! The names of the nodes, for every process in the namespaces of a run.

use std::fs;
use std::io;

use nix::mount::{MsFlags, mount};

use crate::hosts::Hosts;

const HOSTS: &str = "/etc/hosts";
const OWN_HOSTS: &str = "/run/hosts";

/// Covers the machine's /etc/hosts, if it has one, with a copy that begins with these names.
pub(super) fn add(hosts: &Hosts) -> io::Result<()> {
    let Ok(of_machine) = fs::read(HOSTS) else { return Ok(()) };

    fs::write(OWN_HOSTS, [hosts.etc_hosts_lines().into_bytes(), of_machine].concat())?;
    Ok(mount(Some(OWN_HOSTS), HOSTS, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
}
