//! Shows the project and the first program at their fixed paths, wherever the machine has them.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::bind;
use super::layers::Layers;
use crate::api::fixed_places::{FixedPlaces, PROGRAM, PROJECT, project_folders};
use crate::api::places::is_of_host;

/// Maximum number of entries that get a link in each folder above the project.
const LINKS_MAX: usize = 20_000;

/// Mounts the project and the first program from the private copy of the host, so that writes still go to memory.
pub(super) fn mount_project(places: &FixedPlaces, layers: &mut Layers) -> io::Result<()> {
    if let Some(program) = &places.program {
        let fixed = layers.path_in_copy(PROGRAM.as_ref());
        fixed.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::create(&fixed)?;
        bind(&layers.copy_of(program)?, &fixed)?;
    }
    let Some(project) = &places.project else { return Ok(()) };
    let fixed = layers.path_in_copy(PROJECT.as_ref());
    fs::create_dir_all(&fixed)?;
    bind(&layers.copy_of(project)?, &fixed)?;
    for (above, fixed_above) in project.ancestors().zip(project_folders()).skip(1) {
        link_entries(above, &layers.path_in_copy(fixed_above))?;
    }
    Ok(())
}

fn link_entries(folder: &Path, links: &Path) -> io::Result<()> {
    // A user may be allowed to pass through a folder, but not to list it.
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().take(LINKS_MAX);
    for entry in entries.filter(|entry| is_of_host(&entry.path())) {
        match symlink(entry.path(), links.join(entry.file_name())) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
