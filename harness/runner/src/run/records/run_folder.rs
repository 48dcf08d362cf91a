//! The folder of a run in the results directory.

use std::io;
use std::path::{Path, PathBuf};

/// The file that marks the folder of a campaign, with the time at which the folder was created.
pub const CREATED: &str = "created.json";

/// The folder of a run cannot be created.
#[derive(Debug, thiserror::Error)]
#[error("cannot create {}: {source}\nhint: --out must name a folder that can be written to", path.display())]
pub struct RunFolderError {
    path: PathBuf,
    source: io::Error,
}

/// Points the link `latest` in the folder `root` to the folder of a run. A user's file with that name stays.
pub fn link_latest(root: &Path, run: &Path) -> anyhow::Result<()> {
    let link = root.join("latest");
    if link.symlink_metadata().is_ok_and(|found| !found.is_symlink()) {
        anyhow::bail!(
            "{} is not Breakwater's link, so it does not lead to this run",
            link.display()
        );
    }
    Ok(report::files::link_latest(root, run)?)
}

/// The folder of one run.
#[derive(Debug, Clone)]
pub struct RunFolder {
    root: PathBuf,
    name: String,
}

impl RunFolder {
    /// Creates `ROOT/<workload>-<faults>/<time>-<seed>`. Two runs never share a folder.
    pub fn create(
        root: &Path,
        group: &str,
        time: &str,
        seed: u64,
    ) -> Result<RunFolder, RunFolderError> {
        let error = |path: &Path, source| RunFolderError { path: path.to_owned(), source };
        let root = std::path::absolute(root).map_err(|source| error(root, source))?;
        let parent = root.join(group);
        let base = format!("{time}-{seed}");
        // Runs of the same second and seed get a suffix.
        for attempt in 1..=100 {
            let folder_name = match attempt {
                1 => base.clone(),
                _ => format!("{base}.{attempt}"),
            };
            let name = format!("{group}/{folder_name}");
            let path = root.join(&name);
            super::own_files::add(&root, &name)
                .map_err(|reason| error(&path, io::Error::other(format!("{reason:#}"))))?;
            std::fs::create_dir_all(&parent).map_err(|source| error(&parent, source))?;
            match std::fs::create_dir(&path) {
                Ok(()) => return Ok(RunFolder { root, name }),
                Err(source) if source.kind() == io::ErrorKind::AlreadyExists => {}
                Err(source) => return Err(error(&path, source)),
            }
        }
        Err(error(&root.join(group).join(base), io::ErrorKind::AlreadyExists.into()))
    }

    /// The folder of a run that exists already.
    pub fn existing(path: &Path) -> RunFolder {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        RunFolder { root: path.parent().unwrap_or(path).to_owned(), name }
    }

    /// The results directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The run's name, such as `register-partition/20261122T130501Z-42`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The run's folder.
    pub fn path(&self) -> PathBuf {
        self.root.join(&self.name)
    }

    /// The path of a file in the folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }
}
