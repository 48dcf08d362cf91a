//! The environment of a program in an image, and the command that starts it there.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;

use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::gethostname;
use platform::hosts::Hosts;
use platform::{LAUNCHER_ARGUMENT, machine, own_process};
use serde::{Deserialize, Serialize};

use crate::context::shared_folder;
use crate::name_server::Zone;
use crate::user::User;
use crate::{
    AddedFile, DiskRoot, Image, ImageError, Stdin, TmpfsOptions, Ulimits, kernel_files, refuse,
    sdk, users,
};

/// A bind mount: a folder of the machine that is visible in a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Bind {
    /// Its absolute path in the container.
    pub inside: PathBuf,
    /// Its absolute path on the machine.
    pub outside: PathBuf,
}

/// The environment of a program in an image. A container shares the network and the processes of its caller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Container {
    pub(crate) image: PathBuf,
    pub(crate) user: User,
    /// The folder in which the program starts.
    pub working_folder: PathBuf,
    /// The environment variables. A later one replaces an earlier one.
    pub environment: Vec<(String, String)>,
    /// The bind mounts, besides /dev, /proc and /sys.
    pub binds: Vec<Bind>,
    /// The files that are added to the container before its program starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<AddedFile>,
    /// The writable layer: a folder that keeps the changes to the image. Without one they are lost when the program
    /// ends.
    pub layer: Option<PathBuf>,
    /// Lines for the container's /etc/hosts, which come before those of the machine.
    pub hosts: Vec<String>,
    /// Whether the program may create namespaces. Other processes then see its files under the paths
    /// that they have in the image, at which the machine has others.
    pub allows_namespaces: bool,
    /// Whether the container has the users of the machine, which needs [`has_all_users`](crate::has_all_users).
    /// Otherwise its one user owns all files.
    #[serde(default)]
    pub has_all_users: bool,
    /// Whether the container's files must still be given the owners that they have in the image.
    #[serde(default)]
    pub is_new: bool,
    /// The paths of the bind mounts that are read-only.
    #[serde(default)]
    pub read_only: Vec<PathBuf>,
    /// The paths of the binds whose files do not come from the image.
    #[serde(default)]
    pub foreign: Vec<PathBuf>,
    /// The container's root folder on a node's disk, if the root is not the overlay.
    #[serde(default)]
    pub disk_root: Option<DiskRoot>,
    /// The Unix socket on the machine at which the container's agent takes a [`LiveCommand`](crate::LiveCommand).
    #[serde(default)]
    pub agent: Option<PathBuf>,
    /// The names that the agent resolves. Without them the container has the /etc/hosts of its caller.
    #[serde(default)]
    pub(crate) zone: Option<Zone>,
    /// Whether the container gets the files of [`sdk`].
    #[serde(default)]
    pub has_sdk_library: bool,
    /// Whether the container can write only to its bind mounts.
    #[serde(default)]
    pub has_read_only_root: bool,
    /// The stdin of the program, if the container has an agent; by default that of the caller.
    #[serde(default)]
    pub stdin: Option<Stdin>,
    #[serde(default)]
    pub ulimits: Ulimits,
    /// The capabilities from [`Container::capabilities`] that the container does not get.
    #[serde(default)]
    pub dropped_capabilities: Vec<String>,
    /// The paths of the binds that a new tmpfs covers at each start.
    #[serde(default)]
    pub tmpfs: BTreeMap<PathBuf, TmpfsOptions>,
}

impl Container {
    /// A container with the settings of an image. `user` replaces the user of the image.
    pub fn new(image: &Image, user: Option<&str>) -> Result<Container, ImageError> {
        let user = image.user(user)?;
        let mut environment = vec![("HOME".to_owned(), user.home.clone())];
        environment.extend(image.environment());
        let shared = shared_folder().map(|folder| Bind { inside: folder.clone(), outside: folder });
        Ok(Container {
            image: image.folder().to_owned(),
            user,
            working_folder: Path::new("/").join(image.working_folder()),
            environment,
            binds: Vec::from_iter(shared),
            files: Vec::new(),
            layer: None,
            hosts: Vec::new(),
            allows_namespaces: false,
            has_all_users: false,
            is_new: false,
            read_only: Vec::new(),
            foreign: Vec::new(),
            disk_root: None,
            agent: None,
            zone: None,
            has_sdk_library: false,
            has_read_only_root: false,
            stdin: None,
            ulimits: Ulimits::default(),
            dropped_capabilities: Vec::new(),
            tmpfs: BTreeMap::new(),
        })
    }

