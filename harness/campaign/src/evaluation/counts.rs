//! Gives each run a status, and counts the statuses for the campaign and for each case. Pure.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use nemesis::FaultClass;
use platform::output;
use report::checklist;
use report::exit_code::Exit;
use report::words;
use runner::failure::{
    Evidence, HARNESS, InconclusiveCheck, InconclusiveKind, START, Signature, USAGE,
};
use runner::run::command_line::quoted;
use serde::{Deserialize, Serialize};

use super::item::{Item, ItemKind, list_cases};
use super::{Journal, Request, Untested};
use crate::executor::jobs::RETRIES_MAX;
use crate::grouping::Occurrence;
use crate::outcome::{Executions, Observations, RunOutcome, RunPurpose};

/// Maximum length of a quoted reason, in characters.
const REASON_MAX: usize = 300;
/// Maximum number of cases whose waivers a hint names.
const WAIVERS_SHOWN: usize = 3;

/// What one run shows about the system, once accepted failures are suppressed. Each text is the reason
/// for the status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RunStatus {
    /// The run has a failure that is not accepted.
    Failed,
    /// A check could not decide whether the run failed, for example because the checker ran out of
    /// time. A later valid run does not make up for that.
    Undecided(String),
    /// An accepted failure, such as a cluster that stays down, may have hidden other failures.
    MaskedByAcceptedFailure(String),
    /// The harness itself failed.
    HarnessError(String),
    /// The harness refused the options of the run.
    BadUsage(String),
    /// The run did not test what it should, for example because a fault had no effect.
    NothingTested(String),
    /// All checks passed, apart from accepted failures that cannot hide other failures.
    Valid,
}

impl RunStatus {
    /// The status of a whole run, given its `occurrences` from [`Occurrence::all_of`].
    pub(crate) fn of_run(run: &Evidence, occurrences: &[Occurrence]) -> RunStatus {
        RunStatus::of(run, occurrences, None)
    }

    /// With a `workload`, failures and inconclusive checks of the run's other workloads are ignored.
    fn of(run: &Evidence, occurrences: &[Occurrence], workload: Option<&str>) -> RunStatus {
        let applies = |own: &Option<String>| {
            own.is_none() || workload.is_none() || own.as_deref() == workload
        };
        let inconclusive = || run.inconclusive.iter().filter(|it| applies(&it.workload));
        let mut unaccepted =
            occurrences.iter().filter(|it| it.accepted.is_none()).flat_map(Occurrence::signatures);
        if unaccepted.any(|failure| applies(&failure.workload)) {
            RunStatus::Failed
        } else if let Some(it) = inconclusive().find(|it| it.kind == InconclusiveKind::Undecided) {
            RunStatus::Undecided(shortened(&format!("{}: {}", it.check, it.reason)))
        } else if let Some(failure) = run.masking_failures().find(|it| applies(&it.workload)) {
            RunStatus::MaskedByAcceptedFailure(shortened(&format!(
                "an accepted failure may hide others ({failure})"
            )))
        } else if let Some(it) = inconclusive().find(|it| it.check == HARNESS) {
            RunStatus::HarnessError(shortened(&it.reason))
        } else if let Some(it) = inconclusive().find(|it| it.check == USAGE) {
            RunStatus::BadUsage(shortened(&it.reason))
        } else {
            inconclusive()
                .next()
                .map_or(RunStatus::Valid, |it| RunStatus::NothingTested(shortened(&it.reason)))
        }
    }

    /// Whether the harness failed or refused the run, so that the system was not tested.
    pub(crate) fn is_error(&self) -> bool {
        matches!(self, RunStatus::HarnessError(_) | RunStatus::BadUsage(_))
    }

    fn reason(&self) -> &str {
        use RunStatus::{
            BadUsage, HarnessError, MaskedByAcceptedFailure, NothingTested, Undecided,
        };
        match self {
            RunStatus::Failed | RunStatus::Valid => "",
            Undecided(reason) | MaskedByAcceptedFailure(reason) | NothingTested(reason) => reason,
            HarnessError(reason) | BadUsage(reason) => reason,
        }
    }
}

fn shortened(reason: &str) -> String {
    output::one_line(&words::shorten(reason, REASON_MAX))
}

