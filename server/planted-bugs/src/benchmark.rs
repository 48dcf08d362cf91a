//! The bugs that are modelled on published ones: a benchmark for searches.
//!
//! With `--bug observe` all of them are off, and each writes a line to the node's standard error
//! where it would have changed what happens. One search then serves for all bugs: only the runs with
//! a bug's line are repeated with that bug. The method is that of Magma (Hazimeh et al., 2020).

/// The argument of `--bug` with which the bugs only say where they would act.
pub const OBSERVE: &str = "observe";

/// The start of that line. The name of the bug follows; a process writes it once for each bug.
pub const WOULD_ACT: &str = "planted bug would act: ";

/// A bug of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Benchmarked {
    /// The name on the command line.
    pub name: &'static str,
    /// Is it kept out of the tuning of searches?
    pub is_held_out: bool,
}

/// The bugs of the benchmark.
pub const BUGS: &[Benchmarked] = &[
    Benchmarked { name: "snapshot-unreported", is_held_out: false },
    Benchmarked { name: "transfer-sticks", is_held_out: false },
    Benchmarked { name: "short-log-refused", is_held_out: false },
    Benchmarked { name: "position-apart", is_held_out: false },
    Benchmarked { name: "map-rewritten", is_held_out: false },
    Benchmarked { name: "queued-entries-kept", is_held_out: false },
];
