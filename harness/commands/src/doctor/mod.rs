//! The subcommand `doctor`: tests the machine, or each part of the adapter file of a system.
//!
//! ```text
//! file, version ──> for each workload a new cluster: trial (start) ──> a short run
//!                                     on the last one: nodes, operators
//!                   for each workload that works another one: its negative control
//! ```
//!
//! Workloads do not share a cluster, because they use the same keys for different objects. A part
//! that fails ends the attempts at the parts that depend on it.

mod checklist;
mod load;
mod machine;
mod nodes;
mod operations;
mod operators;
mod search_hints;
mod trial;

use std::collections::BTreeSet;
use std::fs::FileType;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use campaign::executor::controls;
use campaign::executor::file_tree::entries;
use clap::{ArgGroup, Args};
use platform::{PlatformChoice, output};
use report::checklist::{self as checks, AGREEMENT, CLUSTER, TERMS};
use report::exit_code::{Exit, Tally};
use report::recorded_run::DISK_WAS_TOO_FULL;
use report::words;
use runner::run::Run;
use runner::run::RunSpec;
use runner::run::phases::control::Observed;
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::prepare::subject::Subject;
use runner::run::process::ChosenPlatform;
use runner::run::process::stop::Stop;
use runner::run::records::disk_space;
use runner::run::records::run_folder::RunFolder;
use runner::run::spec::DEFAULT_SYSTEM;
use runner::run::start;
use runner::usage::BadUsage;
use systems::{Adapter, Settings, Unsupported};
use workloads::checker::Verdict;

use self::checklist::{Checklist, Failure, Halted};
use self::trial::{Trial, Tried};

/// Name of the folder in the results directory.
const GROUP: &str = "doctor";
/// Operations per second, and (below) the duration of the load in the first attempt at a workload.
const RATE: f64 = 60.0;
const LOAD: Duration = Duration::from_secs(1);

/// Options of `doctor`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("subject").multiple(true))]
pub struct DoctorArgs {
    /// Try this adapter file
    #[arg(long, value_name = "FILE", group = "subject")]
    adapter: Option<PathBuf>,
    /// Try a built-in system; see `list systems`
    #[arg(long, value_name = "NAME", group = "subject")]
    system: Option<String>,
    /// Settings of the system, NAME=VALUE separated by commas
    #[arg(long, requires = "subject")]
    settings: Option<String>,
    /// Folder with the programs of the system [default: the installed ones]
    #[arg(long, value_name = "FOLDER", requires = "subject")]
    programs: Option<PathBuf>,
    /// Try only this workload [default: all that the system offers]
    #[arg(long, requires = "subject")]
    workload: Option<String>,
    /// Number of nodes [default: `nodes` in the [options] of the adapter file, or 3]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=50), requires = "subject")]
    nodes: Option<u16>,
    /// Network and processes of the nodes
    #[arg(long, value_enum, default_value_t = PlatformChoice::Auto, requires = "subject")]
    platform: PlatformChoice,
    /// Folder for the logs, which are kept if a part fails
    #[arg(long, default_value = "results", value_name = "FOLDER", requires = "subject")]
    out: PathBuf,
}

impl DoctorArgs {
    fn system(&self) -> &str {
        self.system.as_deref().unwrap_or(DEFAULT_SYSTEM)
    }

    fn nodes(&self, adapter_file: &Adapter) -> u16 {
        let of_file = adapter_file.run_options().find(|(name, _)| *name == "nodes");
        self.nodes.or_else(|| of_file?.1.parse().ok()).unwrap_or(3)
    }

    /// The options of a run of this workload, without faults.
    fn run_options(&self, workload: &str, adapter_file: &Adapter) -> Result<ResolvedRun, BadUsage> {
        let spec = self.adapter.as_ref().map_or_else(RunSpec::default, RunSpec::new);
        let spec = spec.workload(workload).faults("none").nodes(self.nodes(adapter_file)).seed(1);
        // Fewer keys need fewer clients, and two show a client that ignores the key.
        let mut spec = spec.out(&self.out).system(self.system()).platform(self.platform).keys(2);
        spec.adapter.clone_from(&self.adapter);
        spec.settings.clone_from(&self.settings);
        spec.programs.clone_from(&self.programs);
        spec.without_operations =
            adapter_file.hunt().options.get("without-operations").map(|names| names.join(","));
        load::of(adapter_file).short_run(spec)
    }
}

