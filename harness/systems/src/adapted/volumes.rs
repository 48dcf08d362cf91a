//! The data of a node from an image. What it does not share is on the node's disk, which can fail.
//!
//! ```text
//! data/own                    `{{ data }}` of the templates
//! data/volumes/var_lib_etcd   mounted on /var/lib/etcd
//! data/root                   for a service: the other files that it writes
//! data/shared/1-backups       a volume that other nodes mount too; see `adapter_file::storage`
//! in memory                   other shared volumes, copies that are only read, and `memory`
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use images::{Bind, Container, DiskRoot, Image, TmpfsOptions};
use platform::NodeId;

use super::copies::{Copier, install_root};
use crate::adapter_file::sections::Mount;
use crate::adapter_file::services::ServiceSection;
use crate::adapter_file::storage::Origin;
use crate::{Adapter, NodeContext};

const SHARED: &str = "shared";
const OWN: &str = "own";
const VOLUMES: &str = "volumes";
pub(super) const ROOT: &str = "root";

/// The context that templates and protocols see. Programs such as `initdb` want an empty folder, so
/// the volumes are beside theirs.
pub(super) fn own_context(service: &ServiceSection, context: &NodeContext) -> NodeContext {
    let data =
        if service.section.image.is_some() { context.data.join(OWN) } else { context.data.clone() };
    NodeContext { data, ..context.clone() }
}

/// Whether a node has no data yet, or lost all of it.
pub(super) fn is_empty(service: &ServiceSection, data: &Path) -> bool {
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
    /// The files that an earlier container has left in the volume.
    Existing,
    /// A tmpfs, which is empty at each start.
    Memory(TmpfsOptions),
}

struct Volume {
    bind: Bind,
    /// The place of its content. The bind may show only a part of it.
    place: PathBuf,
    is_on_disk: bool,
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
    /// The shared mounts that no disk fault reaches.
    pub(super) writable_in_memory: Vec<Bind>,
}

/// The name of a folder for a path, which no other path has.
fn flat(path: &str) -> String {
    path.trim_start_matches('/').replace('_', "__").replace('/', "_")
}

/// The data folder of another node, which lies in its folder as this node's does.
fn data_of(node: NodeId, context: &NodeContext) -> PathBuf {
    let own = context.log.parent().unwrap_or(&context.log);
    own.with_file_name(node.to_string())
        .join(context.data.strip_prefix(own).unwrap_or("data".as_ref()))
}

impl Volumes {
    /// The volumes of the image and of the service. `shared` is a folder in memory for all nodes of the run.
    pub(super) fn new(
        adapter: &Adapter,
        service: &ServiceSection,
        image: &Image,
        context: &NodeContext,
        shared: &Path,
        is_new: bool,
    ) -> io::Result<Volumes> {
        let plain = image.volumes().iter().chain(&service.section.volumes);
        let plain = plain.map(|path| Mount { path: path.clone(), ..Mount::default() });
        let here = adapter.folder().unwrap_or(Path::new(""));
        let mut all = BTreeMap::new();
        let mut writable_in_memory = Vec::new();
        for mount in plain.chain(service.section.mounts.iter().cloned()) {
            let inside: PathBuf = Path::new("/").join(&mount.path).components().collect();
            if inside.parent().is_none()
                || inside.components().any(|part| part == Component::ParentDir)
            {
                return Err(io::Error::other(format!("{:?} cannot be a volume", mount.path)));
            }
            let name = flat(&inside.to_string_lossy());
            let common = adapter.storage().shared(service, &mount);
            let place = match common {
                Some(common) => common
                    .disk
                    .map_or_else(|| shared.to_owned(), |owner| data_of(owner, context).join(SHARED))
                    .join(&common.name),
                None if mount.memory => shared.join(format!("{}-{name}", context.node)),
                None => context.data.join(VOLUMES).join(name),
            };
            let source = match common.map(|common| &common.origin) {
                Some(Origin::Copy(outermost)) => Some(outermost.clone()),
                _ => mount.copy.as_ref().map(|source| here.join(source)),
            };
            let of_image = image.find(&inside).filter(|_| !mount.empty && source.is_none());
            // As in Docker, a new container fills a volume that is still empty.
            let fills = || {
                is_new
                    && of_image.is_some()
                    && place.read_dir().is_ok_and(|mut files| files.next().is_none())
            };
            let content = match source {
                _ if mount.memory => Content::Memory(mount.options.clone()),
                _ if place.exists() && !fills() => Content::Existing,
                Some(source) => source.canonicalize().map_or(Content::None, Content::OfMachine),
                None => of_image.map_or(Content::None, Content::OfImage),
            };
            let outside =
                place.iter().chain(common.into_iter().flat_map(|common| &common.below)).collect();
            let bind = Bind { inside: inside.clone(), outside };
            let is_on_disk = !place.starts_with(shared);
            writable_in_memory
                .extend((!is_on_disk && !mount.read_only && !mount.memory).then(|| bind.clone()));
            all.insert(
                inside,
                Volume { bind, place, is_on_disk, content, is_read_only: mount.read_only },
            );
        }
        Ok(Volumes {
            data: context.data.clone(),
            all: all.into_values().collect(),
            root: None,
            results: here.join("results"),
            writable_in_memory,
        })
    }

