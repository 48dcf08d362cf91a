//! The subcommand `known-anomalies`.

use std::path::PathBuf;

use campaign::executor::child_runs::ChildRuns;
use campaign::executor::folder::{CampaignFolder, CampaignFolders, INDEX, timestamp_now};
use campaign::executor::jobs::{Job, execute_one};
use campaign::executor::seeds::SEED_LIMIT;
use clap::Args;
use platform::output;
use record::program;
use report::exit_code::Tally;
use report::files;
use runner::run::World;
use runner::run::prepare::fit::refusal_reason;
use runner::run::prepare::subject::Subject;
use runner::run::process::relative_paths;
use runner::usage::{BadUsage, unknown_name_error};
use systems::seed::stream_seed;

use super::page;
use super::record::{FindingsRecord, RowRecord, Status};
use super::table::{Expected, Row, rows};

/// Name of the folder in the results directory.
const GROUP: &str = "findings";

/// Options of `known-anomalies`.
#[derive(Debug, Args)]
pub struct FindingsSpec {
    /// Only this row, or the rows of this system; may be given several times
    #[arg(long, value_name = "NAME")]
    pub(crate) only: Vec<String>,
    /// Number of runs of each row [default: until the anomaly is seen]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub runs: Option<u32>,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Real or simulated runs; in simulation the same seed gives the same findings
    #[arg(long, value_enum, default_value = "real")]
    pub world: World,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// List the rows, with the reason for those that cannot run here
    #[arg(long)]
    pub list: bool,
    /// Run rows on the system that this file describes: those of --only, or else those of the
    /// built-in system with its name or its protocol
    #[arg(long, value_name = "FILE")]
    pub adapter: Option<PathBuf>,
}

/// Reproduces the findings and writes their page. A row that is not as expected counts as a violation.
pub fn run(args: &FindingsSpec) -> anyhow::Result<Tally> {
    let all = rows()?;
    for name in &args.only {
        if !all.iter().any(|row| row.is_meant(std::slice::from_ref(name))) {
            let known = all.iter().map(|row| row.name.as_str());
            return Err(unknown_name_error("finding", name, known).into());
        }
    }
    let meant = match &args.adapter {
        Some(path) => rows_on(&Subject::from_file(path, &args.out)?, all, &args.only)?,
        None => all.into_iter().filter(|row| row.is_meant(&args.only)).collect(),
    };
    let meant: Vec<Row> = meant.into_iter().map(|row| row.in_world(args.world)).collect();
    if args.list {
        output::result(&listing(&meant)?);
        return Ok(Tally::single_success());
    }
    let started = timestamp_now();
    let night = CampaignFolders::new(&args.out, GROUP)?.create()?;
    let rows = meant.into_iter().map(|row| {
        let command = row.command()?;
        let skipped = cannot_run(&row);
        let row = RowRecord::new(row, command);
        let status = if skipped.is_some() { Status::Skipped } else { row.status };
        anyhow::Ok(RowRecord { status, reason: skipped, ..row })
    });
    let rows: Vec<RowRecord> = rows.collect::<anyhow::Result<_>>()?;
    let mut record = FindingsRecord::new(
        started,
        args.seed.unwrap_or_else(runner::run::spec::random_seed),
        rows,
    );
    let runs = ChildRuns::prepare()?;

    for position in 0..record.rows.len() {
        if record.rows[position].status != Status::Skipped {
            make_runs(&runs, &night, args.runs, &mut record, position)?;
        }
    }
    record.finished = (!runs.is_stopped()).then(timestamp_now);
    save(&night, &record)?;
    relative_paths::print(&summary(&record, &night));
    Ok(record.tally())
}

/// The rows that apply to a user's system, changed to run on that system.
fn rows_on(subject: &Subject, all: Vec<Row>, only: &[String]) -> Result<Vec<Row>, BadUsage> {
    let mut names = [Some(subject.name()), subject.adapter_file.protocol()].into_iter().flatten();
    let like = names.find(|name| all.iter().any(|row| row.system == *name));
    let only = match (only, like) {
        ([], Some(like)) => vec![like.to_owned()],
        ([], None) => {
            return Err(BadUsage(format!(
                "no known anomaly concerns a system with the name or the protocol of {}\n\
                 hint: --only NAME chooses rows of `{} known-anomalies --list`",
                subject.name(),
                program::command()
            )));
        }
        (only, _) => only.to_vec(),
    };
    Ok(all
        .into_iter()
        .filter(|row| row.is_meant(&only))
        .map(|row| row.with_subject(subject))
        .collect())
}

/// Executes the runs of one row: all of them, or until the anomaly is found.
fn make_runs(
    runs: &ChildRuns,
    night: &CampaignFolder,
    asked: Option<u32>,
    record: &mut FindingsRecord,
    position: usize,
) -> anyhow::Result<()> {
    let row = &record.rows[position].row;
    let name = row.name.clone();
    let spec = row.spec()?;
    let most = asked.unwrap_or(match row.expected {
        Expected::Valid => 1,
        Expected::Invalid => row.attempts,
    });
    for attempt in 0..most {
        let seed = stream_seed(record.seed, &format!("{name} {attempt}")) % SEED_LIMIT;
        let job = Job::new(&name, spec.clone(), seed, format!("{name}-{seed}"));
        let Some(ended) = execute_one(runs, &night.path, job)? else { break };
        ended.record.print_progress();
        record.rows[position].add(ended);
        save(night, record)?;
        let row = &record.rows[position];
        let is_shown =
            asked.is_none() && row.row.expected == Expected::Invalid && row.shown.is_some();
        if is_shown {
            break;
        }
    }
    Ok(())
}

