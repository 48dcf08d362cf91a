//! The launcher: `harness enter-image SETTINGS PROGRAM ARGUMENT...` enters a container, and replaces
//! itself with the program. Without a program it only tries whether it can enter.
//!
//! The overlay is mounted on the unpacked image itself. So the paths that /proc shows to other
//! processes lead to the real programs, for breakpoints, checksums and debuggers.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, fchmod, fstat};
use nix::unistd::{chroot, getegid, geteuid, gethostname};
use platform::{LAUNCHER_ARGUMENT, output};

use crate::disk_root::ALWAYS_MOUNTED;
use crate::extras::Extras;
use crate::image::{LAYER, ROOT};
use crate::layers::create_folders;
use crate::mounts::{NONE, attach, copy_tree, make_read_only};
use crate::{
    AddedFile, Container, Stdin, agent, failed, kernel_files, name_server, refuse, sdk, users,
};

/// The exit code of a program that cannot be started, as in a shell.
const CANNOT_START: i32 = 127;
pub(crate) const NAME_FILES: [&str; 3] = ["/etc/hosts", "/etc/resolv.conf", "/etc/hostname"];
const LOOPBACK_HOSTS: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n";

/// Starts the program if this process is a container launcher. Returns an exit code if that fails, and `None` if this
/// process is no launcher. Must be called while the process has one thread.
pub fn enter_if_asked() -> Option<i32> {
    let mut words = std::env::args_os().skip(1);
    words.next().filter(|word| word == LAUNCHER_ARGUMENT)?;
    let Err(error) = start(&Vec::from_iter(words)) else { return Some(0) };
    output::note(&format!("error: cannot start a program in its image: {error}"));
    Some(CANNOT_START)
}

fn start(words: &[OsString]) -> io::Result<()> {
    let [settings, argv @ ..] = words else { return refuse("the settings are missing") };
    let container: Container = serde_json::from_slice(settings.as_bytes())?;
    let names = name_files(&container)?;
    let files = container.files.iter().map(AddedFile::load).collect::<io::Result<Vec<_>>>()?;

    let extras =
        (container.has_all_users && container.is_new).then(|| Extras::read(&container.image));
    let listener = container.agent.as_deref().map(listen).transpose()?;

    enter_namespaces(&container).map_err(|error| {
        io::Error::other(format!(
            "{error}\nhint: images need user namespaces; see the command `doctor`"
        ))
    })?;
    mount_files(&container, names)?;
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

    restrict(&container)?;
    let Some(program) = argv.first() else { return Ok(()) };
    let mut command = container.inner_command(argv, None)?;
    if let Some(listener) = listener {
        let stdin =
            container.stdin.map(Stdin::open).transpose().map_err(failed("open its stdin"))?;
        agent::leave_behind(listener, &container).map_err(failed("start its agent"))?;
        if let Some((own, _kept_by_agent)) = stdin {
            command.stdin(own);
        }
    }
    Err(failed(format!("execute {}", program.display()))(command.exec()))
}

/// The texts of the [`NAME_FILES`].
fn name_files(container: &Container) -> io::Result<[String; 3]> {
    let lines =
        |lines: Vec<&str>| String::from_iter(lines.into_iter().flat_map(|line| [line, "\n"]));
    let own = Vec::from_iter(container.hosts.iter().map(String::as_str));
    let host_name = format!("{}\n", gethostname()?.display());
    if container.zone.is_some() {
        return Ok([
            LOOPBACK_HOSTS.to_owned() + &lines(own),
            name_server::RESOLVER.to_owned(),
            host_name,
        ]);
    }
    let [hosts, resolver] =
        [NAME_FILES[0], NAME_FILES[1]].map(|path| fs::read_to_string(path).unwrap_or_default());
    let further = hosts.lines().filter(|line| !own.contains(line)).collect();
    Ok([lines(own) + &lines(further), resolver, host_name])
}

