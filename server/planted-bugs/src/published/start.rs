//! The start of a real node, and the bugs that look at its data directory before the store does.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use server::cli::{self, ServeArgs};

use super::saved_position::replace_durably;
use super::{Published, Switch};
use crate::benchmark::{BenchmarkBug, LEFTOVER_SNAPSHOT, MAP_REWRITTEN};
use crate::process::data_directory;

const MAP: &str = "shards";
/// A copy of the shard map that is rewritten instead of the map, so that a crash does no harm unless the bug is on. It
/// holds the map twice, so that damage can be detected.
const MAP_COPY: &str = "shards.copy";
/// The folder of a snapshot in progress, below that of its group.
const UNFINISHED_SNAPSHOT: &str = "snapshots/taken.new";

/// Runs a node like [`cli::run`], with this bug on or with all off.
pub(crate) fn run(args: ServeArgs, on: Option<BenchmarkBug>) -> i32 {
    // The store reports options that are wrong.
    let Ok(config) = args.clone().into_config() else { return cli::run(args) };
    let switch = Arc::new(Switch::announcing(on));
    let data = data_directory(&config);
    if let Some(data) = data {
        damage_map_like_its_copy(&switch, data);
        if let Some(folder) = unfinished_snapshot(data)
            && switch.may_act(LEFTOVER_SNAPSHOT)
        {
            eprintln!("error: create directory {}: it exists", folder.display());
            return cli::EXIT_FAILURE;
        }
    }
    cli::run_layered(args, Arc::new(Published::new(switch, config.tick, data.map(Path::to_owned))))
}

/// Writes the copy of the shard map again, in place.
pub(super) fn rewrite_map(data: &Path) {
    // The first start has no map yet.
    let Ok(map) = fs::read(data.join(MAP)) else { return };
    let content = map.repeat(2);
    // The copy begins as durable as the map is. Without it the bug does not show.
    if data.join(MAP_COPY).exists() || replace_durably(data, MAP_COPY, &content).is_ok() {
        let _ = fs::write(data.join(MAP_COPY), content);
    }
}

/// Gives the map the damage that a crash has left in its copy.
fn damage_map_like_its_copy(switch: &Switch, data: &Path) {
    let Ok(copy) = fs::read(data.join(MAP_COPY)) else { return };
    let (first, second) = copy.split_at(copy.len() / 2);
    let is_whole = first == second && first.iter().any(|byte| *byte != 0);
    if !is_whole && data.join(MAP).exists() && switch.may_act(MAP_REWRITTEN) {
        let _ = fs::write(data.join(MAP), copy);
    }
}

fn unfinished_snapshot(data: &Path) -> Option<PathBuf> {
    let groups = fs::read_dir(data.join("state")).ok()?.flatten();
    groups.map(|group| group.path().join(UNFINISHED_SNAPSHOT)).find(|folder| folder.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The map after a start whose copy was cut to this length, and the start after it.
    fn map_after_crash(on: Option<BenchmarkBug>, length: usize) -> Vec<u8> {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        fs::write(data.join(MAP), b"map").unwrap();
        rewrite_map(data);
        let copy = fs::read(data.join(MAP_COPY)).unwrap();
        fs::write(data.join(MAP_COPY), &copy[..length]).unwrap();
        damage_map_like_its_copy(&Switch::announcing(on), data);
        fs::read(data.join(MAP)).unwrap()
    }

    #[test]
    fn an_interrupted_rewrite_damages_the_map_only_with_the_bug() {
        assert_eq!(map_after_crash(None, 0), b"map");
        assert_eq!(map_after_crash(Some(MAP_REWRITTEN), 0), b"");
        assert_eq!(map_after_crash(Some(MAP_REWRITTEN), 6), b"map");
    }
}
