//! Runs that try every kind of fault with a workload that notices most defects.
//!
//! Other runs have each weak fault only a few times in the first minutes, often with a workload that
//! cannot show its effect: `lock` never writes a plain key, for example.

use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::trial::STRONG;

/// The workload with the most kinds of operation, and the one with large values.
const WORKLOADS: [&str; 2] = ["kv-append", "mixed-sizes"];
/// With so few kinds, each occurs about twice in a run.
const KINDS_IN_RUN: usize = 3;

/// One run of the sweep.
pub(super) struct SweepRun {
    pub(super) workload: &'static str,
    pub(super) faults: Vec<&'static str>,
}

/// All runs of the sweep. It leaves out the strong faults, which every other run has.
pub(super) fn sweep(seed: u64, workloads: &[&str], faults: &[&'static str]) -> Vec<SweepRun> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut weak: Vec<_> = faults.iter().copied().filter(|kind| !STRONG.contains(kind)).collect();
    let mut runs = Vec::new();
    for workload in WORKLOADS.into_iter().filter(|name| workloads.contains(name)) {
        weak.shuffle(&mut rng);
        runs.extend(weak.chunks(KINDS_IN_RUN).map(|it| SweepRun { workload, faults: it.to_vec() }));
    }
    runs
}