/// Runs `doctor`. A part that fails counts as a violation. Must be called while the process has one thread.
pub fn run(args: &DoctorArgs) -> anyhow::Result<Tally> {
    if args.adapter.is_none() && args.system.is_none() {
        output::result(&machine::table()?);
        return Ok(Tally::single_success());
    }
    let mut checklist = Checklist::default();
    if let Some(folder) = &args.programs {
        systems::use_programs(folder);
    }
    let adapter_file = match Subject::resolve(args.system(), args.adapter.as_deref(), &args.out) {
        Ok(subject) => subject.adapter_file,
        Err(BadUsage(reason)) if args.adapter.is_some() => {
            checklist.fail("file", Failure::new(reason));
            return Ok(Exit::BadUsage.into());
        }
        Err(unknown_system) => return Err(unknown_system.into()),
    };
    campaign::acceptance::documented(&adapter_file)?;
    let workloads = words::format_count(adapter_file.offered_workloads().len() as u64, "workload");
    checklist.pass("file", &format!("the system {} with {workloads}", adapter_file.name()));
    adapter_file.remarks().iter().for_each(|remark| checklist.note("file", remark));
    load::of(&adapter_file)
        .roles(&adapter_file)
        .iter()
        .for_each(|role| checklist.note("role", role));
    if !machine::check(&checklist, &adapter_file, &RunSpec::default().platform(args.platform))? {
        output::result("\nnot tried: this machine cannot run the system\n");
        return Ok(Verdict::Unknown.into());
    }
    let folder = match check_version(&mut checklist, &adapter_file, args.nodes(&adapter_file)) {
        Ok(()) => Some(try_clusters(args, &adapter_file, &mut checklist)?),
        Err(Halted) => None,
    };
    if adapter_file.external.is_none() {
        search_hints::name_lacks(&mut checklist, &adapter_file);
    }
    checklist.print_optional();
    let (verdict, summary) = match checklist.summary() {
        (Verdict::Invalid, _) if folder.as_deref().is_some_and(was_disk_too_full) => {
            (Verdict::Unknown, format!("no result: {}", report::withdrawal::DISK_TOO_FULL))
        }
        result => result,
    };
    output::result(&format!("\n{summary}\n"));
    match folder {
        Some(folder) if verdict == Verdict::Valid => {
            // The user may delete what cannot be deleted here.
            let _ = std::fs::remove_dir_all(folder);
            let _ = std::fs::remove_dir(args.out.join(GROUP));
        }
        Some(folder) => output::result(&format!("logs: {}\n", folder.display())),
        None => {}
    }
    Ok(verdict.into())
}

/// Whether the machine's disk was too full for any of the clusters, whose runs lie two levels below `folder`.
fn was_disk_too_full(folder: &Path) -> bool {
    let subfolders = |folder: &Path| entries(folder, FileType::is_dir).unwrap_or_default();
    let mut runs = subfolders(folder).into_iter().flat_map(|group| subfolders(&group));
    folder.join(DISK_WAS_TOO_FULL).exists()
        || !disk_space::has_room_for(folder, 0)
        || runs.any(|run| {
            disk_space::was_refused_space(
                &run,
                &Run::read(&run).map(|it| it.faults).unwrap_or_default(),
            )
        })
}

fn check_version(
    checklist: &mut Checklist,
    adapter_file: &Adapter,
    nodes: u16,
) -> Result<(), Halted> {
    let defaults = Settings::parse("", adapter_file.settings()).unwrap_or_default();
    // The options of a run report the refusal of settings.
    if let Err(error @ (Unsupported::NotInstalled { .. } | Unsupported::TooOld { .. })) =
        adapter_file.check_run(&defaults, nodes)
    {
        return Err(checklist.fail("version", Failure::new(error)));
    }
    match adapter_file.version().unwrap_or_default().as_str() {
        "" if adapter_file.is_built_in() || adapter_file.external.is_some() => {}
        "" => checklist.record_missing_optional("version"),
        version => checklist.pass("version", version),
    }
    Ok(())
}

