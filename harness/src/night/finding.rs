//! The failed runs that share a page, and the run that the page shows.

mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use report::{recorded_run, terminal, words};
use serde::{Deserialize, Serialize};
use workloads::checker::checker;

use super::item::Age;
use super::occurrences::{FEW_RUNS, Occurrence, Occurrences};
use super::trial::GeneratedCase;

use crate::acceptance::{Accepted, Entry, Label};
use crate::executor::run_record::relative;
use crate::failure::title;
use crate::failure::{
    ASSERTIONS, COMMANDS, Evidence, Failure, FaultsAndSettings, RECOVERY, SPIN, START, Signature,
    TERMS, is_limit,
};
use crate::grouping::{self, FailureGroup};
use crate::night::green;
use crate::run::process::command_line;
use crate::run::sealed_world::repetition;
use crate::run::{World, detection};
use crate::scenario::{Rate, Symptom};

/// A run is repeated until it has had its failure so often again, or until the most repetitions.
/// For a sealed run, once is enough.
pub(crate) const CONFIRMATIONS: u32 = 3;
const REPETITIONS_MAX: u32 = 8;

/// A run that has ended.
pub(crate) struct JudgedRun<'a> {
    /// The folder of the night.
    pub(crate) root: &'a Path,
    /// The folder of the run below it.
    pub(crate) folder: &'a str,
    pub(crate) case: Option<&'a str>,
    pub(crate) evidence: &'a Evidence,
}

/// Tells the findings of one process apart, also while their numbers change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Id(u64);

impl Default for Id {
    fn default() -> Id {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Id(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// The work that the smallest run of a finding has had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Stage {
    /// It has only the classes of fault that it needs.
    Reduced,
    /// The time for shrinking ended before the candidates did.
    PartlyShrunk,
    #[default]
    Shrunk,
}

/// A failure, described by one run, which is sealed if any run is.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Finding {
    #[serde(skip)]
    pub(crate) id: Id,
    /// The most telling failure of that run.
    pub(crate) lead: Signature,
    /// The same in the fields of `findings.json` that earlier releases had.
    #[serde(flatten)]
    symptom: Symptom,
    /// Such as `Stale read on n2 during a partition`; empty in searches of earlier releases.
    pub(crate) title: String,
    pub(crate) occurrences: Occurrences,
    /// None unless experiments have isolated them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<FaultsAndSettings>,
    /// Settings of its runs of which the experiments have shown nothing.
    pub(crate) untested: BTreeSet<String>,
    /// The crashes and failed recoveries that its smallest scenario has shown with any seed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) symptoms: BTreeSet<Signature>,
    /// Whether its smallest scenario has passed under the disk model ext4.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) needs_posix: bool,
    /// Whether the experiments have ended.
    pub(crate) is_tested: bool,
    /// The entry that strikes its failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) accepted: Option<Label>,
    /// The calls that a sealed world has refused in each of its runs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) refused: BTreeSet<String>,
    /// The runs in the real world that were made because of those calls, or because a node spun.
    pub(crate) in_real_world: Rate,
    /// Whether the sealed world may be its cause, so that it does not count.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_suspected: bool,
    /// The result of its smallest run with other seeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate: Option<Rate>,
    /// The other failures of its runs, such as `watch: reliable`, each with the folder of a run.
    pub(crate) also: BTreeMap<String, String>,
    /// The same failure in a smaller run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shrunk: Option<Box<Finding>>,
    /// The stage of that run.
    pub(crate) stage: Stage,
    /// Time from the start of the night to its first run, in seconds.
    pub(crate) after: f64,
    /// The broken promise.
    pub(crate) promise: String,
    pub(crate) summary: String,
    /// The operations that the explanation names, or the last events in a simulated cluster.
    pub(crate) operations: Vec<String>,
    pub(crate) explanation: Vec<String>,
    /// The command that repeats it.
    pub(crate) command: String,
    /// The commands that repeat further simulated runs with it, each with the summary of its
    /// violation. Such a run may have another cause.
    pub(crate) further_plans: BTreeMap<String, String>,
    /// The folder of the run, relative to the folder of the night; none for a simulated cluster.
    pub(crate) folder: Option<String>,
    pub(crate) seed: u64,
    /// Whether its run was sealed; runs of earlier releases say that in `trial` only.
    in_sealed_world: bool,
    /// The choices for that run; none unless the search drew it.
    trial: Option<GeneratedCase>,
    /// Number of runs with it, without repetitions.
    pub(crate) times: u64,
    /// Number of repetitions, and of those that had the failure again.
    pub(crate) repeated: u32,
    pub(crate) confirmed: u32,
    #[serde(skip)]
    is_being_repeated: bool,
    /// The time of its sealed run at which a repetition may stop. None once that has not been enough.
    #[serde(skip)]
    pub(crate) visible_at: Option<Duration>,
    /// Whether its files show it as it is now.
    #[serde(skip)]
    pub(crate) is_written: bool,
    /// The shortest known command that repeats it in a fresh checkout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) portable_command: Option<String>,
    pub(crate) age: Age,
    /// Suites of earlier releases wrote no pages of findings.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_page: bool,
}

impl Finding {
    /// Every failure of a run is in exactly one of these. Each entry gets its own finding.
    pub(crate) fn from_run(run: &JudgedRun<'_>, accepted: &Accepted) -> Vec<Finding> {
        let recorded = detection::read(&run.root.join(run.folder));
        let mut by_entry: BTreeMap<Option<Label>, Vec<Failure>> = BTreeMap::new();
        for signature in &run.evidence.failures {
            let failure = recorded.iter().find(|failure| failure.signature == *signature).cloned();
            let failure = failure
                .unwrap_or_else(|| Failure::new(signature.clone(), None, signature.to_string()));
            by_entry
                .entry(accepted.entry_for(signature, run.evidence).map(Entry::label))
                .or_default()
                .push(failure);
        }
        let mut all = Vec::new();
        for (label, failures) in by_entry {
            let mut groups: Vec<FailureGroup> = Vec::new();
            for group in grouping::group_failures(failures) {
                let takes = |known: &&mut FailureGroup| {
                    label.is_some() || known.lead.signature.resembles(&group.lead.signature)
                };
                match groups.iter_mut().find(takes) {
                    Some(known) => {
                        known.others.extend([group.lead].into_iter().chain(group.others))
                    }
                    None => groups.push(group),
                }
            }
            all.extend(
                groups
                    .iter()
                    .map(|group| Finding { accepted: label.clone(), ..Finding::new(run, group) }),
            );
        }
        all
    }

