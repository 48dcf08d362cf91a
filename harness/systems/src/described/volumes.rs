//! The data of a node from an image. What it does not share is on the node's disk, which can fail.
//!
//! ```text
//! data/own                    `{{ data }}` of the templates
//! data/volumes/var_lib_etcd   mounted on /var/lib/etcd
//! data/root                   for a service: the other files that it writes
//! in memory                   volumes of several nodes, copies that are only read, and `memory`
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Component, Path, PathBuf};

use images::{Bind, Container, DiskRoot, Image};

use crate::description::sections::Mount;
use crate::description::services::Declared;
use crate::{Adapter, NodeContext};

const OWN: &str = "own";
const VOLUMES: &str = "volumes";
pub(super) const ROOT: &str = "root";
/// The folder beside a description that has the runs, and so is never copied.
const RESULTS: &str = "results";
/// Most bytes of one copy from the machine.
const COPY_BYTES_MAX: u64 = 2 << 30;

/// The context that templates and protocols see. Programs such as `initdb` want an empty folder, so
/// the volumes are beside theirs.
pub(super) fn own_context(service: &Declared, context: &NodeContext) -> NodeContext {
    let data =
        if service.section.image.is_some() { context.data.join(OWN) } else { context.data.clone() };
    NodeContext { data, ..context.clone() }
}

/// Whether a node has no data yet, or lost all of it.
pub(super) fn is_empty(service: &Declared, data: &Path) -> bool {
    if service.section.image.is_some() {
        return !data.join(VOLUMES).exists();
    }
    data.read_dir().map_or(true, |mut files| files.next().is_none())
}

/// The files with which a volume begins.
enum Content {
    None,
    OfImage(PathBuf),
    OfMachine(PathBuf),
    /// None at each start.
    Memory,
}

struct Volume {
    bind: Bind,
    content: Content,
    is_read_only: bool,
}

/// The volumes of a node.
pub(super) struct Volumes {
    data: PathBuf,
    all: Vec<Volume>,
    /// The files of its image, and those of them that its disk gets.
    root: Option<(PathBuf, DiskRoot)>,
    results: PathBuf,
}

/// The name of a folder for a path, which no other path has.
fn flat(path: &str) -> String {
    path.trim_start_matches('/').replace('_', "__").replace('/', "_")
}

/// The name under which several mounts mean the same files.
fn identity(mount: &Mount) -> Option<String> {
    let of_volume = mount.volume.as_ref().map(|name| format!("volume-{}", flat(name)));
    of_volume.or_else(|| Some(format!("copy-{}", flat(mount.copy.as_ref()?))))
}

impl Volumes {
    /// Those of the image and of the service. `shared` is a folder in memory for all nodes of the run.
    pub(super) fn new(
        adapter: &Adapter,
        service: &Declared,
        image: &Image,
        context: &NodeContext,
        shared: &Path,
    ) -> io::Result<Volumes> {
        let plain = image.volumes().iter().chain(&service.section.volumes);
        let plain = plain.map(|path| Mount { path: path.clone(), ..Mount::default() });
        let here = adapter.folder().unwrap_or(Path::new(""));
        let mut all = BTreeMap::new();
        for mount in plain.chain(service.section.mounts.iter().cloned()) {
            let inside: PathBuf = Path::new("/").join(&mount.path).components().collect();
            if inside.parent().is_none()
                || inside.components().any(|part| part == Component::ParentDir)
            {
                return Err(io::Error::other(format!("{:?} cannot be a volume", mount.path)));
            }
            let name = flat(&inside.to_string_lossy());
            let is_shared = |own: &String| mount.read_only || users(adapter, own) > 1;
            let outside = match identity(&mount).filter(is_shared) {
                Some(identity) => shared.join(identity),
                None if mount.memory => shared.join(format!("{}-{name}", context.node)),
                None => context.data.join(VOLUMES).join(name),
            };
            let content = match &mount.copy {
                Some(source) => {
                    here.join(source).canonicalize().map_or(Content::None, Content::OfMachine)
                }
                None if mount.memory => Content::Memory,
                None => image
                    .find(&inside)
                    .filter(|_| !mount.empty)
                    .map_or(Content::None, Content::OfImage),
            };
            all.insert(
                inside.clone(),
                Volume { bind: Bind { inside, outside }, content, is_read_only: mount.read_only },
            );
        }
        Ok(Volumes {
            data: context.data.clone(),
            all: all.into_values().collect(),
            root: None,
            results: here.join(RESULTS),
        })
    }

    /// Keeps the root of the container on the disk too.
    pub(super) fn with_root(self, image: &Image, root: DiskRoot) -> Volumes {
        Volumes { root: Some((image.root(), root)), ..self }
    }

    /// Whether a path of the container is in one of them.
    pub(super) fn contain(&self, inside: &Path) -> bool {
        self.all.iter().any(|volume| inside.starts_with(&volume.bind.inside))
    }

