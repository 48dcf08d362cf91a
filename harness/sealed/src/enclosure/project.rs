//! Shows the project and the first program at their fixed paths.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::bind;
use crate::FixedPlaces;
use crate::api::fixed_places::{LINKED_LEVELS, PROGRAM, PROJECT};

/// Most entries of a folder above the project that get a link.
const LINKS_MAX: usize = 20_000;

/// Must be called inside of the private copy of the machine, so that writes still go to memory.
pub(crate) fn show(places: &FixedPlaces) -> io::Result<()> {
    if let Some(program) = &places.program {
        let fixed = Path::new(PROGRAM);
        fixed.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::create(fixed)?;
        bind(program, fixed)?;
    }
    let Some(project) = &places.project else { return Ok(()) };
    let fixed = Path::new(PROJECT);
    fs::create_dir_all(fixed)?;
    bind(project, fixed)?;
    for (above, fixed_above) in
        project.ancestors().zip(fixed.ancestors()).skip(1).take(LINKED_LEVELS)
    {
        // A user may be allowed to pass through a folder, but not to list it.
        for entry in fs::read_dir(above).into_iter().flatten().flatten().take(LINKS_MAX) {
            match symlink(entry.path(), fixed_above.join(entry.file_name())) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}
