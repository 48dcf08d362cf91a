//! The start of a search: its folder, its state, and the plan that follows from its options.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;
use runner::run::command_line;
use runner::run::prepare::fit::note_omitted_faults;
use runner::run::prepare::subject::Subject;
use runner::run::prepare::warnings::refuse_ignored_options;
use runner::run::records::machine_paths::MachinePaths;
use runner::run::records::own_files;
use runner::run::records::run_folder::link_latest;
use runner::run::spec::random_seed;
use runner::run::{RunSpec, World};
use runner::usage::{BadUsage, check_bug};
use systems::Settings;
use systems::seed::stream_seed;

use super::archive::{StoredSearch, load_searches};
use super::driver::{self, Setting};
use super::places::Places;
use super::plan::{Common, Plan, Technique};
use super::scope::Scope;
use super::source::{Budget, Hunt};
use super::space::Space;
use super::state::State;
use super::{GROUP, HuntSpec, Hunted, load, preflight, status};
use crate::acceptance::{Accepted, EntryReport, LeftOut};
use crate::evaluation::{Untested, current_commit};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::{CampaignFolders, FolderLock};
use crate::executor::machine::Machine;
use crate::executor::pool::cores;
use crate::executor::programs::Programs;
use crate::executor::shards::{ShardRecord, ShardRun};
use crate::outcome::Observations;
use crate::scheduling::{ControlGroup, DECIDING_MIN, Driver, EXPLAINING_MIN, GRACE};

/// The folder and the state with which a command searches.
struct Open {
    folder: PathBuf,
    state: State,
    lock: FolderLock,
}

