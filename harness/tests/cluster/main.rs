//! End-to-end tests of the `harness` binary: short runs against real clusters, checked from
//! outside.
//!
//! ```text
//! cargo test ── this program ── harness (in a folder of its own) ── its nodes
//!                    └─ looks at exit codes, the files of the run, and /proc
//! ```
//!
//! The tests run side by side. Those that need a feature that the machine lacks are skipped (see
//! `common::skip`).

#[path = "../common/mod.rs"]
mod common;

mod again;
mod answers;
mod assertions;
mod bad_input;
mod bench;
mod binary;
mod bugs;
mod debugging;
mod described;
mod disk_bugs;
mod doctor;
mod ended;
mod events;
mod examples;
mod first_steps;
mod held;
mod images;
mod interrupted;
mod liar;
mod lies;
mod nights;
mod protocols;
mod reruns;
mod run_folder;
mod saver;
mod scripts;
mod sealed;
mod sealed_host;
mod shards;
mod upgrades;
mod valid_runs;

use common::suite::{self, Outcome};

/// A test. It returns an error if the machine lacks a feature.
pub(crate) type TestFn = fn() -> Result<(), binary::Skipped>;

/// Sealed runs and benchmarks keep the cores busy, so they do not start among the runs whose
/// verdicts depend on real time.
const TABLES: &[&[(&str, TestFn)]] = &[
    again::TESTS,
    valid_runs::TESTS,
    upgrades::TESTS,
    described::TESTS,
    protocols::TESTS,
    bugs::TESTS,
    nights::TESTS,
    interrupted::TESTS,
    ended::TESTS,
    held::TESTS,
    answers::TESTS,
    assertions::TESTS,
    bad_input::TESTS,
    scripts::TESTS,
    examples::TESTS,
    doctor::TESTS,
    first_steps::TESTS,
    bench::TESTS,
    reruns::TESTS,
    sealed::TESTS,
    disk_bugs::TESTS,
    sealed_host::TESTS,
    debugging::TESTS,
    events::TESTS,
    images::TESTS,
    shards::TESTS,
];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["liar", switch, number, ip] => liar::node(switch, number, ip),
        ["liar", switch] => liar::client(switch),
        ["saver"] => saver::client(),
        ["saver", bug, state, data, address, ref peers @ ..] => {
            saver::node(bug, state, data, address, peers)
        }
        ["stack", defect] => described::client(defect),
        _ => test(),
    }
}

fn test() {
    let trial = |&(name, test): &(&str, TestFn)| {
        suite::trial(name, move || match test() {
            Ok(()) => Outcome::Passed,
            Err(binary::Skipped(reason)) => Outcome::Skipped(reason),
        })
    };
    let trials = TABLES.iter().copied().flatten().map(trial);
    let ignored = examples::FULL_TESTS.iter().chain(sealed_host::FULL_TESTS);
    let ignored = ignored.map(|test| trial(test).with_ignored_flag(true));
    common::run_side_by_side(
        lies::trials().chain(trials).chain(disk_bugs::trials()).chain(ignored).collect(),
    )
}