    fn new(run: &JudgedRun<'_>, group: &FailureGroup) -> Finding {
        let folder = Some(run.folder.to_owned());
        let occurrence = Occurrence {
            run: run.evidence.clone(),
            case: run.case.map(str::to_owned),
            own: group.signatures(),
            times: 1,
            folder,
            cpu_seconds: Some(crate::host::cpu_time().as_secs_f64()),
        };
        Finding::shown_by(run.root, run.folder, &group.lead)
            .with_occurrences(Occurrences::from(vec![occurrence]))
    }

    /// A finding of one run, of which only the failure is known.
    pub(crate) fn of(lead: Signature) -> Finding {
        let words = lead.name.as_ref().or(lead.message.as_ref()).filter(|words| !words.is_empty());
        let kind = words.map_or(lead.check.clone(), |words| format!("{}: {words}", lead.check));
        let symptom = Symptom {
            kind,
            anomalies: lead.anomaly.iter().cloned().collect(),
            ..Symptom::default()
        };
        Finding { summary: lead.to_string(), lead, symptom, times: 1, ..Finding::default() }
    }

    fn shown_by(root: &Path, below: &str, failure: &Failure) -> Finding {
        let folder = root.join(below);
        let in_sealed_world = repetition::ended(&folder).is_some();
        let scenario = command_line::quoted(folder.join(crate::scenario::FILE).as_os_str());
        Finding {
            title: title::of(failure, &recorded_run::faults(&folder).unwrap_or_default()),
            refused: repetition::suspect_calls(&folder, &failure.signature.check),
            promise: promise(&folder, &failure.signature.check).to_owned(),
            summary: failure.sentence().to_owned(),
            operations: failure.operations().iter().map(terminal::operation_line).collect(),
            explanation: failure.explanation().to_vec(),
            command: command_line::with_arguments(&[format!("--scenario {scenario}")]),
            folder: Some(below.to_owned()),
            seed: recorded_run::info(&folder).map_or(0, |info| info.seed),
            in_sealed_world,
            visible_at: failure
                .span
                .as_ref()
                .filter(|_| in_sealed_world && failure.signature.workload.is_some())
                .map(|span| Duration::from_millis(span.end.div_ceil(1_000_000))),
            ..Finding::of(failure.signature.clone())
        }
    }

