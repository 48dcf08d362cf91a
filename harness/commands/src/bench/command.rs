//! One benchmark, from start to report.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::report::files::{self, WriteError};
use ::report::latency::LatencyPercentiles;
use platform::{NodeId, cpu, output};
use runner::run::process::stop::Stop;
use runner::run::records::run_folder::{RunFolder, RunFolderError};

use super::disk::{DiskProbe, FileSystem};
use super::load::{Data, LoadPlan, Window};
use super::options::{BenchArgs, Operation};
use super::report::{self, FORMAT, Measurement, Report, ServerUsage, SystemInfo, rounded};
use super::subject::{Kind, Row, Subject, SubjectError};
use super::table;

/// Name of the folder in the results directory, in place of a run's workload and faults.
const GROUP: &str = "bench";

/// Time for operations that are open at the end of a measurement.
const DRAIN_LIMIT: Duration = Duration::from_secs(10);

/// Nothing could be measured, or the results could not be written.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// The results folder cannot be created.
    #[error(transparent)]
    Store(#[from] RunFolderError),
    /// The data folder, or the disk below it, cannot be used.
    #[error("cannot use {} for data: {source}\n\
             hint: --data must name a folder that can be written to", path.display())]
    Data {
        /// The folder.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A system cannot be measured.
    #[error(transparent)]
    Subject(#[from] SubjectError),
    /// The report cannot be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The signal handlers cannot be installed.
    #[error("cannot prepare the bench: {0}")]
    Prepare(#[from] std::io::Error),
}

/// A combination of operation and number of clients.
#[derive(Debug, Clone, Copy)]
struct Cell {
    round: u32,
    operation: Operation,
    clients: usize,
}

/// The resources that have been used up to one moment.
struct UsageSample {
    time: Instant,
    /// The nodes of the measured system.
    servers: Vec<(NodeId, cpu::ProcessUsage)>,
    /// The nodes of the other systems.
    idle: Vec<(NodeId, cpu::ProcessUsage)>,
    /// CPU time of this process.
    client: Duration,
}

struct Bench<'a> {
    args: &'a BenchArgs,
    subjects: Vec<Subject>,
    rows: Vec<Row>,
    data: Arc<Data>,
    disk: Arc<DiskProbe>,
    stop: Stop,
    rounds: Vec<Measurement>,
}

/// Measures the store, and reports.
pub(crate) async fn measure(args: BenchArgs) -> Result<::report::exit_code::Tally, BenchError> {
    let kinds = Kind::all(&args).into_iter().map(|kind| Ok((kind, kind.version(&args)?)));
    let kinds = kinds.collect::<Result<Vec<_>, SubjectError>>()?;
    let _reaction = record::stop::react(record::stop::Reaction::WindDown);
    let stop = Stop::of_process();
    let started = jiff::Timestamp::now();
    let time = started.strftime("%Y%m%dT%H%M%SZ").to_string();
    let store = RunFolder::create(&args.out, GROUP, &time, args.seed)?;
    let nodes = match &args.data {
        None => store.file("nodes"),
        Some(folder) => std::path::absolute(folder)?.join(store.name()),
    };
    let data_error = |source| BenchError::Data { path: nodes.clone(), source };
    runner::run::records::disk_space::refuse_if_too_full(&nodes).map_err(data_error)?;
    std::fs::create_dir_all(&nodes).map_err(data_error)?;
    let disk = DiskProbe::create(&nodes).map_err(data_error)?;
    let file_system = FileSystem::containing(&nodes);
    let subjects = kinds
        .into_iter()
        .map(|(kind, version)| {
            Subject::new(kind, version, &args, store.name(), nodes.join(kind.name()))
        })
        .collect::<Result<Vec<_>, _>>()?;
    let rows = Row::all(&subjects);
    say_what_comes(&args, &rows, file_system.as_ref(), &nodes);
    let host = runner::host::facts(&nodes);
    let systems: Vec<SystemInfo> = rows
        .iter()
        .map(|row| SystemInfo {
            name: row.name,
            version: subjects[row.subject].version().to_owned(),
        })
        .collect();

    let mut bench = Bench {
        args: &args,
        subjects,
        rows,
        data: Arc::new(Data::new(args.keys, args.value_bytes, args.seed)),
        disk: Arc::new(disk),
        stop,
        rounds: Vec::new(),
    };
    let measured = bench.measure_all().await;
    let mut findings = Vec::new();
    for subject in &bench.subjects {
        findings.extend(subject.stop().await);
    }
    if !args.keep_data {
        bench.subjects.iter().for_each(Subject::remove_data);
    }
    let failures = match measured {
        Ok(()) => Vec::new(),
        // Without a complete round there is only the error to report.
        Err(error) if bench.rounds.is_empty() => return Err(error),
        Err(error) => vec![output::format_error_chain(&error)],
    };
    let names: Vec<&'static str> = systems.iter().map(|system| system.name).collect();
    let loads = loads(&args);
    let ratio = match names[..] {
        [ours, other, ..] => report::ratios(&bench.rounds, &loads, [ours, other]),
        _ => report::Ratios::default(),
    };
    let unary_ratio = match names[..] {
        [_, other, unary] => Some(report::ratios(&bench.rounds, &loads, [unary, other])),
        _ => None,
    };
    let mut report = Report {
        format: FORMAT,
        bench: store.name().to_owned(),
        started: started.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        version: runner::host::version(),
        optimised: runner::host::is_optimised(),
        command: runner::run::command_line::repeat_command(args.seed),
        options: args.clone(),
        host,
        file_system,
        systems,
        ratio,
        unary_ratio,
        medians: report::medians(&bench.rounds, &loads, &names),
        interrupted: bench.stop.is_requested(),
        rounds: bench.rounds,
        findings,
        failures,
        exit_code: 0,
    };
    let tally = report.tally();
    report.exit_code = tally.exit_code();
    let path = store.file("bench.json");
    print(&report, &path);
    files::write_json(&path, &report)?;
    Ok(tally)
}

impl Bench<'_> {
    /// Starts all systems, and measures round by round until the end or Ctrl-C.
    async fn measure_all(&mut self) -> Result<(), BenchError> {
        for subject in &self.subjects {
            let prepare = async {
                subject.start().await?;
                self.say(&format!("{} runs; writing {} keys", subject.name(), self.args.keys));
                subject.preload(&self.data).await?;
                Ok::<_, BenchError>(())
            };
            let mut stop = self.stop.clone();
            tokio::select! {
                prepared = prepare => prepared?,
                () = stop.wait() => return Ok(()),
            }
        }
        let loads = loads(self.args);
        for round in 1..=self.args.rounds {
            for (position, &(operation, clients)) in loads.iter().enumerate() {
                let cell = Cell { round, operation, clients };
                let disk = self.probe_disk().await?;
                // The systems take turns to go first, because the second one may find a warmer
                // machine. Of three rows the compared one stays in the middle, next to both others.
                let mut order = self.rows.clone();
                if (round as usize + position).is_multiple_of(2) {
                    order.reverse();
                }
                for row in order {
                    if self.stop.is_requested() {
                        return Ok(());
                    }
                    let Some(mut measured) = self.measure(cell, row).await? else {
                        return Ok(());
                    };
                    measured.disk = disk;
                    self.say(&table::line(&measured));
                    self.rounds.push(measured);
                }
            }
        }
        Ok(())
    }

    async fn probe_disk(&self) -> Result<LatencyPercentiles, BenchError> {
        let disk = Arc::clone(&self.disk);
        let measured = tokio::task::spawn_blocking(move || disk.measure()).await;
        Ok(measured.unwrap_or_else(|_| Err(std::io::Error::other("the disk probe panicked")))?)
    }

    /// Makes one measurement. None if it was interrupted.
    async fn measure(&mut self, cell: Cell, row: Row) -> Result<Option<Measurement>, BenchError> {
        let (measured, others): (Vec<_>, Vec<_>) =
            self.subjects.iter().enumerate().partition(|(position, _)| *position == row.subject);
        let [(_, subject)] = measured[..] else { return Ok(None) };
        let (leader, address) = subject.leader().await?;
        let plan = LoadPlan {
            address,
            operation: cell.operation,
            clients: cell.clients,
            clients_per_connection: usize::from(self.args.clients_per_connection),
            threads: usize::from(self.args.client_threads),
            seed: self.args.seed.wrapping_add(u64::from(cell.round)),
            drain_limit: DRAIN_LIMIT,
        };
        let load = subject.load(row.travel, &plan, &self.data).await?;
        let begin = Instant::now() + self.args.warm_up;
        let window = Window { begin, end: begin + self.args.duration };
        let usage = || -> Result<_, SubjectError> {
            let others =
                others.iter().map(|(_, other)| other.usage()).collect::<Result<Vec<_>, _>>()?;
            Ok(UsageSample {
                time: Instant::now(),
                servers: subject.usage()?,
                idle: others.concat(),
                client: cpu::of_self(),
            })
        };
        let running = tokio::spawn(load.run(window));
        let sampled = async {
            tokio::time::sleep_until(window.begin.into()).await;
            let before = usage()?;
            tokio::time::sleep_until(window.end.into()).await;
            Ok::<_, SubjectError>((before, usage()?))
        };
        let mut stop = self.stop.clone();
        let (before, after) = tokio::select! {
            sampled = sampled => sampled?,
            () = stop.wait() => return Ok(None),
        };
        let tally = running
            .await
            .unwrap_or(Err(super::load::LoadFailure::Panicked))
            .map_err(|source| subject.load_failed(source))?;

        let seconds = after.time.duration_since(before.time).as_secs_f64();
        let per_1000 = |cpu: Duration| {
            (tally.completed > 0).then(|| rounded(cpu.as_secs_f64() * 1e3 / tally.completed as f64))
        };
        let used = |before: &[(_, cpu::ProcessUsage)], after: &[(_, cpu::ProcessUsage)]| {
            let pairs = after.iter().zip(before);
            pairs.map(|((_, after), (_, before))| after.since(before)).collect::<Vec<_>>()
        };
        let cpu_of =
            |used: &[cpu::ProcessUsage]| used.iter().map(|usage| usage.cpu).sum::<Duration>();
        let servers = used(&before.servers, &after.servers);
        let client = after.client.saturating_sub(before.client);
        Ok(Some(Measurement {
            round: cell.round,
            operation: cell.operation,
            clients: cell.clients,
            system: row.name,
            completed: tally.completed,
            throughput: rounded(tally.completed as f64 / self.args.duration.as_secs_f64()),
            latency: tally.latencies.percentiles(),
            errors: tally.errors,
            unfinished: tally.unfinished,
            server_cpu_per_1000: per_1000(cpu_of(&servers)),
            client_cpu_per_1000: per_1000(client),
            client_cores: rounded(client.as_secs_f64() / seconds),
            idle_cores: rounded(cpu_of(&used(&before.idle, &after.idle)).as_secs_f64() / seconds),
            leader,
            servers: after
                .servers
                .iter()
                .zip(&servers)
                .map(|((node, _), used)| ServerUsage::new(*node, used, tally.completed))
                .collect(),
            first_error: tally.first_error,
            disk: LatencyPercentiles::default(),
        }))
    }

    fn say(&self, line: &str) {
        if !self.args.quiet && !self.args.json {
            output::note(line);
        }
    }
}

/// All combinations, in the order in which they are measured.
fn loads(args: &BenchArgs) -> Vec<(Operation, usize)> {
    let of_operation = |&operation| args.clients.iter().map(move |&clients| (operation, clients));
    args.operations.iter().flat_map(of_operation).collect()
}

fn say_what_comes(args: &BenchArgs, rows: &[Row], file_system: Option<&FileSystem>, nodes: &Path) {
    if args.quiet || args.json {
        return;
    }
    let names: Vec<&str> = rows.iter().map(|row| row.name).collect();
    let disk = file_system.map_or("an unknown file system".to_owned(), |file_system| {
        let warning = if file_system.is_memory() { ", where a sync costs nothing" } else { "" };
        format!("{} ({}){warning}", file_system.kind, file_system.device)
    });
    output::note(&format!("measuring {}; data in {} on {disk}", names.join(", "), nodes.display()));
    let pairs = loads(args).len() * args.rounds as usize;
    let time = (args.duration + args.warm_up) * u32::try_from(pairs * names.len()).unwrap_or(1);
    output::note(&format!(
        "this takes at least {}",
        humantime::format_duration(Duration::from_secs(time.as_secs()))
    ));
}

fn print(report: &Report, path: &Path) {
    if report.options.json {
        let text = serde_json::to_string_pretty(report).unwrap_or_default();
        output::result(&format!("{text}\n"));
        return;
    }
    if report.options.quiet {
        return;
    }
    let here = std::env::current_dir().unwrap_or_default();
    let shown = path.trim_prefix(&here).display().to_string();
    output::result(&format!("{}\n", table::table(report, &shown)));
}
