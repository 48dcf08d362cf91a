//! The subcommand `partial`.

use std::path::{Path, PathBuf};

use campaign::executor::child_runs::ChildRuns;
use campaign::executor::folder::{CampaignFolders, INDEX, timestamp_now};
use campaign::executor::jobs::{EndedJob, Job, execute_one};
use campaign::executor::seeds::SEED_LIMIT;
use clap::Args;
use clap::builder::ArgPredicate;
use report::exit_code::{Exit, Tally};
use report::files;
use runner::failure::FaultEffects;
use runner::run::RunSpec;
use runner::run::prepare::fit::refusal_reason;
use runner::run::prepare::subject::Subject;
use runner::run::process::relative_paths;
use runner::usage::BadUsage;
use serde::Serialize;
use systems::seed::stream_seed;

use super::measure::{Cell, Effect};
use super::page;

/// Version of `partial.json`.
const FORMAT: u32 = 1;
/// Name of the folder in the results directory.
const GROUP: &str = "partial";
/// The built-in scenarios, each named after its partition.
pub(super) const SCENARIOS: [&str; 3] = ["quorum-loss", "constrained-election", "chained"];
/// The workload of the scenarios, which counts lost writes.
const WORKLOAD: &str = "set";

/// `partial.json`: all effects.
#[derive(Debug, Serialize)]
pub(super) struct Table {
    format: u32,
    pub(super) started: String,
    pub(super) version: String,
    pub(super) seed: u64,
    pub(super) cells: Vec<Cell>,
}

/// Options of `partial`.
#[derive(Debug, Args)]
pub struct PartialSpec {
    /// Systems to compare, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = systems::COMPARED,
        default_value_if("adapter", ArgPredicate::IsPresent, None),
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
    /// Measure the system that this file describes, beside those given by --systems; may be given
    /// several times
    #[arg(long, value_name = "FILE")]
    pub adapter: Vec<PathBuf>,
}

/// Executes all runs and writes their table. Must be called while the process has one thread.
pub fn run(args: &PartialSpec) -> anyhow::Result<Tally> {
    let own = args.adapter.iter().map(|path| Subject::from_file(path, &args.out));
    let built_in = args.systems.iter().map(|name| Subject::resolve(name, None, &args.out));
    let subjects: Vec<Subject> = own.chain(built_in).collect::<Result<_, _>>()?;
    for subject in &subjects {
        for scenario in SCENARIOS {
            if let Some(reason) = refusal_reason(&spec(subject, scenario)?) {
                return Err(BadUsage(format!("{} in {scenario}: {reason}", subject.name())).into());
            }
        }
    }
    let started = timestamp_now();
    let folder = CampaignFolders::new(&args.out, GROUP)?.create()?;
    let seed = args.seed.unwrap_or_else(runner::run::spec::random_seed);
    let version = runner::host::version();
    let mut table = Table { format: FORMAT, started, version, seed, cells: Vec::new() };
    let runs = ChildRuns::prepare()?;
    let mut tally =
        Tally::planned((SCENARIOS.len() * subjects.len()) as u64 * u64::from(args.runs));
    for scenario in SCENARIOS {
        for (subject, system) in subjects.iter().zip(labels(&subjects)) {
            if runs.is_stopped() {
                break;
            }
            let mut cell = Cell {
                system: system.clone(),
                scenario,
                effects: Vec::new(),
                failures: Vec::new(),
            };
            let spec = spec(subject, scenario)?;
            let name = format!(
                "{} partial --system={} --scenario={scenario}",
                spec.workload,
                subject.name()
            );
            for number in 0..args.runs {
                let seed = stream_seed(seed, &format!("{name} {number}")) % SEED_LIMIT;
                let job =
                    Job::new(&name, spec.clone(), seed, format!("{system}-{scenario}-{seed}"));
                let Some(ended) = execute_one(&runs, &folder.path, job)? else { break };
                ended.record.print_progress();
                let effect = effect(&folder.path, &ended);
                tally.add(share(ended.record.exit(), effect.is_ok()));
                match effect {
                    Ok(effect) => cell.effects.push(effect),
                    Err(reason) => cell.failures.push(reason),
                }
            }
            table.cells.push(cell);
            files::write_json(&folder.path.join("partial.json"), &table)?;
            let page = page::render(&table);
            files::write_atomically(&folder.path.join(INDEX), page.as_bytes())?;
        }
    }
    let code = tally.exit_code();
    let index = folder.path.join(INDEX);
    relative_paths::print(&format!(
        "{}exit code {code}\nindex       {}\n",
        text(&table),
        index.display()
    ));
    Ok(tally)
}

/// The runs of a system in a scenario. A system without [`WORKLOAD`] gets its first workload.
fn spec(subject: &Subject, scenario: &str) -> Result<RunSpec, BadUsage> {
    let offered = subject.adapter_file.offered_workloads();
    let workload = offered.iter().find(|workload| workload.name == WORKLOAD).or(offered.first());
    let spec = RunSpec::from_scenario(scenario)?
        .workload(workload.map_or(WORKLOAD, |workload| workload.name));
    Ok(subject.applied_to(spec))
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
fn effect(
    root: &Path,
    EndedJob { run: child, record: run, .. }: &EndedJob,
) -> Result<Effect, String> {
    let Some(folder) = &run.folder else { return Err(run.summary.clone()) };
    // A partition under which no operation succeeds is a result here.
    let outcome = child.evidence_of_history(FaultEffects::Optional);
    if matches!(outcome.exit(), Exit::Unknown | Exit::NotRecovered) {
        return Err(outcome.to_string());
    }
    let effect = Effect::read(root, folder, run.exit_code).map_err(|error| error.to_string())?;
    effect.ok_or_else(|| "the links were not cut".to_owned())
}

/// The exit code with which a run counts towards that of the command.
fn share(exit: Exit, has_effect: bool) -> Exit {
    match exit {
        Exit::Valid | Exit::Unknown if has_effect => Exit::Valid,
        Exit::Valid => Exit::Unknown,
        other => other,
    }
}

fn text(table: &Table) -> String {
    let mut text = format!(
        "\n{:<21} {:<10} {:<24} {:<15} lost writes\n",
        "partition", "system", "without service", "new leaders"
    );
    for cell in &table.cells {
        let down = cell.without_service();
        let changes = cell.leader_changes();
        let scenario = cell.scenario;
        let system = &cell.system;
        text += &format!(
            "{scenario:<21} {system:<10} {down:<24} {changes:<15} {}\n",
            cell.lost_count_text()
        );
        for failure in &cell.failures {
            text += &format!("  a run without a result: {failure}\n");
        }
    }
    text + "median (minimum to maximum) of the runs with a result; lost writes are their sum\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_good_only_if_it_shows_the_effect_of_its_partition() {
        for code in [Exit::Valid, Exit::Unknown] {
            assert_eq!(share(code, true), Exit::Valid);
            assert_eq!(share(code, false), Exit::Unknown);
        }
        assert_eq!(share(Exit::Invalid, true), Exit::Invalid);
        assert_eq!(share(Exit::HarnessFailure, false), Exit::HarnessFailure);
    }
}
