//! A finding as a maintainer gets it: `findings/N.html`, the same as `N.md`, and the scenario `N.toml`.

use std::path::Path;

use maud::{Markup, html};
use report::recorded_run::RecordedRun;
use report::trace::{Contrast, LOSSES, Row, Trace};
use report::{disk_losses, files, html as report_html, recorded_run, words};
use sealed::functions;

use super::finding::Finding;
use super::state::State;
use crate::campaign::job_summary::JobSummary;
use crate::campaign::page::{page, report_link};
use crate::run::logs::node_logs;
use crate::run::process::command_line;
use crate::run::records::recorded_images;
use crate::scenario::{self, Scenario};

/// The folder with the files, in that of the search.
pub(super) const FOLDER: &str = "findings";
/// Most rare functions that are named.
const RARE_MAX: usize = 12;
/// The greatest share of the runs that has called a rare function.
const RARE_SHARE: f64 = 0.1;
/// Number of callers in a line of the text.
const CALLERS: usize = 3;
/// The options of a run that concern the system.
const SETTINGS: [&str; 6] = ["settings", "snapshot-entries", "read-mode", "fsync", "shards", "bug"];

/// The content of the files.
pub(super) struct BugReport<'a> {
    number: usize,
    /// The finding, and its shrunk run or else itself.
    finding: &'a Finding,
    shown: &'a Finding,
    system: String,
    facts: Vec<(&'static str, String)>,
    faults: Vec<String>,
    log: Option<LogExcerpt>,
    scenario: Option<Scenario>,
    /// Whether its run was made in a container, in whose image `replay` repeats it.
    has_harness_image: bool,
    trace: Trace,
    /// The functions of its run that few other runs called, each with the number of those.
    rare: Vec<Row>,
}

/// The lines of a node's log around its failure.
struct LogExcerpt {
    heading: String,
    lines: Vec<String>,
}

