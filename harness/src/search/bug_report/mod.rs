//! A finding as a maintainer gets it: `findings/N.html`, the same as `N.md`, and the scenario `N.toml`.
//!
//! Both forms begin with what leads to the cause: the title, the command, the picture, the faults, and
//! the node's own words. All of that comes from the files of one run, so it is there at once.

mod clues;
mod html;
mod markdown;
mod service_clues;
mod sketch;

use std::path::{Path, PathBuf};

use report::recorded_run::RecordedRun;
use report::results::{Results, RunInfo};
use report::trace::{Row, Trace};
use report::{disk_losses, files, recorded_run, words};
use sealed::functions;

use self::clues::Clues;
use super::finding::{Finding, Stage};
use super::state::State;
use crate::failure::{Failure, START};
use crate::findings::groups::{self, Named};
use crate::findings::kept_test::{self, KeptTest};
use crate::run::process::command_line;
use crate::run::records::recorded_images;
use crate::scenario::{Identity, Scenario};

/// The folder with the files, in that of the search.
pub(super) const FOLDER: &str = "findings";
const EXTENSIONS: [&str; 3] = ["html", "md", "toml"];
/// Most rare functions that are named.
const RARE_MAX: usize = 12;
/// The greatest share of the runs that has called a rare function.
const RARE_SHARE: f64 = 0.1;
/// The options of a run that concern the system.
const SETTINGS: [&str; 6] = ["settings", "snapshot-entries", "read-mode", "fsync", "shards", "bug"];

/// The content of the files.
struct BugReport<'a> {
    number: usize,
    /// The finding, and its smallest run or else itself.
    finding: &'a Finding,
    shown: &'a Finding,
    system: String,
    facts: Vec<Fact>,
    /// None for a simulated cluster, and if the files of the run are gone.
    run: Option<ShownRun>,
    /// The path of the scenario from the working directory, if it lies below that.
    scenario_file: Option<PathBuf>,
    trace: Trace,
    /// The functions of its run that few other runs called, each with the number of those.
    rare: Vec<Row>,
}

struct Fact {
    name: &'static str,
    value: String,
}

/// The parts that come from the files of the run.
struct ShownRun {
    recorded: RecordedRun,
    results: Results,
    failure: Failure,
    clues: Clues,
    scenario: Scenario,
}

/// The name of a finding's file, below the folder of the search.
pub(super) fn file(number: usize, extension: &str) -> String {
    format!("{FOLDER}/{number}.{extension}")
}

/// Writes the files of the findings that have changed, in the search in `root`.
pub(super) fn write_all(root: &Path, state: &mut State) -> anyhow::Result<()> {
    for (number, finding) in (1..).zip(&state.findings.0).filter(|(_, finding)| !finding.is_written)
    {
        BugReport::new(root, number, finding, state).write(root)?;
        let unstarted = finding.folder.as_ref().filter(|_| finding.lead.check == START);
        if let Some(scenario) = unstarted.and_then(|run| kept_test(&root.join(run), finding, state))
        {
            scenario.write(&root.join(file(number, "toml")))?;
        }
    }
    state.findings.0.iter_mut().for_each(|finding| finding.is_written = true);
    // Findings that turned out to be one leave the last numbers.
    let mut surplus = state.findings.0.len() + 1;
    while root.join(file(surplus, "html")).exists() {
        for extension in EXTENSIONS {
            // A simulated finding has no scenario.
            let _ = std::fs::remove_file(root.join(file(surplus, extension)));
        }
        surplus += 1;
    }
    Ok(())
}

/// The test for the run in this folder, with the failures of all runs of the finding. A failure that has
/// a page of its own needs an entry of its own.
fn kept_test(folder: &Path, finding: &Finding, state: &State) -> Option<Scenario> {
    let mut named = Named::default();
    named.add(std::slice::from_ref(&finding.lead));
    for seen in finding.occurrences.iter() {
        let others = || {
            state
                .findings
                .counting()
                .filter(|other| other.needs.as_ref().is_none_or(|needs| seen.had().meet(needs)))
        };
        let own = seen.own.iter().filter(|failure| {
            finding.is_about(failure) || !others().any(|other| other.is_about(failure))
        });
        named.add(&Vec::from_iter(own.cloned()));
    }
    let mut test =
        KeptTest::of_run(folder, &[&named.failures[..], &named.consequences].concat()).ok()?;
    test.finding = Identity {
        title: finding.title().to_owned(),
        fixed_settings: finding.untested.clone(),
        needs: finding.needs.clone(),
        rate: finding.rate,
        failures: named.failures,
        consequences: named.consequences,
        ..test.finding
    };
    if let Some(had) = test.finding.had.as_mut().filter(|_| finding.lead.check == START) {
        had.settings = finding.occurrences.common_settings();
    }
    Some(test.into_scenario())
}