/// The reason why a row cannot run on this machine, if there is one.
fn cannot_run(row: &Row) -> Option<String> {
    if systems::system(&row.system).is_none() {
        return Some(format!(
            "{} is not built in; `{} list systems`",
            row.system,
            program::command()
        ));
    }
    row.spec().map_or_else(|error| Some(error.to_string()), |spec| refusal_reason(&spec))
}

fn save(night: &CampaignFolder, record: &FindingsRecord) -> Result<(), files::WriteError> {
    files::write_json(&night.path.join("findings.json"), record)?;
    files::write_atomically(&night.path.join(INDEX), page::render(record).as_bytes())
}

fn listing(rows: &[Row]) -> anyhow::Result<String> {
    let mut text = String::new();
    for row in rows {
        let expected = match row.expected {
            Expected::Valid => "valid".to_owned(),
            Expected::Invalid => format!("invalid: {}", row.check),
        };
        text.push_str(&format!("{}\n  {}\n", row.name, row.what));
        text.push_str(&format!("  expected {expected}, about {} a run\n", row.takes));
        if let Some(origin) = row.origin {
            text.push_str(&format!("  {}: {}\n", origin.display_text(), row.source));
        }
        text.push_str(&format!("  {}\n", row.command()?));
        if let Some(reason) = cannot_run(row) {
            text.push_str(&format!("  cannot be run here: {reason}\n"));
        }
    }
    Ok(text)
}

/// The final lines.
fn summary(record: &FindingsRecord, night: &CampaignFolder) -> String {
    let mut text = String::new();
    for row in &record.rows {
        let word = row.status.display_text();
        let word = if row.status == Status::NotAsExpected { &word.to_uppercase() } else { word };
        text.push_str(&format!("{word:<15} {}  {}\n", row.row.name, row.outcome_text()));
        let Some(shown) = &row.shown else { continue };
        text.push_str(&format!("  {}: {}\n", row.row.check, shown.summary));
        for operation in &shown.operations {
            text.push_str(&format!("  {operation}\n"));
        }
        for (number, step) in (1..).zip(&shown.explanation) {
            text.push_str(&format!("  {number}. {step}\n"));
        }
    }
    if record.finished.is_none() {
        text.push_str("stopped\n");
    }
    let index = night.path.join(INDEX);
    text.push_str(&format!(
        "exit code {}\nindex       {}\n",
        record.tally().exit_code(),
        index.display()
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_has_a_place_in_the_listing() {
        let rows = rows().unwrap();
        let listing = listing(&rows).unwrap();
        for row in &rows {
            assert!(listing.contains(&format!("{}\n", row.name)), "{}", row.name);
        }
    }

    #[test]
    fn what_is_not_built_in_is_skipped_with_the_reason() {
        let row = Row { system: "abacus".to_owned(), ..rows().unwrap().remove(0) };
        assert!(cannot_run(&row).unwrap().starts_with("abacus is not built in"));
    }

    #[test]
    fn an_adapter_file_gets_the_rows_of_its_protocol_or_the_chosen_ones() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("my fork.toml");
        let rows_for = |client: &str, only: &[String]| {
            let text =
                "format = 2\nname = 'fork'\nworkloads = ['register']\n[node]\nstart = ['true']";
            std::fs::write(&path, format!("{text}\n[client]\n{client}")).unwrap();
            rows_on(&Subject::from_file(&path, folder.path()).unwrap(), rows().unwrap(), only)
        };
        let of_protocol = rows_for("protocol = 'etcd'", &[]).unwrap();
        assert!(of_protocol.iter().all(|row| row.name.starts_with("etcd-")));
        let command = of_protocol[0].command().unwrap();
        assert!(command.contains(&format!(" --adapter '{}'", path.display())), "{command}");
        assert_eq!(cannot_run(&of_protocol[1]), None);
        assert!(cannot_run(&of_protocol[2]).unwrap().contains("the workload append"));
        assert!(rows_for("run = ['true']", &[]).unwrap_err().0.contains("--only"));
        assert_eq!(rows_for("run = ['true']", &["etcd-register".to_owned()]).unwrap().len(), 1);
    }

    #[test]
    fn rows_can_run_in_a_simulation_unless_it_refuses_their_system() {
        let first = || rows().unwrap().remove(0);
        assert_eq!(first().in_world(World::Real).command().ok(), first().command().ok());
        let simulated = first().in_world(World::Sealed);
        assert!(simulated.command().unwrap().ends_with(" --world sealed"));
        let refused = Row { system: "galera".to_owned(), ..simulated };
        assert!(cannot_run(&refused).unwrap().contains("`ss`"));
    }
}