/// The number of a campaign's runs with each status. The JSON names are those of released files.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunCounts {
    /// Number of runs that tested a case. Repetitions and experiments are not included.
    pub runs: u64,
    pub valid: u64,
    /// Number of runs that were undecided or tested nothing.
    pub unknown: u64,
    /// Number of runs that the harness refused or could not complete.
    #[serde(rename = "failed")]
    pub errors: u64,
    /// Number of runs in which an accepted failure may have hidden other failures.
    pub(crate) masked: u64,
    /// Number of runs about known failures: repetitions, experiments and scenarios of accepted findings.
    pub(crate) experiments: u64,
    /// The counts of each case that was started. In a search, each workload counts as a case.
    pub cases: BTreeMap<String, CaseCounts>,
    /// The inconclusive runs by their cause, for example `could not be decided`.
    #[serde(rename = "unjudged")]
    inconclusive: BTreeMap<String, InconclusiveRuns>,
    /// The number of runs in which several workloads were valid, by those workloads. Each of them counts such a run.
    #[serde(skip)]
    pub(super) passed_together: BTreeMap<BTreeSet<String>, u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct InconclusiveRuns {
    count: u64,
    /// The detailed reason of the first of these runs.
    example: String,
}

/// The number of one case's runs with each [`RunStatus`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CaseCounts {
    pub(crate) runs: u64,
    pub valid: u64,
    failed: u64,
    undecided: u64,
    #[serde(rename = "not_made")]
    pub(crate) harness_errors: u64,
    #[serde(rename = "refused")]
    bad_usage: u64,
    /// Number of runs whose cluster did not start.
    #[serde(rename = "unstarted")]
    failed_starts: u64,
    /// The classes of all faults in the valid and the failed runs.
    pub(super) faults: BTreeSet<FaultClass>,
    /// The kinds of fault whose effect was confirmed in those runs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    confirmed_faults: BTreeSet<String>,
    /// Why the first undecided run, or else the latest inconclusive run, was not valid.
    pub(crate) reason: String,
    /// The command that repeats the run from which `reason` is taken.
    command: String,
}

impl CaseCounts {
    fn of_run(run: &RunOutcome, status: &RunStatus) -> CaseCounts {
        let is_conclusive = matches!(status, RunStatus::Valid | RunStatus::Failed);
        CaseCounts {
            runs: 1,
            valid: (*status == RunStatus::Valid).into(),
            failed: (*status == RunStatus::Failed).into(),
            undecided: matches!(status, RunStatus::Undecided(_)).into(),
            harness_errors: matches!(status, RunStatus::HarnessError(_)).into(),
            bad_usage: matches!(status, RunStatus::BadUsage(_)).into(),
            failed_starts: run
                .evidence
                .failures
                .iter()
                .any(|it: &Signature| it.check == START)
                .into(),
            faults: if is_conclusive {
                run.evidence.conditions.had.faults.clone()
            } else {
                BTreeSet::new()
            },
            confirmed_faults: if is_conclusive {
                run.observations.confirmed_faults.clone()
            } else {
                BTreeSet::new()
            },
            reason: status.reason().to_owned(),
            command: run.portable_command.clone(),
        }
    }

    fn add(&mut self, other: CaseCounts) {
        if self.undecided == 0 && !other.reason.is_empty() {
            self.reason = other.reason;
            self.command = other.command;
        }
        self.runs += other.runs;
        self.valid += other.valid;
        self.failed += other.failed;
        self.undecided += other.undecided;
        self.harness_errors += other.harness_errors;
        self.bad_usage += other.bad_usage;
        self.failed_starts += other.failed_starts;
        self.faults.extend(other.faults);
        self.confirmed_faults.extend(other.confirmed_faults);
    }

    /// The exit code that the case asks for. Failures are not considered, because findings report them.
    fn exit(&self) -> Exit {
        match self {
            CaseCounts { undecided: 1.., .. } => Exit::Unknown,
            _ if self.valid > 0 => Exit::Valid,
            _ if self.bad_usage == self.runs => Exit::BadUsage,
            _ if self.harness_errors + self.bad_usage == self.runs => Exit::HarnessFailure,
            _ => Exit::Unknown,
        }
    }

    /// Whether all runs of the case were inconclusive in a way that another run may not be.
    pub(crate) fn is_worth_retrying(&self) -> bool {
        self.valid + self.failed + self.undecided == 0 && self.bad_usage < self.runs
    }

    /// Whether some run of the case got past the start of its cluster, and was valid or has failed.
    pub(crate) fn is_tested(&self) -> bool {
        self.valid > 0 || self.failed > self.failed_starts
    }
}

