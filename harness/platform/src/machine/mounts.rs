//! The machines of the nodes on the platform `namespaces`: their mounts, IPC namespaces and pids.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{dup2_stdin, mkdir, write};

use super::{LINKED_RUN, OwnFolder, OwnFolders, SHM, SHORT_RUN, TMP};
use crate::{NodeCommand, NodeId, PlatformError};

/// The folder with the /dev/shm of each node.
const SHARED_MEMORY: &str = "/run/shared-memory";
/// The folder of the machine that is being covered, while the stub has it open as its stdin.
const COVERED: &str = "/proc/self/fd/0";
/// The gap between the first pids of two starts of a node, and (below) the number of starts after which pids repeat.
/// All stay below 32768, the lowest usual limit.
const PIDS_OF_A_START: u32 = 1_000;
const STARTS_OF_A_ROUND: u32 = 30;
const NONE: Option<&CStr> = None;

/// The state of all machines.
#[derive(Debug, Default)]
pub(crate) struct Machines {
    folders: OwnFolders,
    /// The IPC namespace of each node, which outlives its processes.
    ipc: BTreeMap<NodeId, Arc<OwnedFd>>,
    starts: BTreeMap<NodeId, u32>,
}

/// One start of a machine, prepared before the fork.
pub(crate) struct MachinePlan {
    ipc: Arc<OwnedFd>,
    last_pid: String,
    run: Option<ShortRun>,
    covers: Vec<Cover>,
}

/// A node has a mount in place of the harness's link, so that resolving the path leaves it short.
struct ShortRun {
    folder: CString,
    short: CString,
    around: CString,
}

/// A node's private folder, which is mounted over a folder of the machine.
struct Cover {
    place: CString,
    own: CString,
    shown: Vec<Shown>,
}

struct Shown {
    source: CString,
    target: CString,
}

impl Machines {
    pub(crate) fn plan(
        &mut self,
        node: NodeId,
        command: &NodeCommand,
    ) -> Result<MachinePlan, PlatformError> {
        let failed = |error| PlatformError::os(format!("prepare the machine of {node}"), error);
        let tmp = self.folders.prepare_tmp(command)?.map(|own| Cover::new(TMP, &own));
        let shm = self.folders.prepare(SHM, &shared_memory(node))?.map(|own| Cover::new(SHM, &own));
        let run = LINKED_RUN.lock().clone().filter(|folder| folder.exists());
        Ok(MachinePlan {
            ipc: self.ipc_namespace(node).map_err(failed)?,
            last_pid: self.last_pid(node).to_string(),
            run: run.map(|folder| ShortRun::new(&folder)).transpose().map_err(failed)?,
            covers: tmp.into_iter().chain(shm).collect::<io::Result<_>>().map_err(failed)?,
        })
    }

    /// Forgets what a node that has ended kept in memory.
    pub(crate) fn lose_power(&mut self, node: NodeId) -> Result<(), PlatformError> {
        self.ipc.remove(&node);
        match fs::remove_dir_all(shared_memory(node)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(PlatformError::os(format!("empty the /dev/shm of {node}"), error))
            }
            _ => Ok(()),
        }
    }

    fn ipc_namespace(&mut self, node: NodeId) -> io::Result<Arc<OwnedFd>> {
        if let Some(namespace) = self.ipc.get(&node) {
            return Ok(Arc::clone(namespace));
        }
        let create = || -> io::Result<File> {
            unshare(CloneFlags::CLONE_NEWIPC)?;
            File::open("/proc/thread-self/ns/ipc")
        };
        let created = std::thread::scope(|scope| scope.spawn(create).join());
        let namespace = Arc::new(created.expect("two system calls do not panic")?.into());
        self.ipc.insert(node, Arc::clone(&namespace));
        Ok(namespace)
    }

    /// The pid before the first one of the next start. It is above those that an old pid file is likely
    /// to have, and differs between nodes.
    fn last_pid(&mut self, node: NodeId) -> u32 {
        let starts = self.starts.entry(node).or_default();
        let round = *starts % STARTS_OF_A_ROUND;
        *starts += 1;
        (round + 1) * PIDS_OF_A_START + 10 * u32::from(node.0)
    }
}

fn shared_memory(node: NodeId) -> PathBuf {
    Path::new(SHARED_MEMORY).join(node.to_string())
}

fn c_path(path: impl AsRef<Path>) -> io::Result<CString> {
    Ok(CString::new(path.as_ref().as_os_str().as_bytes())?)
}

fn bind(source: &CStr, target: &CStr) -> nix::Result<()> {
    mount(Some(source), target, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)
}

impl MachinePlan {
    /// Must be called by pid 1 of new namespaces, after it has mounted /proc. It replaces its stdin.
    /// Async-signal-safe.
    pub(crate) fn enter(&self) -> nix::Result<()> {
        setns(&*self.ipc, CloneFlags::CLONE_NEWIPC)?;
        // A kernel without CONFIG_CHECKPOINT_RESTORE lacks the file.
        if let Ok(file) = open(c"/proc/sys/kernel/ns_last_pid", OFlag::O_WRONLY, Mode::empty()) {
            let _ = write(&file, self.last_pid.as_bytes());
        }
        self.run.iter().try_for_each(ShortRun::mount)?;
        self.covers.iter().try_for_each(Cover::mount)
    }

    pub(crate) fn has_own_tmp(&self) -> bool {
        self.covers.iter().any(|cover| cover.place.as_bytes() == TMP.as_bytes())
    }
}

impl ShortRun {
    fn new(folder: &Path) -> io::Result<ShortRun> {
        let around = Path::new(SHORT_RUN).with_file_name("");
        Ok(ShortRun { folder: c_path(folder)?, short: c_path(SHORT_RUN)?, around: c_path(around)? })
    }

    fn mount(&self) -> nix::Result<()> {
        mount(
            Some(c"tmpfs"),
            self.around.as_c_str(),
            Some(c"tmpfs"),
            MsFlags::empty(),
            Some(c"mode=755"),
        )?;
        mkdir(self.short.as_c_str(), Mode::S_IRWXU)?;
        bind(&self.folder, &self.short)
    }
}

impl Cover {
    fn new(place: &str, own: &OwnFolder) -> io::Result<Cover> {
        let shown = own.shown.iter().map(|name| {
            let source = c_path(Path::new(COVERED).join(name))?;
            Ok(Shown { source, target: c_path(Path::new(place).join(name))? })
        });
        let shown = shown.collect::<io::Result<_>>()?;
        Ok(Cover { place: c_path(place)?, own: c_path(&own.path)?, shown })
    }

    fn mount(&self) -> nix::Result<()> {
        let covered = open(self.place.as_c_str(), OFlag::O_PATH, Mode::empty())?;
        dup2_stdin(&covered)?;
        bind(&self.own, &self.place)?;
        for Shown { source, target } in &self.shown {
            match bind(source, target) {
                // It was removed meanwhile.
                Ok(()) | Err(Errno::ENOENT) => {}
                Err(errno) => return Err(errno),
            }
        }
        Ok(())
    }
}
