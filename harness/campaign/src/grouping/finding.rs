//! A finding: all failed runs that probably show one defect. Pure.

use std::collections::{BTreeMap, BTreeSet};

use platform::output;
use report::words;
use runner::failure::{
    FaultsAndSettings, SPIN, START, Signature, Trigger, is_limit, title, without_numbers,
};
use runner::scenario::Rate;

use super::Occurrence;
use super::across_runs::{FindingContext, OccurrenceGroup};
use super::profile::Profile;
use crate::acceptance::Label;
use crate::outcome::{Executions, Explanation, FailureId, RunOutcome, RunPurpose};

/// Maximum number of variants that a page lists. Those with the fewest faults are chosen.
const VARIANTS_MAX: usize = 8;

/// All failed runs that probably show one defect. A finding gets one page, and one row in the table of
/// results. Findings are never stored or updated: each evaluation computes them from the runs.
#[derive(Debug, Clone)]
pub struct Finding {
    /// The failures of each run, in the order in which the runs ended. Never empty.
    pub occurrences: Vec<Occurrence>,
    /// The occurrence that experiments and repetitions start from.
    pub example: Occurrence,
    /// The run that reports quote: the shrunk form of `example`, or `example` if it was not shrunk.
    pub(crate) smallest: Occurrence,
    /// The results of the experiments on `example`. Empty until some have ended.
    pub explanation: Explanation,
    /// The trigger of `explanation`, without the parts that other runs of the finding have refuted.
    pub trigger: Option<Trigger>,
    /// The failures of the runs besides the primary failure, as text, each with the folder of one run.
    pub(crate) other_failures: BTreeMap<String, Option<String>>,
    /// How many runs had the primary failure too, but as a symptom or an instance of another finding.
    pub(super) elsewhere: Executions,
    /// How many repetitions of `example` failed in the same way.
    pub repetitions: Rate,
    /// How many runs with real processes failed in the same way as the simulated runs.
    pub(crate) in_real_world: Rate,
    /// The system calls that the simulation refused in every run of the finding.
    pub(crate) refused_calls: BTreeSet<String>,
    /// Whether the simulation may have caused the failure, and no real run has confirmed it. Such a
    /// finding makes the campaign inconclusive instead of invalid.
    pub(crate) is_suspected: bool,
    pub(crate) profile: Profile,
}

