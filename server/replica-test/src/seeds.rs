//! Runs many seeds, and summarises their results.

use std::fmt;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use workloads::checker::Verdict;

use super::coverage::{Counter, Coverage};
use super::options::SimulationOptions;
use super::report::{Violation, verdict};
use super::world::run;

/// Maximum number of violations that are kept and printed.
const FINDINGS_MAX: usize = 10;

/// Summary of a range of seeds.
#[derive(Debug, Clone, PartialEq)]
pub struct SeedsSummary {
    /// The seeds that were run.
    pub seeds: Range<u64>,
    /// Sums over all runs.
    pub coverage: Coverage,
    /// Runs with a leader change, and with a crash.
    pub runs_with_leader_change: u64,
    /// Runs in which at least one node crashed.
    pub runs_with_crash: u64,
    /// Virtual time of all runs.
    pub cluster_time: Duration,
    /// Longest time from a heal until every client was served.
    pub recovery_max: Duration,
    /// Number of runs with a violation, including undecided runs.
    pub findings: u64,
    /// The first violations, by seed; undecided runs come after all others.
    pub first_findings: Vec<Finding>,
    /// All trace hashes, combined in the order of seeds.
    pub trace_hash: u64,
}

/// The violation found with a seed.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    /// The seed.
    pub seed: u64,
    /// The setup of its cluster.
    pub setup: String,
    /// The violation.
    pub violation: Violation,
}

/// Runs all seeds of the range on `threads` threads. The summary does not depend on the number of
/// threads.
pub fn run_seeds(seeds: Range<u64>, options: &SimulationOptions, threads: usize) -> SeedsSummary {
    let next = AtomicU64::new(seeds.start);
    let results = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let mut report = run(&SimulationOptions { seed, ..options.clone() });
                    // Thousands of histories would fill the memory. Running a seed again gives its
                    // history.
                    report.history = Vec::new();
                    results.lock().expect("no thread panics while it holds this").push(report);
                }
            });
        }
    });
    let mut reports = results.into_inner().expect("all threads ended well");
    reports.sort_by_key(|report| report.seed);
    let mut summary = SeedsSummary {
        seeds,
        coverage: Coverage::default(),
        runs_with_leader_change: 0,
        runs_with_crash: 0,
        cluster_time: Duration::ZERO,
        recovery_max: Duration::ZERO,
        findings: 0,
        first_findings: Vec::new(),
        trace_hash: 0,
    };
    for report in reports {
        summary.coverage.merge(&report.coverage);
        summary.runs_with_leader_change +=
            u64::from(report.coverage.get(Counter::LeaderChanges) > 1);
        summary.runs_with_crash += u64::from(report.coverage.crashes() > 0);
        summary.cluster_time += report.cluster_time;
        summary.recovery_max = summary.recovery_max.max(report.recovery_time.unwrap_or_default());
        summary.trace_hash = summary.trace_hash.rotate_left(7) ^ report.trace_hash;
        if let Some(violation) = report.violation {
            summary.findings += 1;
            summary.first_findings.push(Finding {
                seed: report.seed,
                setup: report.setup,
                violation,
            });
        }
    }
    summary.first_findings.sort_by_key(|finding| finding.violation.is_undecided());
    summary.first_findings.truncate(FINDINGS_MAX);
    summary
}

/// The first seed of the range with a violation, and the violation.
pub fn first_violation(seeds: Range<u64>, options: &SimulationOptions) -> Option<(u64, Violation)> {
    seeds.into_iter().find_map(|seed| {
        let violation = run(&SimulationOptions { seed, ..options.clone() }).violation?;
        Some((seed, violation))
    })
}

impl SeedsSummary {
    pub(super) fn verdict(&self) -> Verdict {
        let worst = self.first_findings.first().map(|finding| &finding.violation);
        verdict(worst, self.coverage.completed_operations())
    }
}

impl fmt::Display for SeedsSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.coverage.get(Counter::Runs).max(1);
        writeln!(f, "{:<36} {:>12} {:>10}", "seen", "in all runs", "a run")?;
        for counter in Counter::ALL {
            let total = self.coverage.get(*counter);
            let mean = total as f64 / runs as f64;
            writeln!(f, "{:<36} {total:>12} {mean:>10.1}", counter.name())?;
        }
        writeln!(f)?;
        writeln!(f, "seeds:           {}..{}", self.seeds.start, self.seeds.end)?;
        writeln!(f, "cluster time:    {} s", self.cluster_time.as_secs())?;
        writeln!(f, "leader changed:  in {} runs", self.runs_with_leader_change)?;
        writeln!(f, "nodes crashed:   in {} runs", self.runs_with_crash)?;
        writeln!(f, "recovery, worst: {} ms", self.recovery_max.as_millis())?;
        writeln!(f, "trace hash:      {:016x}", self.trace_hash)?;
        for Finding { seed, setup, violation } in &self.first_findings {
            writeln!(f, "seed {seed}: {violation}")?;
            writeln!(f, "    setup: {setup}")?;
        }
        if self.findings > self.first_findings.len() as u64 {
            writeln!(f, "and {} more seeds", self.findings - self.first_findings.len() as u64)?;
        }
        let findings = self.findings;
        let verdict = match self.verdict() {
            Verdict::Valid => "valid".to_owned(),
            Verdict::Invalid => format!("invalid; {findings} of {runs} runs are not valid"),
            Verdict::Unknown if findings == 0 => "unknown; no operation was answered".to_owned(),
            Verdict::Unknown => format!("unknown; {findings} of {runs} runs are undecided"),
        };
        writeln!(f, "verdict:         {verdict}")
    }
}
