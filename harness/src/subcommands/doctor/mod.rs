//! The subcommand `doctor`: tests the machine, or each part of the description of a system.
//!
//! ```text
//! file, version ──> for each workload a new cluster: trial (start) ──> operations
//!                                     on the last one: nodes, operators
//!                   for each workload that works another one: controls
//! ```
//!
//! Workloads do not share a cluster, because they use the same keys for different objects. A part
//! that fails ends the attempts at the parts that depend on it.

mod checklist;
mod controls;
mod machine;
mod nodes;
mod operations;
mod operators;
mod sealed_controls;
mod search_hints;
mod session;
mod stray_files;
mod templates;
mod trial;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{ArgGroup, Args};
use platform::{PlatformChoice, output};
use report::exit_code::{Exit, Tally};
use report::{files, words};
use systems::{Adapter, Settings, Unsupported};
use workloads::checker::Verdict;

use self::checklist::{Checklist, Failure, Halted};
use self::trial::Trial;
use crate::executor::controls::{Control, Observed, RESULTS, SPECS};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::prepare::subject::{DEFAULT_SYSTEM, Subject};
use crate::run::process::start;
use crate::run::process::stop::Stop;
use crate::run::records::run_folder::RunFolder;
use crate::run::{RunSpec, sealed_world};
use crate::usage::BadUsage;

/// Name of the folder in the results directory.
const GROUP: &str = "doctor";
/// Name of the folder with the clusters that were broken on purpose.
const CONTROLS: &str = "controls";

/// Options of `doctor`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("subject").multiple(true))]
pub(crate) struct DoctorArgs {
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
    /// Run only the negative controls that a search has put into this folder
    #[arg(long, hide = true, value_name = "FOLDER", conflicts_with = "subject")]
    controls_in: Option<PathBuf>,
}

impl DoctorArgs {
    fn system(&self) -> &str {
        self.system.as_deref().unwrap_or(DEFAULT_SYSTEM)
    }

    fn nodes(&self, description: &Adapter) -> u16 {
        let of_file = description.run_options().find(|(name, _)| *name == "nodes");
        self.nodes.or_else(|| of_file?.1.parse().ok()).unwrap_or(3)
    }

    /// The options of a run of this workload, without faults.
    fn run_options(&self, workload: &str, description: &Adapter) -> Result<ResolvedRun, BadUsage> {
        let spec = self.adapter.as_ref().map_or_else(RunSpec::default, RunSpec::new);
        let spec = spec.workload(workload).faults("none").nodes(self.nodes(description)).seed(1);
        // Fewer keys need fewer clients.
        let mut spec = spec.out(&self.out).system(self.system()).platform(self.platform).keys(1);
        spec.adapter.clone_from(&self.adapter);
        spec.settings.clone_from(&self.settings);
        spec.programs.clone_from(&self.programs);
        spec.without_operations =
            description.hunt().options.get("without-operations").map(|names| names.join(","));
        ResolvedRun::resolve(spec)
    }
}

