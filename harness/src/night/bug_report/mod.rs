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

use self::clues::FailureContext;
use super::finding::{Finding, Stage};
use super::findings::Findings;
use super::judge::Judge;
use super::portable;
use super::usual_lines::UsualLines;
use crate::acceptance::EntrySignatures;
use crate::executor::file_tree::{copy_file, entries};
use crate::explain::kept_test::{self, KeptTest};
use crate::failure::{Failure, START, Signature};
use crate::run::detection;
use crate::run::prepare::subject::DEFAULT_SYSTEM;
use crate::run::process::command_line;
use crate::run::records::recorded_images;
use crate::scenario::{Identity, Scenario};

/// The folder with the files, in that of the night.
pub(crate) const FOLDER: &str = "findings";
const EXTENSIONS: [&str; 3] = ["html", "md", "toml"];
/// The options of a run that concern the system.
const SETTINGS: [&str; 6] = ["settings", "snapshot-entries", "read-mode", "fsync", "shards", "bug"];

const OVERLOAD: &str = "The load exceeded what the system served without faults, which may be the \
    cause. Try the scenario with a lower --rate.";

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
    clues: FailureContext,
    scenario: Scenario,
    is_overloaded: bool,
}

/// The name of a finding's file, below the folder of the night.
pub(crate) fn file(number: usize, extension: &str) -> String {
    format!("{FOLDER}/{number}.{extension}")
}

/// Writes the files of the findings that have changed, in the night in `root`.
pub(crate) fn write_all(
    root: &Path,
    Judge { findings, usual_lines, .. }: &mut Judge,
    rare_calls: &dyn Fn(&Trace) -> Vec<Row>,
) -> anyhow::Result<()> {
    for number in 1..=findings.0.len() {
        let finding = &findings.0[number - 1];
        if finding.is_written {
            continue;
        }
        let mut report = BugReport::new(root, number, finding, findings, usual_lines);
        report.rare = rare_calls(&report.trace);
        report.write(root)?;
        let unstarted = finding.folder.as_ref().filter(|_| finding.lead.check == START);
        let unstarted = unstarted.and_then(|run| kept_test(&root.join(run), finding, findings));
        unstarted
            .iter()
            .try_for_each(|scenario| scenario.write(&root.join(file(number, "toml"))))?;
        let command = report.run.map(|run| run.scenario).or(unstarted).map(portable_command);
        let finding = &mut findings.0[number - 1];
        command.into_iter().for_each(|command| finding.offer_command(command));
        finding.is_written = true;
        finding.lacks_page = false;
    }
    // Findings that turned out to be one leave the last numbers.
    let mut surplus = findings.0.len() + 1;
    while root.join(file(surplus, "html")).exists() {
        for extension in EXTENSIONS {
            // A simulated finding has no scenario.
            let _ = std::fs::remove_file(root.join(file(surplus, extension)));
        }
        surplus += 1;
    }
    Ok(())
}

fn portable_command(mut scenario: Scenario) -> String {
    scenario.finding = None;
    scenario.about.clear();
    kept_test::make_relative(&mut scenario, &std::env::current_dir().unwrap_or_default());
    portable::with_file("--scenario", &scenario.text())
}

/// Whether a path below the folder of a night is a file of a finding.
pub(crate) fn is_own(path: &Path) -> bool {
    let number = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
    number.is_some_and(|number| EXTENSIONS.iter().any(|it| path == Path::new(&file(number, it))))
}

/// Copies the files of all findings from one folder of a night to another.
pub(crate) fn export(from: &Path, to: &Path) -> anyhow::Result<()> {
    let files = entries(&from.join(FOLDER), std::fs::FileType::is_file).unwrap_or_default();
    let mut own = files.iter().filter(|file| file.strip_prefix(from).is_ok_and(is_own));
    own.try_for_each(|file| copy_file(file, from, to))
}

