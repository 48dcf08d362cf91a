//! Runs many seeds, and summarises their results.

use std::fmt;
use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

use workloads::checker::Verdict;

use super::coverage::{Counter, Coverage};
use super::options::SimulationOptions;
use super::report::{SimulationReport, Violation, verdict};
use super::world::run;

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
    /// The violation with the lowest seed; undecided runs come after all others.
    pub first_finding: Option<Finding>,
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

/// Calls `work` with the numbers of the range, in order, on `threads` threads. Once a call returns
/// false, no further call begins.
pub fn in_parallel(numbers: Range<u64>, threads: usize, work: impl Fn(u64) -> bool + Sync) {
    let left = Mutex::new(numbers);
    let left = || left.lock().expect("no thread panics while it holds this");
    let next = || left().next();
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                while next().is_some_and(&work) {}
                *left() = 0..0;
            });
        }
    });
}

/// Runs all seeds of the range on `threads` threads. The summary does not depend on the number of
/// threads.
pub fn run_seeds(seeds: Range<u64>, options: &SimulationOptions, threads: usize) -> SeedsSummary {
    run_seeds_while(seeds, options, threads, |_| true)
}

/// Like [`run_seeds`], but begins no further seed once `goes_on` has returned false.
pub(super) fn run_seeds_while(
    seeds: Range<u64>,
    options: &SimulationOptions,
    threads: usize,
    goes_on: impl Fn(&SimulationReport) -> bool + Sync,
) -> SeedsSummary {
    let results = Mutex::new(Vec::new());
    in_parallel(seeds.clone(), threads, |seed| {
        let mut report = run(&SimulationOptions { seed, ..options.clone() });
        // Thousands of histories would fill the memory. Running a seed again gives its history.
        report.history = Vec::new();
        let goes_on = goes_on(&report);
        results.lock().expect("no thread panics while it holds this").push(report);
        goes_on
    });
    let mut reports = results.into_inner().expect("all threads ended well");
    reports.sort_by_key(|report| report.seed);
    let mut summary = SeedsSummary {
        seeds: seeds.start..seeds.start + reports.len() as u64,
        coverage: Coverage::default(),
        runs_with_leader_change: 0,
        runs_with_crash: 0,
        cluster_time: Duration::ZERO,
        recovery_max: Duration::ZERO,
        findings: 0,
        first_finding: None,
        trace_hash: 0,
    };
    let mut findings = Vec::new();
    for report in reports {
        summary.coverage.merge(&report.coverage);
        summary.runs_with_leader_change +=
            u64::from(report.coverage.get(Counter::LeaderChanges) > 1);
        summary.runs_with_crash += u64::from(report.coverage.crashes() > 0);
        summary.cluster_time += report.cluster_time;
        summary.recovery_max = summary.recovery_max.max(report.recovery_time.unwrap_or_default());
        summary.trace_hash = summary.trace_hash.rotate_left(7) ^ report.trace_hash;
        if let Some(violation) = report.violation {
            findings.push(Finding { seed: report.seed, setup: report.setup, violation });
        }
    }
    summary.findings = findings.len() as u64;
    summary.first_finding = findings.into_iter().min_by_key(|it| it.violation.is_undecided());
    summary
}

impl SeedsSummary {
    pub(super) fn verdict(&self) -> Verdict {
        let worst = self.first_finding.as_ref().map(|finding| &finding.violation);
        verdict(worst, self.coverage.completed_operations())
    }

    pub(super) fn verdict_text(&self) -> String {
        match (self.verdict(), &self.first_finding) {
            (Verdict::Valid, _) => "valid".to_owned(),
            (Verdict::Invalid, Some(first)) => format!("invalid with seed {}", first.seed),
            (_, Some(_)) => format!("unknown, because {} runs are undecided", self.findings),
            (_, None) => "unknown, because no operation was answered".to_owned(),
        }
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
        if let Some(Finding { seed, setup, violation }) = &self.first_finding {
            writeln!(f, "seed {seed}: {violation}")?;
            writeln!(f, "    setup: {setup}")?;
        }
        Ok(())
    }
}