impl Finding {
    pub(super) fn new(group: OccurrenceGroup, context: &FindingContext<'_>) -> Finding {
        let OccurrenceGroup { mut profile, mut occurrences } = group;
        occurrences.sort_by(|one, other| one.run.ended_after.total_cmp(&other.run.ended_after));
        let example = best_example(&occurrences, &profile, context).clone();
        let mut explanation = match context.explanations.get(&example.id()) {
            Some(explanation) => Explanation::clone(explanation),
            None => Explanation { about: example.id(), ..Explanation::default() },
        };
        if is_limit(&example.primary().signature.check) {
            // A limit is set for one load. With a smaller load, a correct system may miss it too.
            explanation.smaller_run = None;
        }
        let smaller = explanation.smaller_run.as_ref().and_then(|run| example.in_smaller_run(run));
        let trigger = explanation.trigger.clone().filter(|it| profile.always_had(&it.needs));
        let trigger = trigger.map(|trigger| without_refuted_settings(trigger, &occurrences));
        profile.primary = example.primary().signature.clone();
        profile.needs = trigger.as_ref().map(|trigger| trigger.needs.clone());

        let is_spin = profile.primary.check == SPIN;
        let (mut repetitions, mut in_real_world) = (Rate::default(), Rate::default());
        for run in &context.follow_ups {
            let failures = || run.evidence.failures.iter();
            let has_failure =
                || failures().any(|failure| profile.has_primary_failure_like(failure));
            match run.purpose {
                // A repetition that stopped early may pass only because it stopped.
                RunPurpose::Repetition { of, stops_early }
                    if of == example.run.id && (has_failure() || !stops_early) =>
                {
                    repetitions.runs += 1;
                    repetitions.failed += u32::from(has_failure());
                }
                RunPurpose::RealWorldCheck(about)
                    if occurrences.iter().any(|it| it.id() == about) =>
                {
                    // With real processes, a node in an endless loop shows as a failed recovery that no
                    // crash explains.
                    let is_unexplained_hang =
                        |it: &Signature| it.is_hang() && run.evidence.causes_of(it).is_empty();
                    let has_hung = is_spin && failures().any(is_unexplained_hang);
                    in_real_world.runs += 1;
                    in_real_world.failed += u32::from(has_failure() || has_hung);
                }
                _ => {}
            }
        }
        let mut refused_calls = example.primary().refused_calls.clone();
        refused_calls
            .retain(|call| occurrences.iter().all(|it| it.primary().refused_calls.contains(call)));
        // A loop that waits for the clock may end much sooner in a real run.
        let may_be_wait = is_spin && occurrences.iter().all(|it| !it.primary().is_endless);
        let may_be_artefact = may_be_wait
            || is_start_of_experiment(&occurrences)
            || !refused_calls.is_subset(context.harmless_refusals);
        Finding {
            other_failures: other_failures(&occurrences, &profile.primary, &explanation),
            smallest: smaller.unwrap_or_else(|| example.clone()),
            is_suspected: profile.accepted.is_none()
                && may_be_artefact
                && in_real_world.failed == 0,
            occurrences,
            example,
            explanation,
            trigger,
            elsewhere: Executions::default(),
            repetitions,
            in_real_world,
            refused_calls,
            profile,
        }
    }

    /// Whether the finding makes its campaign invalid, because it is neither accepted nor suspected.
    pub fn is_failure(&self) -> bool {
        self.accepted_label().is_none() && !self.is_suspected
    }

    /// The accepted finding that suppresses all failures of this finding, if there is one.
    pub fn accepted_label(&self) -> Option<&Label> {
        self.profile.accepted.as_ref()
    }

    /// The signature of the example's primary failure.
    pub fn signature(&self) -> &Signature {
        &self.profile.primary
    }

    /// The faults and settings that the failure needs. `None` unless experiments have isolated them.
    pub fn required_faults_and_settings(&self) -> Option<&FaultsAndSettings> {
        self.profile.needs.as_ref()
    }

    /// Whether `failure` is the primary failure of one of the finding's occurrences.
    pub fn contains(&self, failure: FailureId) -> bool {
        self.occurrences.iter().any(|it| it.id() == failure)
    }

    /// Seconds from the start of the campaign to the end of the finding's first run.
    pub fn found_after(&self) -> f64 {
        self.occurrences[0].run.ended_after
    }

    /// The executions that have the finding, apart from the repetitions and experiments on its own failure.
    pub fn executions(&self) -> Executions {
        Executions::of(self.occurrences.iter().map(|it| &*it.run))
    }

    /// The number of its [`Finding::executions`] that tested the system.
    pub fn run_count(&self) -> u64 {
        self.executions().runs
    }

    /// Those of its executions that have `failure`.
    pub(super) fn outcomes_with(&self, failure: &Signature) -> impl Iterator<Item = &RunOutcome> {
        let with =
            self.occurrences.iter().filter(move |it| it.signatures().any(|it| it == failure));
        with.map(|it| &*it.run)
    }

    /// Whether the failure occurs only under the disk model posix, and not under ext4.
    pub(crate) fn needs_posix(&self) -> bool {
        self.explanation.needs_posix && self.common_settings().contains("--disk-model=posix")
    }

    /// The unusual options that all runs had, and without which the example has passed.
    pub(crate) fn needed_options(&self) -> BTreeSet<String> {
        &self.explanation.needed_options & &self.common_settings()
    }

