//! Files that a container gets before its program starts. The launcher writes them from within the
//! container, so that no path and no symbolic link of the image leads to the machine.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::layers::create_folders;
use crate::{Image, failed};

const USUAL_MODE: u32 = 0o644;

/// A file that is written if the container lacks it, or still has that of the image.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AddedFile {
    inside: PathBuf,
    source: PathBuf,
    /// The path on the machine of the image's own file at that path.
    original: Option<PathBuf>,
    /// The file's permissions; by default those of the file that it replaces.
    pub mode: Option<u32>,
    /// Whether it also replaces a file that was written or changed earlier.
    pub rewrite: bool,
}

/// A file with the contents that can be read only outside of the container.
pub(crate) struct LoadedFile<'a> {
    file: &'a AddedFile,
    content: Vec<u8>,
    original: Option<Vec<u8>>,
}

impl AddedFile {
    /// A copy of the machine's file `source`, at the absolute path `inside` of a container of `image`.
    pub fn new(image: &Image, inside: PathBuf, source: PathBuf) -> AddedFile {
        AddedFile { original: image.find(&inside), inside, source, mode: None, rewrite: false }
    }

    pub(crate) fn load(&self) -> io::Result<LoadedFile<'_>> {
        let content =
            fs::read(&self.source).map_err(failed(format!("read {}", self.source.display())))?;
        let original = self.original.as_ref().and_then(|place| fs::read(place).ok());
        Ok(LoadedFile { file: self, content, original })
    }
}

impl LoadedFile<'_> {
    /// Must be called within the container. A file that has the right content stays, because its disk
    /// may be full.
    pub(crate) fn install(&self) -> io::Result<()> {
        let AddedFile { inside, mode, rewrite, .. } = self.file;
        let has_mode = |mode| {
            fs::metadata(inside).is_ok_and(|file| file.permissions().mode() & 0o7777 == mode)
        };
        let is_due = fs::read(inside).ok().is_none_or(|current| {
            let is_right = current == self.content && mode.is_none_or(has_mode);
            !is_right && (*rewrite || self.original.as_ref() == Some(&current))
        });
        if !is_due {
            return Ok(());
        }
        self.write().map_err(failed(format!("write {}", inside.display())))
    }

    /// Writes the file atomically, so that neither a kill nor a power loss leaves a part of it.
    fn write(&self) -> io::Result<()> {
        let AddedFile { inside, mode, .. } = self.file;
        let path = inside.canonicalize().unwrap_or_else(|_| inside.clone());
        let folder = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
        let missing = folder.ancestors().take_while(|folder| !folder.exists()).count();
        create_folders(folder)?;
        let earlier_mode = || Some(path.metadata().ok()?.permissions().mode());
        let partial = folder.join(".breakwater-partial");
        let mut file = File::create(&partial)?;
        file.write_all(&self.content)?;
        let mode = mode.or_else(earlier_mode).unwrap_or(USUAL_MODE);
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        fs::rename(partial, &path)?;
        folder.ancestors().take(missing + 1).try_for_each(|folder| File::open(folder)?.sync_all())
    }
}
