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
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, fchmod, fstat};
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{chroot, getegid, geteuid};
use platform::{LAUNCHER_ARGUMENT, output};

use crate::extras::Extras;
use crate::image::{LAYER, ROOT};
use crate::layers::create_folders;
use crate::{AddedFile, Bind, Container, agent, failed, refuse, users};

/// The exit code of a program that cannot be started, as in a shell.
const CANNOT_START: i32 = 127;
pub(crate) const OF_THE_KERNEL: [&str; 3] = ["/dev", "/proc", "/sys"];
const KERNEL_SETTINGS: [&str; 3] = ["/proc/sys", "/proc/sysrq-trigger", "/sys"];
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

    let extras =
        (container.has_all_users && container.is_new).then(|| Extras::read(&container.image));
    let listener = container.agent.as_deref().map(listen).transpose()?;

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
    for path in &container.read_only {
        make_read_only(path).map_err(failed(format!("protect {}", path.display())))?;
    }
    if container.has_all_users {
        prepare_for_all_users(&container, extras.as_ref())?;
    }
    for file in files {
        file.install()?;
    }
    let folder = &container.working_folder;
    create_folders(folder)
        .and_then(|()| std::env::set_current_dir(folder))
        .map_err(failed(format!("enter {}", folder.display())))?;

    let Some(program) = argv.first() else { return Ok(()) };
    if let Some(listener) = listener {
        agent::leave_behind(listener, &container).map_err(failed("start its agent"))?;
    }
    Err(failed(format!("execute {}", program.display()))(container.program(argv, None)?.exec()))
}

fn listen(socket: &Path) -> io::Result<UnixListener> {
    socket.parent().map_or(Ok(()), fs::create_dir_all)?;
    // It is left from the last start.
    let _ = fs::remove_file(socket);
    UnixListener::bind(socket).map_err(failed(format!("listen on {}", socket.display())))
}

/// Must be called within the container, after its mounts.
fn prepare_for_all_users(container: &Container, extras: Option<&Extras>) -> io::Result<()> {
    let shared = container.binds.iter().filter(|bind| bind.inside == bind.outside);
    let foreign = shared.map(|bind| bind.inside.as_path()).chain(OF_THE_KERNEL.map(Path::new));
    let foreign = Vec::from_iter(foreign.chain(container.foreign.iter().map(AsRef::as_ref)));
    if let Some(extras) = extras {
        users::restore_owners(extras, |path| foreign.iter().any(|bind| path.starts_with(bind)));
    }
    // Otherwise root could change the settings of the machine.
    for settings in KERNEL_SETTINGS.map(Path::new).into_iter().filter(|settings| settings.exists())
    {
        mount(Some(settings), settings, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
        make_read_only(settings).map_err(failed(format!("protect {}", settings.display())))?;
    }
    // Every user may open /dev/stdout, unless that is a file.
    if fstat(io::stdout())?.st_mode & libc::S_IFMT == libc::S_IFIFO {
        fchmod(io::stdout(), Mode::from_bits_truncate(0o666))?;
    }
    users::limit_capabilities().map_err(failed("limit its capabilities"))
}

fn make_read_only(mount_point: &Path) -> io::Result<()> {
    // A user namespace must keep these flags.
    let locked = FsFlags::ST_NOSUID | FsFlags::ST_NODEV | FsFlags::ST_NOEXEC;
    let kept = MsFlags::from_bits_truncate((statvfs(mount_point)?.flags() & locked).bits());
    let flags = kept | MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    Ok(mount(NONE, mount_point, NONE, flags, NONE)?)
}

fn enter_namespaces(container: &Container) -> io::Result<()> {
    if container.has_all_users {
        unshare(CloneFlags::CLONE_NEWNS).map_err(failed("create namespaces"))?;
    } else {
        // A process without privileges may map only its own ids.
        let maps = [
            ("setgroups", "deny".to_owned()),
            ("uid_map", format!("{} {} 1", container.user.uid, geteuid())),
            ("gid_map", format!("{} {} 1", container.user.gid, getegid())),
        ];
        unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)
            .map_err(failed("create namespaces"))?;
        for (file, text) in maps {
            fs::write(format!("/proc/self/{file}"), text)
                .map_err(failed(format!("write {file}")))?;
        }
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
    let mut parts = Vec::new();
    if let Some(root) = &container.disk_root {
        for path in &root.mounted {
            parts.push((Path::new("/").join(path), copy_tree(&Path::new(ROOT).join(path))?));
        }
        mount(Some(&root.folder), ROOT, NONE, MsFlags::MS_BIND, NONE)?;
    }
    std::env::set_current_dir(ROOT)?;
    if container.allows_namespaces {
        mount(Some("."), "/", NONE, MsFlags::MS_MOVE, NONE)?;
    }
    chroot(".")?;
    std::env::set_current_dir("/")?;
    parts.iter().try_for_each(|(path, tree)| attach(tree, path))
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

fn attach(tree: &OwnedFd, place: &Path) -> io::Result<()> {
    if !place.exists() {
        if fstat(tree)?.st_mode & libc::S_IFMT == libc::S_IFDIR {
            create_folders(place)?;
        } else {
            place.parent().map_or(Ok(()), create_folders)?;
            fs::File::create(place)?;
        }
    }
    let path = CString::new(place.as_os_str().as_bytes())?;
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
