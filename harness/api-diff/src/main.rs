//! `api-diff OLD NEW`: prints a line for each change that can break a program. Both arguments are
//! folders with rustdoc's JSON of all crates of a workspace.
//!
//! ```text
//! *.json ── rustdoc (follows re-exports) ──> api (paths, signatures, members) ──> compare
//! ```
//!
//! cargo-semver-checks reads one crate at a time, and so takes a re-export from another crate for a
//! removal (obi1kenobi/cargo-semver-checks #629). Most released paths are such re-exports.

mod api;
mod compare;
mod rustdoc;

use std::io::Write;
use std::path::PathBuf;

use api::Api;
use rustdoc::Crates;

fn main() -> anyhow::Result<()> {
    let folders: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [old, new] = &folders[..] else { anyhow::bail!("usage: api-diff OLD NEW") };
    let old = Api::of(&Crates::read(old)?);
    let new = Api::of(&Crates::read(new)?);
    eprintln!("api-diff: compared {} public paths", old.0.len());
    for line in compare::breaks(&old, &new) {
        writeln!(std::io::stdout(), "{line}")?;
    }
    Ok(())
}
