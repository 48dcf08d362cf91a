//! Unpacks made-up images.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde_json::json;
use tar::{EntryType, Header};

use crate::Source;
use crate::cache::Cache;
use crate::streams::digest_of;

/// An archive of entries such as `a/`, `a/b=text`, `c->a` (a symbolic link) and `d=>a/b` (a hard one).
fn layer(entries: &[&str]) -> Vec<u8> {
    let split = |entry: &&str| {
        let forms =
            [("->", EntryType::Symlink), ("=>", EntryType::Link), ("=", EntryType::Regular)];
        let found =
            forms.into_iter().find_map(|(sign, kind)| Some((entry.split_once(sign)?, kind)));
        let ((path, rest), kind) = found.unwrap_or(((entry, ""), EntryType::Directory));
        (path.to_owned(), kind, rest.as_bytes().to_vec())
    };
    archive(entries.iter().map(split))
}

fn archive(entries: impl IntoIterator<Item = (String, EntryType, Vec<u8>)>) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, kind, mut content) in entries {
        let mut header = Header::new_gnu();
        // The setters refuse `..`.
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        if kind != EntryType::Regular {
            header.set_link_name_literal(std::mem::take(&mut content)).unwrap();
        }
        header.set_entry_type(kind);
        header.set_mode(0o4000);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_slice()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Two frames with a skippable one between them.
fn zstd(bytes: &[u8]) -> Vec<u8> {
    let frame =
        |part| ruzstd::encoding::compress_to_vec(part, ruzstd::encoding::CompressionLevel::Fastest);
    [frame(&bytes[..700]), vec![0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9], frame(&bytes[700..])]
        .concat()
}

type Files = Vec<(String, Vec<u8>)>;

fn configuration(layers: &[Vec<u8>]) -> Vec<u8> {
    let digests = Vec::from_iter(layers.iter().map(|layer| digest_of(layer)));
    let architecture = oci_spec::image::Arch::default();
    let rootfs = json!({"type": "layers", "diff_ids": digests});
    json!({"os": "linux", "architecture": architecture, "rootfs": rootfs, "config": {"Volumes": null}}).to_string().into()
}

/// The files of an OCI layout with a nested index, as `docker buildx` writes it.
fn layout(layers: &[Vec<u8>], compress: fn(&[u8]) -> Vec<u8>) -> Files {
    let mut files = Files::new();
    let mut blob = |kind: &str, bytes: Vec<u8>| {
        let digest = digest_of(&bytes);
        let descriptor = json!({"mediaType": format!("application/vnd.oci.image.{kind}.v1+json"), "digest": digest, "size": bytes.len()});
        files.push((format!("blobs/{}", digest.replace(':', "/")), bytes));
        descriptor
    };
    let packed = Vec::from_iter(layers.iter().map(|layer| blob("layer", compress(layer))));
    let manifest = json!({"schemaVersion": 2, "config": blob("config", configuration(layers)), "layers": packed});
    let own = blob("manifest", manifest.to_string().into());
    let mut attestation = blob("manifest", b"{}".to_vec());
    attestation["platform"] = json!({"os": "unknown", "architecture": "unknown"});
    let inner = blob(
        "index",
        json!({"schemaVersion": 2, "manifests": [attestation, own]}).to_string().into(),
    );
    files.push((
        "index.json".to_owned(),
        json!({"schemaVersion": 2, "manifests": [inner]}).to_string().into(),
    ));
    files
}

/// The files of `docker save` before version 25.
fn saved(layers: &[Vec<u8>]) -> Files {
    let mut files = Files::from_iter(
        (0..).zip(layers).map(|(number, layer)| (format!("{number}/layer.tar"), layer.clone())),
    );
    let names = Vec::from_iter(files.iter().map(|(name, _)| name.clone()));
    files.push((
        "manifest.json".to_owned(),
        json!([{"Config": "config.json", "Layers": names}]).to_string().into(),
    ));
    files.push(("config.json".to_owned(), configuration(layers)));
    files
}

fn packed(files: Files) -> Vec<u8> {
    archive(files.into_iter().map(|(name, bytes)| (name, EntryType::Regular, bytes)))
}

fn listing(root: &Path, folder: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let path = entry.path();
        let name = path.strip_prefix(root).unwrap().display();
        match fs::read_link(&path) {
            Ok(target) => lines.push(format!("{name}->{}", target.display())),
            Err(_) if path.is_dir() => lines.extend(listing(root, &path)),
            Err(_) => {
                lines.push(format!("{name}={}", fs::read_to_string(&path).unwrap_or_default()))
            }
        }
    }
    lines.sort();
    lines
}

/// Unpacks an archive into a new cache. Returns its digest and its files; a refusal must leave nothing.
fn unpack(bytes: &[u8]) -> Result<(String, Vec<String>), String> {
    let folder = tempfile::tempdir().unwrap();
    let path: PathBuf = folder.path().join("image.tar");
    fs::write(&path, bytes).unwrap();
    let cache = Cache { folder: folder.path().join("cache"), mib_max: 1 };
    let added = cache.add(&Source::Path(path.clone()));
    fs::remove_file(path).unwrap();
    let digest = added.map_err(|error| {
        assert_eq!(listing(folder.path(), folder.path()), [""; 0]);
        assert_eq!(fs::read_dir(&cache.folder).map_or(0, Iterator::count), 0);
        error.to_string()
    })?;
    let root = cache.find(&digest).unwrap().join("root");
    Ok((digest, listing(&root, &root)))
}

