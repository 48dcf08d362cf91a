//! Writes the files of each finding: the page `findings/N.html`, the same content as Markdown in `N.md`
//! for an issue tracker, and the scenario `N.toml` for `confirm` and `accept`. The Markdown names no folder
//! of this machine. Only `private/N.md` has the nodes' command lines and configuration too.
//!
//! Page and text begin with what leads to the cause: the title, the command, the counterexample, the
//! faults and the node's log. All of that comes from one run, so it is there as soon as the run ends.

mod clues;
mod html;
mod markdown;
mod service_clues;
mod shown_run;
mod sketch;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use record::program;
use report::trace::{Row, Trace};
use report::words;
use runner::failure::{RECOVERY, START};
use runner::run::Run;
use runner::run::command_line;
use runner::run::records::machine_paths::MachinePaths;
use runner::run::records::own_files;
use runner::run::records::recorded_images;
use runner::run::spec::DEFAULT_SYSTEM;
use runner::scenario::{Identity, Scenario};

use self::markdown::Edition;
use self::shown_run::{ShownRun, version};
use crate::acceptance::EntrySignatures;
use crate::evaluation::{Campaign, Evaluation, FailureAge, finding_file};
use crate::executor::exported::complete_report;
use crate::executor::redaction::Redactor;
use crate::explain::kept_test::{self, KeptTest};
use crate::grouping::Finding;
use crate::outcome::{RunFailure, RunOutcome, STORE_SIMULATION, ShrinkStage};
use crate::stored::findings::FindingJson;

const EXTENSIONS: [&str; 3] = ["html", "md", "toml"];
/// Maximum number of lost files that a page names at its top.
const LOST_FILES_MAX: usize = 3;

const VARIANTS: &str = "The runs of this finding, which may have different causes";

const OVERLOAD: &str = "The load exceeded the system's fault-free throughput, which may be the \
                        cause. Try the scenario with a lower --rate.";

/// Everything that the page and the Markdown text of one finding show.
struct BugReport<'a> {
    number: usize,
    finding: &'a Finding,
    /// The primary failure in the finding's smallest run.
    shown: &'a RunFailure,
    /// The name and version of the system under test.
    system: String,
    facts: Vec<PageFact>,
    /// `None` for a finding in the store's simulation, and if the files of the run are gone.
    run: Option<ShownRun<'a>>,
    /// The path of `N.toml` relative to the working directory. `None` if the file is elsewhere.
    scenario_file: Option<PathBuf>,
    trace: Trace,
    /// The functions that the failed run called and few other runs did.
    rare: Vec<Row>,
}

/// One line in the page's list of versions and settings.
struct PageFact {
    name: &'static str,
    value: String,
}

/// Writes the files of a campaign's findings, and skips the findings that have not changed.
#[derive(Default)]
pub(crate) struct FindingPages {
    /// A serialized form of each finding as it was last written.
    written: Vec<String>,
}

impl FindingPages {
    /// Number of findings at the last call of [`FindingPages::write`].
    pub(crate) fn count(&self) -> usize {
        self.written.len()
    }

    /// Writes the files into the campaign's folder `root`. `rare_calls` selects the functions of a trace
    /// that few other runs called.
    pub(crate) fn write(
        &mut self,
        root: &Path,
        campaign: &mut Campaign,
        evaluation: &Evaluation,
        rare_calls: &dyn Fn(&Trace) -> Vec<Row>,
    ) -> anyhow::Result<()> {
        let findings = &evaluation.findings;
        self.written.resize(findings.len(), String::new());
        for ((number, finding), written) in (1..).zip(findings).zip(&mut self.written) {
            // A scenario file leaves out the failures of other findings, and so depends on their number. The
            // unusual log lines depend on the valid runs, and are renewed whenever those have doubled.
            let content = (
                FindingJson::new(finding, FailureAge::default()),
                finding.explanation.revision,
                campaign.usual_lines.runs.checked_ilog2(),
                findings.len(),
            );
            let content = serde_json::to_string(&content)?;
            if *written == content {
                continue;
            }
            let read = |run: &RunOutcome| Run::read(&root.join(run.folder.as_ref()?)).ok();
            let run = read(&finding.smallest.run);
            let shown = run
                .as_ref()
                .and_then(|run| ShownRun::new(run, finding, evaluation, &campaign.usual_lines));
            let mut report = BugReport::new(root, number, finding, shown);
            report.rare = rare_calls(&report.trace);
            report.write(root)?;
            // A cluster that did not start has no results to show, but still needs a scenario for `accept`.
            if finding.signature().check == START
                && let Some(run) = read(&finding.example.run)
                && let Some(scenario) = kept_test(&run, finding, evaluation)
            {
                own_files::write(
                    &root.join(finding_file(number, "toml")),
                    scenario.text().as_bytes(),
                )?;
            }
            *written = content;
        }
        campaign.lacks_finding_pages = false;
        // When two findings turn out to be one, the files with the highest number are left over.
        let surplus = findings.len() + 1..;
        for number in surplus.take_while(|it| root.join(finding_file(*it, "html")).exists()) {
            for extension in EXTENSIONS {
                own_files::remove_file(&root.join(finding_file(number, extension)))?;
            }
            own_files::remove_file(&root.join(complete_report(number)))?;
        }
        Ok(())
    }
}