/// Tries the clusters, and returns the folder with their logs.
fn try_clusters(
    args: &DoctorArgs,
    adapter_file: &Adapter,
    checklist: &mut Checklist,
) -> anyhow::Result<PathBuf> {
    let offered =
        || adapter_file.offered_workloads().iter().map(|workload| workload.name).collect();
    let workloads: Vec<&str> = args
        .workload
        .as_deref()
        .map_or_else(offered, |names| runner::run::combined::workload_names(names).collect());
    let runs = workloads.iter().map(|workload| args.run_options(workload, adapter_file));
    let runs = runs.collect::<Result<Vec<_>, _>>()?;
    // The seed chooses the sequence of a template's commands.
    let for_each_sequence = |run: ResolvedRun| {
        let sequences = adapter_file.command_sequences(run.first().workload.name).len().max(1);
        (1..=sequences as u64).map(move |seed| ResolvedRun { seed, ..run.clone() })
    };
    let runs = Vec::from_iter(runs.into_iter().flat_map(for_each_sequence));
    let first = runs.first().context("the system offers no workload")?;
    disk_space::refuse_if_too_full(&args.out)?;
    let chosen = start::enter_platform(first)?;
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    let folder = RunFolder::create(&args.out, GROUP, &time, first.seed)?.path();
    start::log_to_stderr();
    let runtime = start::runtime()?;
    let _entered = runtime.enter();
    let _reaction = record::stop::react(record::stop::Reaction::WindDown);
    let stop = Stop::of_process();
    let mut disk = disk_space::DiskWatch::new(&folder, first.spec.nodes);
    runtime.spawn(async move { disk.during(std::future::pending::<()>()).await });
    checklist.end_on(stop.clone());
    checklist.capture_stderr(&folder.join("stderr.log"))?;
    let mut trials = Trials { checklist, chosen, folder, stop, seen: Seen::default() };
    let last = runs.len() - 1;
    let mut tried = Ok(());
    for (index, options) in runs.into_iter().enumerate() {
        tried = trials.try_workload(options, index == 0, index == last)?;
        if tried.is_err() || trials.checklist.is_stopped() {
            break;
        }
    }
    // After a failure, the logs would only repeat it.
    if tried.is_ok() && adapter_file.external.is_none() {
        trials.try_controls()?;
        let Seen { findings, errors, agreements, .. } = std::mem::take(&mut trials.seen);
        let _ = trials.checklist.check("logs", || check_logs(&findings, &errors));
        nodes::list_agreement_rules(trials.checklist, agreements);
    } else if tried.is_ok() {
        trials.checklist.print_untried("controls", "need nodes that the harness can kill");
    }
    trials.checklist.release_stderr();
    Ok(trials.folder)
}

/// The clusters of one `doctor` command.
struct Trials<'a> {
    checklist: &'a mut Checklist,
    chosen: ChosenPlatform,
    folder: PathBuf,
    stop: Stop,
    seen: Seen,
}

/// The results of the clusters so far.
#[derive(Default)]
struct Seen {
    /// The crashes and fatal lines.
    findings: Vec<String>,
    errors: Vec<String>,
    agreements: Vec<workloads::checker::Check>,
    /// The workloads that work, each with the result of its control if that was the same run.
    working: Vec<(ResolvedRun, Option<Observed>)>,
    /// The parts that are listed once, although several clusters try them.
    listed: BTreeSet<String>,
}