fn files_of(layers: &[&[&str]]) -> Result<Vec<String>, String> {
    let layers = Vec::from_iter(layers.iter().map(|entries| layer(entries)));
    unpack(&packed(saved(&layers))).map(|(_, files)| files)
}

#[test]
fn every_form_of_an_image_gives_the_same_digest_and_files() {
    let layers = [layer(&["bin/", "bin/a=1", "b=2"]), layer(&["b=3", "c=>bin/a"])];
    let forms = [
        packed(saved(&layers)),
        gzip(&packed(saved(&layers))),
        packed(layout(&layers, <[u8]>::to_vec)),
        packed(layout(&layers, gzip)),
        packed(layout(&layers, zstd)),
    ];
    for form in forms {
        let (digest, files) = unpack(&form).unwrap();
        assert_eq!(digest, digest_of(&configuration(&layers)));
        assert_eq!(files, ["b=3", "bin/a=1", "c=1"]);
    }
}

#[test]
fn whiteouts_remove_only_files_of_lower_layers() {
    let lower = ["a/old=1", "a/sub/old=1", "b/x=1", "c=1", "d/x=1", "e=1"];
    let upper = [
        "a/sub/new=2",
        "a/.wh..wh..opq=",
        "a/new=2",
        ".wh.b=",
        "c=2",
        ".wh.c=",
        "d=2",
        "e/",
        "e/x=2",
    ];
    assert_eq!(
        files_of(&[&lower, &upper]).unwrap(),
        ["a/new=2", "a/sub/new=2", "c=2", "d=2", "e/x=2"]
    );
}

#[test]
fn links_are_followed_within_the_root() {
    let lower = ["usr/lib/", "lib->usr/lib", "var/run->/run", "file->/etc/passwd"];
    let files = files_of(&[&lower, &["lib/a=1", "var/run/b=2", "/c=3", "file=4"]]).unwrap();
    assert_eq!(files, ["c=3", "file=4", "lib->usr/lib", "run/b=2", "usr/lib/a=1", "var/run->/run"]);
}

#[test]
fn a_path_that_leaves_the_root_is_refused() {
    let table: [&[&str]; 6] = [
        &["../../../../out=1"],
        &["up->../../../..", "up/out=1"],
        &["in=>../../../../image.tar"],
        &["up->../../../..", "in=>up/image.tar"],
        &["up->../../../..", "up/.wh.image.tar="],
        &[".wh...="],
    ];
    for entries in table {
        let reason = files_of(&[&["first=1"], entries]).unwrap_err();
        assert!(
            reason.starts_with("cannot unpack layer 2 of 2") && reason.contains("leaves"),
            "{reason}"
        );
    }
    assert!(files_of(&[&["a->b", "b->a", "a/c=1"]]).unwrap_err().contains("loop"));
}

#[test]
fn a_damaged_or_large_image_is_refused() {
    let layers = [layer(&["a=content"])];
    let whole = packed(layout(&layers, <[u8]>::to_vec));
    let replaced = |from: &[u8], to: &[u8]| {
        let at = whole.windows(from.len()).position(|part| part == from).unwrap();
        [&whole[..at], to, &whole[at + from.len()..]].concat()
    };
    let large = [layer(&[&format!("a={}", "0".repeat(2 << 20))])];
    let long_name =
        archive([("././@LongLink".to_owned(), EntryType::Regular, vec![b'a'; 2 << 20])]);
    let mut header = Header::from_byte_slice(&long_name[..512]).clone();
    header.set_entry_type(EntryType::GNULongName);
    header.set_cksum();
    let long_name = [[header.as_bytes(), &long_name[512..]].concat()];
    let table = [
        (replaced(b"content", b"changed"), "layer 1 of 1: it is damaged"),
        (replaced(b"linux", b"plan9"), "does not match its digest"),
        (whole[..1000].to_vec(), "it ends within"),
        (gzip(&whole)[..200].to_vec(), "decompress it"),
        (packed(layout(&layers, gzip).split_off(1)), "is missing"),
        (packed(layout(&layers, |layer| gzip(layer)[..30].to_vec())), "damaged"),
        (packed(layout(&large, gzip)), "larger than the limit of 1 MiB"),
        (gzip(&packed(saved(&large))), "larger than the limit of 1 MiB"),
        (packed(layout(&long_name, gzip)), "more than 1 MiB between two files"),
        (layers[0].clone(), "docker export"),
        (vec![b'x'; 2000], "not a tar archive"),
        (b"\xfd7zXZ\0...".to_vec(), "compressed with xz"),
    ];
    for (bytes, expected) in table {
        let reason = unpack(&bytes).unwrap_err();
        assert!(reason.contains(expected), "{expected}: {reason}");
    }
}

#[test]
fn paths_and_names_differ_in_their_form() {
    let source = |text| Source::new(text, Path::new("/here")).to_string();
    assert_eq!(
        ["./layout", "db.tar", "/db.tgz", "db", "example.org/db:1.tar"].map(source),
        ["/here/layout", "/here/db.tar", "/db.tgz", "db", "example.org/db:1.tar"]
    );
}
