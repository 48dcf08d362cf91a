//! The launcher: `harness enter-image SETTINGS PROGRAM ARGUMENT...` enters a container, and replaces
//! itself with the program. Without a program it only tries whether it can enter.
//!
//! The overlay is mounted on the unpacked image itself. So the paths that /proc shows to other
//! processes lead to the real programs, for breakpoints, checksums and debuggers.

use std::ffi::{CString, OsString};
use std::fs;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{chroot, getegid, geteuid, gethostname};
use platform::{LAUNCHER_ARGUMENT, output};

use crate::image::{LAYER, ROOT};
use crate::layers::create_folders;
use crate::{AddedFile, Bind, Container, failed, refuse};

/// The exit code of a program that cannot be started, as in a shell.
const CANNOT_START: i32 = 127;
pub(crate) const OF_THE_KERNEL: [&str; 3] = ["/dev", "/proc", "/sys"];
const HOSTS: &str = "/etc/hosts";
const RESOLVER: &str = "/etc/resolv.conf";
/// Flags of move_mount(2).
const FROM_DESCRIPTOR: u32 = 0x04;
const FOLLOW_LINKS_OF_TARGET: u32 = 0x10;
const NONE: Option<&str> = None;

/// Starts the program if this process is a launcher. Returns an exit code if it does not, and none if
/// it is no launcher. Must be called while the process has one thread.
pub fn enter_if_asked() -> Option<i32> {
    let mut words = std::env::args_os().skip(1);
    words.next().filter(|word| word == LAUNCHER_ARGUMENT)?;
    let Err(error) = start(&Vec::from_iter(words)) else { return Some(0) };
    output::note(&format!("error: start a program in its image: {error}"));
    Some(CANNOT_START)
}

fn start(words: &[OsString]) -> io::Result<()> {
    let [settings, argv @ ..] = words else { return refuse("the settings are missing") };
    let container: Container = serde_json::from_slice(settings.as_bytes())?;
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let of_machine = read(HOSTS);
    let own = Vec::from_iter(container.hosts.iter().map(String::as_str));
    let further = of_machine.lines().filter(|line| !own.contains(line));
    let hosts = own.iter().copied().chain(further).flat_map(|line| [line, "\n"]).collect();
    let name_files = [(HOSTS, hosts), (RESOLVER, read(RESOLVER))];
    let files = container.files.iter().map(AddedFile::load).collect::<io::Result<Vec<_>>>()?;

    enter_namespaces(&container).map_err(|error| {
        io::Error::other(format!(
            "{error}\nhint: images need user namespaces; see the command `doctor`"
        ))
    })?;
    let mut binds = container.binds.clone();
    binds
        .extend(OF_THE_KERNEL.map(|folder| Bind { inside: folder.into(), outside: folder.into() }));
    binds.sort();
    let trees = binds.iter().map(|bind| {
        copy_tree(&bind.outside).map_err(failed(format!("share {}", bind.outside.display())))
    });
    let trees = trees.collect::<io::Result<Vec<OwnedFd>>>()?;
    change_root(&container).map_err(failed("mount its overlay, which needs Linux 5.11"))?;
    // From here on the kernel keeps all paths within the image, whatever links it has.
    create_folders("/etc".as_ref())?;
    for (path, text) in name_files {
        // It may be missing, or a link.
        let _ = fs::remove_file(path);
        fs::write(path, text).map_err(failed(format!("write {path}")))?;
    }
    for (bind, tree) in binds.iter().zip(trees) {
        attach(&tree, &bind.inside).map_err(failed(format!("mount {}", bind.inside.display())))?;
    }
    for file in files {
        file.install()?;
    }
    let folder = &container.working_folder;
    create_folders(folder)
        .and_then(|()| std::env::set_current_dir(folder))
        .map_err(failed(format!("enter {}", folder.display())))?;

    let [program, arguments @ ..] = argv else { return Ok(()) };
    let mut command = Command::new(program);
    command.args(arguments).env_clear().env("HOSTNAME", gethostname()?).envs(container.environment);
    Err(failed(format!("execute {}", program.display()))(command.exec()))
}

/// A process without privileges may map only its own ids, so the container has one user and one group.
fn enter_namespaces(container: &Container) -> io::Result<()> {
    let maps = [
        ("setgroups", "deny".to_owned()),
        ("uid_map", format!("{} {} 1", container.user.uid, geteuid())),
        ("gid_map", format!("{} {} 1", container.user.gid, getegid())),
    ];
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)
        .map_err(failed("create namespaces"))?;
    for (file, text) in maps {
        fs::write(format!("/proc/self/{file}"), text).map_err(failed(format!("write {file}")))?;
    }
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)
        .map_err(failed("make mounts private"))
}

fn change_root(container: &Container) -> io::Result<()> {
    // Relative paths, because commas and colons have a meaning in the options.
    std::env::set_current_dir(&container.image)?;
    match &container.layer {
        Some(folder) => {
            fs::create_dir_all(folder)?;
            mount(Some(folder), LAYER, NONE, MsFlags::MS_BIND, NONE)?;
        }
        None => mount(Some("tmpfs"), LAYER, Some("tmpfs"), MsFlags::empty(), NONE)?,
    }
    for name in ["upper", "work"] {
        create_folders(&Path::new(".").join(LAYER).join(name))?;
    }
    // Without `xino` a folder gets another inode number whenever it leaves the kernel's cache.
    let options = format!(
        "lowerdir={ROOT},upperdir={LAYER}/upper,workdir={LAYER}/work,xino=on,index=off,userxattr"
    );
    mount(Some("overlay"), ROOT, Some("overlay"), MsFlags::empty(), Some(options.as_str()))?;
    std::env::set_current_dir(ROOT)?;
    if container.allows_namespaces {
        mount(Some("."), "/", NONE, MsFlags::MS_MOVE, NONE)?;
    }
    chroot(".")?;
    std::env::set_current_dir("/")
}

/// A detached copy of a folder with the mounts below it.
fn copy_tree(folder: &Path) -> io::Result<OwnedFd> {
    let path = CString::new(folder.as_os_str().as_bytes())?;
    let flags =
        libc::OPEN_TREE_CLONE | libc::OPEN_TREE_CLOEXEC | libc::AT_RECURSIVE.cast_unsigned();
    // SAFETY: the path ends with a zero, and lives until the call returns.
    let tree = Errno::result(unsafe {
        libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, path.as_ptr(), flags)
    })?;
    // SAFETY: the kernel has just created the descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(tree as i32) })
}

fn attach(tree: &OwnedFd, folder: &Path) -> io::Result<()> {
    create_folders(folder)?;
    let path = CString::new(folder.as_os_str().as_bytes())?;
    let flags = FROM_DESCRIPTOR | FOLLOW_LINKS_OF_TARGET;
    // SAFETY: both paths end with a zero, and live until the call returns.
    let result = unsafe {
        libc::syscall(
            libc::SYS_move_mount,
            tree.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_FDCWD,
            path.as_ptr(),
            flags,
        )
    };
    Ok(Errno::result(result).map(drop)?)
}