    fn with_occurrences(self, occurrences: Occurrences) -> Finding {
        Finding {
            times: occurrences.times(),
            also: occurrences.others(&self.lead),
            occurrences,
            ..self
        }
    }

    /// Adds the choices for its run, and the command that makes the run from those.
    pub(crate) fn with_trial(self, trial: GeneratedCase, command: &str) -> Finding {
        // Steps would fill the screen.
        let is_readable = trial.spec.steps.is_empty() || self.lead.check == START;
        Finding {
            command: if is_readable { command.to_owned() } else { self.command },
            trial: Some(trial),
            ..self
        }
    }

    /// Moves the runs for which `leaves` holds to a finding of their own. None if there are no such runs,
    /// or if their files are gone.
    pub(crate) fn split_off(
        &mut self,
        root: &Path,
        leaves: impl Fn(&Occurrence) -> bool,
    ) -> Option<Finding> {
        let is_moved = |run: &Occurrence| leaves(run) && run.folder != self.folder;
        let new = self.occurrences.iter().filter(|run| is_moved(run)).find_map(|run| {
            let folder = run.folder.as_ref()?;
            Some(Finding::shown_by(
                root,
                folder,
                &detection::find(&root.join(folder), run.own.first()?)?,
            ))
        })?;
        let new = new.with_occurrences(self.occurrences.extract(is_moved));
        self.times = self.times.saturating_sub(new.times);
        self.also.retain(|_, run| !new.runs().contains(run.as_str()));
        self.also.append(&mut self.occurrences.others(&self.lead));
        self.is_written = false;
        Some(Finding { after: self.after, ..new })
    }

    /// Makes the run in this folder its smallest run, if that has its failure.
    pub(crate) fn set_smallest(&mut self, root: &Path, folder: &Path, stage: Stage) {
        let below = folder.canonicalize().ok().and_then(|folder| relative(root, &folder));
        if let Some((below, failure)) =
            below.zip(detection::find(folder, &self.lead.in_any_workload()))
        {
            self.shrunk = Some(Box::new(Finding::shown_by(root, &below, &failure)));
            self.stage = stage;
            self.rate = None;
            self.is_written = false;
        }
    }

    pub(crate) fn trial(&self) -> Option<&GeneratedCase> {
        self.trial.as_ref()
    }

    /// The failure in its shrunk run, or else itself.
    pub(crate) fn smallest(&self) -> &Finding {
        self.shrunk.as_deref().unwrap_or(self)
    }

    /// The title of its smallest run, which has the faults that matter.
    pub(crate) fn title(&self) -> String {
        let smallest = self.smallest();
        let title = if smallest.title.is_empty() { &smallest.summary } else { &smallest.title };
        format!("{title}{}", if self.needs_posix { " (needs the disk model posix)" } else { "" })
    }

    /// Such as `needs a restart`; none for a simulated cluster.
    pub(crate) fn trigger(&self) -> Option<String> {
        let settings = || Vec::from_iter(self.occurrences.common_settings());
        self.folder.as_ref().map(|_| match &self.needs {
            Some(needs) => format!("needs {needs}"),
            None if self.lead.check == START && !settings().is_empty() => {
                format!("occurred with {}", words::list(&settings()))
            }
            None => "has a trigger that is not isolated".to_owned(),
        })
    }

    /// Whether it fails the night.
    pub(crate) fn counts(&self) -> bool {
        self.accepted.is_none() && !self.is_suspected
    }

    pub(crate) fn is_spin(&self) -> bool {
        self.lead.check == SPIN
    }

    /// Whether it has a run that can be made again with changes.
    pub(crate) fn can_be_varied(&self) -> bool {
        self.folder.is_some() && self.lead.allows_experiments()
    }

    /// The stage of its smallest run; none if that is the run in which it was found.
    pub(crate) fn progress(&self) -> Option<Stage> {
        self.shrunk.as_ref().map(|_| self.stage)
    }

    pub(crate) fn is_sealed(&self) -> bool {
        self.in_sealed_world || self.trial.as_ref().is_some_and(|trial| trial.is_in(World::Sealed))
    }

    /// Whether its run is the better example. Only a sealed run can show the cause.
    fn is_better_than(&self, other: &Finding) -> bool {
        let explains_both = |finding: &Finding| {
            finding.needs.is_some() && finding.explains(self) && finding.explains(other)
        };
        let worth = |finding: &Finding| {
            (finding.smallest().is_sealed(), explains_both(finding), finding.progress())
        };
        worth(self) > worth(other)
    }