    /// Of the files that the smallest run has lost, those that most other runs have lost too, the outermost first.
    pub(crate) fn lost_files(&self) -> Vec<&str> {
        let own = &self.smallest.primary().lost_files;
        let runs_with = |file: &str| {
            let file = without_numbers(file);
            let has_it = |it: &&Occurrence| {
                it.primary().lost_files.iter().any(|it| without_numbers(it) == file)
            };
            self.occurrences.iter().filter(has_it).count()
        };
        let most = own.iter().map(|file| runs_with(file)).max();
        let mut files =
            Vec::from_iter(own.iter().map(String::as_str).filter(|it| Some(runs_with(it)) == most));
        files.sort_by_key(|file| file.matches('/').count());
        files
    }

    /// The known bug of the tested version that has the symptom of the smallest run. A larger run may have had
    /// the bug's faults only by chance.
    pub(crate) fn known_as(&self) -> Option<&Label> {
        self.smallest.primary().known_as.as_ref()
    }

    /// For example `same symptom as the known bug “A watch skips changes”: LINK`.
    pub(crate) fn describe_known_bug(&self) -> Option<String> {
        let Label { title, issue } = self.known_as()?;
        Some(format!("same symptom as the known bug “{title}”: {issue}"))
    }

    /// The settings that all runs of the finding had.
    pub(crate) fn common_settings(&self) -> BTreeSet<String> {
        let settings =
            |it: &Occurrence, setting| it.run.evidence.conditions.had.settings.contains(setting);
        let of_example = self.example.run.evidence.conditions.had.settings.iter();
        of_example
            .filter(|setting| self.occurrences.iter().all(|it| settings(it, *setting)))
            .cloned()
            .collect()
    }

    /// Whether `accept` takes the finding without `--leave-out`. It refuses an entry that would turn a
    /// check off in all runs, and one for a silent crash.
    pub(crate) fn can_be_accepted(&self) -> bool {
        let had = &self.smallest.run.evidence.conditions.had;
        !self.signature().is_silent_crash()
            && (!self.signature().is_whole_check()
                || !self.smallest.run.plan.is_empty()
                || !self.required_faults_and_settings().unwrap_or(had).is_empty())
    }

    /// Whether experiments and `shrink` can work on the finding.
    pub(crate) fn can_be_explained(&self) -> bool {
        self.is_failure()
            && self.example.run.folder.is_some()
            && self.signature().allows_experiments()
    }

    /// The cases of a suite, or the workloads of a search, in which the failure occurred.
    pub fn cases(&self) -> BTreeSet<&str> {
        self.occurrences.iter().flat_map(Occurrence::cases).collect()
    }

    /// The folders of all runs of the finding that still have their files.
    pub fn folders(&self) -> BTreeSet<&str> {
        let of_runs = self.occurrences.iter().chain([&self.smallest]).map(|it| &it.run.folder);
        of_runs.chain(self.other_failures.values()).flatten().map(String::as_str).collect()
    }

    /// The further runs of a finding in the store's simulation whose fault plans were saved.
    pub fn further_plans(&self) -> impl Iterator<Item = &Occurrence> {
        let has_plan = |run: &RunOutcome| {
            run.purpose == RunPurpose::StoreSimulation && !run.command.is_empty()
        };
        self.occurrences.iter().filter(move |it| has_plan(&it.run) && it.id() != self.example.id())
    }

    /// For example `Lost write after a power loss`. The title is that of the smallest run, because
    /// that run has only the faults that matter.
    pub fn title(&self) -> String {
        let failure = self.smallest.primary();
        let title = if failure.title.is_empty() { &failure.summary } else { &failure.title };
        let title = match self.explanation.stack.as_ref().and_then(|it| it.function.as_ref()) {
            Some(function) => format!("{title}, in {}", report::words::shorten(function, 80)),
            None => title.clone(),
        };
        match (self.needs_posix(), self.lost_files().first()) {
            (false, _) => title,
            (true, None) => format!("{title} (needs the disk model posix)"),
            (true, Some(file)) => format!("{title} (needs the disk model posix; lost {file})"),
        }
    }

