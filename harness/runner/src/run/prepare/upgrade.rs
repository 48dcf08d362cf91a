//! `--programs` and `--upgrade-to`: the versions in which nodes start, and come back after a fault.

use std::path::{Path, PathBuf};

use images::Source;
use systems::Adapter;

use super::store_program;
use crate::run::spec::RunSpec;
use crate::usage::BadUsage;

/// A build of the store, which replaces the program and the subcommand of a node.
pub(in crate::run) struct NodeProgram {
    pub(in crate::run) path: PathBuf,
    pub(in crate::run) subcommand: &'static str,
}

/// The version in which nodes are restarted.
pub(in crate::run) enum Upgrade {
    Program(NodeProgram),
    /// A folder in which the adapter file of the system finds its programs, or the source of an image.
    Folder(PathBuf),
}

/// The programs of the nodes, where they are not the usual one of the system.
#[derive(Default)]
pub(in crate::run) struct NodePrograms {
    /// The program with which nodes start.
    pub(in crate::run) first: Option<NodeProgram>,
    /// The program with which nodes are restarted, if it is another than the first one.
    pub(in crate::run) upgrade: Option<Upgrade>,
}

/// The programs that replace the system's usual one.
pub(in crate::run) fn programs(
    spec: &RunSpec,
    adapter_file: &Adapter,
) -> Result<NodePrograms, BadUsage> {
    if !store_program::is_run_by(adapter_file) {
        let upgrade = spec.upgrade_to.as_deref().map(|folder| folder_of(adapter_file, folder));
        return Ok(NodePrograms {
            first: None,
            upgrade: upgrade.transpose()?.map(Upgrade::Folder),
        });
    }
    let find = |option, given: Option<&Path>| {
        given.map(|given| store_program::find(spec, option, given)).transpose()
    };
    Ok(NodePrograms {
        first: find("--programs", spec.programs.as_deref())?,
        upgrade: find("--upgrade-to", spec.upgrade_to.as_deref())?.map(Upgrade::Program),
    })
}

/// Checks these programs, and makes their paths absolute, so that the scenario of the run works
/// from any folder.
pub(in crate::run) fn resolve(spec: &mut RunSpec, adapter_file: &Adapter) -> Result<(), BadUsage> {
    if let Some(Upgrade::Folder(folder)) = programs(spec, adapter_file)?.upgrade {
        spec.upgrade_to = Some(folder);
    } else if store_program::is_run_by(adapter_file) {
        spec.programs = spec.programs.as_deref().map(store_program::absolute);
        spec.upgrade_to = spec.upgrade_to.as_deref().map(store_program::absolute);
    }
    Ok(())
}

/// The absolute path of a folder that has the program of an upgrade. For nodes from an image, the
/// source of another one.
fn folder_of(adapter_file: &Adapter, folder: &Path) -> Result<PathBuf, BadUsage> {
    if adapter_file.has_node_image() && !adapter_file.has_services() {
        let source =
            Source::new(&folder.to_string_lossy(), &std::env::current_dir().unwrap_or_default());
        images::load(&source).map_err(|error| BadUsage(format!("--upgrade-to: {error}")))?;
        return Ok(source.to_string().into());
    }
    let name = adapter_file.upgrade_program().ok_or_else(|| {
        BadUsage(format!(
            "--upgrade-to does not work for the system {}\n\
             hint: its adapter file needs a section [upgrade]; see docs/reference/adapter-file.md",
            adapter_file.name()
        ))
    })?;
    let absolute = std::path::absolute(folder).ok();
    absolute.filter(|folder| systems::program_in(folder, name).is_some()).ok_or_else(|| {
        BadUsage(format!(
            "--upgrade-to {}: there is no program {name}\n\
             hint: give the folder of an unpacked package or archive",
            folder.display()
        ))
    })
}
