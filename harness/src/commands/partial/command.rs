//! The subcommand `partial`.

use std::path::PathBuf;

use clap::Args;
use platform::output;
use report::{exit_code, files};
use serde::Serialize;
use systems::seed::stream;
use systems::system;

use super::measure::{Cell, Effect};
use super::page;
use crate::commands::suite::{Case, End, Job, Limits, SEEDS, SuiteFolder, execute};
use crate::run::child_runs::ChildRuns;
use crate::usage::{BadUsage, unknown};

/// Version of `partial.json`.
const FORMAT: u32 = 1;
/// Name of the folder in the results directory.
const GROUP: &str = "partial";
/// The built-in scenarios, each named after its partition.
pub(super) const SCENARIOS: [&str; 3] = ["quorum-loss", "constrained-election", "chained"];

/// Options of `partial`.
#[derive(Debug, Args)]
pub struct PartialArgs {
    /// Systems to compare, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "store,etcd,omnipaxos",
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

/// `partial.json`: all effects.
#[derive(Debug, Serialize)]
pub(super) struct Table {
    format: u32,
    pub(super) started: String,
    pub(super) version: String,
    pub(super) seed: u64,
    pub(super) cells: Vec<Cell>,
}

/// Makes all runs and writes their table. Returns 1 if a system lost writes. Must be called
/// while the process has one thread.
pub fn run(args: &PartialArgs) -> anyhow::Result<i32> {
    for name in &args.systems {
        let known = || systems::SYSTEMS.iter().map(|entry| entry.name);
        let entry = system(name).ok_or_else(|| unknown("system", name, known()))?;
        entry.check_version().map_err(|reason| BadUsage(reason.to_string()))?;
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
        for system in &args.systems {
            if end == End::Stopped {
                break;
            }
            let mut cell = Cell {
                system: system.clone(),
                scenario,
                effects: Vec::new(),
                failures: Vec::new(),
            };
            let own = [format!("--system={system}"), format!("--scenario={scenario}")];
            let case = Case::new("set", "partial", &own, own.to_vec(), args.runs);
            let jobs = (0..args.runs).map(|number| {
                let seed = stream(seed, &format!("{} {number}", case.id)) % SEEDS;
                let slot = format!("{system}-{scenario}-{seed}");
                Job { case: case.clone(), seed, repetition: false, slot }
            });
            let limits = Limits::ONE_AT_A_TIME;
            end = execute(&runs, &folder.path, jobs.collect(), limits, Vec::new, |run| {
                codes.push(match run.exit_code {
                    // Without service nothing can be judged, which is a result here.
                    exit_code::UNKNOWN => exit_code::VALID,
                    code => code,
                });
                let effect =
                    run.folder.as_ref().map(|it| Effect::read(&folder.path, it, run.exit_code));
                match effect {
                    Some(Ok(Some(effect))) => cell.effects.push(effect),
                    Some(Err(error)) => cell.failures.push(error.to_string()),
                    Some(Ok(None)) => cell.failures.push("the links were not cut".to_owned()),
                    None => cell.failures.push(run.summary),
                }
                Ok(())
            })?;
            table.cells.push(cell);
            files::write_json(&folder.path.join("partial.json"), &table)?;
            let page = page::render(&table);
            files::write_atomically(&folder.path.join("index.html"), page.as_bytes())?;
        }
    }
    let code = if end == End::Stopped { exit_code::UNKNOWN } else { exit_code::worst(codes) };
    let index = folder.path.join("index.html");
    output::result(&format!("{}exit code {code}\nindex       {}\n", text(&table), index.display()));
    Ok(code)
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
    text + "median (least to most) of all runs; lost writes are the sum\n"
}
