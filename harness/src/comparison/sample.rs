//! The data of a run that a comparison needs, divided into blocks of time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use report::exit_code;
use report::figures::{FaultFigures, Measurement, Operations, Outage, Outcome, Phase, Scope};
use report::numbers::LatencyScope;
use workloads::checker::Verdict;

use super::case_figures::CaseFigures;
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
        "no run found in {0}\n\
         hint: give the folder of a run (results/latest), or one that holds runs \
         (results/register-kill)"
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
    /// Its inputs, by name.
    pub options: BTreeMap<String, String>,
    /// The verdict, if the run was judged.
    pub verdict: Option<Verdict>,
    /// Consecutive blocks.
    pub blocks: Vec<Block>,
    /// For each recovery the kind of its fault, and its time in ns, which may be a lower bound.
    pub recoveries: Vec<(String, u64)>,
    /// The longest time without a successful write, ns.
    pub longest_gap: u64,
    pub(super) write_outage: Option<Outage>,
    pub(super) faults: Vec<FaultFigures>,
    /// Sentences about what limits its figures.
    pub(super) notes: Vec<String>,
    /// The samples for the rule for regressions.
    pub(super) figures: CaseFigures,
    /// The time of its start, in RFC 3339.
    pub(super) started: String,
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
    /// Latencies of the served operations, in ns, by scope.
    pub latencies: BTreeMap<LatencyScope, Vec<u64>>,
    /// Number of served operations and of due operations, by scope.
    pub served: BTreeMap<LatencyScope, (u64, u64)>,
    /// The same for the reads and for the writes of all phases.
    pub(super) served_by_class: BTreeMap<Operations, (u64, u64)>,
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
            runs.push(sample(folder, &RecordedRun::read(folder)?, verdict));
        }
        Ok(Group { name, runs })
    }
}

fn sample(folder: &Path, run: &RecordedRun, verdict: Option<Verdict>) -> Sample {
    let measurement = Measurement::of_run(folder, run);
    let blocks = blocks(&measurement);
    let samples = CaseFigures::of_run(folder, run, &measurement);
    let figures = measurement.figures;
    let recovery = |fault: &FaultFigures| Some((fault.kind.clone(), fault.recovery?.time));
    Sample {
        run: run.info.run.clone(),
        options: samples.inputs.of_only_run(),
        verdict,
        blocks,
        recoveries: figures.faults.iter().filter_map(recovery).collect(),
        longest_gap: figures.write_outage.map_or(0, |outage| outage.time),
        write_outage: figures.write_outage,
        faults: figures.faults,
        notes: figures.notes,
        figures: samples,
        started: run.info.started.clone(),
    }
}

/// None for the recovery, whose operations are not comparable: a longer recovery has other ones.
fn latency_scope(phase: &Phase) -> Option<LatencyScope> {
    match phase {
        Phase::All => Some(LatencyScope::All),
        Phase::Quiet => Some(LatencyScope::Quiet),
        Phase::UnderFault => Some(LatencyScope::UnderFault),
        Phase::Fault(kind) => Some(LatencyScope::Fault(kind.clone())),
        _ => None,
    }
}

/// Divides the operations into blocks by their due times.
fn blocks(measurement: &Measurement<'_>) -> Vec<Block> {
    let length = measurement.figures.load_end.saturating_sub(measurement.warm_up).max(1);
    let count = length.div_ceil(BLOCK);
    let mut blocks: Vec<Block> = (0..count)
        .map(|position| Block { length: BLOCK.min(length - position * BLOCK), ..Block::default() })
        .collect();
    let at = |time: u64| ((time - measurement.warm_up) / BLOCK).min(count - 1) as usize;
    for operation in &measurement.operations {
        let block = &mut blocks[at(operation.due)];
        block.invoked += u64::from(operation.outcome != Outcome::Dropped);
        block.ok += u64::from(operation.outcome == Outcome::Ok);
        block.info += u64::from(operation.outcome == Outcome::Unknown);
    }
    for phase in BTreeSet::from_iter(measurement.figures.rows.iter().map(|row| &row.scope.phase)) {
        let Some(scope) = latency_scope(phase) else { continue };
        for operation in measurement.in_scope(&Scope::new(phase.clone(), Operations::All)) {
            let block = &mut blocks[at(operation.due)];
            block.latencies.entry(scope.clone()).or_default().extend(operation.latency());
            let (served, due) = block.served.entry(scope.clone()).or_default();
            *served += u64::from(operation.outcome.is_served());
            *due += operation.count;
        }
    }
    for class in [Operations::Reads, Operations::Writes] {
        for operation in measurement.in_scope(&Scope::new(Phase::All, class.clone())) {
            let block = &mut blocks[at(operation.due)];
            let (served, due) = block.served_by_class.entry(class.clone()).or_default();
            *served += u64::from(operation.outcome.is_served());
            *due += operation.count;
        }
    }
    // A run of an earlier release recorded only the number of its dropped operations.
    let all = measurement.figures.row(&Scope::default()).map_or(0, |row| row.due);
    let untimed = all.saturating_sub(measurement.operations.iter().map(|it| it.count).sum());
    for (position, block) in (0..).zip(&mut blocks) {
        let (_, due) = block.served.entry(LatencyScope::All).or_default();
        *due += (untimed + position) / count;
    }
    blocks
}