    /// For example `needs a restart`, or `seen with a kill and a pause` until that is known. `None` if the finding has no files to experiment with.
    pub(crate) fn describe_trigger(&self) -> Option<String> {
        let settings = || Vec::from_iter(self.common_settings());
        self.example.run.folder.as_ref().map(|_| match self.required_faults_and_settings() {
            Some(needs) => format!("needs {needs}"),
            None if self.signature().check == START && !settings().is_empty() => {
                format!("occurred with {}", words::join_with_and(&settings()))
            }
            None => {
                let of_run = &self.smallest.run.evidence.conditions.faults;
                let kinds = self.smallest.primary().faults.as_ref().unwrap_or(of_run);
                match kinds.is_empty() && !of_run.is_empty() {
                    true => "seen before any fault".to_owned(),
                    false => title::seen_with(&Vec::from_iter(kinds.iter().map(String::as_str))),
                }
            }
        })
    }

    /// For example `in 4 runs, and in 3 of 3 repetitions of one of them`. The first number is that of the finding's row.
    pub(crate) fn describe_frequency(&self) -> String {
        let all = self.executions();
        let mut text = format!("in {all}");
        if let Rate { failed, runs: runs @ 1.. } = self.repetitions {
            let of_one =
                if self.occurrences.len() > 1 || all.runs > 1 { " of one of them" } else { "" };
            text += &format!(", and in {failed} of {runs} repetitions{of_one}");
        }
        let same = BTreeSet::from_iter(self.outcomes_with(self.signature()).map(|run| run.id));
        let outcomes = self.occurrences.iter().map(|it| &*it.run);
        let similar = Executions::of(outcomes.filter(|run| !same.contains(&run.id)));
        let remarks = [
            (similar, "with only a similar failure"),
            (self.elsewhere, "of other findings had it too"),
        ];
        let remarks = remarks.iter().filter(|(count, _)| *count != Executions::default());
        let remarks = Vec::from_iter(remarks.map(|(count, had)| format!("{count} {had}")));
        if remarks.is_empty() { text } else { format!("{text} ({})", remarks.join("; ")) }
    }

    /// The different titles that the failure has in the runs of this finding, each with its workload and the
    /// folder of one such run. Grouping is a guess, so a page shows what it has put together.
    pub(crate) fn variants(&self) -> Vec<(String, Option<&String>)> {
        let mut all = BTreeMap::new();
        for occurrence in &self.occurrences {
            let (failure, had) = (occurrence.primary(), &occurrence.run.evidence.conditions.had);
            let workload =
                failure.signature.workload.as_ref().map(|name| format!("; workload {name}"));
            let text = failure.title.clone() + &workload.unwrap_or_default();
            let variant = (text, occurrence.run.folder.as_ref());
            let known = all
                .entry((had.faults.len(), &had.faults, &failure.signature))
                .or_insert(variant.clone());
            *known = if known.1.is_some() { known.clone() } else { variant };
        }
        all.into_values().take(VARIANTS_MAX).collect()
    }

    /// Says why the simulation may have caused the failure, and what real runs have shown. `None` if
    /// there is no such doubt.
    pub(crate) fn describe_suspicion(&self) -> Option<String> {
        let calls = Vec::from_iter(&self.refused_calls);
        let cause = match calls[..] {
            _ if self.occurrences.iter().any(|it| it.primary().is_endless) => return None,
            _ if self.signature().check == SPIN => {
                "A busy wait may end much sooner in a real run".to_owned()
            }
            [] if is_start_of_experiment(&self.occurrences) => {
                "The system may not work under simulation".to_owned()
            }
            [] => return None,
            _ => format!("The simulator does not support {}", words::join_with_and(&calls)),
        };
        let real = self.in_real_world;
        let in_real_world = match real.runs {
            0 => "It was not tried without simulation".to_owned(),
            _ => format!("Without simulation it failed in {real} runs"),
        };
        let conclusion = match real.failed {
            0 if self.is_suspected => {
                ", so it does not count: even a correct system may fail for that reason"
            }
            0 if self.is_failure() => ", but valid runs made the same unsupported calls",
            _ => "",
        };
        Some(output::one_line(&format!("{cause}. {in_real_world}{conclusion}.")))
    }
}