    /// The names of the capabilities that root has in a container.
    pub fn capabilities<'a>() -> impl Iterator<Item = &'a str> {
        users::KEPT.into_iter().map(|(name, _)| name)
    }

    /// Gives the container a DNS server for these hosts. That needs an agent, and a network of its own.
    pub fn enable_dns(&mut self, hosts: &Hosts) {
        self.zone = Some(Zone::new(hosts));
    }

    /// Adds the container's user to a further group of the image.
    pub fn add_group(&mut self, image: &Image, group: &str) -> Result<(), ImageError> {
        self.user.groups.push(image.group(group)?);
        Ok(())
    }

    /// Whether a mount at this path would hide the library for the SDKs.
    pub(crate) fn would_hide_sdk_library(&self, path: &Path) -> bool {
        self.has_sdk_library && path == Path::new(sdk::LIBRARY_LINK)
    }

    /// Whether the container's user is root.
    pub fn is_root(&self) -> bool {
        self.user.uid == 0
    }

    /// Makes the container's user the owner of a file of the machine, unless that user owns all files anyway.
    pub fn give_to_user(&self, path: &Path) -> io::Result<()> {
        match self.has_all_users {
            true => std::os::unix::fs::chown(path, Some(self.user.uid), Some(self.user.gid)),
            false => Ok(()),
        }
    }

    /// The command for a process within the container, with its environment. By default it runs as the container's
    /// user.
    pub(crate) fn inner_command(
        &self,
        argv: &[impl AsRef<OsStr>],
        user: Option<&User>,
    ) -> io::Result<Command> {
        let [program, arguments @ ..] = argv else { return refuse("the command is empty") };
        let mut command = Command::new(program);
        command.args(arguments).env_clear().env("HOSTNAME", gethostname()?);
        command.envs(self.environment.iter().cloned());
        self.ulimits.apply_to(&mut command);
        if self.has_all_users {
            user.unwrap_or(&self.user).apply_to(&mut command);
        }
        Ok(command)
    }

    /// Whether a path of the machine is the same file in the container.
    pub fn is_shared_path(&self, path: &Path) -> bool {
        self.binds.iter().any(|bind| bind.inside == bind.outside && path.starts_with(&bind.inside))
    }

    /// Whether a path is below /dev, /proc or /sys, which no container takes from its image.
    pub fn is_of_kernel(path: &Path) -> bool {
        kernel_files::FOLDERS.iter().any(|folder| path.starts_with(folder))
    }

    /// Mounts a folder of the machine under its own path, unless that would hide files of the image.
    pub fn share(&mut self, image: &Image, folder: &Path) {
        if folder.is_absolute() && !has_files(image, folder) && !self.is_shared_path(folder) {
            self.binds.push(Bind { inside: folder.to_owned(), outside: folder.to_owned() });
        }
    }

    /// Mounts a folder of the machine as /tmp, unless that would hide files of the image or another folder.
    pub fn mount_tmp(&mut self, image: &Image, outside: PathBuf) {
        let inside = PathBuf::from(machine::TMP);
        if !has_files(image, &inside) && self.binds.iter().all(|bind| bind.inside != inside) {
            self.binds.push(Bind { inside, outside });
        }
    }

    /// The command of this machine that runs `argv` in the container.
    pub fn host_command(&self, argv: Vec<String>) -> Vec<String> {
        let program = own_process::own_binary().to_string_lossy().into_owned();
        // A path that is not UTF-8 gives an empty text, which the launcher refuses.
        let settings = serde_json::to_string(self).unwrap_or_default();
        [vec![program, LAUNCHER_ARGUMENT.to_owned(), settings], argv].concat()
    }
}

/// Whether an image has anything but an empty folder at this path.
fn has_files(image: &Image, folder: &Path) -> bool {
    let own = image.find(folder).map(|place| place.read_dir());
    own.is_some_and(|entries| !entries.is_ok_and(|mut entries| entries.next().is_none()))
}