    /// Whether all runs of the other finding had the faults that this finding is known to need.
    pub(crate) fn explains(&self, other: &Finding) -> bool {
        let mut had = other.occurrences.iter().map(Occurrence::had).chain(other.needs.clone());
        self.needs.as_ref().is_none_or(|needs| had.all(|had| had.meet_faults(&needs.faults)))
    }

    /// Adds other runs. The run that tells most stays the example, with the results of its experiments.
    pub(crate) fn join(&mut self, mut other: Finding) {
        if other.is_better_than(self) {
            std::mem::swap(self, &mut other);
        }
        if !self.explains(&other) {
            self.needs = None;
        }
        self.refused.retain(|call| other.refused.contains(call));
        self.in_real_world.failed += other.in_real_world.failed;
        self.in_real_world.runs += other.in_real_world.runs;
        self.is_suspected &= other.is_suspected;
        self.times += other.times;
        self.symptoms.append(&mut other.symptoms);
        self.after = self.after.min(other.after);
        self.occurrences.join(other.occurrences);
        self.also.append(&mut self.occurrences.others(&self.lead));
        let free = FEW_RUNS.saturating_sub(self.further_plans.len());
        self.further_plans.extend(other.further_plans.into_iter().take(free));
        self.withdraw_refuted_settings();
    }

    /// A setting is not needed if the failure has occurred without it.
    pub(crate) fn withdraw_refuted_settings(&mut self) {
        self.is_written = false;
        self.needs_posix &= self.occurrences.common_settings().contains("--disk-model=posix");
        let Some(needs) = &mut self.needs else { return };
        for had in self.occurrences.iter().map(|seen| &seen.run.conditions.had) {
            let asked = FaultsAndSettings {
                settings: &needs.settings | &self.untested,
                ..FaultsAndSettings::default()
            };
            for setting in
                asked.settings.iter().filter(|setting| !had.meet_setting(setting, &asked))
            {
                needs.settings.remove(setting);
                self.untested.remove(setting);
                let instead = had.settings.iter().find(|own| {
                    FaultsAndSettings::name_of(own) == FaultsAndSettings::name_of(setting)
                });
                self.untested.extend(
                    instead.into_iter().flat_map(|instead| [setting.clone(), instead.clone()]),
                );
            }
        }
    }

    /// The folders of all runs that it keeps.
    pub(crate) fn runs(&self) -> BTreeSet<&str> {
        let others = self.occurrences.iter().map(|seen| &seen.folder);
        [&self.folder, &self.smallest().folder]
            .into_iter()
            .chain(others)
            .flatten()
            .chain(self.also.values())
            .map(String::as_str)
            .collect()
    }

    /// Replaces the folders of its runs, and its commands.
    pub(crate) fn move_runs(
        &mut self,
        folder: &dyn Fn(&str) -> Option<String>,
        command: &dyn Fn(&str) -> String,
    ) {
        self.folder = self.folder.as_deref().and_then(folder);
        self.command = command(&self.command);
        self.occurrences.move_runs(folder);
        self.also = std::mem::take(&mut self.also)
            .into_iter()
            .filter_map(|(failure, run)| Some((failure, folder(&run)?)))
            .collect();
        self.further_plans = std::mem::take(&mut self.further_plans)
            .into_iter()
            .map(|(plan, summary)| (command(&plan), summary))
            .collect();
        self.shrunk.iter_mut().for_each(|shrunk| shrunk.move_runs(folder, command));
    }

    /// The number of its next repetition, if a repetition is due.
    pub(crate) fn start_repetition(&mut self) -> Option<u32> {
        let needed = match self.smallest().is_sealed() {
            true => u32::from(self.is_sealed()),
            false => CONFIRMATIONS,
        };
        let is_open =
            self.confirmed < needed && self.repeated < REPETITIONS_MAX && self.lead.check != START;
        let is_due =
            is_open && !self.is_being_repeated && self.trial.is_some() && self.accepted.is_none();
        self.is_being_repeated |= is_due;
        is_due.then_some(self.repeated + 1)
    }

    /// Whether this run is its example. Several findings can share a run.
    pub(crate) fn has_run(&self, trial: &GeneratedCase, seed: u64) -> bool {
        self.seed == seed && self.trial.as_ref() == Some(trial)
    }