/// Counts the statuses of a campaign's runs, and adds up their observations.
pub(super) fn sum<'a>(
    runs: impl Iterator<Item = (&'a RunOutcome, &'a Vec<Occurrence>)>,
    journal: &Journal,
    request: &Request,
) -> (RunCounts, Observations) {
    let mut counts = RunCounts::default();
    let (mut current, mut earlier) = (request.expected.clone(), Observations::default());
    for totals in &journal.imported_totals {
        let is_current = totals.ended_after >= request.current_from;
        counts.add_totals(totals.counts.clone(), is_current);
        if totals.ended_after >= request.same_programs_from {
            if is_current { &mut current } else { &mut earlier }.add(&totals.observations);
        }
    }
    let mut harmless_refusals = &current.refused_calls | &earlier.refused_calls;
    for (run, occurrences) in runs {
        let is_current = run.ended_after >= request.current_from;
        let run = &*without_waived_checks(run, &request.untested);
        let status = RunStatus::of_run(&run.evidence, occurrences);
        match run.purpose {
            RunPurpose::Case(_) | RunPurpose::Generated => {
                counts.add_run(run, &status);
                // A run that the budget cut short before it tested anything is no failed attempt. A suite reports
                // such a case as not run, but a search has counted the run's workloads as tried.
                let is_untested =
                    run.case().is_some() && matches!(status, RunStatus::NothingTested(_));
                let is_void = run.was_cut_short && (status.is_error() || is_untested);
                if !is_void {
                    counts.add_to_cases(run, occurrences, is_current);
                }
            }
            // The imported totals count this run as failed, which it no longer is if it is accepted now.
            RunPurpose::Imported { .. }
                if status != RunStatus::Failed
                    && run.failures.iter().all(|it| it.accepted_as.is_none()) =>
            {
                counts.add_to_cases(run, occurrences, is_current);
            }
            // Such a run cannot make its workload pass, but it may hide a failure like any other run.
            RunPurpose::Preflight
                if matches!(status, RunStatus::Undecided(_))
                    && !run.evidence.was_disk_too_full() =>
            {
                counts.add_to_cases(run, occurrences, is_current);
            }
            _ => counts.experiments += u64::from(run.purpose.is_follow_up()),
        }
        if run.ended_after >= request.same_programs_from {
            if is_current { &mut current } else { &mut earlier }.add(&run.observations);
        }
        if status == RunStatus::Valid {
            harmless_refusals.extend(run.observations.refused_calls.iter().cloned());
        }
    }
    counts.experiments +=
        journal.entry_reports.iter().map(|report| u64::from(report.runs)).sum::<u64>();
    current.add_earlier(earlier);
    (counts, Observations { refused_calls: harmless_refusals, ..current })
}

/// The outcome of `run` without the inconclusive checks that the user has waived.
fn without_waived_checks<'a>(run: &'a RunOutcome, untested: &Untested) -> Cow<'a, RunOutcome> {
    let is_waived = |it: &InconclusiveCheck| untested.is_waived(checklist::waiver(&it.check));
    let mut run = Cow::Borrowed(run);
    if run.evidence.inconclusive.iter().any(is_waived) {
        run.to_mut().evidence.inconclusive.retain(|it| !is_waived(it));
    }
    run
}

impl RunCounts {
    fn add_run(&mut self, run: &RunOutcome, status: &RunStatus) {
        self.runs += 1;
        let (count, cause) = match status {
            RunStatus::Failed => return,
            RunStatus::Valid => (&mut self.valid, None),
            RunStatus::MaskedByAcceptedFailure(_) => (&mut self.masked, None),
            RunStatus::HarnessError(_) | RunStatus::BadUsage(_) => {
                (&mut self.errors, Some(("could not be run".to_owned(), run.error.clone())))
            }
            RunStatus::NothingTested(reason) => {
                let check = run.evidence.inconclusive.first().map_or("", |it| &it.check);
                (
                    &mut self.unknown,
                    Some((
                        format!("gave an inconclusive result (check `{check}`)"),
                        reason.clone(),
                    )),
                )
            }
            RunStatus::Undecided(reason) => {
                let example = format!("{}: {reason}", run.folder.as_deref().unwrap_or_default());
                (&mut self.unknown, Some(("could not be decided".to_owned(), example)))
            }
        };
        *count += 1;
        if let Some((cause, example)) = cause {
            let first = || InconclusiveRuns { count: 0, example: shortened(&example) };
            self.inconclusive.entry(cause).or_insert_with(first).count += 1;
        }
    }

    fn add_to_cases(&mut self, run: &RunOutcome, occurrences: &[Occurrence], is_current: bool) {
        let mut passed = BTreeSet::new();
        for case in run.tested_cases() {
            let status =
                RunStatus::of(&run.evidence, occurrences, run.case().is_none().then_some(case));
            passed.extend((is_current && status == RunStatus::Valid).then(|| case.to_owned()));
            self.add_to_case(case.to_owned(), CaseCounts::of_run(run, &status), is_current);
        }
        if passed.len() > 1 {
            *self.passed_together.entry(passed).or_default() += 1;
        }
    }

