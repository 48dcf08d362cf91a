//! The code of the wire types is committed, because it takes a minute to build a compiler of `.proto` files.
//! These tests fail if it is not what the `.proto` files give. After a change there, they write it again:
//!
//! ```text
//! UPDATE_EXPECT=1 cargo test --manifest-path proto/generate/Cargo.toml
//! ```
#![cfg(test)]

use std::env;
use std::error::Error;
use std::fs;
use std::path::Path;

use protox::prost::Message;
use tonic_prost_build::FileDescriptorSet;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[test]
fn the_store() -> Result<()> {
    let descriptors = protox::compile(["kv.proto", "admin.proto", "raft.proto"], [".."])?;
    let fresh = generate(&descriptors, true)?;
    // For gRPC's reflection.
    fs::write(fresh.path().join("descriptors.bin"), descriptors.encode_to_vec())?;
    compare(fresh.path(), Path::new("../src/generated"))
}

#[test]
fn the_part_of_etcd_that_the_harness_speaks() -> Result<()> {
    let files = ["etcd.proto", "etcd_election.proto", "etcd_lock.proto"];
    let descriptors = protox::compile(files, ["../../harness/systems"])?;
    let fresh = generate(&descriptors, false)?;
    compare(fresh.path(), Path::new("../../harness/systems/src/etcd/generated"))
}

fn generate(descriptors: &FileDescriptorSet, with_server: bool) -> Result<tempfile::TempDir> {
    let folder = tempfile::tempdir()?;
    tonic_prost_build::configure()
        // Values are large and travel through several hands: `Bytes` are shared instead of copied.
        .bytes(".")
        .btree_map("StatusResponse.repairs")
        .btree_map("StatusResponse.group_sizes")
        .btree_map("ListMembersResponse.repairs")
        .build_server(with_server)
        .out_dir(folder.path())
        .compile_fds(descriptors.clone())?;
    Ok(folder)
}

/// Fails if a file in `fresh` differs from its copy in `committed`; updates the copy if `UPDATE_EXPECT` is set.
fn compare(fresh: &Path, committed: &Path) -> Result<()> {
    for entry in fs::read_dir(fresh)? {
        let entry = entry?;
        let (expected, target) = (fs::read(entry.path())?, committed.join(entry.file_name()));
        if env::var_os("UPDATE_EXPECT").is_some() {
            fs::write(&target, expected)?;
        } else if fs::read(&target).ok().as_ref() != Some(&expected) {
            let target = target.display();
            return Err(
                format!("{target} is out of date; run this test with UPDATE_EXPECT=1").into()
            );
        }
    }
    Ok(())
}
