//! The subcommand `findings`.

use std::path::PathBuf;

use clap::Args;
use platform::output;
use record::program;
use report::{exit_code, files};

use super::page;
use super::record::{FindingsRecord, RowRecord, Status};
use super::table::{Expected, Row, rows};
use crate::cli::World;
use crate::commands::suite::{
    End, Job, Limits, SEEDS, SuiteFolder, SuiteRunFolder, execute, refusal,
};
use crate::run::child_runs::ChildRuns;
use crate::run::subject::Subject;
use crate::usage::{BadUsage, unknown};
use systems::seed::stream;

/// Name of the folder in the results directory.
const GROUP: &str = "findings";

/// Options of `findings`.
#[derive(Debug, Args)]
pub struct FindingsArgs {
    /// Only this row, or the rows of this system; may be given several times
    #[arg(long, value_name = "NAME")]
    pub only: Vec<String>,
    /// Number of runs of each row [default: until the anomaly is seen]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub runs: Option<u32>,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// The world of the runs; in a sealed one the same seed gives the same findings
    #[arg(long, value_enum, default_value = "real")]
    pub world: World,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// List the rows, with the reason for those that cannot run here
    #[arg(long)]
    pub list: bool,
}

// Further options of `findings`; see `invocation`.
#[derive(Debug, Default, Args)]
pub(crate) struct FindingsExtras {
    /// Run rows on the system that this file describes: those of --only, or else those of the
    /// built-in system with its name or its protocol
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
}

/// Reproduces the findings and writes their page. Returns 0 if every row that could run was as
/// expected, 1 if one was not, and unknown if none could run or one is undecided.
pub fn run(args: &FindingsArgs) -> anyhow::Result<i32> {
    run_with(args, &FindingsExtras::default())
}

pub(crate) fn run_with(args: &FindingsArgs, extras: &FindingsExtras) -> anyhow::Result<i32> {
    let all = rows()?;
    for name in &args.only {
        if !all.iter().any(|row| row.is_meant(std::slice::from_ref(name))) {
            let known = all.iter().map(|row| row.name.as_str());
            return Err(unknown("finding", name, known).into());
        }
    }
    let meant = match &extras.adapter {
        Some(path) => rows_on(&Subject::of_file(path, &args.out)?, all, &args.only)?,
        None => all.into_iter().filter(|row| row.is_meant(&args.only)).collect(),
    };
    let meant: Vec<Row> = meant.into_iter().map(|row| row.in_world(args.world)).collect();
    if args.list {
        output::result(&listing(&meant)?);
        return Ok(exit_code::VALID);
    }
    let started = now();
    let run_folder = SuiteFolder::new(&args.out, GROUP)?.create(&started[..10])?;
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
        args.seed.unwrap_or_else(crate::run::options::random_seed),
        rows,
    );
    let runs = ChildRuns::prepare()?;
    let mut end = End::Finished;
    for position in 0..record.rows.len() {
        if end == End::Finished && record.rows[position].status != Status::Skipped {
            end = make_runs(&runs, &run_folder, args.runs, &mut record, position)?;
        }
    }
    if end == End::Finished {
        record.finished = Some(now());
    }
    save(&run_folder, &record)?;
    output::result(&summary(&record, &run_folder, end));
    Ok(record.exit_code())
}

/// The rows for a user's system, moved to it.
fn rows_on(subject: &Subject, all: Vec<Row>, only: &[String]) -> Result<Vec<Row>, BadUsage> {
    let mut names = [Some(subject.name()), subject.description.protocol()].into_iter().flatten();
    let like = names.find(|name| all.iter().any(|row| row.system == *name));
    let only = match (only, like) {
        ([], Some(like)) => vec![like.to_owned()],
        ([], None) => {
            return Err(BadUsage(format!(
                "no row is about a system with the name or the protocol of {}\n\
                 hint: --only NAME chooses rows of `{} findings --list`",
                subject.name(),
                program::command()
            )));
        }
        (only, _) => only.to_vec(),
    };
    Ok(all.into_iter().filter(|row| row.is_meant(&only)).map(|row| row.on(subject)).collect())
}