    /// Counts a repetition, with the failures that it had.
    pub(crate) fn end_repetition(&mut self, failures: &[Signature]) {
        self.is_being_repeated = false;
        let is_confirmed = failures.iter().any(|seen| self.is_about(seen));
        // A run that stopped early refutes nothing.
        self.repeated += u32::from(self.visible_at.take().is_none() || is_confirmed);
        self.confirmed += u32::from(is_confirmed);
        self.is_written = false;
    }

    /// Whether this failure leads one of its runs, in any workload, or is one of its symptoms.
    pub(crate) fn is_about(&self, failure: &Signature) -> bool {
        let leads = self.occurrences.iter().filter_map(|seen| seen.own.first());
        [&self.lead]
            .into_iter()
            .chain(leads)
            .chain(&self.symptoms)
            .any(|lead| lead.resembles(failure))
    }

    /// Whether it is probably the defect of a finding of another night.
    pub(crate) fn is_same_defect(&self, other: &Finding) -> bool {
        // A failed recovery follows many crashes, and so does not link a hang to them.
        let includes =
            |one: &Finding, lead: &Signature| lead.check != RECOVERY && one.occurrences.has(lead);
        let has_same_failure = self.is_about(&other.lead)
            || includes(self, &other.lead)
            || includes(other, &self.lead);
        // Wrong data says less about its cause than the words of a crash do.
        let has_same_trigger = self.explains(other) && other.explains(self);
        let has_same_subject = self.subjects().any(|own| other.subjects().any(|it| it == own));
        has_same_failure
            && self.has_system_of(other)
            && (!self.lead.is_wrong_data()
                || has_same_trigger && (has_same_subject || !self.lead.is_whole_check()))
    }

    /// A suite may test several systems.
    pub(crate) fn has_system_of(&self, other: &Finding) -> bool {
        self.system().zip(other.system()).is_none_or(|(own, other)| own == other)
    }

    /// None for a simulated cluster.
    pub(crate) fn system(&self) -> Option<&str> {
        self.occurrences.iter().next().map(|seen| seen.run.conditions.system.as_str())
    }

    /// The cases of its runs, or else their workloads.
    pub(crate) fn subjects(&self) -> impl Iterator<Item = &str> {
        let all = self.occurrences.iter().flat_map(|seen| match seen.own.first() {
            Some(Signature { workload: Some(workload), .. }) if seen.case.is_none() => {
                vec![workload.as_str()]
            }
            _ => green::subjects(seen.case.as_deref(), &seen.run),
        });
        BTreeSet::from_iter(all).into_iter()
    }

    /// Keeps the shorter of two commands that repeat it in a fresh checkout.
    pub(crate) fn offer_command(&mut self, command: String) {
        self.portable_command =
            self.portable_command.take().into_iter().chain([command]).min_by_key(String::len);
    }

    /// Such as `in 4 runs, and in 3 of 3 repetitions`.
    pub(crate) fn frequency(&self) -> String {
        let runs = format!("in {}", words::counted(self.times, "run"));
        match self.repeated {
            0 => runs,
            all => format!("{runs}, and in {} of {all} repetitions", self.confirmed),
        }
    }
}

/// The promise that a failure of this check breaks, in the run in this folder.
fn promise(folder: &Path, check: &str) -> &'static str {
    let expected = ::check::promise::expectations_of_run(folder).unwrap_or_default();
    if let Some(expected) = expected.iter().find(|expected| expected.property == check) {
        return checker(expected.model, Some(expected.property))
            .map_or("The model of the workload explains every result.", |checker| checker.about);
    }
    match check {
        COMMANDS => "Every test command that ends by itself exits with 0.",
        ASSERTIONS => "The assertions inside the nodes and the client programs hold.",
        RECOVERY => "After the last fault, every node serves clients again and catches up.",
        START => "The cluster starts with every setting that its description offers.",
        TERMS => "A term has at most one leader.",
        _ if is_limit(check) => "The system serves within its limits.",
        _ => "Nodes keep running, and agree on their state.",
    }
}

#[cfg(test)]
impl Finding {
    /// The first finding of a run in this folder, whose files are gone; see [`Evidence::example`].
    pub(crate) fn example(folder: &str, had: &[&str], failures: &[&str]) -> Finding {
        let run = JudgedRun {
            root: Path::new("/nowhere"),
            folder,
            case: None,
            evidence: &Evidence::example(had, failures),
        };
        Finding::from_run(&run, &Accepted::default()).remove(0)
    }
}