fn rare_calls(trace: &Trace, state: &State) -> Vec<Row> {
    let coverage = &state.corpus.function_coverage;
    let counted = trace.calls.iter().map(|call| (coverage.count(functions::id(&call.text)), call));
    let mut rare: Vec<_> = counted
        .filter(|(count, _)| f64::from(*count) <= RARE_SHARE * f64::from(coverage.runs))
        .collect();
    rare.sort_by_key(|(count, call)| (call.text.contains(['{', '<']), *count));
    rare.truncate(if coverage.runs == 0 { 0 } else { RARE_MAX });
    rare.sort_by_key(|(_, call)| call.time);
    let row = |(count, call): (u32, &Row)| Row {
        text: format!("{} ({count} of {} runs)", call.text, coverage.runs),
        ..call.clone()
    };
    rare.into_iter().map(row).collect()
}

impl ShownRun {
    fn read(folder: &Path, finding: &Finding, state: &State) -> Option<ShownRun> {
        let recorded = RecordedRun::read(folder).ok()?;
        let results = recorded_run::results(folder).ok()?;
        let failure = groups::named_in(folder, &finding.lead.anywhere())?;
        let mut scenario = kept_test(folder, finding, state)?;
        finding.title().clone_into(&mut scenario.about);
        let clues = Clues::new(folder, &recorded, &failure);
        Some(ShownRun { recorded, results, failure, clues, scenario })
    }

    fn facts(&self) -> Vec<Fact> {
        let RecordedRun { info, faults, .. } = &self.recorded;
        let fact = |name, value| Fact { name, value };
        let rate = self.scenario.options.get("rate").unwrap_or_default();
        let mut facts = vec![fact("Version", version(info))];
        let images = recorded_images::of_run(info);
        facts.extend(images.map(|(source, digest)| fact("Image", format!("{source}, {digest}"))));
        facts.push(fact("Settings", settings(info)));
        facts.push(fact("Workload", format!("{}, {rate} operations a second", info.workload)));
        facts.extend(
            disk_losses::model_of(faults).map(|model| fact("Disks", format!("It {model}."))),
        );
        facts
    }

    /// The faults that began, in the order of their times.
    fn faults(&self) -> Vec<String> {
        let records = self.recorded.faults.iter();
        let mut began: Vec<_> =
            records.filter_map(|fault| Some((fault.installed_time?, fault))).collect();
        began.sort_by_key(|(time, _)| *time);
        let lines = began.into_iter().map(|(time, fault)| {
            let end = fault.healed_time.map_or("the end".to_owned(), words::moment);
            format!("{} to {end}: {}", words::moment(time), fault.description)
        });
        lines.collect()
    }

    /// The scenario for readers, who have other folders, and need no table for `accept`.
    fn scenario_text(&self) -> String {
        let mut scenario = Scenario::clone(&self.scenario);
        scenario.finding = None;
        scenario.options.unset("search-path");
        kept_test::hide_folders(&mut scenario);
        scenario.text()
    }
}

/// In an upgrade, either version may have the defect.
fn version(info: &RunInfo) -> String {
    let upgrade = if info.options["upgrade_to"].is_null() { "" } else { " or its upgrade" };
    info.system_with_version() + upgrade
}