/// Makes the runs of one row: all of them, or until the anomaly is found.
fn make_runs(
    runs: &ChildRuns,
    run_folder: &SuiteRunFolder,
    asked: Option<u32>,
    record: &mut FindingsRecord,
    position: usize,
) -> anyhow::Result<End> {
    let row = &record.rows[position].row;
    let case = row.case()?;
    let most = asked.unwrap_or(match row.expected {
        Expected::Valid => 1,
        Expected::Invalid => row.attempts,
    });
    for attempt in 0..most {
        let seed = stream(record.seed, &format!("{} {attempt}", case.id)) % SEEDS;
        let slot = format!("{}-{seed}", case.id);
        let job = Job { case: case.clone(), seed, repetition: false, slot };
        let limits = Limits::ONE_AT_A_TIME;
        let end = execute(runs, &run_folder.path, vec![job], limits, Vec::new, |run| {
            record.rows[position].add(&run_folder.path, run);
            save(run_folder, record).map_err(std::io::Error::other)
        })?;
        if end == End::Stopped {
            return Ok(end);
        }
        let row = &record.rows[position];
        if asked.is_none() && row.row.expected == Expected::Invalid && row.shown.is_some() {
            break;
        }
    }
    Ok(End::Finished)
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
    refusal(&row.case().ok()?).unwrap_or_else(|BadUsage(reason)| Some(reason))
}

fn save(run_folder: &SuiteRunFolder, record: &FindingsRecord) -> Result<(), files::WriteError> {
    files::write_json(&run_folder.path.join("findings.json"), record)?;
    files::write_atomically(&run_folder.path.join("index.html"), page::render(record).as_bytes())
}

fn now() -> String {
    jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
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
            text.push_str(&format!("  {}: {}\n", origin.words(), row.source));
        }
        text.push_str(&format!("  {}\n", row.command()?));
        if let Some(reason) = cannot_run(row) {
            text.push_str(&format!("  cannot be run here: {reason}\n"));
        }
    }
    Ok(text)
}

/// The final lines.
fn summary(record: &FindingsRecord, run_folder: &SuiteRunFolder, end: End) -> String {
    let mut text = String::new();
    for row in &record.rows {
        let (word, more) = match row.status {
            Status::AsExpected => ("as expected", row.rate()),
            Status::NotAsExpected => ("NOT AS EXPECTED", row.rate()),
            Status::Undecided => ("undecided", row.rate()),
            Status::Skipped => ("skipped", row.reason.clone().unwrap_or_default()),
            Status::NotRun => ("not run", String::new()),
        };
        text.push_str(&format!("{word:<15} {}  {more}\n", row.row.name));
        let Some(shown) = &row.shown else { continue };
        text.push_str(&format!("  {}: {}\n", row.row.check, shown.summary));
        for operation in &shown.operations {
            text.push_str(&format!("  {operation}\n"));
        }
        for (number, step) in (1..).zip(&shown.explanation) {
            text.push_str(&format!("  {number}. {step}\n"));
        }
    }
    if end == End::Stopped {
        text.push_str("stopped\n");
    }
    let index = run_folder.path.join("index.html");
    text.push_str(&format!("exit code {}\nindex       {}\n", record.exit_code(), index.display()));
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
    fn a_description_gets_the_rows_of_its_protocol_or_the_chosen_ones() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("my fork.toml");
        let rows_for = |client: &str, only: &[String]| {
            let text =
                "format = 2\nname = 'fork'\nworkloads = ['register']\n[node]\nstart = ['true']";
            std::fs::write(&path, format!("{text}\n[client]\n{client}")).unwrap();
            rows_on(&Subject::of_file(&path, folder.path()).unwrap(), rows().unwrap(), only)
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
    fn rows_can_run_in_a_sealed_world_unless_it_refuses_their_system() {
        let first = || rows().unwrap().remove(0);
        assert_eq!(first().in_world(World::Real).command().ok(), first().command().ok());
        let sealed = first().in_world(World::Sealed);
        assert!(sealed.command().unwrap().ends_with(" --world sealed"));
        let refused = Row { system: "galera".to_owned(), ..sealed };
        assert!(cannot_run(&refused).unwrap().contains("`ss`"));
    }
}
