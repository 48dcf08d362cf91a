//! The places in which a container has written outside of its volumes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Most entries that are looked at.
const ENTRIES_MAX: usize = 10_000;
/// The launcher writes these.
const OF_THE_LAUNCHER: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];

/// The folders with files in the writable layers and the /tmp of a container, as it names them. Those with
/// the most bytes come first.
pub fn written_folders(layers: &[PathBuf], tmp: &Path) -> Vec<PathBuf> {
    let mut bytes: BTreeMap<PathBuf, u64> = BTreeMap::new();
    let roots = layers.iter().map(|layer| (layer.join("upper"), PathBuf::from("/")));
    let mut unread: Vec<(PathBuf, PathBuf)> = roots.collect();
    unread.push((tmp.to_owned(), PathBuf::from("/tmp")));
    let mut room = ENTRIES_MAX;
    while let Some((outside, folder)) = unread.pop() {
        for entry in fs::read_dir(outside).into_iter().flatten().flatten().take(room) {
            room -= 1;
            let Ok(metadata) = entry.metadata() else { continue };
            let inside = folder.join(entry.file_name());
            if metadata.is_dir() {
                unread.push((entry.path(), inside));
            } else if metadata.is_file() && !OF_THE_LAUNCHER.map(Path::new).contains(&&*inside) {
                *bytes.entry(folder.clone()).or_default() += metadata.len();
            }
        }
    }
    let mut folders = Vec::from_iter(bytes);
    folders.sort_by_key(|(_, bytes)| Reverse(*bytes));
    folders.into_iter().map(|(folder, _)| folder).collect()
}