    /// Runs from before `hunt --continue` may have tested an older build, so they prove nothing about
    /// a case. An undecided run still counts, as a failure does.
    fn add_to_case(&mut self, case: String, counts: CaseCounts, is_current: bool) {
        if is_current || counts.undecided > 0 {
            self.cases.entry(case).or_default().add(counts);
        }
    }

    fn add_totals(&mut self, other: RunCounts, is_current: bool) {
        self.runs += other.runs;
        self.valid += other.valid;
        self.unknown += other.unknown;
        self.errors += other.errors;
        self.masked += other.masked;
        self.experiments += other.experiments;
        other
            .cases
            .into_iter()
            .for_each(|(case, counts)| self.add_to_case(case, counts, is_current));
        for (cause, InconclusiveRuns { count, example }) in other.inconclusive {
            self.inconclusive
                .entry(cause)
                .or_insert(InconclusiveRuns { count: 0, example })
                .count += count;
        }
    }

    /// Whether a fault of this kind has taken effect in a run with a verdict, on the current build of the system.
    pub(super) fn has_tested_fault(&self, kind: &str) -> bool {
        self.cases.values().any(|case| case.confirmed_faults.contains(kind))
    }

    /// Whether any case has a valid run on the current build of the system.
    pub(super) fn has_valid_run(&self) -> bool {
        self.cases.values().any(|case| case.valid > 0)
    }

    /// Items for the cases that have an undecided run or lack a valid run. Cases with the same reason
    /// share an item.
    pub(super) fn inconclusive_cases(&self, has_findings: bool, untested: &Untested) -> Vec<Item> {
        let mut by_reason: BTreeMap<(&str, i32), Vec<(&String, &CaseCounts)>> = BTreeMap::new();
        for (name, case) in self.cases.iter().filter(|(_, case)| case.exit() != Exit::Valid) {
            if case.undecided == 0 && untested.is_waived(&format!("case:{name}")) {
                continue;
            }
            // A finding already explains a failed case, and a search with a finding skips its retries.
            let has_retries_left = case.is_worth_retrying() && case.runs <= RETRIES_MAX.into();
            if !has_findings || case.undecided > 0 || case.failed == 0 && !has_retries_left {
                by_reason.entry((&case.reason, case.exit().code())).or_default().push((name, case));
            }
        }
        let item = |cases: Vec<(&String, &CaseCounts)>| {
            let first = cases[0].1;
            let count =
                |case: &CaseCounts| if first.undecided > 0 { case.undecided } else { case.runs };
            let runs = cases.iter().map(|(_, case)| count(case)).max().unwrap_or_default();
            let problem = match first.undecided {
                0 => format!("had no valid run in {}", words::format_count(runs, "attempt")),
                _ => format!("had {}", words::format_count(runs, "undecided run")),
            };
            let cases = BTreeSet::from_iter(cases.iter().map(|(name, _)| String::clone(name)));
            let title = format!("{} {problem}: {}", list_cases(&cases), first.reason);
            let command = Some(first.command.clone()).filter(|command| !command.is_empty());
            let waivers = Vec::from_iter(cases.iter().map(|name| format!("case:{name}")));
            let detail = (first.undecided == 0 && first.exit() == Exit::Unknown).then(|| {
                let option = |waiver: &String| format!("--waive {}", quoted(waiver.as_ref()));
                let options = Vec::from_iter(waivers.iter().take(WAIVERS_SHOWN).map(option));
                format!("hint: to pass without a valid run: {}", options.join(" "))
            });
            Item {
                runs: Executions::only_runs(runs),
                cases,
                command,
                detail,
                ..Item::new(ItemKind::Inconclusive, first.exit(), title)
            }
        };
        by_reason.into_values().map(item).collect()
    }

    /// One sentence for each cause of inconclusive runs, the most frequent cause first.
    pub(super) fn describe_inconclusive_runs(&self) -> Vec<String> {
        let mut causes = Vec::from_iter(&self.inconclusive);
        causes.sort_by_key(|(_, runs)| Reverse(runs.count));
        let sentence = |(cause, runs): (&String, &InconclusiveRuns)| {
            format!("{} {cause}: {}", words::format_count(runs.count, "run"), runs.example)
        };
        causes.into_iter().map(sentence).collect()
    }
}
