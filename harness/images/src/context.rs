//! The images of this process, and the variable that passes them on to its children.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::cache::Cache;
use crate::limits::Quota;
use crate::{Image, ImageError, Source, refuse, users};

/// The variable with a [`Context`] as JSON.
const VARIABLE: &str = "BREAKWATER_IMAGES";
/// The variable with which a user chooses the folder for unpacked images.
const CACHE_VARIABLE: &str = "BREAKWATER_IMAGE_CACHE";
/// The folder for writable layers. In the namespaces of a real run, /run is in memory and disappears with the run.
const LAYERS: &str = "/run/layers";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Context {
    cache: Option<PathBuf>,
    /// A folder that every container must have, and in which the layers of nodes are.
    shared: Option<PathBuf>,
    /// The digest that each source must have.
    digests: BTreeMap<String, String>,
    /// Whether containers can have all users. The first process decides that, outside of any simulation.
    has_all_users: Option<bool>,
    #[serde(skip)]
    loaded: BTreeMap<String, Arc<Image>>,
}

static CONTEXT: LazyLock<Mutex<Context>> = LazyLock::new(|| {
    let given = std::env::var(VARIABLE).ok().and_then(|text| serde_json::from_str(&text).ok());
    let mut context: Context = given.unwrap_or_default();
    let variable = |name| std::path::absolute(std::env::var_os(name)?).ok();
    let of_user = || variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    context.cache = context
        .cache
        .or_else(|| variable(CACHE_VARIABLE))
        .or_else(|| Some(of_user()?.join("breakwater/images")));
    Mutex::new(context)
});

impl Context {
    fn read(&self, source: &Source) -> io::Result<Image> {
        let Some(folder) = self.cache.clone() else {
            return refuse(format!(
                "there is no cache folder to unpack the image into\nhint: set {CACHE_VARIABLE} \
                 or HOME"
            ));
        };
        let cache = Cache { folder, mib_max: Quota::mib_max()? };
        let pinned = self.digests.get(&source.to_string());
        let digest = match pinned.filter(|digest| cache.find(digest).is_some()) {
            Some(digest) => digest.clone(),
            None => cache.add(source)?,
        };
        if let Some(pinned) = pinned.filter(|pinned| **pinned != digest) {
            return refuse(format!(
                "the run needs {pinned:?}, but the image is now {digest}\n\
                 hint: with --adapter FILE, a replay takes the current images"
            ));
        }
        Image::open(source, &digest, cache.find(&digest).ok_or(io::ErrorKind::NotFound)?)
    }

    fn variable(&self) -> Option<(&'static str, String)> {
        let text = serde_json::to_string(self).ok().filter(|_| !self.digests.is_empty())?;
        Some((VARIABLE, text))
    }
}

/// The image of a source, which is unpacked if necessary. Later calls return the same image.
pub fn load(source: &Source) -> Result<Arc<Image>, ImageError> {
    let mut context = CONTEXT.lock();
    if let Some(image) = context.loaded.get(&source.to_string()) {
        return Ok(image.clone());
    }
    let image = Arc::new(context.read(source).map_err(|error| ImageError::new(source, error))?);
    context.digests.insert(source.to_string(), image.digest().to_owned());
    context.has_all_users.get_or_insert_with(users::can_have_all);
    context.loaded.insert(source.to_string(), image.clone());
    Ok(image)
}

/// The images that this process has loaded.
pub fn loaded() -> Vec<Arc<Image>> {
    CONTEXT.lock().loaded.values().cloned().collect()
}

/// Pins the digest of a source that is not loaded yet. If that image is already unpacked, the source is not needed.
pub fn pin(source: &str, digest: &str) {
    CONTEXT.lock().digests.insert(source.to_owned(), digest.to_owned());
}

/// The variable that gives a child process the same images; none without images.
pub fn images_env_var() -> Option<(&'static str, String)> {
    CONTEXT.lock().variable()
}

/// The variable for a child process that sees the loaded and the pinned images in `cache`, and whose containers need
/// the in-memory folder `shared`.
pub fn environment_within(cache: &Path, shared: &Path) -> Option<(&'static str, String)> {
    let loaded = loaded();
    let mut digests = CONTEXT.lock().digests.clone();
    digests.retain(|_, digest| loaded.iter().any(|image| image.digest() == digest));
    let context = Context {
        cache: Some(cache.to_owned()),
        shared: Some(shared.to_owned()),
        digests,
        has_all_users: Some(has_all_users()),
        loaded: BTreeMap::new(),
    };
    context.variable()
}

/// Whether the programs in a container can change their user. Otherwise it has only one.
pub fn has_all_users() -> bool {
    CONTEXT.lock().has_all_users == Some(true)
}

/// The folder with the unpacked images.
pub fn cache_folder() -> Option<PathBuf> {
    CONTEXT.lock().cache.clone()
}

/// A folder in memory for the writable layers of nodes.
pub fn layers_folder() -> PathBuf {
    shared_folder().map_or(LAYERS.into(), |shared| shared.join("tmp/layers"))
}

pub(crate) fn shared_folder() -> Option<PathBuf> {
    CONTEXT.lock().shared.clone()
}