/// Looks for violations until the time is up. Must be called while the process has one thread.
pub fn hunt(spec: &HuntSpec) -> anyhow::Result<Hunted> {
    let command_began = Instant::now();
    let earlier = CampaignFolders::new(spec.shard.earlier_results_folder(&spec.out), GROUP)?;
    // Before its state is read. Without a folder, the error of that is the better one.
    let mut lock = spec
        .continued
        .as_deref()
        .filter(|folder| folder.is_dir())
        .map(FolderLock::take)
        .transpose()?;
    let (subject, mut state) = match &spec.continued {
        Some(folder) => continued(folder, spec)?,
        None => begin(spec, &earlier)?,
    };
    if spec.continued.is_none() {
        let fixed =
            runner::run::RunSpec { settings: Some(state.settings.clone()), ..Default::default() };
        refuse_ignored_options(&fixed, &subject.adapter_file)?;
    }
    let mut existing = spec.continued.as_deref().map(std::path::absolute).transpose()?;
    let Scope { programs, upgrade_to, .. } = &state.scope;
    let programs = Programs::of(&subject, programs.as_deref(), upgrade_to.as_deref());
    let shard = spec.shard.shard.map(|shard| {
        let mut plan =
            format!("{} {} {:?} {:?}", state.system, state.settings, state.bug, spec.world);
        plan.extend(
            state
                .scope
                .workload
                .iter()
                .chain(&state.scope.faults)
                .map(|names| format!(" {}", names.join(","))),
        );
        let mut record = ShardRecord::new(GROUP, shard, plan, Some(&subject.adapter_file));
        record.programs = Some(programs.digest());
        record
    });
    let home = shard
        .as_ref()
        .map_or_else(|| Ok(earlier.clone()), |shard| shard.executions_folder(&spec.out))?;
    if let Some(shard) = &shard {
        state.seed = stream_seed(state.seed, &format!("shard {}", shard.shard));
        if let Some(open) = unfinished_shard(shard, &home)? {
            existing = Some(open.folder);
            state = open.state;
            lock = Some(open.lock);
        }
    }
    state.campaign.request.fails_unreached |= spec.fail_unreached;
    let accepted = spec
        .accepted
        .or_beside(subject.adapter.as_deref())
        .read()?
        .and_documented(&subject.adapter_file)?;
    let mut space = Space::new(&subject, &state.settings)?;
    space.apply_scope(&state.scope)?;
    note_omitted_faults(&space.omitted_faults);
    let applying = leave_out_triggers(&accepted, &mut space, &mut state)?;
    let mut plan = plan(spec, &subject, space, &state)?;
    plan.common.stops_at_crash = !accepted.accepts_a_crash_in(&state.system);
    preflight::check(&plan)?;
    for remark in subject.adapter_file.remarks() {
        output::note(&format!("note: {}", output::one_line(&remark)));
    }
    let machine = Machine::probe((plan.world != Some(World::Real)).then_some(&spec.out))?;
    state.campaign.request.untested.waived.extend(spec.waivers.names());
    let mut untested =
        Untested { missing: BTreeMap::new(), ..state.campaign.request.untested.clone() };
    if shard.is_some() && plan.world.is_none() {
        untested.check_run(
            &machine,
            &RunSpec::default().world(World::Sealed),
            &subject.adapter_file,
        );
    }
    let can_run = preflight::fit_to(&machine, &mut plan, &mut untested);
    untested.warn_or_refuse(shard.is_some())?;
    // A budget of 0 s only explains.
    if !spec.budget.is_zero() {
        state.campaign.request.untested = untested;
        state.campaign.history.commits = Vec::from_iter(current_commit());
        (state.campaign.request.faults, state.campaign.request.workloads) =
            plan.space.named_in(&state.scope);
    }
    // A search of version 0.4.0 that is only explained has not tested these programs.
    if state.campaign.programs.is_some() || !spec.budget.is_zero() {
        state.campaign.continue_with(programs.digest());
    }
    // The user may have changed files that the digest lacks. A shard only finishes its own work.
    if can_run && shard.is_none() && !spec.budget.is_zero() {
        state.campaign.assume_new_build();
        state.campaign.journal.changed_programs.clear();
    }
    state.campaign.accepted = accepted.clone();
    let mut expected = Observations::default();
    plan.space.workloads.iter().for_each(|it| expected.expect(&plan.space.adapter_file, it, it));
    state.campaign.request.expected = expected;
    let folder = existing.map_or_else(|| home.create().map(|night| night.path), Ok)?;
    let _lock = lock.map_or_else(|| FolderLock::take(&folder), Ok)?;
    let mut paths = MachinePaths::of_campaign(subject.adapter.as_deref());
    // The state has the findings and test cases of the search from which it started.
    if let Some(origin) = &state.origin {
        paths.inherit(&earlier.campaign(&origin.name).path);
    }
    paths.record(&folder)?;
    // From here on a search can be continued, whenever it is killed.
    if state.campaign.journal.runs.is_empty() {
        state.write_unfinished(&folder)?;
    }
    let shard = shard.map(|shard| ShardRun::resume_or_begin(&folder, shard)).transpose()?;
    let runs = ChildRuns::prepare()?;
    let mut driver = Driver::new(&runs, &folder, state.campaign.clone(), status::print)?;
    // The adapter files of built-in systems state what these runs would show.
    if can_run && subject.adapter.is_some() {
        driver.record(preflight::run(&runs, &folder, &mut plan, &mut state.corpus.measured)?);
        driver.write_finding_pages(&|_| Vec::new())?;
        driver.save_with(|campaign, _| {
            state.campaign.clone_from(campaign);
            state.write_unfinished(&folder)
        })?;
    }
    if can_run && !spec.budget.is_zero() && spec.cpu_budget.is_none() {
        let world = plan.world.unwrap_or(World::Real);
        let specs =
            plan.space.workloads.iter().map(|name| {
                preflight::spec(&plan, &preflight::fault_free_case(&plan, name, world))
            });
        let group = ControlGroup {
            system: &subject.adapter_file,
            setting: String::new(),
            specs: specs.collect(),
            tests_disks: true,
        };
        driver.run_controls(&[group])?;
    }
    let usual_explaining = (spec.budget / 4).max(EXPLAINING_MIN);
    let explaining = spec.explain_budget.unwrap_or(usual_explaining);
    let (search, left) = divide_time(
        shard.as_ref().map_or(spec.budget, |shard| shard.remaining_budget(spec.budget)),
        explaining.max(usual_explaining),
        command_began.elapsed(),
    );
    let budget = Budget {
        search,
        finish_by: Instant::now() + left,
        grace: spec.grace.unwrap_or(GRACE),
        explaining,
        cpu: spec.cpu_budget,
        findings: spec.findings.map(usize::from),
    };
    let origin = state.origin.as_ref().map(|origin| match &spec.continued {
        Some(_) => folder.with_file_name(&origin.name),
        None => earlier.campaign(&origin.name).path,
    });
    let is_shard = shard.is_some();
    let hunt = Hunt::new(&folder, state, plan, &accepted, shard, budget);
    let setting = Setting {
        runs: &runs,
        subject: &subject,
        machine: &machine,
        programs: &programs,
        can_run,
        entries: &applying,
        origin,
        earlier: &earlier,
    };
    let mut hunted = driver::search(hunt, driver, &setting)?;
    if !is_shard {
        hunted.summary += &format!("continue    {}\n", continuation(spec, &hunted.folder));
    }
    // Shards may share their --out.
    let first_run = hunted.findings.iter().find_map(|found| found.run.as_ref());
    if let Some(run) = first_run.filter(|_| spec.continued.is_none() && !is_shard) {
        link_latest(&std::path::absolute(&spec.out)?, run)?;
    }
    Ok(hunted)
}

