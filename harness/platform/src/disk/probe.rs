//! Probes of a disk through the mounted file system, as the node uses it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use disk::{PROBE, ROOM};

use super::node_disk::{DURABLE, Disk};
use crate::PlatformError;

/// An fsync in progress.
pub struct SyncProbe(Receiver<(io::Result<()>, Duration)>);

impl SyncProbe {
    /// Waits for the end of the fsync. Returns its result and its duration, or none if it has not
    /// ended in time.
    pub fn wait(&self, patience: Duration) -> Option<(io::Result<()>, Duration)> {
        match self.0.recv_timeout(patience) {
            Ok(ended) => Some(ended),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => {
                Some((Err(io::Error::other("the probe's thread is gone")), Duration::ZERO))
            }
        }
    }
}

impl Disk {
    /// Checks that a new file can be created.
    pub fn probe_room(&self) -> io::Result<()> {
        let path = self.root().join(ROOM);
        File::create_new(&path)?;
        fs::remove_file(path)
    }

    /// Overwrites existing bytes.
    pub fn probe_write(&self) -> io::Result<()> {
        self.overwrite_probe(DURABLE)
    }

    /// Writes to the file of the harness without a truncation, which any sync would make durable.
    pub(super) fn overwrite_probe(&self, text: &str) -> io::Result<()> {
        let file = File::options().write(true).open(self.root().join(PROBE))?;
        file.write_all_at(text.as_bytes(), 0)
    }

    /// Starts an fsync of the root of the disk.
    pub fn probe_sync(&self) -> Result<SyncProbe, PlatformError> {
        let (result, receiver) = sync_channel(1);
        let root: PathBuf = self.root();
        // On its own thread, because it may hang until the disk is unmounted.
        std::thread::Builder::new()
            .name("sync-probe".to_owned())
            .spawn(move || {
                let began = Instant::now();
                let synced = File::open(root).and_then(|directory| directory.sync_all());
                // The receiver is gone if it stopped waiting.
                let _ = result.send((synced, began.elapsed()));
            })
            .map_err(|error| PlatformError::os("start a probe of a disk", error))?;
        Ok(SyncProbe(receiver))
    }
}
