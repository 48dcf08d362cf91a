//! The files that a container has written outside of its disk.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use crate::Bind;
use crate::context::shared_folder;
use crate::enter::NAME_FILES;

/// The entries that a simulation itself has in /mnt, without their numbers.
const OF_THE_WORLD: [&str; 8] =
    ["bin", "clock-", "etc", "home", "images", "run", "stand-in-", "tmp"];
/// Maximum number of directory entries that are examined.
const ENTRIES_MAX: usize = 200_000;
/// Files of a layer up to this size are compared by their content.
const COMPARED_BYTES_MAX: u64 = 256 << 10;

/// Calls `visit` for each ordinary file in these places, apart from those that the launcher writes.
fn walk(mut unread: Vec<Bind>, mut visit: impl FnMut(Bind, Metadata)) {
    for _ in 0..ENTRIES_MAX {
        let Some(place) = unread.pop() else { return };
        let Ok(metadata) = place.outside.symlink_metadata() else { continue };
        if metadata.is_dir() {
            let entries = fs::read_dir(&place.outside).into_iter().flatten().flatten();
            unread.extend(entries.map(|entry| Bind {
                inside: place.inside.join(entry.file_name()),
                outside: entry.path(),
            }));
        } else if metadata.is_file() && !NAME_FILES.map(Path::new).contains(&&*place.inside) {
            visit(place, metadata);
        }
    }
}

fn changes_in(layer: &Path) -> Bind {
    Bind { inside: "/".into(), outside: layer.join("upper") }
}

/// The files that programs have created in /mnt of a simulation, which every container shares.
fn strays() -> Vec<Bind> {
    let entries =
        shared_folder().and_then(|folder| folder.read_dir().ok()).into_iter().flatten().flatten();
    let is_stray = |entry: &fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        !OF_THE_WORLD.contains(&name.trim_end_matches(|letter: char| letter.is_ascii_digit()))
    };
    entries
        .filter(is_stray)
        .map(|entry| Bind { inside: entry.path(), outside: entry.path() })
        .collect()
}

/// The folders with files in the writable layers and the /tmp of a container, as it names them. Those with
/// the most bytes come first.
pub fn written_folders(layers: &[PathBuf], tmp: &Path) -> Vec<PathBuf> {
    let mut bytes: BTreeMap<PathBuf, u64> = BTreeMap::new();
    let mut places = Vec::from_iter(layers.iter().map(|layer| changes_in(layer)));
    places.push(Bind { inside: "/tmp".into(), outside: tmp.to_owned() });
    walk(places, |Bind { mut inside, .. }, metadata| {
        inside.pop();
        *bytes.entry(inside).or_default() += metadata.len();
    });
    let mut folders = Vec::from_iter(bytes);
    folders.sort_by_key(|(_, bytes)| Reverse(*bytes));
    folders.into_iter().map(|(folder, _)| folder).collect()
}

/// For each file in a writable layer and in these mounts, a number that changes with the file. An entry
/// point that writes the same settings into the layer at each start changes nothing.
pub fn file_versions(layer: &Path, mounts: Vec<Bind>) -> BTreeMap<PathBuf, u64> {
    let mut versions = BTreeMap::new();
    walk(
        [mounts, strays(), vec![changes_in(layer)]].concat(),
        |Bind { inside, outside }, metadata| {
            let mut hasher = DefaultHasher::new();
            metadata.len().hash(&mut hasher);
            if outside.starts_with(layer) && metadata.len() <= COMPARED_BYTES_MAX {
                fs::read(outside).ok().hash(&mut hasher);
            } else {
                metadata.modified().ok().hash(&mut hasher);
            }
            versions.insert(inside, hasher.finish());
        },
    );
    versions
}
