//! The data of a node from an image. All of it is on the node's disk, which can fail.
//!
//! ```text
//! data/own                    `{{ data }}` of the templates
//! data/volumes/var_lib_etcd   mounted on /var/lib/etcd
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use images::{Bind, Image};

use crate::{Adapter, NodeContext};

const OWN: &str = "own";
const VOLUMES: &str = "volumes";

/// The context that templates and protocols see. Programs such as `initdb` want an empty folder, so
/// the volumes are beside theirs.
pub(super) fn own_context(adapter: &Adapter, context: &NodeContext) -> NodeContext {
    let data = if adapter.has_node_image() { context.data.join(OWN) } else { context.data.clone() };
    NodeContext { data, ..context.clone() }
}

/// Whether a node has no data yet, or lost all of it.
pub(super) fn is_empty(adapter: &Adapter, data: &Path) -> bool {
    if adapter.has_node_image() {
        return !data.join(VOLUMES).exists();
    }
    data.read_dir().map_or(true, |mut files| files.next().is_none())
}

/// The volumes of a node.
pub(super) struct Volumes {
    image: Arc<Image>,
    data: PathBuf,
    pub(super) binds: Vec<Bind>,
}

impl Volumes {
    /// Those of the image, and further ones.
    pub(super) fn new(image: Arc<Image>, further: &[String], data: &Path) -> io::Result<Volumes> {
        let mut binds = BTreeSet::new();
        for volume in image.volumes().iter().chain(further) {
            let inside: PathBuf = Path::new("/").join(volume).components().collect();
            if inside.parent().is_none()
                || inside.components().any(|part| part == Component::ParentDir)
            {
                return Err(io::Error::other(format!("{volume:?} cannot be a volume")));
            }
            let name = inside.to_string_lossy()[1..].replace('_', "__").replace('/', "_");
            binds.insert(Bind { inside, outside: data.join(VOLUMES).join(name) });
        }
        Ok(Volumes { image, data: data.to_owned(), binds: Vec::from_iter(binds) })
    }

    /// Creates the missing ones with the files that the image has there, so that no power loss takes
    /// them away.
    pub(super) fn install(&self) -> io::Result<()> {
        let folder = self.data.join(VOLUMES);
        let missing = Vec::from_iter(self.binds.iter().filter(|bind| !bind.outside.exists()));
        if missing.is_empty() && folder.exists() {
            return Ok(());
        }
        fs::create_dir_all(&folder)?;
        for bind in missing {
            match self.image.find(&bind.inside) {
                Some(content) => copy_durably(&content, &bind.outside)?,
                None => fs::create_dir(&bind.outside)?,
            }
        }
        folder.ancestors().take(3).try_for_each(|folder| File::open(folder)?.sync_all())
    }
}

fn copy_durably(from: &Path, to: &Path) -> io::Result<()> {
    let metadata = from.symlink_metadata()?;
    if metadata.is_symlink() {
        return symlink(fs::read_link(from)?, to);
    }
    if metadata.is_dir() {
        fs::create_dir(to)?;
        // Sorted, because the order of a folder differs between machines.
        let names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name()));
        for name in names.collect::<io::Result<BTreeSet<_>>>()? {
            copy_durably(&from.join(&name), &to.join(&name))?;
        }
        fs::set_permissions(to, metadata.permissions())?;
    } else {
        fs::copy(from, to)?;
    }
    File::open(to)?.sync_all()
}