fn settings(info: &RunInfo) -> String {
    let option = |name: &&str| {
        let stored = name.replace('-', "_");
        let value = Some(&info.options[&stored])
            .filter(|value| !value.is_null() && !info.ignores(&stored))?;
        Some(format!("{name} {}", value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
    };
    let services = info.services().map(|services| format!(" ({services})"));
    let nodes = words::counted(u64::from(info.nodes), "node") + &services.unwrap_or_default();
    let all =
        [nodes].into_iter().chain(SETTINGS.iter().filter_map(option)).chain(info.setup.clone());
    all.collect::<Vec<_>>().join("; ")
}

impl BugReport<'_> {
    fn new<'a>(root: &Path, number: usize, finding: &'a Finding, state: &State) -> BugReport<'a> {
        let shown = finding.smallest();
        let folder = shown.folder.as_ref().map(|folder| root.join(folder));
        let mut run = folder.as_ref().and_then(|folder| ShownRun::read(folder, finding, state));
        let trace = folder.as_deref().and_then(Trace::read).unwrap_or_default();
        let here = std::env::current_dir().unwrap_or_default();
        let scenario_file = here.join(root).join(file(number, "toml"));
        let scenario_file = scenario_file.strip_prefix(&here).ok().map(Path::to_owned);
        if let Some(ShownRun { scenario, .. }) = &mut run {
            let given_path = finding.trial().and_then(|trial| trial.spec.search_path.clone());
            scenario.options.unset("search-path");
            // Only a file in the project finds a relative path again from every working directory.
            if scenario_file.is_some() {
                kept_test::make_relative(scenario, &here);
            }
            given_path.into_iter().for_each(|path| scenario.options.set("search-path", path));
        }

        let mut facts = run.as_ref().map(ShownRun::facts).unwrap_or_default();
        let with_other_seeds =
            finding.rate.map(|rate| format!("; in {rate} runs with other seeds"));
        let after = words::duration((finding.after * 1e9) as u64);
        facts.extend([
            Fact {
                name: "Seen",
                value: finding.frequency() + &with_other_seeds.unwrap_or_default(),
            },
            Fact {
                name: "Found by",
                value: format!("Breakwater {}, after {after}", crate::host::version()),
            },
        ]);
        let version = run.as_ref().map(|run| version(&run.recorded.info));
        BugReport {
            number,
            finding,
            shown,
            system: version.unwrap_or_else(|| state.system.clone()),
            facts,
            run,
            scenario_file,
            rare: rare_calls(&trace, state),
            trace,
        }
    }

    fn write(&self, root: &Path) -> anyhow::Result<()> {
        std::fs::create_dir_all(root.join(FOLDER))?;
        let path = |extension| root.join(file(self.number, extension));
        match &self.run {
            Some(run) => run.scenario.write(&path("toml"))?,
            // It may be that of a finding which had this number before.
            None if self.finding.folder.is_none() => drop(std::fs::remove_file(path("toml"))),
            None => {}
        }
        files::write_atomically(&path("html"), html::render(self).as_bytes())?;
        Ok(files::write_atomically(&path("md"), markdown::render(self).text().as_bytes())?)
    }

    fn title(&self) -> String {
        format!("{}: {}", self.system, self.finding.title())
    }

    /// Whether its run was made in a container, in whose image `replay` repeats it.
    fn has_harness_image(&self) -> bool {
        self.run.as_ref().is_some_and(|run| recorded_images::has_harness_image(&run.recorded.info))
    }

    /// The command that repeats it, with the scenario in this file or else in `N.toml`.
    fn command(&self, scenario: Option<&Path>) -> String {
        let words = match &self.shown.folder {
            Some(run) if self.has_harness_image() => {
                ["replay".to_owned(), command_line::quoted(run.as_ref())]
            }
            _ if self.run.is_none() => return self.finding.command.clone(),
            _ => {
                let saved = PathBuf::from(format!("{}.toml", self.number));
                [
                    "--scenario".to_owned(),
                    command_line::quoted(scenario.unwrap_or(&saved).as_os_str()),
                ]
            }
        };
        command_line::with_arguments(&words)
    }

    /// Says how the command is used, and how reliable it is.
    fn instructions(&self) -> String {
        let Some(ShownRun { scenario, .. }) = &self.run else {
            let is_simulated = self.finding.folder.is_none();
            return if is_simulated {
                "This repeats the simulated run exactly."
            } else if self.finding.lead.check == START {
                "This starts the same cluster."
            } else {
                "The files of its run are gone."
            }
            .to_owned();
        };
        if self.has_harness_image() {
            return "Run the command in the folder of the search. It repeats the run exactly, in the image that made it.".to_owned();
        }
        let mut text = format!("Save the scenario as {}.toml. ", self.number);
        text += match self.finding.progress() {
            Some(Stage::Shrunk) => "It is shrunk. ",
            Some(Stage::PartlyShrunk) => "It is shrunk, as far as the time allowed. ",
            Some(Stage::Reduced) | None => "It is not shrunk. ",
        };
        text += if self.finding.is_sealed() {
            "It runs in a deterministic simulation, and repeats exactly with the same programs on the same kind of machine. Elsewhere, add --runs 20."
        } else {
            "Its timing varies, so add --runs 20."
        };
        if scenario.options.get("adapter").is_some() {
            text += " It needs the description of the system; --adapter FILE names another place.";
        }
        let file = format!("{}.toml", self.number);
        text += &format!(" `accept {file} --issue LINK` keeps it from failing CI, ");
        text + &format!("and `confirm {file}` tests a fix.")
    }

    /// The last two steps of the explanation, because the last step refers to the step before it.
    fn conclusion(&self) -> String {
        self.shown
            .explanation
            .rchunks(2)
            .next()
            .map_or_else(|| self.shown.summary.clone(), |steps| steps.join(" "))
    }

    /// A sentence above the faults.
    fn needs(&self) -> String {
        match &self.finding.needs {
            Some(needs) => format!("It needs {needs}."),
            None => "Its trigger is not isolated.".to_owned(),
        }
    }

    /// Sentences that change how the finding is read.
    fn remarks(&self) -> Vec<String> {
        let accepted =
            self.finding.accepted.iter().map(|label| format!("It is accepted: {}", label.issue));
        accepted.chain(super::findings::suspicion(self.finding)).collect()
    }

    /// The stack of the thread at whose event the last such fault began.
    fn last_stack(&self) -> Option<&Row> {
        self.trace.strikes.iter().map(|strike| &strike.fault).rfind(|fault| !fault.stack.is_empty())
    }
}