/// The time for new runs, and the time until the command must end, once the preflight runs and the
/// controls have taken `setup`.
///
/// The command ends `after` its `budget`, so the setup comes out of the budget, but takes at most half
/// of it. A command with a small budget may last [`DECIDING_MIN`], because its exit code may depend on
/// a few more runs.
fn divide_time(budget: Duration, after: Duration, setup: Duration) -> (Duration, Duration) {
    let left = (budget + after).max(DECIDING_MIN).saturating_sub(setup);
    let search = left.saturating_sub(after).clamp(budget / 2, budget);
    (search, left.max(search + after))
}

/// Narrows the choices as the accepted entries ask, and begins the report on each entry. Returns the positions of the
/// entries that can apply to a run of this search.
fn leave_out_triggers(
    accepted: &Accepted,
    space: &mut Space,
    state: &mut State,
) -> Result<Vec<usize>, BadUsage> {
    let constant = space.constant_settings();
    let mut applying = Vec::new();
    state.campaign.journal.entry_reports.clear();
    for (position, entry) in accepted.entries.iter().enumerate() {
        let nodes_min = entry.nodes_min.unwrap_or(1);
        let too_few = (space.nodes_max() < nodes_min)
            .then(|| format!("these runs have fewer than {nodes_min} nodes"));
        let mismatch = entry.mismatch_reason(&state.system, &constant).or(too_few);
        let mut report = EntryReport::new(entry, mismatch.clone());
        if mismatch.is_none() {
            let mut gone = space.workloads.clone();
            // A manual names the settings that matter. An accepted finding may list all that its run had.
            let mut settings = entry.settings.clone();
            settings.retain(|setting| {
                entry.is_documented
                    && !constant.contains_key(runner::failure::FaultsAndSettings::name_of(setting))
            });
            let is_conditional =
                entry.leaves_out_only_faults() && (nodes_min > 1 || !settings.is_empty());
            for part in &entry.leave_out {
                if !is_known(part, space) {
                    let label = entry.label();
                    let name = output::one_line(&part.describe());
                    output::note(&format!(
                        "warning: {label} leaves out {name}; check its spelling"
                    ));
                }
                if is_conditional {
                    space.exclude(part, &settings, nodes_min);
                    continue;
                }
                space
                    .leave_out(part)
                    .map_err(|BadUsage(reason)| BadUsage(format!("{}: {reason}", entry.label())))?;
            }
            gone.retain(|name| !space.workloads.contains(name));
            report.remarks.extend(entry.not_tested());
            report.remarks.extend(
                (!gone.is_empty()).then(|| format!("this search does not use {}", gone.join(", "))),
            );
            applying.push(position);
        }
        state.campaign.journal.entry_reports.push(report);
    }
    Ok(applying)
}

/// Whether `part` has a known name. False for a name that no workload declares, although a workload may still issue
/// such an operation now and then.
fn is_known(part: &LeftOut, space: &Space) -> bool {
    let mut workloads =
        workloads::registry::all_workloads().chain(space.adapter_file.offered_workloads());
    match part {
        LeftOut::Workload(name) => workloads.any(|workload| workload.name == name),
        LeftOut::Operation(name) => workloads.flat_map(load::operations).any(|own| own == name),
        LeftOut::Fault(_) | LeftOut::Setting(_) => true,
    }
}

/// The command that continues a search, with the options that its state does not keep.
fn continuation(spec: &HuntSpec, folder: &Path) -> String {
    let mut words = vec!["hunt".to_owned()];
    words.extend(spec.world.map(|world| format!("--world {world}")));
    if !spec.time_limit.is_zero() {
        let limit = humantime::format_duration(spec.time_limit).to_string();
        words.push(format!("--time-limit {}", command_line::quoted(limit.as_ref())));
    }
    words.extend((spec.jobs > 0).then(|| format!("--jobs {}", spec.jobs)));
    let accepted = spec.accepted.path.iter().map(|path| command_line::quoted(path.as_os_str()));
    words.extend(accepted.map(|path| format!("--accepted {path}")));
    words.push(format!("--continue {}", command_line::quoted(folder.as_os_str())));
    command_line::with_arguments(&words)
}

/// The search of this shard that an earlier command has left unfinished.
fn unfinished_shard(shard: &ShardRecord, home: &CampaignFolders) -> Result<Option<Open>, BadUsage> {
    let Some(night) = shard.resumable_folder(home) else { return Ok(None) };
    let lock = FolderLock::take(&night.path)?;
    output::note(&format!("continuing {}", night.path.display()));
    Ok(Some(Open { state: State::read(&night.path)?, folder: night.path, lock }))
}