/// The scenario of `run`, with the failures that `accept` should list for `finding`. These
/// are the failures of all its runs, except those that belong to another finding.
fn kept_test(run: &Run, finding: &Finding, evaluation: &Evaluation) -> Option<Scenario> {
    let mut named = EntrySignatures::default();
    named.add(std::slice::from_ref(finding.signature()));
    for occurrence in &finding.occurrences {
        let had = occurrence.possible_causes();
        let others = || {
            evaluation.failing_findings().filter(|it| {
                it.required_faults_and_settings().is_none_or(|needs| had.satisfies(needs))
            })
        };
        let own = occurrence.signatures().filter(|failure| {
            finding.profile.has_primary_failure_like(failure)
                || !others().any(|other| other.profile.has_primary_failure_like(failure))
        });
        named.add(&Vec::from_iter(own.cloned()));
    }
    let mut test =
        KeptTest::of_run(run, &[&named.failures[..], &named.consequences].concat()).ok()?;
    test.finding = Identity {
        title: finding.title(),
        fixed_settings: finding.trigger.clone().unwrap_or_default().untested,
        needs: finding.required_faults_and_settings().cloned(),
        rate: finding.explanation.rate,
        failures: named.failures,
        consequences: named.consequences,
        ..test.finding
    };
    if let Some(had) = test.finding.had.as_mut().filter(|_| finding.signature().check == START) {
        had.settings = finding.common_settings();
    }
    Some(test.into_scenario())
}