/// A part that fails counts as a violation. Must be called while the process has one thread.
pub(crate) fn run(args: &DoctorArgs) -> anyhow::Result<Tally> {
    if let Some(folder) = &args.controls_in {
        return controls_of_search(folder);
    }
    if args.adapter.is_none() && args.system.is_none() {
        output::result(&machine::table()?);
        return Ok(Tally::done());
    }
    let mut checklist = Checklist::default();
    if let Some(folder) = &args.programs {
        systems::use_programs(folder);
    }
    let description = match Subject::resolve(args.system(), args.adapter.as_deref(), &args.out) {
        Ok(subject) => subject.description,
        Err(BadUsage(reason)) if args.adapter.is_some() => {
            checklist.fail("file", Failure::new(reason));
            return Ok(Exit::BadUsage.into());
        }
        Err(unknown_system) => return Err(unknown_system.into()),
    };
    crate::acceptance::documented(&description)?;
    let workloads = words::counted(description.offered_workloads().len() as u64, "workload");
    checklist.pass("file", &format!("the system {} with {workloads}", description.name()));
    description.remarks().iter().for_each(|remark| checklist.note("file", remark));
    if description.translation().is_some() || description.has_own_load() {
        description.roles().iter().for_each(|role| checklist.note("role", role));
    }
    if !machine::check(&checklist, &description, &RunSpec::default().platform(args.platform))? {
        output::result("\nnot tried: this machine cannot run the system\n");
        return Ok(Verdict::Unknown.into());
    }
    let folder = match check_version(&mut checklist, &description, args.nodes(&description)) {
        Ok(()) => Some(try_clusters(args, &description, &mut checklist)?),
        Err(Halted) => None,
    };
    if description.external.is_none() {
        search_hints::name_lacks(&mut checklist, &description);
    }
    checklist.print_optional();
    let (verdict, summary) = checklist.summary();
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

/// Writes the results after each workload, because the search may kill this process.
fn controls_of_search(folder: &Path) -> anyhow::Result<Tally> {
    if sealed_world::is_inside() {
        return sealed_controls::inside();
    }
    let specs: Vec<RunSpec> = serde_json::from_slice(&std::fs::read(folder.join(SPECS))?)?;
    let runs = specs.into_iter().map(ResolvedRun::resolve_own).collect::<Result<Vec<_>, _>>()?;
    if runs.iter().all(|run| run.spec.is_sealed()) {
        return sealed_controls::outside(runs, folder);
    }
    let chosen = start::enter_platform(runs.first().context("no workload is given")?)?;
    start::log_to_stderr();
    let runtime = start::runtime()?;
    let _entered = runtime.enter();
    let stop = Stop::listen()?;
    let mut made = Vec::new();
    for options in runs.into_iter().take_while(|_| !stop.requested()) {
        made.push(controls::make(options, &chosen, folder, &stop)?);
        files::write_json(&folder.join(RESULTS), &made)?;
    }
    let has_failed = stop.requested() || made.iter().any(Control::has_failed);
    Ok(if has_failed { Verdict::Unknown } else { Verdict::Valid }.into())
}

fn check_version(
    checklist: &mut Checklist,
    description: &Adapter,
    nodes: u16,
) -> Result<(), Halted> {
    let defaults = Settings::parse("", description.settings()).unwrap_or_default();
    // The options of a run report the refusal of settings.
    if let Err(error @ (Unsupported::NotInstalled { .. } | Unsupported::TooOld { .. })) =
        description.check_run(&defaults, nodes)
    {
        return Err(checklist.fail("version", Failure::new(error)));
    }
    match description.version().unwrap_or_default().as_str() {
        "" if description.is_built_in() || description.external.is_some() => {}
        "" => checklist.optional("version"),
        version => checklist.pass("version", version),
    }
    Ok(())
}

/// Returns the folder with the logs.
fn try_clusters(
    args: &DoctorArgs,
    description: &Adapter,
    checklist: &mut Checklist,
) -> anyhow::Result<PathBuf> {
    let offered = || description.offered_workloads().iter().map(|workload| workload.name).collect();
    let workloads: Vec<&str> = args
        .workload
        .as_deref()
        .map_or_else(offered, |names| crate::run::combined::parts(names).collect());
    let runs = workloads.iter().map(|workload| args.run_options(workload, description));
    let runs = runs.collect::<Result<Vec<_>, _>>()?;
    // The seed chooses the sequence of a template's commands.
    let for_each_sequence = |run: ResolvedRun| {
        let sequences = description.command_sequences(run.first().workload.name).len().max(1);
        (1..=sequences as u64).map(move |seed| ResolvedRun { seed, ..run.clone() })
    };
    let runs = Vec::from_iter(runs.into_iter().flat_map(for_each_sequence));
    let first = runs.first().context("the system offers no workload")?;
    let chosen = start::enter_platform(first)?;
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    let folder = RunFolder::create(&args.out, GROUP, &time, first.seed)?.path();
    start::log_to_stderr();
    let runtime = start::runtime()?;
    let _entered = runtime.enter();
    let stop = Stop::listen()?;
    checklist.end_on(stop.clone());
    checklist.capture_stderr(&folder.join("stderr.log"))?;
    let mut findings = Vec::new();
    let mut errors = Vec::new();
    let mut agreements = Vec::new();
    let last = runs.len() - 1;
    let mut tried = Ok(());
    let mut working = Vec::new();
    let mut passed_commands = BTreeSet::new();
    let mut has_checked_cluster = false;
    for (index, options) in runs.into_iter().enumerate() {
        let trial = Trial::new(options, &chosen, &folder, stop.clone())?;
        checklist.watch(Some(trial.cluster.clone()));
        tried = trial.start(checklist, index == 0).and_then(|()| {
            let mut events = Vec::new();
            let part = format!("workload {}", trial.options.first().workload.name);
            let works = trial.without_faults(|| match description.has_own_load() {
                true => templates::check(checklist, &trial, &mut passed_commands),
                false => {
                    let mut session = session::Session::new(&trial);
                    let works = checklist.check(&part, || operations::check(&trial, &mut session));
                    if works.is_ok() && !has_checked_cluster {
                        events = session.into_events();
                    }
                    works
                }
            });
            if works.is_err() && trial.cluster.has_crashed_node() {
                return works;
            }
            if works.is_ok()
                && !has_checked_cluster
                && let Some(outcome) = nodes::check_cluster(&trial, &events)
            {
                has_checked_cluster = true;
                checklist.check("cluster", || outcome)?;
            }
            if works.is_ok() && trial.options.seed == 1 {
                working.push(trial.options.clone());
            }
            if index == last { try_running_cluster(checklist, &trial) } else { Ok(()) }
        });
        checklist.watch(None);
        errors.extend(trial.logged_errors());
        agreements.extend(trial.check_agreement());
        findings.extend(trial.finish());
        if tried.is_err() || checklist.is_stopped() {
            break;
        }
    }
    // After a failure, the logs would only repeat it.
    if tried.is_ok() && description.external.is_none() {
        let _ = checklist.check("logs", || check_logs(&findings, &errors));
        nodes::list_agreement_rules(checklist, agreements);

        for options in working.into_iter().take_while(|_| !stop.requested()) {
            let control = controls::make(options, &chosen, &folder.join(CONTROLS), &stop)?;
            let part = format!("control {}", control.workload);
            if control.observed == Observed::Missing {
                let hint = control.hint().unwrap_or_default();
                checklist.absent(
                    &part,
                    &format!("suites and searches need this negative control to pass; {hint}"),
                );
            } else {
                // No other part depends on a control.
                let _ = checklist.check(&part, || judge(&control));
            }
        }
    } else if tried.is_ok() {
        checklist.untried("controls", "need nodes that the harness can kill");
    }
    checklist.release_stderr();
    Ok(folder)
}

fn try_running_cluster(checklist: &mut Checklist, trial: &Trial) -> Result<(), Halted> {
    if trial.description.has_true_terms() == Some(true) {
        checklist.check("client.true-terms", || nodes::check_terms(trial))?;
    }
    if !trial.is_external() || trial.description.has_digest() {
        nodes::check_digest(checklist, trial);
    }
    if !trial.is_external() {
        nodes::check_running_version(checklist, trial);
        checklist.check("node.restart", || nodes::restart(trial))?;
        checklist.check("exits.shutdown", || nodes::shutdown(trial))?;
    }
    nodes::check_own_faults(checklist, trial)?;
    if trial.is_external() { Ok(()) } else { operators::check(checklist, trial) }
}

fn judge(control: &Control) -> Result<String, Failure> {
    let sentence = control.sentence();
    match control.hint() {
        Some(hint) => Err(Failure::new(sentence).hint(hint)),
        None if control.has_failed() => Err(Failure::new(sentence)),
        None => Ok(sentence),
    }
}

fn check_logs(findings: &[String], errors: &[String]) -> Result<String, Failure> {
    if findings.is_empty() {
        let mut seen = "no node ended by itself or logged a fatal line".to_owned();
        if let Some(first) = errors.first() {
            let errors = words::counted(errors.len() as u64, "logged error");
            seen += &format!("; not counted as violations: {errors}, such as {first}");
        }
        return Ok(seen);
    }
    let shown = &findings[..findings.len().min(checklist::TAIL_LINES)];
    Err(Failure::new(shown.join("\n")).hint(
        "these are signs of a defect of the system, and every run would be invalid. \
         `logs.expected` and `exits.expected` allow harmless ones",
    ))
}