/// The system and the state of a new search.
fn begin(spec: &HuntSpec, results: &CampaignFolders) -> Result<(Subject, State), BadUsage> {
    spec.scope.programs.iter().for_each(|folder| systems::use_programs(folder));
    let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), &spec.out)?;
    let seed = spec.seed.unwrap_or_else(random_seed);
    let mut state = State::new(subject.name().to_owned(), spec.bug.clone(), seed);
    state.adapter = subject.adapter.as_deref().map(canonical);
    let (given, declared) =
        (spec.settings.as_deref().unwrap_or_default(), subject.adapter_file.settings());
    Settings::parse(given, declared).map_err(|error| BadUsage(format!("--settings: {error}")))?;
    state.settings = Settings::without_constant(given, declared);
    if spec.from_latest
        && let Some(StoredSearch { night, state: latest }) =
            load_searches(results.with_dated_names()).find(|earlier| {
                earlier.state.has_system_of(&state) && earlier.state.evaluate().has_conclusive_run()
            })
    {
        let name = night.name().to_owned();
        output::note(&format!("starting from the search {name}"));
        let adapter = state.adapter;
        state = latest.into_next_search(name, spec.bug.clone());
        state.adapter = adapter;
    }
    state.scope = spec.scope.or(&Scope::default());
    Ok((subject, state))
}

/// The system and the state of the search in this folder. --adapter may be the new place of its
/// adapter file.
fn continued(folder: &Path, spec: &HuntSpec) -> Result<(Subject, State), BadUsage> {
    let mut state = State::read(folder)?;
    own_files::check_unchanged(&folder.join(super::state::FILE))?;
    let scope = spec.scope.or(&state.scope);
    if spec.budget.is_zero() && scope != state.scope {
        return Err(BadUsage(
            "--budget 0s starts no runs, so it cannot test other programs, workloads or faults\n\
             hint: a larger --budget"
                .to_owned(),
        ));
    }
    state.scope = scope;
    state.scope.programs.iter().for_each(|folder| systems::use_programs(folder));
    let out = &spec.out;
    let subject = match spec.adapter.as_deref().or(state.adapter.as_deref()) {
        Some(path) => Subject::from_file(path, out)?,
        None => Subject::resolve(&state.system, None, out)?,
    };
    let adapter = subject.adapter.as_deref().map(canonical);
    let has_moved = state.adapter.as_ref().is_some_and(|path| path.is_relative() || !path.exists());
    if subject.name() != state.system || adapter != state.adapter && !has_moved {
        let source = |path: &Option<PathBuf>| {
            path.as_ref().map_or("built in".to_owned(), |path| path.display().to_string())
        };
        return Err(BadUsage(format!(
            "{} is a search of {} ({}), not of {} ({})\n\
             hint: leave out --continue to start a new search",
            folder.display(),
            state.system,
            source(&state.adapter),
            subject.name(),
            source(&adapter),
        )));
    }
    state.adapter = adapter;
    Ok((subject, state))
}

/// The canonical path of a file, which is the same for all paths that lead to it.
fn canonical(path: &Path) -> PathBuf {
    std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

fn plan(
    spec: &HuntSpec,
    subject: &Subject,
    mut space: Space,
    state: &State,
) -> Result<Plan, BadUsage> {
    check_bug(state.bug.as_deref())?;
    let without_operations = space.without_operations.clone();
    let only_real = subject.adapter_file.simulated_refusal().map(|_| World::Real);
    let time_limit = Some(spec.time_limit).filter(|limit| !limit.is_zero());
    time_limit.into_iter().for_each(|limit| space.fix_time_limit(limit));
    Ok(Plan {
        seed: state.seed,
        space,
        world: spec.world.or(only_real),
        places: match spec.jobs {
            // Its runs would meet in one cluster.
            0 if subject.adapter_file.external.is_some() => Places::Jobs(1),
            0 => Places::Cores(cores()),
            jobs => Places::Jobs(jobs.into()),
        },
        common: Common {
            subject: Some(subject.clone()),
            bug: state.bug.clone(),
            time_limit,
            without_operations,
            programs: state.scope.programs.clone(),
            upgrade_to: state.scope.upgrade_to.clone(),
            stops_at_crash: false,
        },
        without: spec
            .without
            .iter()
            .copied()
            .chain(spec.unguided.then_some(Technique::Windows))
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setup_comes_out_of_a_budget_that_has_room_for_it() {
        let seconds = |times: [u64; 3]| {
            let [budget, after, setup] = times.map(Duration::from_secs);
            let (search, left) = divide_time(budget, after, setup);
            [search.as_secs(), left.as_secs()]
        };
        assert_eq!(seconds([300, 75, 20]), [280, 355]);
        assert_eq!(seconds([300, 75, 250]), [150, 225], "a slow system is still searched");
        assert_eq!(seconds([20, 60, 15]), [20, 285]);
    }
}