/// The test for the run in this folder, with the failures of all runs of the finding. A failure that has
/// a page of its own needs an entry of its own.
fn kept_test(folder: &Path, finding: &Finding, findings: &Findings) -> Option<Scenario> {
    let mut named = EntrySignatures::default();
    named.add(std::slice::from_ref(&finding.lead));
    for seen in finding.occurrences.iter() {
        let others = || {
            findings
                .counting()
                .filter(|other| other.needs.as_ref().is_none_or(|needs| seen.had().meet(needs)))
        };
        let own = seen.own.iter().filter(|failure| {
            finding.is_about(failure) || !others().any(|other| other.is_about(failure))
        });
        named.add(&Vec::from_iter(own.cloned()));
    }
    let has_page = |failure: &Signature| findings.counting().any(|it| it.lead == *failure);
    for symptom in finding.symptoms.iter().filter(|it| !has_page(it)) {
        named.add(&[finding.lead.clone(), symptom.clone()]);
    }
    let mut test =
        KeptTest::of_run(folder, &[&named.failures[..], &named.consequences].concat()).ok()?;
    test.finding = Identity {
        title: finding.title(),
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

impl ShownRun {
    fn read(
        folder: &Path,
        finding: &Finding,
        findings: &Findings,
        usual: &UsualLines,
    ) -> Option<ShownRun> {
        let recorded = RecordedRun::read(folder).ok()?;
        let results = recorded_run::results(folder).ok()?;
        let failure = detection::find(folder, &finding.lead.in_any_workload())?;
        let mut scenario = kept_test(folder, finding, findings)?;
        scenario.about = finding.title();
        let clues = FailureContext::new(folder, &recorded, &failure, usual);
        let figures = recorded_run::figures(folder).ok().flatten();
        let is_overloaded = figures.is_some_and(|figures| figures.is_overloaded());
        Some(ShownRun { recorded, results, failure, clues, scenario, is_overloaded })
    }

    fn facts(&self, needs_posix: bool) -> Vec<Fact> {
        let RecordedRun { info, faults, .. } = &self.recorded;
        let fact = |name, value| Fact { name, value };
        let rate = self.scenario.options.get("rate").unwrap_or_default();
        let mut facts = vec![fact("Version", version(info))];
        let images = recorded_images::of_run(info);
        facts.extend(images.map(|(source, digest)| fact("Image", format!("{source}, {digest}"))));
        facts.push(fact("Settings", settings(info)));
        facts.push(fact("Workload", format!("{}, {rate} operations a second", info.workload)));
        let model = match needs_posix {
            true => {
                Some("needs the disk model posix: the same scenario passed under ext4".to_owned())
            }
            false => disk_losses::model_of(faults),
        };
        facts.extend(model.map(|model| fact("Disks", format!("It {model}."))));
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
    fn new<'a>(
        root: &Path,
        number: usize,
        finding: &'a Finding,
        findings: &Findings,
        usual: &UsualLines,
    ) -> BugReport<'a> {
        let shown = finding.smallest();
        let folder = shown.folder.as_ref().map(|folder| root.join(folder));
        let mut run =
            folder.as_ref().and_then(|folder| ShownRun::read(folder, finding, findings, usual));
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

        let mut facts = run.as_ref().map(|run| run.facts(finding.needs_posix)).unwrap_or_default();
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
            system: version
                .unwrap_or_else(|| finding.system().unwrap_or(DEFAULT_SYSTEM).to_owned()),
            facts,
            run,
            scenario_file,
            rare: Vec::new(),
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
            return "Run the command in the folder of the night. It repeats the run exactly, in the image that made it.".to_owned();
        }
        let mut text = format!("Save the scenario as {}.toml. ", self.number);
        text += match self.finding.progress() {
            Some(Stage::Shrunk) => "It is shrunk. ",
            Some(Stage::Reduced | Stage::PartlyShrunk) => {
                "It is shrunk, as far as the time allowed. "
            }
            None => "It is not shrunk. ",
        };
        text += if self.shown.is_sealed() {
            "It runs in a deterministic simulation, and repeats exactly with the same programs on the same kind of machine. Elsewhere, `replay` the folder of its run, which keeps these programs, or add --runs 20."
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
        let overload = self.run.iter().filter(|run| run.is_overloaded).map(|_| OVERLOAD.to_owned());
        overload.chain(accepted).chain(super::findings::suspicion(self.finding)).collect()
    }

    /// The stack of the thread at whose event the last such fault began.
    fn last_stack(&self) -> Option<&Row> {
        self.trace.strikes.iter().map(|strike| &strike.fault).rfind(|fault| !fault.stack.is_empty())
    }
}
