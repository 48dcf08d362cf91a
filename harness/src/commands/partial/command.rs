//! The subcommand `partial`.

use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::{exit_code, files};
use serde::Serialize;
use systems::seed::stream;

use super::measure::{Cell, Effect};
use super::page;
use crate::commands::suite::{
    Case, End, Job, Limits, RunRecord, SEEDS, SuiteFolder, execute, refusal, system_arguments,
};
use crate::run::child_runs::ChildRuns;
use crate::run::outcome::{Faults, Outcome};
use crate::run::subject::Subject;
use crate::usage::BadUsage;

/// Version of `partial.json`.
const FORMAT: u32 = 1;
/// Name of the folder in the results directory.
const GROUP: &str = "partial";
/// The built-in scenarios, each named after its partition.
pub(super) const SCENARIOS: [&str; 3] = ["quorum-loss", "constrained-election", "chained"];
/// The workload of the scenarios, which counts lost writes.
const WORKLOAD: &str = "set";

/// Options of `partial`.
#[derive(Debug, Args)]
pub struct PartialArgs {
    /// Systems to compare, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = systems::COMPARED,
        value_name = "NAME"
    )]
    pub systems: Vec<String>,
    /// Number of runs of each system in each scenario
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub runs: u32,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

// Further options of `partial`; see `invocation`.
#[derive(Debug, Default, Args)]
pub(crate) struct PartialExtras {
    /// Measure the system that this file describes, beside those given by --systems; may be given
    /// several times
    #[arg(long, value_name = "FILE")]
    adapter: Vec<PathBuf>,
}

/// `partial.json`: all effects.
#[derive(Debug, Serialize)]
pub(super) struct Table {
    format: u32,
    pub(super) started: String,
    pub(super) version: String,
    pub(super) seed: u64,
    pub(super) cells: Vec<Cell>,
}

/// Makes all runs and writes their table. Returns 1 if a system lost writes, and at least unknown if
/// a run has no result. Must be called while the process has one thread.
pub fn run(args: &PartialArgs) -> anyhow::Result<i32> {
    run_with(args, &PartialExtras::default())
}

pub(crate) fn run_with(args: &PartialArgs, extras: &PartialExtras) -> anyhow::Result<i32> {
    let own = extras.adapter.iter().map(|path| Subject::of_file(path, &args.out));
    let built_in = args.systems.iter().map(|name| Subject::resolve(name, None, &args.out));
    let subjects: Vec<Subject> = own.chain(built_in).collect::<Result<_, _>>()?;
    for subject in &subjects {
        for scenario in SCENARIOS {
            if let Some(reason) = refusal(&case(subject, scenario))? {
                return Err(BadUsage(format!("{} in {scenario}: {reason}", subject.name())).into());
            }
        }
    }
    let started = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let folder = SuiteFolder::new(&args.out, GROUP)?.create(&started[..10])?;
    let seed = args.seed.unwrap_or_else(crate::run::options::random_seed);
    let version = crate::host::version();
    let mut table = Table { format: FORMAT, started, version, seed, cells: Vec::new() };
    let runs = ChildRuns::prepare()?;
    let mut codes = Vec::new();
    let mut end = End::Finished;
    for scenario in SCENARIOS {
        for (subject, system) in subjects.iter().zip(labels(&subjects)) {
            if end == End::Stopped {
                break;
            }
            let mut cell = Cell {
                system: system.clone(),
                scenario,
                effects: Vec::new(),
                failures: Vec::new(),
            };
            let case = case(subject, scenario);
            let jobs = (0..args.runs).map(|number| {
                let seed = stream(seed, &format!("{} {number}", case.id)) % SEEDS;
                let slot = format!("{system}-{scenario}-{seed}");
                Job { case: case.clone(), seed, repetition: false, slot }
            });
            let limits = Limits::ONE_AT_A_TIME;
            end = execute(&runs, &folder.path, jobs.collect(), limits, Vec::new, |run| {
                let effect = effect(&folder.path, &run);
                codes.push(run_code(run.exit_code, effect.is_ok()));
                match effect {
                    Ok(effect) => cell.effects.push(effect),
                    Err(reason) => cell.failures.push(reason),
                }
                Ok(())
            })?;
            table.cells.push(cell);
            files::write_json(&folder.path.join("partial.json"), &table)?;
            let page = page::render(&table);
            files::write_atomically(&folder.path.join("index.html"), page.as_bytes())?;
        }
    }
    if end == End::Stopped || codes.is_empty() {
        codes.push(exit_code::UNKNOWN);
    }
    let code = exit_code::worst(codes);
    let index = folder.path.join("index.html");
    output::result(&format!("{}exit code {code}\nindex       {}\n", text(&table), index.display()));
    Ok(code)
}

