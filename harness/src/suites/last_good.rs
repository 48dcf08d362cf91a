//! `--last-good`: runs each case without faults in turns with the last good version of the system.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use record::output;
use report::exit_code::Exit;
use serde::{Deserialize, Serialize};

use super::definition::Case;
use super::record::Record;
use super::rounds;
use crate::comparison::case_figures::CaseFigures;
use crate::comparison::series::Kind;
use crate::comparison::turns::{PAIRS_MAX, Turns};
use crate::evaluation::{Item, Note};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::RUNS;
use crate::executor::pool::{ChildRun, Pool, Request};
use crate::run::RunSpec;
use crate::usage::BadUsage;

/// The pairs of runs of one case.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct CaseTurns {
    pub(super) figures: Turns,
    /// The reason why they ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// The other version of the system.
pub(super) enum LastGood {
    Programs(PathBuf),
    Description(PathBuf),
}

fn has_no_faults(Case { spec, .. }: &Case) -> bool {
    spec.faults == "none" && spec.steps.is_empty() && spec.scenario.is_none()
}

impl LastGood {
    pub(super) fn new(path: &Path, cases: &[Case]) -> Result<LastGood, BadUsage> {
        let refuse = |reason: String| BadUsage(format!("--last-good {}: {reason}", path.display()));
        let path = path
            .metadata()
            .and_then(|_| std::path::absolute(path))
            .map_err(|error| refuse(error.to_string()))?;
        if !cases.iter().any(has_no_faults) {
            return Err(refuse(
                "only cases without faults run in turns\nhint: add a case with faults = [\"none\"]"
                    .to_owned(),
            ));
        }
        Ok(match path.extension().and_then(|it| it.to_str()) {
            Some("toml" | "yaml" | "yml") => LastGood::Description(path),
            _ => LastGood::Programs(path),
        })
    }

    /// Makes one run at a time, below the folder `night`.
    pub(super) fn take_turns(
        &self,
        runs: &ChildRuns,
        cases: &[Case],
        record: &Record,
        night: &Path,
    ) -> anyhow::Result<BTreeMap<String, CaseTurns>> {
        let mut all = BTreeMap::new();
        for case in cases.iter().filter(|case| has_no_faults(case) && !runs.is_stopped()) {
            output::note(&format!("in turns with the last good version: {}", case.record.id));
            all.insert(case.record.id.clone(), self.of_case(runs, case, record.seed, night)?);
        }
        Ok(all)
    }

    fn of_case(
        &self,
        runs: &ChildRuns,
        case: &Case,
        seed: u64,
        night: &Path,
    ) -> anyhow::Result<CaseTurns> {
        let mut turns = CaseTurns::default();
        for pair in 0..PAIRS_MAX {
            let job = rounds::turn(case, seed, pair);
            // The runs of the night judge the limits.
            let tonight = job.spec.limits(Vec::new());
            let sides = [("last good", self.in_place_of(&tonight)), ("new", tonight)];
            let mut figures = <[CaseFigures; 2]>::default();
            // A machine that becomes ever slower must not favour one side.
            for side in [pair % 2, 1 - pair % 2] {
                let (version, spec) = &sides[side];
                let out = night.join(RUNS).join(format!("{}-turn-{side}", job.slot));
                let Some(run) = Pool::new(runs, 1).one((), Request::new(spec.clone(), &out))?
                else {
                    return Ok(turns);
                };
                let Some(folder) = run.folder.as_ref().filter(|_| run.verdict() == Exit::Valid)
                else {
                    let command = spec.shell_command().unwrap_or_default();
                    turns.problem = Some(format!(
                        "A run of the {version} version failed: {} Repeat it with {command}",
                        reason(&run)
                    ));
                    return Ok(turns);
                };
                figures[side] = CaseFigures::read(folder)?;
                run.remove();
            }
            turns.figures.add(&figures[0], &figures[1]);
            if turns.figures.is_decided() {
                break;
            }
        }
        Ok(turns)
    }

    fn in_place_of(&self, tonight: &RunSpec) -> RunSpec {
        let mut spec = tonight.clone();
        spec.bug = None;
        spec.programs = None;
        match self {
            LastGood::Programs(path) => spec.programs(path),
            LastGood::Description(path) => spec.adapter(path),
        }
    }
}

fn reason(run: &ChildRun) -> String {
    const LINES: usize = 3;
    run.results.as_ref().map_or_else(|| run.stderr_tail(LINES), |results| results.summary.clone())
}

/// An item for each case whose turns have failed.
pub(super) fn gaps(record: &Record) -> impl Iterator<Item = Item> {
    let needed = record.turns.iter().filter(|_| !record.changes.options.new_baseline);
    needed.filter_map(|(case, turns)| {
        Some(Item {
            detail: Some(turns.problem.clone()?),
            ..Item::inconclusive(format!("{case} could not be compared with the last good version"))
        })
    })
}

/// The main figures of each case, for both versions.
pub(super) fn note(record: &Record) -> Note {
    let mut lines = Vec::new();
    for (case, turns) in &record.turns {
        for (figure, pairs) in
            turns.figures.0.iter().filter(|(_, it)| matches!(it.now.kind, Kind::Pace | Kind::Cpu))
        {
            let [was, is] = pairs.typical().map(|it| it.median_text());
            lines.push(format!(
                "{case}: {figure} was {was} and is {is} in the median of {} pairs",
                pairs.now.count()
            ));
        }
    }
    Note::new("last good", "In turns with the last good version", lines)
}