    pub(super) fn mount_in(&self, container: &mut Container) {
        for Volume { bind, content, is_read_only } in &self.all {
            container.binds.push(bind.clone());
            container.read_only.extend(is_read_only.then(|| bind.inside.clone()));
            container
                .foreign
                .extend((!matches!(content, Content::OfImage(_))).then(|| bind.inside.clone()));
        }
        container.disk_root = self.root.as_ref().map(|(_, root)| root.clone());
    }

    /// Creates the missing ones with their first files, so that no power loss takes them away.
    pub(super) fn install(&self) -> io::Result<()> {
        let folder = self.data.join(VOLUMES);
        let is_due = |volume: &&Volume| {
            matches!(volume.content, Content::Memory) || !volume.bind.outside.exists()
        };
        let missing = Vec::from_iter(self.all.iter().filter(is_due));
        if missing.is_empty() && folder.exists() {
            return Ok(());
        }
        if let Some((image, root)) = self.root.as_ref().filter(|_| !folder.exists()) {
            install_root(image, root, &self.data.join(ROOT))?;
        }
        fs::create_dir_all(&folder)?;
        for Volume { bind: Bind { inside, outside }, content, .. } in missing {
            self.create(outside, content).map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("create its mount {}: {error}", inside.display()),
                )
            })?;
        }
        folder.ancestors().take(3).try_for_each(|folder| File::open(folder)?.sync_all())
    }

    fn create(&self, place: &Path, content: &Content) -> io::Result<()> {
        place
            .parent()
            .filter(|parent| !parent.starts_with(&self.data))
            .map_or(Ok(()), fs::create_dir_all)?;
        match content {
            Content::None => fs::create_dir(place),
            Content::OfImage(source) => Copier::of_image().copy(source, place),
            Content::OfMachine(source) => {
                let mut copier = Copier {
                    bytes_left: COPY_BYTES_MAX,
                    left_out: Some(&self.results),
                    keeps_owners: images::has_all_users(),
                };
                copier.copy(source, place)
            }
            Content::Memory => {
                if place.exists() {
                    fs::remove_dir_all(place)?;
                }
                fs::create_dir(place)?;
                fs::set_permissions(place, Permissions::from_mode(0o1777))
            }
        }
    }
}

/// The number of mounts of all nodes that have these files.
fn users(adapter: &Adapter, wanted: &String) -> usize {
    let of_service = |service: &Declared| {
        let mounts =
            service.section.mounts.iter().filter(|mount| identity(mount).as_ref() == Some(wanted));
        mounts.count() * service.numbers.len()
    };
    adapter.declared_services().iter().map(of_service).sum()
}

fn install_root(image: &Path, root: &DiskRoot, place: &Path) -> io::Result<()> {
    for folder in &root.folders {
        fs::create_dir_all(place.join(folder))?;
        fs::set_permissions(place.join(folder), image.join(folder).metadata()?.permissions())?;
    }
    for path in &root.copied {
        Copier::of_image().copy(&image.join(path), &place.join(path))?;
    }
    // Programs expect it, and an engine would mount memory there if the image lacks it.
    let tmp = place.join("tmp");
    if tmp.symlink_metadata().is_err() {
        fs::create_dir(&tmp)?;
        fs::set_permissions(&tmp, Permissions::from_mode(0o1777))?;
    }
    root.folders.iter().try_for_each(|folder| File::open(place.join(folder))?.sync_all())
}

/// Copies files durably.
struct Copier<'a> {
    bytes_left: u64,
    left_out: Option<&'a Path>,
    keeps_owners: bool,
}

impl Copier<'_> {
    fn of_image() -> Copier<'static> {
        Copier { bytes_left: u64::MAX, left_out: None, keeps_owners: false }
    }

    fn copy(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let metadata = from.symlink_metadata()?;
        self.bytes_left = self.bytes_left.checked_sub(metadata.len()).ok_or_else(|| {
            io::Error::other(format!("its source has more than {} MiB", COPY_BYTES_MAX >> 20))
        })?;
        if metadata.is_symlink() {
            return symlink(fs::read_link(from)?, to);
        }
        if metadata.is_dir() {
            fs::create_dir(to)?;
            // Sorted, because the order of a folder differs between machines.
            let names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name()));
            for name in names.collect::<io::Result<BTreeSet<_>>>()? {
                if self.left_out != Some(&from.join(&name)) {
                    self.copy(&from.join(&name), &to.join(&name))?;
                }
            }
            fs::set_permissions(to, metadata.permissions())?;
        } else if metadata.is_file() {
            fs::copy(from, to)?;
        } else {
            return Ok(());
        }
        if self.keeps_owners {
            lchown(to, Some(metadata.uid()), Some(metadata.gid()))?;
        }
        File::open(to)?.sync_all()
    }
}
