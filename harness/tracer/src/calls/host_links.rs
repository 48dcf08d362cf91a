//! Host files that a program reaches through a symbolic link created in the simulation, as after `ln -s /opt/db/conf
//! data/conf`. Such a link is gone when the files of a run are kept.

use std::path::{Path, PathBuf};

use crate::api::fixed_places::{is_input, is_own_bytecode};
use crate::record::host_files::Use;
use crate::record::snapshot::LINKS_MAX;
use crate::tracer::files::key;
use crate::tracer::tables::Id;
use crate::tracer::world::World;

impl World {
    pub(super) fn note_behind_own_links(&mut self, id: Id, path: &Path, is_read: bool) {
        // The links of a container lead into its image.
        if !self.files.has_own_links || self.process_of(id).is_ok_and(|it| it.root.is_some()) {
            return;
        }
        let follow = |path: &Path| Some(self.find_on_machine(id, self.follow_own_link(path)?));
        let target = std::iter::successors(follow(path), |it| follow(it)).take(LINKS_MAX).last();
        if let Some(target) = target.filter(|it| is_input(it) && !is_own_bytecode(it)) {
            self.files
                .of_host
                .record_use(&target, if is_read { Use::Content } else { Use::Status });
        }
    }

    /// Replaces a symbolic link that was created in the simulation by its target, in a path.
    fn follow_own_link(&self, path: &Path) -> Option<PathBuf> {
        let link = path.ancestors().find(|part| {
            part.symlink_metadata()
                .is_ok_and(|it| it.is_symlink() && self.files.changed_file(key(&it)).is_some())
        })?;
        let target = link.parent()?.join(link.read_link().ok()?);
        Some(target.components().chain(path.strip_prefix(link).ok()?.components()).collect())
    }
}
