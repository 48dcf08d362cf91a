//! Checks of data directories.

use std::fs;
use std::path::Path;

use super::{Nodes, fails, put_keys, run, tree};

/// Is this a file without which the directory has lost something?
fn matters(path: &Path) -> bool {
    let name = path.file_name().unwrap().to_str().unwrap();
    ["meta.json", "founders", "shards", "CURRENT", "META"].contains(&name)
        || name.starts_with("MANIFEST")
        || name.ends_with(".sst")
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn damage_in_any_part_of_a_directory_is_found_and_nothing_is_changed() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = Nodes::found(directory.path(), &[1], 1);
    let mut client = nodes.writer().await;
    put_keys(&mut client, 20).await;
    client.snapshot(0).await.unwrap();
    client.put("only in the log", "v").await.unwrap();
    put_keys(&mut client, 3).await;
    let data = directory.path().join("1");
    let line = format!("verify {}", data.display());
    fails(&line, 1, "another process is using it");
    nodes.kill();

    let before = tree(&data);
    let (out, _) = run(&line, 0);
    assert!(out.contains("with 20 keys, 1 snapshots") && out.contains("is intact"), "{out}");
    assert_eq!(tree(&data), before);

    let aside = directory.path().join("aside");
    let mut damaged = 0;
    for (path, _) in before.iter().filter(|(_, file)| file.is_some()) {
        let mut bytes = fs::read(path).unwrap();
        let key = b"only in the log";
        let is_segment = path.extension().is_some_and(|extension| extension == "segment");
        let at = match is_segment {
            true => bytes.windows(key.len()).take(1 << 16).position(|window| window == key),
            false => matters(path).then_some(10),
        };
        let Some(at) = at else { continue };
        // The state and its snapshot share files, so the damage goes into a new one.
        fs::rename(path, &aside).unwrap();
        fails(&line, 74, "error: ");
        bytes[at] ^= 1;
        fs::write(path, bytes).unwrap();
        fails(&line, 74, "error: ");
        fs::remove_file(path).unwrap();
        fs::rename(&aside, path).unwrap();
        damaged += 1;
    }
    assert!(damaged >= 12, "{before:?}");
    let promises = fs::read(data.join("promises")).unwrap();
    fs::write(data.join("promises"), &promises[..promises.len() / 2]).unwrap();
    fails(&line, 74, "promises");
    fs::write(data.join("promises"), promises).unwrap();
    for name in ["log", "state", "state/0", "state/0/1"] {
        fs::rename(data.join(name), &aside).unwrap();
        fails(&line, 74, "error: ");
        fs::rename(&aside, data.join(name)).unwrap();
    }
    assert_eq!(tree(&data), before);
}

#[test]
fn a_path_without_data_is_no_damage() {
    let directory = tempfile::tempdir().unwrap();
    fails(&format!("verify {}", directory.path().display()), 1, "is not a data directory");
    fails(&format!("verify {}", directory.path().join("absent").display()), 1, "open");
    assert!(tree(directory.path()).is_empty());
}