impl BugReport<'_> {
    fn new<'a>(
        root: &Path,
        number: usize,
        finding: &'a Finding,
        mut run: Option<ShownRun<'a>>,
    ) -> BugReport<'a> {
        let shown = finding.smallest.primary();
        let folder = finding.smallest.run.folder.as_ref().map(|folder| root.join(folder));
        let trace = folder.as_deref().and_then(Trace::read).unwrap_or_default();
        let here = std::env::current_dir().unwrap_or_default();
        let scenario_file = here.join(root).join(finding_file(number, "toml"));
        let scenario_file = scenario_file.strip_prefix(&here).ok().map(Path::to_owned);
        if let Some(ShownRun { scenario, .. }) = &mut run {
            let given_path = finding
                .example
                .run
                .generated
                .as_ref()
                .and_then(|case| case.spec.search_path.clone());
            scenario.options.unset("search-path");
            // Relative paths are looked up from the scenario file, so they work only inside the project.
            if scenario_file.is_some() {
                kept_test::make_relative(scenario, &here);
            }
            given_path.into_iter().for_each(|path| scenario.options.set("search-path", path));
        }

        let mut facts =
            run.as_ref().map(|run| run.facts(finding.needs_posix())).unwrap_or_default();
        let with_other_seeds =
            finding.explanation.rate.map(|rate| format!("; in {rate} runs with other seeds"));
        // The runs of a preflight end before the clock of their campaign starts.
        let after = Some(finding.found_after()).filter(|seconds| *seconds >= 1.0);
        let after =
            after.map(|seconds| format!(", after {}", words::duration((seconds * 1e9) as u64)));
        facts.extend([
            PageFact {
                name: "Seen",
                value: finding.describe_frequency() + &with_other_seeds.unwrap_or_default(),
            },
            PageFact {
                name: "Found by",
                value: format!(
                    "Breakwater {}{}",
                    runner::host::version(),
                    after.unwrap_or_default()
                ),
            },
        ]);
        let version = run.as_ref().map(|run| version(&run.recorded.info));
        BugReport {
            number,
            finding,
            shown,
            system: version.unwrap_or_else(|| {
                match finding.profile.system.as_str() {
                    "" => DEFAULT_SYSTEM,
                    name => name,
                }
                .to_owned()
            }),
            facts,
            run,
            scenario_file,
            rare: Vec::new(),
            trace,
        }
    }

    fn write(&self, root: &Path) -> anyhow::Result<()> {
        let path = |extension| root.join(finding_file(self.number, extension));
        let plan = &self.finding.smallest.run.plan;
        match &self.run {
            Some(run) => drop(own_files::write(&path("toml"), run.scenario.text().as_bytes())?),
            None if !plan.is_empty() => drop(own_files::write(&path("toml"), plan.as_bytes())?),
            // The file may be left over from another finding that had this number.
            None if self.finding.example.run.folder.is_none() => {
                own_files::remove_file(&path("toml"))?
            }
            None => {}
        }
        own_files::write(&path("html"), html::render(self).as_bytes())?;

        let mut paths = MachinePaths::of_command();
        let run = self.finding.smallest.run.folder.as_ref().map(|run| root.join(run));
        run.as_deref().into_iter().chain([root]).for_each(|it| paths.join(MachinePaths::read(it)));
        let public = Redactor::new(&paths)?.text(markdown::render(self, Edition::Public).text());
        own_files::write(&path("md"), public.as_bytes())?;
        let complete = root.join(complete_report(self.number));
        if self.start_scripts().is_empty() {
            return Ok(own_files::remove_file(&complete)?);
        }
        // The report may quote a key that other users of the machine must not read.
        DirBuilder::new().recursive(true).mode(0o700).create(complete.with_file_name(""))?;
        own_files::write(&complete, markdown::render(self, Edition::Complete).text().as_bytes())?;
        Ok(())
    }

    /// Whether [`BugReport::write`] writes `N.toml`.
    fn has_scenario_file(&self) -> bool {
        self.run.is_some() || !self.finding.smallest.run.plan.is_empty()
    }

    fn start_scripts(&self) -> &[(String, String)] {
        self.run.as_ref().map_or(&[], |run| &run.start_scripts)
    }

    /// Tells where the report with the configuration of the nodes is. `None` if the run has recorded none.
    fn about_complete_report(&self) -> Option<String> {
        (!self.start_scripts().is_empty()).then(|| {
            format!(
                "This report leaves out the command lines, variables and configuration files of the nodes. On the \
                 machine of the run, `export FOLDER --include configuration` adds the complete report as `{}`, \
                 where FOLDER is that of the suite run or search. Read that report before you share it, because it \
                 has any passwords and keys that the nodes were given.",
                complete_report(self.number)
            )
        })
    }

    fn title(&self) -> String {
        format!("{}: {}", self.system, self.finding.title())
    }

    /// The first sentence of the page, such as `Invalid: this failure occurred in 4 runs.`
    fn verdict_sentence(&self) -> String {
        let verdict = match (self.finding.is_failure(), self.finding.accepted_label()) {
            (true, _) if self.finding.signature().check == RECOVERY => "Did not recover",
            (true, _) => "Invalid",
            (false, Some(_)) => "Accepted as a known bug",
            (false, None) => "Possible artefact of the simulation",
        };
        format!("{verdict}: this failure occurred {}.", self.finding.describe_frequency())
    }

    /// Whether the harness ran inside a container image. Only `replay` can repeat such a run.
    fn has_harness_image(&self) -> bool {
        self.run.as_ref().is_some_and(|run| recorded_images::has_harness_image(&run.recorded.info))
    }

    /// The command that repeats the shown run from the file `scenario`, or else from `N.toml`.
    fn command(&self, scenario: Option<&Path>) -> String {
        let words = match &self.finding.smallest.run.folder {
            Some(run) if self.has_harness_image() => {
                ["replay".to_owned(), command_line::quoted(run.as_ref())]
            }
            _ if self.run.is_none() => {
                let run = &self.finding.smallest.run;
                match scenario.filter(|_| !run.plan.is_empty()) {
                    Some(plan) => ["replay".to_owned(), command_line::quoted(plan.as_os_str())],
                    None if run.plan.is_empty() => return program::portable(run.local_command()),
                    None => return run.portable_command.clone(),
                }
            }
            _ => {
                let saved = PathBuf::from(format!("{}.toml", self.number));
                [
                    "--scenario".to_owned(),
                    command_line::quoted(scenario.unwrap_or(&saved).as_os_str()),
                ]
            }
        };
        // The published scenario does not name a folder outside of the project.
        let programs = self.run.as_ref().and_then(|run| run.scenario.options.get("programs"));
        let is_hidden = scenario.is_none()
            && words[0] == "--scenario"
            && programs.is_some_and(|it| it.starts_with('/'));
        program::portable(&command_line::with_arguments(&words))
            + if is_hidden { " --programs FOLDER" } else { "" }
    }

    /// Tells the reader how to use the command, and how reliably it repeats the failure.
    fn instructions(&self) -> String {
        let Some(ShownRun { scenario, .. }) = &self.run else {
            return if !self.finding.smallest.run.plan.is_empty() {
                "This repeats the simulated run exactly. `replay`, `shrink`, `accept` and `confirm` \
                 take the file that it writes, or the .toml file beside this page."
            } else if self.finding.signature().check.starts_with(STORE_SIMULATION) {
                "This repeats the simulated run exactly."
            } else if self.finding.signature().check == START {
                "This starts the same cluster."
            } else {
                "The files of the failed run have been deleted."
            }
            .to_owned();
        };
        if self.has_harness_image() {
            return "Run the command in the results folder of the suite run or search. It repeats \
                    the run exactly, in the image that made it."
                .to_owned();
        }
        let mut text = format!(
            "Save the scenario as {}.toml in the project's folder, and run the command there. ",
            self.number
        );
        text += match self.finding.explanation.shrink_stage() {
            Some(ShrinkStage::Shrunk) => "The scenario is shrunk. ",
            Some(ShrinkStage::Reduced | ShrinkStage::PartlyShrunk) => {
                "The scenario is shrunk, as far as the time allowed. "
            }
            None => "The scenario is not shrunk. ",
        };
        text += if self.finding.smallest.run.is_simulated {
            "It runs in a deterministic simulation, and repeats exactly with the same programs on the same kind of machine. Elsewhere, add --runs 20, or `replay` the original folder of its run, which keeps these programs; an exported copy has them only with `--include machine-files`."
        } else {
            "Timing varies between runs, so add --runs 20 to reproduce the failure."
        };
        if scenario.options.get("adapter").is_some() {
            text += " It needs the system's adapter file; if that has moved, pass --adapter FILE.";
        }
        if scenario.options.get("programs").is_some() {
            text += " The option --programs names the folder with the executables of this version.";
        }
        let file = format!("{}.toml", self.number);
        let leave_out = if self.finding.can_be_accepted() { "" } else { " --leave-out TRIGGER" };
        text += &format!(" `accept {file} --issue LINK{leave_out}` keeps it from failing CI, ");
        text + &format!("and `confirm {file}` tests a fix.")
    }

    /// The last two steps of the checker's explanation. The last step alone would be unclear, because it
    /// refers to the step before.
    fn conclusion(&self) -> String {
        self.shown
            .explanation
            .rchunks(2)
            .next()
            .map_or_else(|| self.shown.summary.clone(), |steps| steps.join(" "))
    }

    /// A sentence about the finding's trigger, which is shown above the list of faults.
    fn needs(&self) -> String {
        let trigger = self.finding.describe_trigger().unwrap_or_default();
        let has_verb = self.finding.required_faults_and_settings().is_some()
            || self.finding.signature().check == START
                && !self.finding.common_settings().is_empty();
        format!("It {}{trigger}.", if has_verb { "" } else { "was " })
    }

    /// Warnings at the top of the page: the finding is accepted, suspected, or was found under overload.
    fn remarks(&self) -> Vec<String> {
        let accepted = self
            .finding
            .accepted_label()
            .into_iter()
            .map(|label| format!("Known issue: {}", label.issue));
        let overload = self.run.iter().filter(|run| run.is_overloaded).map(|_| OVERLOAD.to_owned());
        let known =
            self.finding.describe_known_bug().map(|it| format!("This finding has the {it}"));
        let suspicion = self.finding.describe_suspicion();
        known
            .into_iter()
            .chain(overload)
            .chain(accepted)
            .chain(suspicion)
            .chain(self.needed_options())
            .collect()
    }

    /// Says which options of the disks the failure needs, and which files its run has lost under them.
    fn needed_options(&self) -> Option<String> {
        let code = |text: &str| format!("`{text}`");
        let options = Vec::from_iter(self.finding.needed_options().iter().map(|it| code(it)));
        let lost =
            Vec::from_iter(self.finding.lost_files().into_iter().take(LOST_FILES_MAX).map(code));
        let each = if options.len() > 1 { "each of " } else { "" };
        let needs = (!options.is_empty()).then(|| {
            format!(
                "The scenario passed with three seeds when it ran without {each}{}.",
                words::join_with_and(&options)
            )
        });
        let has_posix = self.finding.common_settings().contains("--disk-model=posix");
        let lost = (!lost.is_empty() && (has_posix || needs.is_some())).then(|| {
            format!("Before the failure, a power loss took all or part of {}, which no sync had made durable.", words::join_with_and(&lost))
        });
        needs.into_iter().chain(lost).reduce(|first, second| format!("{first} {second}"))
    }

    /// The last fault that fired at an event of a node, such as a sync, with the node's stack at that time.
    fn last_stack(&self) -> Option<&Row> {
        self.trace.strikes.iter().map(|strike| &strike.fault).rfind(|fault| !fault.stack.is_empty())
    }
}