/// The runs of a system in a scenario. A system without [`WORKLOAD`] gets its first workload.
fn case(subject: &Subject, scenario: &str) -> Case {
    let offered = subject.description.offered_workloads();
    let workload = offered.iter().find(|workload| workload.name == WORKLOAD).or(offered.first());
    let scenario = format!("--scenario={scenario}");
    let variant = [format!("--system={}", subject.name()), scenario.clone()];
    let arguments = [system_arguments(subject), vec![scenario]].concat();
    Case::new(
        workload.map_or(WORKLOAD, |workload| workload.name),
        "partial",
        &variant,
        arguments,
        1,
    )
}

/// The names of the systems in the table and in folders. Equal ones get their position.
fn labels(subjects: &[Subject]) -> impl Iterator<Item = String> {
    (1..).zip(subjects).map(|(position, subject)| {
        let name = subject.name().replace('/', "-");
        let is_unique = subjects.iter().filter(|other| other.name() == subject.name()).count() == 1;
        if is_unique { name } else { format!("{name}-{position}") }
    })
}

/// The effect of the partition in a run, or the reason why the run does not show it.
fn effect(root: &Path, run: &RunRecord) -> Result<Effect, String> {
    let Some(folder) = &run.folder else { return Err(run.summary.clone()) };
    // A partition under which no operation succeeds is a result here.
    let outcome = Outcome::read(run.exit_code, Some(root.join(folder).as_path()), Faults::Optional);
    if matches!(outcome, Outcome::Undecided(_) | Outcome::NotRecovered) {
        return Err(outcome.to_string());
    }
    let effect = Effect::read(root, folder, run.exit_code).map_err(|error| error.to_string())?;
    effect.ok_or_else(|| "the links were not cut".to_owned())
}

/// The share of a run in the exit code of the command.
fn run_code(code: i32, has_effect: bool) -> i32 {
    match code {
        exit_code::VALID | exit_code::UNKNOWN if has_effect => exit_code::VALID,
        exit_code::VALID => exit_code::UNKNOWN,
        _ => code,
    }
}

fn text(table: &Table) -> String {
    let mut text = format!(
        "\n{:<21} {:<10} {:<24} {:<15} lost writes\n",
        "partition", "system", "without service", "new leaders"
    );
    for cell in &table.cells {
        let (down, changes) = (cell.without_service(), cell.leader_changes());
        let (scenario, system) = (cell.scenario, &cell.system);
        text += &format!("{scenario:<21} {system:<10} {down:<24} {changes:<15} {}\n", cell.lost());
        for failure in &cell.failures {
            text += &format!("  a run without a result: {failure}\n");
        }
    }
    text + "median (least to most) of the runs with a result; lost writes are their sum\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_good_only_if_it_shows_the_effect_of_its_partition() {
        for code in [exit_code::VALID, exit_code::UNKNOWN] {
            assert_eq!(run_code(code, true), exit_code::VALID);
            assert_eq!(run_code(code, false), exit_code::UNKNOWN);
        }
        assert_eq!(run_code(exit_code::INVALID, true), exit_code::INVALID);
        assert_eq!(run_code(exit_code::HARNESS_FAILURE, false), exit_code::HARNESS_FAILURE);
    }
}