/// The name of a finding's file, below the folder of the search.
pub(super) fn file(number: usize, extension: &str) -> String {
    format!("{FOLDER}/{number}.{extension}")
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

fn failure_in_log(run: &Path) -> Option<LogExcerpt> {
    let facts = RecordedRun::read(run).ok()?.facts;
    let (node, lines) = node_logs::excerpt(run, facts.node_findings.first()?)?;
    Some(LogExcerpt { heading: format!("The log of {node} at its failure"), lines })
}

impl BugReport<'_> {
    pub(super) fn new<'a>(
        root: &Path,
        number: usize,
        finding: &'a Finding,
        state: &State,
    ) -> BugReport<'a> {
        let shown = finding.smallest();
        let run = shown.folder.as_ref().map(|folder| root.join(folder));
        let info = run.as_ref().and_then(|run| recorded_run::info(run).ok());
        let records =
            run.as_ref().and_then(|run| recorded_run::faults(run).ok()).unwrap_or_default();
        let mut scenario =
            run.as_ref().and_then(|run| Scenario::read(&run.join(scenario::FILE)).ok());
        let trace = run.as_deref().and_then(Trace::read).unwrap_or_default();

        let mut facts = Vec::new();
        if let Some((info, scenario)) = info.as_ref().zip(scenario.as_mut()) {
            scenario.about.clone_from(&shown.summary);
            let option = |name: &&str| Some(format!("{name} {}", scenario.options.get(name)?));
            let is_used = |name: &&&str| !info.ignores(&str::replace(name, '-', "_"));
            let settings =
                SETTINGS.iter().filter(is_used).filter_map(option).chain(info.setup.clone());
            let nodes = words::counted(u64::from(info.nodes), "node");
            let settings: Vec<String> = [nodes].into_iter().chain(settings).collect();
            facts.push(("Version", info.system_with_version()));
            facts.extend(
                recorded_images::of_run(info)
                    .map(|(source, digest)| ("Image", format!("{source}, {digest}"))),
            );
            facts.push(("Settings", settings.join("; ")));
            facts.push((
                "Workload",
                format!(
                    "{}, {} operations a second",
                    info.workload,
                    scenario.options.get("rate").unwrap_or_default()
                ),
            ));
            facts.extend(
                disk_losses::model_of(&records).map(|model| ("Disks", format!("It {model}."))),
            );
        }
        facts.push(("Seen", finding.frequency()));
        facts.push((
            "Found by",
            format!(
                "Breakwater {}, after {}",
                crate::host::version(),
                words::duration((finding.after * 1e9) as u64)
            ),
        ));

        let mut began: Vec<_> =
            records.iter().filter_map(|fault| Some((fault.installed_time?, fault))).collect();
        began.sort_by_key(|(time, _)| *time);
        let faults = began.into_iter().map(|(time, fault)| {
            let end = fault.healed_time.map_or("the end".to_owned(), words::moment);
            format!("{} to {end}: {}", words::moment(time), fault.description)
        });
        BugReport {
            number,
            finding,
            shown,
            has_harness_image: info.as_ref().is_some_and(recorded_images::has_harness_image),
            system: info.map_or_else(|| state.system.clone(), |info| info.system_with_version()),
            facts,
            faults: faults.collect(),
            log: run.as_deref().and_then(failure_in_log),
            scenario,
            rare: rare_calls(&trace, state),
            trace,
        }
    }

    pub(super) fn write(&self, root: &Path) -> anyhow::Result<()> {
        std::fs::create_dir_all(root.join(FOLDER))?;
        let path = |extension| root.join(file(self.number, extension));
        self.scenario.iter().try_for_each(|scenario| scenario.write(&path("toml")))?;
        let footer = format!("Breakwater {}", crate::host::version());
        files::write_atomically(
            &path("html"),
            page(&self.title(), self.page(), &footer).as_bytes(),
        )?;
        Ok(files::write_atomically(&path("md"), self.markdown().text().as_bytes())?)
    }

    fn title(&self) -> String {
        format!("{}: {}", self.system, self.shown.summary)
    }

    fn command(&self) -> String {
        if let Some(run) = self.shown.folder.as_ref().filter(|_| self.has_harness_image) {
            return command_line::with_arguments(&[
                "replay".to_owned(),
                command_line::quoted(run.as_ref()),
            ]);
        }
        match self.scenario {
            Some(_) => command_line::with_arguments(&[format!("--scenario {}.toml", self.number)]),
            None => self.finding.command.clone(),
        }
    }

    /// Says how the command is used, and how reliable it is.
    fn instructions(&self) -> String {
        let Some(scenario) = &self.scenario else {
            return "This repeats the simulated run exactly.".to_owned();
        };
        if self.has_harness_image {
            return "Run this in the folder of the search. It repeats the run exactly, in the image that made it.".to_owned();
        }
        let mut text = format!("Save the scenario as {}.toml. ", self.number);
        text += if self.finding.shrunk.is_some() { "It is shrunk. " } else { "It is not shrunk. " };
        text += if self.finding.is_sealed() {
            "It runs in a deterministic simulation, and repeats exactly with the same programs on the same kind of machine. Elsewhere, add --runs 20."
        } else {
            "Its timing varies, so add --runs 20."
        };
        if scenario.options.get("adapter").is_some() {
            text += " It needs the description of the system: add --adapter FILE.";
        }
        text
    }

    fn observation(&self) -> Vec<String> {
        let steps =
            (1..).zip(&self.shown.explanation).map(|(number, step)| format!("{number}. {step}"));
        self.shown
            .operations
            .iter()
            .map(|operation| operation.trim().to_owned())
            .chain(steps)
            .collect()
    }

    fn page(&self) -> Markup {
        html! {
            header.hero { p.run { "Breakwater finding" } h1 { (self.system) } p.summary { (self.shown.summary) } }
            section {
                h2 { "Promise" }
                p { (self.finding.promise) }
                h3 { "Observation" }
                p { (self.shown.summary) }
                ul.plain { @for line in self.observation() { li { (line) } } }
                @if self.scenario.is_some() {
                    h3 { "Faults" }
                    @if self.faults.is_empty() { p { "None." } }
                    ul.plain { @for fault in &self.faults { li { (fault) } } }
                }
                dl.values { @for (name, value) in &self.facts { div { dt { (name) } dd { (value) } } } }
            }
            @if let Some(log) = &self.log {
                section { h2 { (log.heading) } div.scroll { pre { (log.lines.join("\n")) } } }
            }
            (report_html::cause(&self.trace))
            @if !self.rare.is_empty() {
                section { h2 { "Rare code in this run" } (report_html::event_list(&self.rare)) }
            }
            section {
                h2 { "Reproduction" }
                p { (self.instructions()) }
                div.command { code { (self.command()) } }
                @if let Some(scenario) = &self.scenario { div.scroll { pre { (scenario.text()) } } }
                @if let Some(folder) = &self.shown.folder {
                    p.note { a href={ "." (report_link(folder)) } { "The report of the run" } " has its history and all logs." }
                }
            }
        }
    }

    fn markdown(&self) -> JobSummary {
        let mut text = JobSummary::new(&self.title());
        let mut block = |heading: &str, lines: Vec<String>| {
            if !lines.is_empty() {
                text.heading(heading);
                text.code(&lines.join("\n"));
            }
        };
        let lines = |rows: &[Row]| rows.iter().map(|row| row.line(CALLERS)).collect::<Vec<_>>();
        block("Promise", vec![self.finding.promise.clone()]);
        block("Observation", [vec![self.shown.summary.clone()], self.observation()].concat());
        block(
            "Version and settings",
            self.facts.iter().map(|(name, value)| format!("{name:<9} {value}")).collect(),
        );
        block("Faults", self.faults.clone());
        if let Some(LogExcerpt { heading, lines }) = &self.log {
            block(heading, lines.clone());
        }
        for triggered in &self.trace.strikes {
            block(
                &format!("The stack at the fault of {}", words::moment(triggered.fault.time)),
                triggered.fault.stack.clone(),
            );
            if let Some((outcome, next)) = &triggered.without {
                block(
                    &format!("Without that fault the run is {outcome}, and the node goes on"),
                    lines(next),
                );
            }
        }
        block(LOSSES, lines(&self.trace.losses));
        for (heading, rows) in self.trace.contrast.iter().flat_map(Contrast::lists) {
            block(&heading, lines(rows));
        }
        text.heading("Reproduction");
        text.paragraph(&self.instructions());
        text.code(&self.command());
        if let Some(scenario) = &self.scenario {
            text.paragraph("The scenario:");
            text.code(&scenario.text());
        }
        text
    }
}
