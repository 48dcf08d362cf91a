//! Writes to host files. Whether they succeed depends on the user and on the mounts, so their outcome is an input of
//! the simulation, like the content of a file.

use std::path::{Path, PathBuf};

use libc::{EACCES, EOVERFLOW, EPERM, EROFS};

use crate::record::host_files::Use;
use crate::tracer::files::FileCall;
use crate::tracer::tables::Id;
use crate::tracer::world::World;

impl World {
    /// The errno with which this write failed in the original run, when that run's files are restored.
    pub(super) fn refusal_of_write(&self, id: Id) -> Option<i32> {
        let written = self.files.calls.get(&id)?.written.as_ref()?;
        self.files.refused_writes.get(&self.outside(written)).copied()
    }

    pub(super) fn note_write(&mut self, call: &FileCall, result: i64) {
        let errno = -(result.min(0) as i32);
        if let (Some(written), 0 | EACCES | EOVERFLOW | EPERM | EROFS) = (&call.written, errno) {
            self.files.of_host.record_use(written, Use::Write(errno));
        }
        if errno == EROFS {
            let path = self.outside(&call.path);
            let path = path.ancestors().find_map(|known| known.canonicalize().ok()).unwrap_or(path);
            let place = self.enclosure.read_only.iter().find(|place| path.starts_with(place));
            self.files.read_only.extend(place.cloned());
        }
    }

    fn outside(&self, path: &Path) -> PathBuf {
        self.fixed_places.as_ref().map_or_else(|| path.to_owned(), |places| places.outside(path))
    }
}