impl Trials<'_> {
    fn try_workload(
        &mut self,
        options: ResolvedRun,
        is_first: bool,
        is_last: bool,
    ) -> anyhow::Result<Result<(), Halted>> {
        let mut trial = Trial::new(options.clone(), &self.chosen, &self.folder, self.stop.clone())?;
        self.checklist.watch(Some(trial.cluster.clone()));
        let mut result = trial.start(self.checklist, is_first);
        if result.is_ok() {
            let mut tried = trial.run(&self.chosen)?;
            // The system may be slow, or have refused writes until its first election.
            if options.spec.control.is_none()
                && tried.needs_longer_load()
                && !self.stop.is_requested()
            {
                self.seen.findings.extend(trial.finish());
                let load = Duration::from_nanos(tried.results.facts.end) + LOAD * 4;
                let longer = ResolvedRun::resolve(options.spec.clone().duration(load))?;
                trial = Trial::new(longer, &self.chosen, &self.folder, self.stop.clone())?;
                self.checklist.watch(Some(trial.cluster.clone()));
                result = trial.start(self.checklist, false);
                tried = if result.is_ok() { trial.run(&self.chosen)? } else { tried };
            }
            result = result.and_then(|()| self.list_run(&trial, &tried));
        }
        if result.is_ok() && is_last {
            result = match trial.options.spec.control {
                None => try_running_cluster(self.checklist, &trial),
                Some(_) => {
                    // The control has broken this cluster.
                    self.seen.findings.extend(trial.finish());
                    trial = Trial::new(options, &self.chosen, &self.folder, self.stop.clone())?;
                    self.checklist.watch(Some(trial.cluster.clone()));
                    let started = trial.start(self.checklist, false);
                    started.and_then(|()| try_running_cluster(self.checklist, &trial))
                }
            };
        }
        self.checklist.watch(None);
        self.seen.errors.extend(trial.logged_errors());
        self.seen.findings.extend(trial.finish());
        Ok(result)
    }

    fn list_run(&mut self, trial: &Trial, tried: &Tried) -> Result<(), Halted> {
        let Trials { checklist, seen, .. } = self;
        let works = load::of(&trial.adapter_file).list(checklist, trial, tried, &mut seen.listed);
        if works.is_err() {
            return if trial.cluster.has_crashed_node() { works } else { Ok(()) };
        }
        for check in &tried.results.checks {
            let part = match checks::kind(&check.name) {
                CLUSTER => CLUSTER,
                TERMS if trial.adapter_file.has_true_terms() == Some(true) => "client.true-terms",
                AGREEMENT => {
                    seen.agreements.push(check.clone());
                    continue;
                }
                _ => continue,
            };
            if seen.listed.insert(part.to_owned()) || check.verdict != Verdict::Valid {
                checklist.check(part, || nodes::list_check(trial, check))?;
            }
        }
        for check in tried.results.waived.iter().filter(|it| seen.listed.insert(it.name.clone())) {
            checklist.print_untried(&check.name, check.reason.as_deref().unwrap_or_default());
        }
        if trial.options.seed == 1 {
            seen.working.push((trial.options.clone(), Observed::of_run(&trial.folder.path())));
        }
        // The check `cluster` may have killed and restarted nodes.
        if trial.options.spec.control.is_none() {
            trial.await_all().map_err(|failure| checklist.fail("node.restart", failure))?;
        }
        Ok(())
    }

    /// Lists the negative control of each workload that works. No other part depends on a control.
    fn try_controls(&mut self) -> anyhow::Result<()> {
        for (options, observed) in std::mem::take(&mut self.seen.working) {
            let workload = options.first().workload;
            let spec = controls::of_workload(workload, &options.spec, true)?.out(&options.spec.out);
            let observed = match observed {
                Some(observed) if !observed.has_failed() => observed,
                _ if self.stop.is_requested() => break,
                _ => controls::with_attempts(&spec, |spec| self.make_control(spec))?,
            };
            let part = format!("control {}", workload.name);
            if observed == Observed::Missing {
                let hint = observed.hint().unwrap_or_default();
                let benefit = format!("suites and searches need this control to pass; {hint}");
                self.checklist.print_absent(&part, &benefit);
            } else {
                let _ = self.checklist.check(&part, || judge(&observed));
            }
        }
        Ok(())
    }

    /// Executes one negative control. Also returns whether the run has failed, so that another attempt is pointless.
    fn make_control(&mut self, spec: RunSpec) -> anyhow::Result<(Observed, bool)> {
        let options = ResolvedRun::resolve(spec)?;
        let trial = Trial::new(options, &self.chosen, &self.folder, self.stop.clone())?;
        let summary = match trial.start_silently() {
            Ok(()) => trial.run(&self.chosen)?.results.summary,
            Err(reason) => reason,
        };
        let observed = Observed::of_run(&trial.folder.path());
        let findings = trial.finish();
        let is_last = observed.is_none() || !findings.is_empty() || self.stop.is_requested();
        self.seen.findings.extend(findings);
        Ok((observed.unwrap_or(Observed::NotMade { reason: summary }), is_last))
    }
}

fn try_running_cluster(checklist: &mut Checklist, trial: &Trial) -> Result<(), Halted> {
    if !trial.is_external() || trial.adapter_file.has_digest() {
        nodes::check_digest(checklist, trial);
    }
    if !trial.is_external() {
        nodes::check_running_version(checklist, trial);
        checklist.check("node.restart", || nodes::try_restart(trial))?;
        checklist.check("exits.shutdown", || nodes::try_shutdown(trial))?;
    }
    nodes::check_own_faults(checklist, trial)?;
    if trial.is_external() { Ok(()) } else { operators::check(checklist, trial) }
}

fn judge(observed: &Observed) -> Result<String, Failure> {
    let sentence = observed.sentence();
    if let Observed::OfTemplate { idle, .. } = observed
        && let Some((check, _)) = idle.iter().find(|(name, _)| systems::own_load::is_check(name))
        && idle[check].is_empty()
    {
        let failure = Failure::new(format!("{check} never contacts a server; {sentence}"));
        return Err(failure.with_hint("a check must fail if it cannot reach the system"));
    }
    match observed.hint() {
        Some(hint) => Err(Failure::new(sentence).with_hint(hint)),
        None if observed.has_failed() => Err(Failure::new(sentence)),
        None => Ok(sentence),
    }
}

fn check_logs(findings: &[String], errors: &[String]) -> Result<String, Failure> {
    if findings.is_empty() {
        let mut seen = "no node ended by itself or logged a fatal line".to_owned();
        if let Some(first) = errors.first() {
            let errors = words::format_count(errors.len() as u64, "logged error");
            seen += &format!("; not counted as violations: {errors}, such as {first}");
        }
        return Ok(seen);
    }
    let shown = &findings[..findings.len().min(checklist::TAIL_LINES)];
    Err(Failure::new(shown.join("\n")).with_hint(
        "these are signs of a defect of the system, and every run would be invalid. \
         `logs.expected` and `exits.expected` allow harmless ones",
    ))
}