/// Enters the image, and adds all that is not a part of it.
fn mount_files(container: &Container, names: [String; 3]) -> io::Result<()> {
    let mut binds = [kernel_files::binds(container), container.binds.clone()].concat();
    binds.retain(|bind| !container.would_hide_sdk_library(&bind.inside));
    binds.sort();
    let trees = binds.iter().map(|bind| {
        copy_tree(&bind.outside).map_err(failed(format!("share {}", bind.outside.display())))
    });
    let trees = trees.collect::<io::Result<Vec<OwnedFd>>>()?;
    change_root(container).map_err(failed("mount its overlay, which needs Linux 5.11"))?;

    // From here on the kernel keeps all paths within the image, whatever links it has.
    create_folders("/etc".as_ref())?;
    for (path, text) in NAME_FILES.into_iter().zip(names) {
        // It may be missing, or a link.
        let _ = fs::remove_file(path);
        fs::write(path, text).map_err(failed(format!("write {path}")))?;
        fs::set_permissions(path, Permissions::from_mode(0o644))?;
    }
    if !container.allows_namespaces {
        kernel_files::create_dev().map_err(failed("create its /dev"))?;
    }
    for (bind, tree) in binds.iter().zip(trees) {
        let cover = |()| match container.tmpfs.get(&bind.inside) {
            Some(options) => options.mount(&bind.inside, container.has_all_users),
            None => Ok(()),
        };
        attach(&tree, &bind.inside)
            .and_then(cover)
            .map_err(failed(format!("mount {}", bind.inside.display())))?;
    }
    if container.has_sdk_library {
        sdk::install().map_err(failed(format!("install {}", sdk::LIBRARY_LINK)))?;
    }
    Ok(())
}

/// Drops the privileges that only the launcher needed.
fn restrict(container: &Container) -> io::Result<()> {
    let mut read_only = container.read_only.clone();
    read_only.retain(|path| !container.would_hide_sdk_library(path));
    if container.has_read_only_root {
        let parts = container.disk_root.iter().flat_map(|root| &root.mounted);
        let is_covered =
            |part: &PathBuf| container.binds.iter().any(|bind| part.starts_with(&bind.inside));
        read_only
            .extend(parts.map(|part| Path::new("/").join(part)).filter(|part| !is_covered(part)));
        read_only.push("/".into());
    }
    for path in read_only {
        make_read_only(&path).map_err(failed(format!("protect {}", path.display())))?;
    }
    if container.allows_namespaces {
        return Ok(());
    }
    kernel_files::protect().map_err(failed("protect the settings of the machine"))?;
    users::limit_capabilities(&container.dropped_capabilities)
        .map_err(failed("limit its capabilities"))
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
    let foreign =
        shared.map(|bind| bind.inside.as_path()).chain(kernel_files::FOLDERS.map(Path::new));
    let foreign = Vec::from_iter(foreign.chain(container.foreign.iter().map(AsRef::as_ref)));
    if let Some(extras) = extras {
        users::restore_owners(extras, |path| foreign.iter().any(|bind| path.starts_with(bind)));
    }
    // Every user may open /dev/stdout, unless that is a file.
    if fstat(io::stdout())?.st_mode & libc::S_IFMT == libc::S_IFIFO {
        fchmod(io::stdout(), Mode::from_bits_truncate(0o666))?;
    }
    Ok(())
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
    let mount_with = |option: &str| {
        // Without `xino` a folder gets another inode number whenever it leaves the kernel's cache.
        let options = format!(
            "lowerdir={ROOT},upperdir={LAYER}/upper,workdir={LAYER}/work,xino=on,index=off,{option}"
        );
        mount(Some("overlay"), ROOT, Some("overlay"), MsFlags::empty(), Some(options.as_str()))
    };
    // With `metacopy` a file gets its owner without being copied. Only the machine's root may use it.
    if !container.has_all_users
        || !users::is_in_first_namespace()
        || mount_with("metacopy=on").is_err()
    {
        mount_with("userxattr")?;
    }
    let mut parts = Vec::new();
    if let Some(root) = &container.disk_root {
        ALWAYS_MOUNTED.iter().try_for_each(|name| create_folders(&Path::new(ROOT).join(name)))?;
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
