//! Runs that try every kind of fault with a workload that notices most defects.
//!
//! Other runs have each weak fault only a few times in the first minutes, often with a workload that
//! cannot show its effect: `lock` never writes a plain key, for example. They have the strong faults
//! more often, but in few of their variants, and other faults often prevent them.

use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::trial::{Course, STRONG};

/// The workload with the most kinds of operation.
const MOST_OPERATIONS: &str = "kv-append";
const LARGE_VALUES: &str = "mixed-sizes";
/// The workload and the kind of each run with staged variants. They need long intervals.
const STAGED: [(&str, &str); 3] =
    [(MOST_OPERATIONS, "corrupt-file"), (MOST_OPERATIONS, "membership"), ("kv", "corrupt-file")];
/// With so few kinds, each occurs about twice in a run.
const WEAK_IN_RUN: usize = 3;

/// One run of the sweep.
pub(super) struct SweepRun {
    pub(super) workload: &'static str,
    pub(super) faults: Vec<&'static str>,
    pub(super) course: Course,
}

/// All runs of the sweep: the staged variants, the weak faults with each workload, and then each
/// strong fault alone. The first workload stands in for the one with the most operations.
pub(super) fn sweep(
    seed: u64,
    workloads: &[&'static str],
    faults: &[&'static str],
) -> Vec<SweepRun> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (strong, weak): (Vec<_>, Vec<_>) = faults.iter().partition(|kind| STRONG.contains(kind));
    let main = if workloads.contains(&MOST_OPERATIONS) { MOST_OPERATIONS } else { workloads[0] };
    let parts =
        [(main, weak.clone(), WEAK_IN_RUN), (LARGE_VALUES, weak, WEAK_IN_RUN), (main, strong, 1)];
    let staged = STAGED
        .iter()
        .filter(|(workload, kind)| workloads.contains(workload) && faults.contains(kind));
    let mut runs: Vec<SweepRun> = staged
        .map(|&(workload, kind)| SweepRun { workload, faults: vec![kind], course: Course::Staged })
        .collect();
    let offered = parts.into_iter().filter(|(workload, ..)| workloads.contains(workload));
    for (workload, mut kinds, in_run) in offered {
        kinds.shuffle(&mut rng);
        let run = |kinds: &[&'static str]| SweepRun {
            workload,
            faults: kinds.to_vec(),
            course: Course::Sweep,
        };
        runs.extend(kinds.chunks(in_run).map(run));
    }
    runs
}