    /// Keeps the root of the container on the disk too.
    pub(super) fn with_root(self, image: &Image, root: DiskRoot) -> Volumes {
        Volumes { root: Some((image.root(), root)), ..self }
    }

    /// Whether a path of the container is in one of the volumes.
    pub(super) fn contains_path(&self, inside: &Path) -> bool {
        self.all.iter().any(|volume| inside.starts_with(&volume.bind.inside))
    }

    pub(super) fn mount_in(&self, container: &mut Container) {
        for Volume { bind, content, is_read_only, .. } in &self.all {
            container.binds.push(bind.clone());
            if let Content::Memory(options) = content
                && !options.is_empty()
            {
                container.tmpfs.insert(bind.inside.clone(), options.clone());
            }
            container.read_only.extend(is_read_only.then(|| bind.inside.clone()));
            container
                .foreign
                .extend((!matches!(content, Content::OfImage(_))).then(|| bind.inside.clone()));
        }
        container.disk_root = self.root.as_ref().map(|(_, root)| root.clone());
    }

    /// Creates the missing volumes with their first files, so that they survive a power loss.
    pub(super) fn install(&self) -> io::Result<()> {
        let folder = self.data.join(VOLUMES);
        let is_new = !folder.exists();
        if let Some((image, root)) = self.root.as_ref().filter(|_| is_new) {
            install_root(image, root, &self.data.join(ROOT))?;
        }
        fs::create_dir_all(&folder)?;
        for volume in &self.all {
            self.create(volume).and_then(|()| volume.create_part()).map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("cannot create its mount {}: {error}", volume.bind.inside.display()),
                )
            })?;
        }
        if is_new { sync_with_parents(&folder) } else { Ok(()) }
    }

    fn create(&self, Volume { place, content, is_on_disk, .. }: &Volume) -> io::Result<()> {
        let parent = place.parent().unwrap_or(place);
        fs::create_dir_all(parent)?;
        match content {
            Content::Existing => return Ok(()),
            Content::None => fs::create_dir_all(place)?,
            Content::OfImage(source) => Copier::of_image(*is_on_disk).copy(source, place)?,
            // Another mount of this container has the same source.
            Content::OfMachine(_) if place.exists() => return Ok(()),
            Content::OfMachine(source) => {
                Copier::of_machine(&self.results, *is_on_disk).copy(source, place)?
            }
            Content::Memory(_) => {
                if place.exists() {
                    fs::remove_dir_all(place)?;
                }
                fs::create_dir(place)?;
                fs::set_permissions(place, Permissions::from_mode(0o1777))?;
            }
        }
        if *is_on_disk { sync_with_parents(parent) } else { Ok(()) }
    }
}

impl Volume {
    /// Creates the part of the volume that its bind mount shows, if that is missing.
    fn create_part(&self) -> io::Result<()> {
        let part = &self.bind.outside;
        // A container may have put it there, and it would lead to the files of the machine.
        if part.ancestors().take_while(|step| *step != self.place).any(Path::is_symlink) {
            return Err(io::Error::other("its source has become a symbolic link"));
        }
        if part.exists() { Ok(()) } else { fs::create_dir_all(part) }
    }
}

fn sync_with_parents(folder: &Path) -> io::Result<()> {
    folder.ancestors().take(3).try_for_each(|folder| File::open(folder)?.sync_all())
}
