//! Mounts a file system without a helper program, and detaches it at once.

use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use fuser::{Config, Session, SessionACL};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::{getegid, geteuid};

use super::file_system::FileSystem;
use super::state::Shared;
use crate::PlatformError;

const DEVICE: &str = "/dev/fuse";
/// Time for the threads of a file system to end after the kernel has detached it; they end at once,
/// except on an overloaded machine.
const END_TIMEOUT: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(1);

/// A mounted file system with the threads that serve it.
pub(super) struct Mounted {
    target: PathBuf,
    shared: std::sync::Arc<Shared>,
    session: JoinHandle<std::io::Result<()>>,
    late: JoinHandle<()>,
}

impl Mounted {
    /// Mounts on an empty directory. Requires a mount namespace of the harness.
    pub(super) fn new(
        target: &Path,
        shared: std::sync::Arc<Shared>,
    ) -> Result<Mounted, PlatformError> {
        let device = mount_device(target)?;
        serve(target, device, shared).map_err(|error| {
            // A mount without a server would block the next attempt.
            let _ = detach(target);
            PlatformError::os(format!("mount a disk on {}", target.display()), error)
        })
    }

    /// Whether the file system still answers the kernel. If not, its users get the error "not
    /// connected".
    pub(super) fn is_served(&self) -> bool {
        !self.session.is_finished()
    }

    /// Unmounts a file system that stopped by itself. Returns the reason.
    pub(super) fn give_up(self) -> String {
        let detached = detach(&self.target);
        self.shared.stop_sync_thread();
        let why = match self.session.join() {
            Ok(Ok(())) => "its session ended without an error".to_owned(),
            Ok(Err(error)) => format!("its session ended: {error}"),
            Err(_) => "its session panicked".to_owned(),
        };
        match detached {
            Ok(()) => why,
            Err(error) => format!("{why}; {error}"),
        }
    }

    /// Detaches the file system: every open request fails, and all caches are dropped.
    pub(super) fn unmount(self) -> Result<(), PlatformError> {
        detach(&self.target)?;
        self.shared.stop_sync_thread();
        let deadline = Instant::now() + END_TIMEOUT;
        while !(self.session.is_finished() && self.late.is_finished()) {
            if Instant::now() >= deadline {
                let what = format!("wait for the file system on {}", self.target.display());
                return Err(PlatformError::timeout(what, END_TIMEOUT));
            }
            std::thread::sleep(LOOK_AGAIN);
        }
        Ok(())
    }
}

/// Starts the threads that answer the kernel.
fn serve(
    target: &Path,
    device: OwnedFd,
    shared: std::sync::Arc<Shared>,
) -> std::io::Result<Mounted> {
    let files = FileSystem(shared.clone());
    let session = Session::from_fd(files, device, SessionACL::All, Config::default())?;
    // `Session::spawn` would hide the thread, and with it whether the session has ended.
    let session = std::thread::Builder::new().name("disk".to_owned()).spawn(|| session.run())?;
    let for_late = shared.clone();
    let late = std::thread::Builder::new()
        .name("late-syncs".to_owned())
        .spawn(move || for_late.answer_late())?;
    Ok(Mounted { target: target.to_owned(), shared, session, late })
}

/// Detaches by force, which aborts the connection even if a node's namespace has a copy of the
/// mount.
fn detach(target: &Path) -> Result<(), PlatformError> {
    umount2(target, MntFlags::MNT_FORCE | MntFlags::MNT_DETACH)
        .map_err(|errno| PlatformError::os(format!("unmount {}", target.display()), errno.into()))
}

/// Mounts, and returns the descriptor that delivers the requests.
fn mount_device(target: &Path) -> Result<OwnedFd, PlatformError> {
    let device = File::options()
        .read(true)
        .write(true)
        .open(DEVICE)
        .map_err(|error| PlatformError::os(format!("open {DEVICE}"), error))?;
    let options = format!(
        "fd={},rootmode=40000,user_id={},group_id={},default_permissions,allow_other",
        device.as_raw_fd(),
        geteuid(),
        getegid()
    );
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("breakwater"), target, Some("fuse"), flags, Some(options.as_str())).map_err(
        |errno| PlatformError::os(format!("mount FUSE on {}", target.display()), errno.into()),
    )?;
    Ok(device.into())
}

/// Checks that a FUSE file system can be mounted. To be called in temporary namespaces.
pub(crate) fn try_fuse() -> Result<(), PlatformError> {
    // /run is a tmpfs at this point, see `namespaces::enter::furnish`.
    let target = Path::new("/run/fuse");
    std::fs::create_dir_all(target)
        .map_err(|error| PlatformError::os(format!("create {}", target.display()), error))?;
    mount_device(target).map(drop)
}
