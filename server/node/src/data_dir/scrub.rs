//! The scrub of the small files without which a node cannot start. A running node knows their
//! content, so it writes a damaged file again.

use std::path::PathBuf;
use std::sync::Arc;

use server_core::bootstrap::Founders;
use server_core::medium;
use server_core::shard::ShardMap;
use server_core::state_machine::RocksdbStateStore;
use server_core::types::GroupId;

use super::{
    DataDir, DataDirError, FOUNDERS_FILE, SHARDS_FILE, checked, read_if_there, write_file,
};
use crate::driver::ScrubbedDirectory;

struct KnownFiles {
    directory: PathBuf,
    log: PathBuf,
    state: PathBuf,
    meta: Option<Vec<u8>>,
    shards: Vec<u8>,
    founders: Arc<Founders>,
}

impl DataDir {
    /// The scrub's access to this directory, which has this shard map.
    pub(crate) fn for_scrub(
        &self,
        founders: Arc<Founders>,
        map: &ShardMap,
    ) -> Result<Box<dyn ScrubbedDirectory>, DataDirError> {
        let directory = self.path.clone();
        let meta = read_if_there(&directory.join("meta.json"))?;
        let shards = read_if_there(&directory.join(SHARDS_FILE))?
            .unwrap_or_else(|| checked::encode_bytes(&map.encode_map()));
        Ok(Box::new(KnownFiles {
            directory,
            log: self.log_path(),
            state: self.state_path(),
            meta,
            shards,
            founders,
        }))
    }
}

impl KnownFiles {
    fn differs(&self, name: &str, content: &[u8]) -> bool {
        medium::read(&self.directory.join(name)).is_ok_and(|found| found != content)
    }

    fn mend(&self, name: &str, content: &[u8]) -> u64 {
        let is_damaged = self.differs(name, content);
        if is_damaged {
            let path = self.directory.join(name);
            tracing::warn!("{} is damaged, and is written again", path.display());
            if let Err(error) = write_file(&self.directory, name, content) {
                tracing::error!("{error}");
            }
        }
        is_damaged.into()
    }
}

impl ScrubbedDirectory for KnownFiles {
    fn mend_small_files(&self) -> u64 {
        let mut damaged = self.meta.as_ref().map_or(0, |meta| self.mend("meta.json", meta))
            + self.mend(SHARDS_FILE, &self.shards);
        // Handshakes need the record, so it is locked during a read only if the file looks damaged.
        if self.differs(FOUNDERS_FILE, &self.founders.with_record(checked::encode_json)) {
            damaged += self
                .founders
                .with_record(|record| self.mend(FOUNDERS_FILE, &checked::encode_json(record)));
        }
        damaged
    }

    fn prepare_repair(&self, states: &[GroupId]) {
        medium::drop_cache(&self.log);
        for directory in states.iter().map(|group| self.state.join(group.0.to_string())) {
            RocksdbStateStore::note_damage(&directory);
            medium::drop_cache(&directory);
        }
    }
}
