//! The folder with the unpacked images.
//!
//! ```text
//! DIGEST/root         the files of an image
//! DIGEST/config.json  its configuration
//! DIGEST/extras.json  the owners of its files, and its health check
//! DIGEST/layer        an empty folder, on which containers mount their memory
//! sources/HASH        the digest of a compressed archive or of an exported name
//! partial             the image that is being unpacked; renamed when it is complete
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;

use crate::bundle::Bundle;
use crate::export::Exporter;
use crate::extras::{self, Extras};
use crate::image::{CONFIG, LAYER, ROOT};
use crate::limits::Quota;
use crate::manifest::Manifest;
use crate::streams::{decompressed, digest_of, is_compressed};
use crate::{Source, failed, layers, refuse};

/// How long to wait for another process that unpacks an image, and (below) the polling interval.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3600);
const LOCK_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// The image cache: its folder, and the size limit for the images in it.
pub(crate) struct Cache {
    pub(crate) folder: PathBuf,
    pub(crate) mib_max: u64,
}

/// The write lock of the cache, with a temporary folder that is removed at the end.
struct Partial {
    folder: PathBuf,
    _lock: File,
}

impl Drop for Partial {
    fn drop(&mut self) {
        // The next image removes what is left.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

impl Cache {
    /// The folder of an image, if it is unpacked.
    pub(crate) fn find(&self, digest: &str) -> Option<PathBuf> {
        let name = digest.strip_prefix("sha256:")?;
        let is_digest = name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        Some(self.folder.join(name)).filter(|folder| is_digest && folder.join(CONFIG).exists())
    }

    /// Whether an image is unpacked with all that this release records.
    fn has_whole(&self, digest: &str) -> bool {
        self.find(digest).is_some_and(|folder| folder.join(extras::FILE).exists())
    }

    /// Unpacks an image unless that was done before. Returns its digest.
    pub(crate) fn add(&self, source: &Source) -> io::Result<String> {
        let path = match source {
            Source::Path(path) => path,
            Source::Name(name) => {
                let exporter = Exporter::find(name)?;
                return self.add_converted(source, &exporter.identity, |to| exporter.export(to));
            }
        };
        let metadata = fs::metadata(path)?;
        let mut beginning = Vec::new();
        if metadata.is_file() {
            File::open(path)?.take(8).read_to_end(&mut beginning)?;
        } else if !metadata.is_dir() {
            return refuse("it is neither a file nor a folder");
        }
        if is_compressed(&beginning) {
            let stamp = [
                metadata.ino().cast_signed(),
                metadata.len().cast_signed(),
                metadata.ctime(),
                metadata.ctime_nsec(),
            ];
            return self.add_converted(source, &format!("{source} {stamp:?}"), |to| {
                self.decompress(path, to)
            });
        }
        let bundle = Bundle::open(path)?;
        let manifest = Manifest::read(&bundle)?;
        if !self.has_whole(&manifest.digest) {
            self.unpack(source, &bundle, &manifest, &self.lock()?)?;
        }
        Ok(manifest.digest)
    }

    /// Adds an image that `convert` must first write as a bundle, unless its identity is known.
    fn add_converted(
        &self,
        source: &Source,
        identity: &str,
        convert: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<String> {
        let note =
            self.folder.join("sources").join(digest_of(identity.as_bytes()).replace(':', "-"));
        let known = || fs::read_to_string(&note).ok().filter(|digest| self.has_whole(digest));
        if let Some(digest) = known() {
            return Ok(digest);
        }
        let partial = self.lock()?;
        if let Some(digest) = known() {
            return Ok(digest);
        }
        let converted = partial.folder.join("bundle");
        convert(&converted)?;
        let bundle = Bundle::open(&converted)?;
        let manifest = Manifest::read(&bundle)?;
        self.unpack(source, &bundle, &manifest, &partial)?;
        fs::create_dir_all(self.folder.join("sources"))?;
        fs::write(&note, &manifest.digest)?;
        Ok(manifest.digest)
    }

    fn decompress(&self, archive: &Path, to: &Path) -> io::Result<()> {
        let mut content = decompressed(File::open(archive)?)?
            .take(self.mib_max.saturating_mul(1 << 20).saturating_add(1));
        let bytes =
            io::copy(&mut content, &mut File::create(to)?).map_err(failed("decompress it"))?;
        Quota::new(self.mib_max).charge_entry(bytes)
    }

    fn lock(&self) -> io::Result<Partial> {
        let of_cache = || failed(format!("write to {}", self.folder.display()));
        fs::create_dir_all(&self.folder).map_err(of_cache())?;
        let lock = File::open(&self.folder).map_err(of_cache())?;
        let began = Instant::now();
        let mut has_told = false;
        loop {
            match lock.try_lock() {
                Ok(()) => break,
                Err(TryLockError::Error(error)) => return Err(of_cache()(error)),
                Err(TryLockError::WouldBlock) if began.elapsed() > LOCK_TIMEOUT => {
                    return refuse(format!(
                        "another process has locked {} for an hour",
                        self.folder.display()
                    ));
                }
                Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_INTERVAL),
            }
            if !std::mem::replace(&mut has_told, true) {
                output::note("waiting for another process that unpacks an image");
            }
        }
        let folder = self.folder.join("partial");
        if folder.exists() {
            fs::remove_dir_all(&folder).map_err(of_cache())?;
        }
        fs::create_dir(&folder).map_err(of_cache())?;
        Ok(Partial { folder, _lock: lock })
    }

    fn unpack(
        &self,
        source: &Source,
        bundle: &Bundle,
        manifest: &Manifest,
        partial: &Partial,
    ) -> io::Result<()> {
        if self.has_whole(&manifest.digest) {
            return Ok(());
        }
        let draft = partial.folder.join("image");
        for name in [ROOT, LAYER] {
            layers::create_folders(&draft.join(name))?;
        }
        let mut quota = Quota::new(self.mib_max);
        let mut progress = Progress::begin(source);
        let mut owners = BTreeMap::new();
        for (number, (name, digest)) in (1..).zip(&manifest.layers) {
            let layer = format!("layer {number} of {}", manifest.layers.len());
            let show = |bytes| progress.show(&layer, bytes);
            let found =
                layers::apply(bundle.file(name)?, &draft.join(ROOT), &mut quota, &mut owners, show)
                    .map_err(failed(format!("unpack {layer}")))?;
            if found != *digest {
                return refuse(format!(
                    "{layer}: it is damaged: its content does not match its digest"
                ));
            }
        }
        let config = manifest.configuration.config().clone().unwrap_or_default();
        // Through a value, whose keys are sorted, so that every machine gives a simulation the same bytes.
        let mut config = serde_json::to_value(config)?;
        config.sort_all_objects();
        fs::write(draft.join(CONFIG), config.to_string())?;
        let extras = Extras { owners, health_check: manifest.health_check.clone() };
        fs::write(draft.join(extras::FILE), serde_json::to_vec(&extras)?)?;
        // After a crash of the machine, the cache must not have an image with empty files.
        nix::unistd::syncfs(File::open(&draft)?)?;
        let folder = self.folder.join(manifest.digest.trim_start_matches("sha256:"));
        if self.find(&manifest.digest).is_some() {
            // An earlier release has unpacked it, and a run may use its files.
            return fs::rename(draft.join(extras::FILE), folder.join(extras::FILE));
        }
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::rename(&draft, folder)
    }
}

/// The line on stderr that shows how far an image is unpacked. Only a terminal gets updates.
struct Progress {
    shown: Option<Instant>,
}

impl Progress {
    fn begin(source: &Source) -> Progress {
        output::note(&format!("unpacking the image {}", output::one_line(&source.to_string())));
        Progress { shown: io::stderr().is_terminal().then(Instant::now) }
    }

    fn show(&mut self, layer: &str, bytes: u64) {
        if let Some(shown) =
            self.shown.as_mut().filter(|shown| shown.elapsed() >= PROGRESS_INTERVAL)
        {
            *shown = Instant::now();
            // A closed terminal does not stop the work.
            let _ = write!(io::stderr(), "\r\x1b[K{layer}, {} MiB", bytes >> 20);
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.is_some() {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}
