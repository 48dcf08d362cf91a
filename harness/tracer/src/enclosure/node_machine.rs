//! The parts of a world that a node has for itself: /tmp, /dev/shm and an IPC namespace.
//!
//! ```text
//! its path         the tracer's path
//! /tmp/lock    ->  /mnt/run/nodes/n1/tmp/lock
//! /tmp/bin/db  ->  /tmp/bin/db                  an entry of the world's /tmp that is shown to it
//! /dev/shm/a   ->  /dev/shm/n1/a
//! ```

use std::fs::{self, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, openat};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::stat::Mode;

use super::{Enclosure, bind};
use crate::OwnTmp;

pub(crate) const TMP: &str = "/tmp";
const SHM: &str = "/dev/shm";

/// A node's private /tmp, /dev/shm and IPC namespace, from its first start until it loses power.
#[derive(Debug)]
pub(crate) struct NodeMachine {
    pub(crate) tmp: Option<OwnTmp>,
    shm: PathBuf,
    ipc: OwnedFd,
}

impl NodeMachine {
    /// Creates the node's /dev/shm and IPC namespace. The tracer has no IPC objects, so it stays in that namespace.
    pub(crate) fn new(enclosure: &Enclosure, node: u16) -> io::Result<NodeMachine> {
        let shm = Path::new(SHM).join(format!("n{node}"));
        fs::create_dir_all(&shm)?;
        fs::set_permissions(&shm, Permissions::from_mode(0o1777))?;
        unshare(CloneFlags::CLONE_NEWIPC)?;
        let ipc = openat(&enclosure.proc, "self/ns/ipc", OFlag::O_CLOEXEC, Mode::empty())?;
        Ok(NodeMachine { tmp: None, shm, ipc })
    }

    /// Moves this process into the node's namespaces. This may change its current folder.
    pub(crate) fn enter(&self) -> io::Result<()> {
        setns(&self.ipc, CloneFlags::CLONE_NEWIPC)?;
        unshare(CloneFlags::CLONE_NEWNS)?;
        bind(&self.shm, SHM.as_ref())?;
        let Some(OwnTmp { folder, shown }) = &self.tmp else { return Ok(()) };
        // Relative paths still lead into the folder once it is covered.
        std::env::set_current_dir(TMP)?;
        bind(folder, TMP.as_ref())?;
        let mut shown = shown.iter().map(Path::new).filter(|name| name.exists());
        shown.try_for_each(|name| bind(name, &Path::new(TMP).join(name)))
    }

    /// The tracer's path for an absolute path of the node.
    pub(crate) fn tracer_path(&self, path: PathBuf) -> PathBuf {
        let in_tmp = self.tmp.as_ref().and_then(|OwnTmp { folder, shown }| {
            let below = path.strip_prefix(TMP).ok()?;
            (!shown.iter().any(|name| below.starts_with(name))).then_some((folder, below))
        });
        match in_tmp.or_else(|| Some((&self.shm, path.strip_prefix(SHM).ok()?))) {
            Some((own, below)) => own.iter().chain(below).collect(),
            None => path,
        }
    }

    /// Removes what the node kept in memory.
    pub(crate) fn lose_power(self) -> io::Result<()> {
        fs::remove_dir_all(self.shm)
    }
}
