//! The data of a run that a comparison needs, divided into blocks of time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nemesis::record::FaultRecord;
use report::numbers::{FaultWindow, LatencyScope};
use report::operations::{self, TimedOperation};
use report::{exit_code, measure};
use workloads::checker::Verdict;
use workloads::history::EventKind;

use crate::run::records::find_runs::find_runs;
use report::recorded_run::{self, ReadRunError, RecordedRun};

/// Length of a block in ns. Neighbouring operations are alike, so they are drawn together.
pub(super) const BLOCK: u64 = 5_000_000_000;

/// A group of runs.
#[derive(Debug)]
pub struct Group {
    /// The given folder.
    pub name: String,
    /// The runs, sorted by path.
    pub runs: Vec<Sample>,
}

/// A group that cannot be compared.
#[derive(Debug, thiserror::Error)]
pub enum GroupError {
    /// The folder has no runs.
    #[error(
        "no run in {0}\nhint: the folder of a run (results/latest), or one that holds runs (results/register-kill)"
    )]
    Empty(String),
    /// A run cannot be read.
    #[error(transparent)]
    Read(#[from] ReadRunError),
}

/// The data of one run.
#[derive(Debug)]
pub struct Sample {
    /// The run's name.
    pub run: String,
    /// Options that matter for a comparison, by name.
    pub options: BTreeMap<String, String>,
    /// The verdict, if the run was judged.
    pub verdict: Option<Verdict>,
    /// Consecutive blocks.
    pub blocks: Vec<Block>,
    /// For each fault its kind, and the time from its heal until all nodes served again, in ns.
    pub recoveries: Vec<(String, u64)>,
    /// The longest time without a success, ns.
    pub longest_gap: u64,
}

/// The data of a few seconds of a run.
#[derive(Debug, Default)]
pub struct Block {
    /// Length in ns; the last block of a run may be short.
    pub length: u64,
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that were invoked.
    pub invoked: u64,
    /// Operations with an unknown outcome.
    pub info: u64,
    /// Latencies of the operations that took effect, in ns, by scope.
    pub latencies: BTreeMap<LatencyScope, Vec<u64>>,
    /// Number of windows with a success, and of all windows, with and without a fault in force.
    pub served: BTreeMap<LatencyScope, (u64, u64)>,
}

impl Group {
    /// Reads the run in `folder`, or all runs below it.
    pub fn read(folder: &Path) -> Result<Group, GroupError> {
        Group::of(folder.display().to_string(), &[folder.to_owned()])
    }

    /// Reads the runs in these folders.
    pub fn of(name: String, folders: &[PathBuf]) -> Result<Group, GroupError> {
        let folders: Vec<PathBuf> = folders.iter().flat_map(|folder| find_runs(folder)).collect();
        if folders.is_empty() {
            return Err(GroupError::Empty(name));
        }
        let mut runs = Vec::with_capacity(folders.len());
        for folder in &folders {
            // The verdict of a run in which the harness failed says nothing about the system.
            let verdict = recorded_run::results(folder)
                .ok()
                .filter(|results| results.exit_code != exit_code::HARNESS_FAILURE)
                .map(|results| results.verdict);
            runs.push(sample(&RecordedRun::read(folder)?, verdict));
        }
        Ok(Group { name, runs })
    }
}

/// Options that must be equal for a fair comparison, so not the seed or the folder for results.
const ALIKE: [&str; 17] = [
    "workload",
    "faults",
    "system",
    "settings",
    "nodes",
    "platform",
    "fabric",
    "time_limit",
    "interval",
    "keep_quorum",
    "rate",
    "concurrency",
    "keys",
    "read_mode",
    "storage",
    "fsync",
    "shards",
];

fn sample(run: &RecordedRun, verdict: Option<Verdict>) -> Sample {
    let options = ALIKE
        .iter()
        .filter_map(|&name| {
            let value = run.info.options.get(name)?;
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            Some((name.replace('_', "-"), text))
        })
        .chain([("version".to_owned(), run.info.version.clone())])
        .chain(run.info.bug.iter().map(|bug| ("bug".to_owned(), bug.clone())))
        .collect();
    let operations = operations::pair(&run.events);
    let windows = measure::fault_windows(&run.faults, run.facts.end);
    let availability = measure::availability(&operations, &windows, run.facts.workload_start);
    Sample {
        run: run.info.run.clone(),
        options,
        verdict,
        blocks: blocks(&operations, &windows, run.facts.workload_start),
        recoveries: recoveries(&operations, &run.faults, run.facts.end),
        longest_gap: availability.longest_gap,
    }
}

fn recoveries(
    operations: &[TimedOperation<'_>],
    faults: &[FaultRecord],
    end: u64,
) -> Vec<(String, u64)> {
    let windows = measure::fault_windows(faults, end);
    measure::fault_recoveries(operations, &windows)
        .into_iter()
        .zip(&windows)
        .filter_map(|(recovery, window)| Some((window.kind.clone(), recovery.time?)))
        .collect()
}

/// Divides the main phase into blocks. Operations after the last scheduled one are not part of
/// the load.
fn blocks(operations: &[TimedOperation<'_>], windows: &[FaultWindow], start: u64) -> Vec<Block> {
    let end = operations.iter().map(|operation| operation.start()).max().unwrap_or(start);
    let length = end.saturating_sub(start).max(1);
    let mut blocks: Vec<Block> = (0..length.div_ceil(BLOCK))
        .map(|position| Block { length: BLOCK.min(length - position * BLOCK), ..Block::default() })
        .collect();
    let last = blocks.len() - 1;
    let at = |time: u64| ((time.saturating_sub(start) / BLOCK) as usize).min(last);
    for operation in operations {
        let block = &mut blocks[at(operation.start())];
        block.invoked += 1;
        match operation.outcome() {
            EventKind::Ok => block.ok += 1,
            EventKind::Info | EventKind::Invoke => block.info += 1,
            EventKind::Fail => {}
        }
        let Some(latency) = operation.latency() else { continue };
        let kinds: BTreeSet<&str> = windows
            .iter()
            .filter(|window| operation.overlaps(window))
            .map(|window| window.kind.as_str())
            .collect();
        let under = if kinds.is_empty() { LatencyScope::Quiet } else { LatencyScope::UnderFault };
        let of_kinds = kinds.into_iter().map(|kind| LatencyScope::Fault(kind.to_owned()));
        for scope in [LatencyScope::All, under].into_iter().chain(of_kinds) {
            block.latencies.entry(scope).or_default().push(latency);
        }
    }
    for (position, window) in measure::served_windows(operations, windows, start) {
        let under = if window.under_fault { LatencyScope::UnderFault } else { LatencyScope::Quiet };
        let block = &mut blocks[at(position)];
        for scope in [LatencyScope::All, under] {
            let (served, all) = block.served.entry(scope).or_default();
            *served += u64::from(window.served);
            *all += 1;
        }
    }
    blocks
}
