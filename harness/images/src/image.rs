//! An unpacked image.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use oci_spec::image::Config;

use crate::extras::Extras;
use crate::limits::JSON_BYTES_MAX;
use crate::user::{User, group_id};
use crate::{HealthCheck, ImageError, Source, paths};

/// The names in the folder of an image.
pub(crate) const ROOT: &str = "root";
pub(crate) const LAYER: &str = "layer";
pub(crate) const CONFIG: &str = "config.json";
/// The PATH of an image that has none, as in Docker.
const USUAL_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// An image in the cache.
#[derive(Debug)]
pub struct Image {
    source: Source,
    digest: String,
    folder: PathBuf,
    config: Config,
    extras: OnceLock<Extras>,
}

impl Image {
    pub(crate) fn open(source: &Source, digest: &str, folder: PathBuf) -> io::Result<Image> {
        let config = serde_json::from_slice(&fs::read(folder.join(CONFIG))?)?;
        Ok(Image {
            source: source.clone(),
            digest: digest.to_owned(),
            folder,
            config,
            extras: OnceLock::new(),
        })
    }

    /// The source from which the image came.
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// The digest of the image's configuration: `sha256:9f86d0...`.
    pub fn digest(&self) -> &str {
        &self.digest
    }

    /// The image's folder in the cache.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The folder with the image's files.
    pub fn root(&self) -> PathBuf {
        self.folder.join(ROOT)
    }

    /// The path on this machine of a file in the image. `None` if the image has no such file.
    pub fn find(&self, path: &Path) -> Option<PathBuf> {
        let path = Path::new(self.working_folder()).join(path);
        paths::resolve(&self.root(), &path).ok().filter(|place| place.exists())
    }

    /// Whether the image has a program at this path, or with this name on its PATH.
    pub fn has_program(&self, name: &str) -> bool {
        let is_program = |path: &Path| {
            let metadata = self.find(path).and_then(|place| place.metadata().ok());
            metadata.is_some_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
        };
        if name.contains('/') {
            return is_program(name.as_ref());
        }
        let path = self.environment().into_iter().rfind(|(variable, _)| variable == "PATH");
        path.is_some_and(|(_, path)| {
            path.split(':').any(|folder| is_program(&Path::new(folder).join(name)))
        })
    }

    /// The words in front of every command. As in Docker, `[""]` means none.
    pub fn entrypoint(&self) -> &[String] {
        self.config.entrypoint().as_deref().filter(|words| *words != [""]).unwrap_or_default()
    }

    /// The command that is used if none is given.
    pub fn default_command(&self) -> &[String] {
        self.config.cmd().as_deref().unwrap_or_default()
    }

    /// The volumes that the image declares.
    pub fn volumes(&self) -> &[String] {
        self.config.volumes().as_deref().unwrap_or_default()
    }

    /// The name or the number of the signal that asks its program to end.
    pub fn stop_signal(&self) -> Option<&str> {
        self.config.stop_signal().as_deref().filter(|signal| !signal.is_empty())
    }

    /// The image's health check.
    pub fn health_check(&self) -> Option<&HealthCheck> {
        self.extras().health_check.as_ref()
    }

    /// The owner, as `USER:GROUP`, that the image's layers give the first of these folders that root does not own.
    pub fn owner_of<'a>(&self, folders: impl IntoIterator<Item = &'a str>) -> Option<String> {
        let owner = |folder: &str| self.extras().owners.get(Path::new(folder.trim_matches('/')));
        let owner = folders.into_iter().filter_map(owner).find(|owner| owner.uid != 0)?;
        Some(format!("{}:{}", owner.uid, owner.gid))
    }

    pub(crate) fn extras(&self) -> &Extras {
        self.extras.get_or_init(|| Extras::read(&self.folder))
    }

    pub(crate) fn working_folder(&self) -> &str {
        self.config.working_dir().as_deref().filter(|folder| !folder.is_empty()).unwrap_or("/")
    }

    /// The image's environment variables. A later one replaces an earlier one.
    pub(crate) fn environment(&self) -> Vec<(String, String)> {
        let own = self.config.env().iter().flatten().filter_map(|pair| pair.split_once('='));
        let all = [("PATH", USUAL_PATH)].into_iter().chain(own);
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// The `given` user, or else the image's own user.
    pub(crate) fn user(&self, given: Option<&str>) -> Result<User, ImageError> {
        let text = given.or(self.config.user().as_deref()).unwrap_or_default();
        User::parse(text, &self.table("/etc/passwd"), &self.table("/etc/group"))
            .map_err(|error| ImageError::new(&self.source, error))
    }

    pub(crate) fn group(&self, name: &str) -> Result<u32, ImageError> {
        group_id(name, &self.table("/etc/group"))
            .map_err(|error| ImageError::new(&self.source, error))
    }

    fn table(&self, path: &str) -> String {
        let file = self.find(path.as_ref()).and_then(|place| File::open(place).ok());
        file.and_then(|file| io::read_to_string(file.take(JSON_BYTES_MAX)).ok()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_point_of_one_empty_word_is_none() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(CONFIG), r#"{"Entrypoint": [""]}"#).unwrap();
        let image = Image::open(&Source::Name("db".into()), "", folder.path().into()).unwrap();
        assert!(image.entrypoint().is_empty());
    }
}