/// Whether the cluster has failed to start only in simulated experiments. The user may never have asked for a
/// simulation.
fn is_start_of_experiment(occurrences: &[Occurrence]) -> bool {
    occurrences.iter().all(|it| {
        it.primary().signature.check == START
            && it.run.is_simulated
            && matches!(it.run.purpose, RunPurpose::Experiment(_))
    })
}

/// The occurrence that tells most about the cause. Among equally good ones, the earliest is chosen.
fn best_example<'a>(
    occurrences: &'a [Occurrence],
    profile: &Profile,
    context: &FindingContext<'_>,
) -> &'a Occurrence {
    let usefulness = |it: &&Occurrence| {
        let explanation = context.explanations.get(&it.id());
        let smallest = explanation.and_then(|it| it.smaller_run.as_ref()).unwrap_or(&it.run);
        let trigger = explanation.and_then(|it| it.trigger.as_ref());
        (
            it.run.folder.is_some() || !it.run.plan.is_empty(),
            !it.primary().signature.may_be_loss(),
            // If one cause has several symptoms, the worst gives the title.
            it.primary().signature.is_loss(),
            // Only a simulated run repeats exactly, and can be traced.
            smallest.is_simulated,
            trigger.is_some_and(|trigger| profile.always_had(&trigger.needs)),
            explanation.map(|it| it.shrink_stage()),
        )
    };
    occurrences.iter().rev().max_by_key(usefulness).expect("a group has an occurrence")
}

/// Removes each setting from the trigger without which the failure has occurred too.
fn without_refuted_settings(mut trigger: Trigger, occurrences: &[Occurrence]) -> Trigger {
    for had in BTreeSet::from_iter(occurrences.iter().map(|it| &it.run.evidence.conditions.had)) {
        let claimed = FaultsAndSettings {
            settings: &trigger.needs.settings | &trigger.untested,
            ..Default::default()
        };
        for setting in claimed.settings.iter().filter(|it| !had.meet_setting(it, &claimed)) {
            trigger.needs.settings.remove(setting);
            trigger.untested.remove(setting);
            // The failure is now known with two values of the setting, and unknown with any third.
            let name = FaultsAndSettings::name_of(setting);
            if let Some(other) =
                had.settings.iter().find(|it| FaultsAndSettings::name_of(it) == name)
            {
                trigger.untested.extend([setting.clone(), other.clone()]);
            }
        }
    }
    trigger
}

fn other_failures(
    occurrences: &[Occurrence],
    primary: &Signature,
    explanation: &Explanation,
) -> BTreeMap<String, Option<String>> {
    let mut folders: BTreeMap<&Signature, Option<&String>> = BTreeMap::new();
    for occurrence in occurrences {
        for signature in occurrence.signatures() {
            let folder = folders.entry(signature).or_default();
            *folder = folder.or(occurrence.run.folder.as_ref());
        }
    }
    let others =
        folders.into_iter().map(|(signature, folder)| (signature.in_any_workload(), folder));
    let others = others.filter(|(signature, _)| !signature.matches_failure(primary));
    let imported = explanation
        .imported_failures
        .iter()
        .map(|(text, folder)| (text.clone(), Some(folder.clone())));
    others
        .map(|(signature, folder)| (signature.to_string(), folder.cloned()))
        .chain(imported)
        .collect()
}
