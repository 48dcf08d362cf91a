//! The scrub of the small files without which a node cannot start. A running node knows their
//! content, so it writes a damaged file again.

use std::sync::Arc;

use super::{
    DataDir, DataDirError, FOUNDERS_FILE, SHARDS_FILE, checked, read_if_there, write_file,
};
use crate::bootstrap::Founders;
use crate::driver::ScrubFiles;
use crate::shard::ShardMap;

impl DataDir {
    /// The scrub of this directory, which has this shard map.
    pub(crate) fn scrub_files(
        &self,
        founders: Arc<Founders>,
        map: &ShardMap,
    ) -> Result<ScrubFiles, DataDirError> {
        let directory = self.path.clone();
        let meta = read_if_there(&directory.join("meta.json"))?;
        let shards = read_if_there(&directory.join(SHARDS_FILE))?
            .unwrap_or_else(|| checked::encode_bytes(&map.encode_map()));
        let repair = move |name: &str, content: &[u8]| {
            let path = directory.join(name);
            let is_damaged = matches!(read_if_there(&path), Ok(Some(found)) if found != content);
            if is_damaged {
                tracing::warn!("{} is damaged, and is written again", path.display());
                if let Err(error) = write_file(&directory, name, content) {
                    tracing::error!("{error}");
                }
            }
            u64::from(is_damaged)
        };
        Ok(Arc::new(move || {
            meta.as_ref().map_or(0, |meta| repair("meta.json", meta))
                + repair(SHARDS_FILE, &shards)
                + founders
                    .with_record(|record| repair(FOUNDERS_FILE, &checked::encode_json(record)))
        }))
    }
}
