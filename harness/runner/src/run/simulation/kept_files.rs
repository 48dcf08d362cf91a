//! The files of the machine that a failed run keeps, so that another machine repeats the run exactly.
//!
//! ```text
//! RUN/world-files/tree.json   the paths that the world has seen
//! RUN/world-files/HASH        the bytes of a file that it has read
//! NIGHT/.world-files/HASH     a hard link, by which later runs share these bytes
//! ```
//!
//! `replay`, `shrink` and `why` first enter a mount namespace that has these files at their old
//! paths, so no other code needs to know about them.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, ensure};
use platform::{output, own_process};
use tracer::Snapshot;

use super::places;
use super::repetition::{self, HarnessBuild};
use crate::run::records::run_folder::CREATED;
use crate::run::records::{KEPT_FILES, KEPT_FILES_POOL, disk_space};

const TREE: &str = "tree.json";
const GIB_MAX: u64 = 2;

/// The root of the machine itself, once this process sees kept files.
static MACHINE: OnceLock<File> = OnceLock::new();

/// Keeps the files of a run that has just ended, below the results folder `out`.
pub(super) fn keep(run: &Path, out: &Path) -> anyhow::Result<()> {
    let world = repetition::read(run).context("cannot read world.json")?;
    let project = world.places.and_then(|places| places.project);
    let mut snapshot = Snapshot::take(&world.files, &world.ended.fingerprint, project.as_deref());
    // Images and compose files are read outside of the world, so such a project is needed anyway.
    let project = project.filter(|_| !images::loaded().is_empty());
    let harness = own_process::own_binary();
    snapshot.leave_out(&|path| {
        path == harness || project.as_ref().is_some_and(|it| path.starts_with(it))
    });
    let size: u64 = snapshot.contents().map(|(_, _, size)| size).sum();
    ensure!(size <= GIB_MAX << 30, "they are larger than {GIB_MAX} GiB");
    // The copies must not cost other runs their verdict.
    let is_shared = |hash: &str| pool_of(run, out).join(hash).exists();
    let new = snapshot.contents().filter(|(_, hash, _)| !is_shared(hash)).map(|(_, _, size)| size);
    ensure!(new.sum::<u64>() <= disk_space::spare_bytes(run), "the disk is too full");
    let folder = run.join(KEPT_FILES);
    fs::create_dir(&folder)?;
    let write = || -> anyhow::Result<()> {
        for (path, hash, _) in snapshot.contents() {
            store_by_hash(path, &folder.join(hash), out)?;
        }
        Ok(report::files::write_atomically(&folder.join(TREE), &serde_json::to_vec(&snapshot)?)?)
    };
    let written = write();
    if written.is_err() {
        // A part of the files is useless, and later runs need the space.
        let _ = fs::remove_dir_all(&folder);
    }
    for unused in fs::read_dir(pool_of(run, out)).into_iter().flatten().flatten() {
        if unused.metadata().is_ok_and(|file| file.nlink() == 1) {
            // Another run may have removed it first.
            let _ = fs::remove_file(unused.path());
        }
    }
    written
}

/// The folder through which the campaign above this path shares its files, or else the runs below `out`.
fn pool_of(path: &Path, out: &Path) -> PathBuf {
    path.ancestors().find(|it| it.join(CREATED).exists()).unwrap_or(out).join(KEPT_FILES_POOL)
}

pub fn is_content(file: &Path) -> bool {
    file.parent().is_some_and(|folder| folder.ends_with(KEPT_FILES)) && !file.ends_with(TREE)
}

/// Copies a file to a path that ends with its hash, unless a run or a campaign above that path has the bytes. Outside
/// of a campaign, the runs below `out` share their files.
pub fn store_by_hash(source: &Path, target: &Path, out: &Path) -> anyhow::Result<()> {
    let hash = target.file_name().unwrap_or_default();
    let store = || -> io::Result<()> {
        let mut source = File::open(source)?;
        let original = source.metadata()?;
        let is_own_copy = |file: fs::Metadata| {
            file.len() == original.len() && file.uid() == nix::unistd::geteuid().as_raw()
        };
        let mut copies = target
            .ancestors()
            .flat_map(|it| [KEPT_FILES_POOL, KEPT_FILES].map(|name| it.join(name).join(hash)));
        if target.exists()
            || copies
                .any(|it| it.metadata().is_ok_and(is_own_copy) && fs::hard_link(it, target).is_ok())
        {
            return Ok(());
        }
        let mode = original.mode() & 0o044 | 0o600;
        io::copy(
            &mut source,
            &mut File::options().write(true).create_new(true).mode(mode).open(target)?,
        )?;
        let pool = pool_of(target, out);
        // Without hard links each run has its own copy.
        let _ = fs::create_dir_all(&pool).and_then(|()| fs::hard_link(target, pool.join(hash)));
        Ok(())
    };
    store().with_context(|| format!("cannot copy {}", source.display()))
}

/// Lets this process and its runs see the kept files of a run, if the machine differs. From then on only writes to the
/// run's folder reach the machine. `adapter_file` is the path that the run's adapter file has now.
pub fn restore(run: &Path, adapter_file: Option<&Path>) -> anyhow::Result<()> {
    let real = run.canonicalize()?;
    let folder = real.join(KEPT_FILES);
    let tree = match fs::read(folder.join(TREE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        tree => tree?,
    };
    let mut snapshot: Snapshot = serde_json::from_slice(&tree).context(TREE)?;
    if repetition::changed_inputs(run, adapter_file).is_empty() && !snapshot.needs_more_than_files()
    {
        return Ok(());
    }
    if repetition::harness_build_of(run) == HarnessBuild::Another {
        // This build may need a newer C library.
        let own = places::libraries();
        snapshot.leave_out(&|path| {
            path.canonicalize().is_ok_and(|real| own.iter().any(|it| real == Path::new(it)))
        });
    }
    let mut shared = vec![real];
    shared.extend(images::cache_folder().and_then(|folder| folder.canonicalize().ok()));
    let mut needed = vec![std::path::absolute(run)?, own_process::pin_own_binary()];
    needed.extend(adapter_file.and_then(|file| file.parent()?.canonicalize().ok()));
    if let Some(machine) = tracer::restore(&snapshot, &folder, &shared, &needed)? {
        MACHINE.get_or_init(|| machine);
        output::note(
            "with the programs and files that the run has kept\n\
             hint: `confirm` tests a fix",
        );
    }
    Ok(())
}

pub fn are_restored() -> bool {
    MACHINE.get().is_some()
}

/// The path at which this process writes a file to the machine itself.
pub fn path_on_machine(path: &Path) -> PathBuf {
    let moved = || {
        let root = PathBuf::from(format!("/proc/self/fd/{}", MACHINE.get()?.as_raw_fd()));
        let path = std::path::absolute(path).ok()?;
        let folder = path.parent()?;
        let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        Some(root.join(folder.strip_prefix("/").ok()?).join(path.file_name()?))
    };
    moved().unwrap_or_else(|| path.to_owned())
}

/// Lets a program of the machine, such as gdb, see the machine's own libraries. Returns whether that was needed.
pub fn run_on_machine(command: &mut Command) -> bool {
    let Some(machine) = MACHINE.get() else { return false };
    let leave = move || {
        let here = std::env::current_dir()?;
        nix::unistd::fchdir(machine)?;
        nix::unistd::chroot(".")?;
        std::env::set_current_dir(here)
    };
    // SAFETY: the process has one thread, so no lock is held in the child.
    unsafe { command.pre_exec(leave) };
    true
}
