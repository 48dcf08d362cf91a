//! Takes in the runs of a search as they end: their failures, their share in the verdict, and what the
//! search learns from them.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use platform::output;
use report::assertions::Assertions;
use report::node_log;
use report::recorded_run::RecordedRun;

use super::alone::{self, Alone, Doubt};
use super::behaviour::behaviour;
use super::corpus::{REACHED, with_setup_of};
use super::finding::{Finding, JudgedRun};
use super::places::Places;
use super::plan::Plan;
use super::state::State;
use super::status;
use super::steering::Seen;
use super::strategy::{Search, Started};
use super::triage::Triage;
use crate::campaign::jobs::{EndedJob, Job};
use crate::failure::{CRASH, Evidence, Faults, RECOVERY, START, Signature};
use crate::findings::accepted::Accepted;
use crate::findings::green::{RETRIES_MAX, Standing};
use crate::findings::groups::groups;
use crate::run::sealed_world::{self, repetition};
use crate::run::{combined, failures};

/// The search ends after so many runs in a row that could not be made.
const NOT_MADE_MAX: u32 = 8;

/// The parts of a search that change with each run.
pub(super) struct Intake {
    /// The folder of the search.
    root: PathBuf,
    pub(super) state: State,
    pub(super) search: Search,
    pub(super) triage: Triage,
    pub(super) accepted: Accepted,
    /// The runs whose cluster did not start, until they are made again.
    pub(super) unstarted: VecDeque<Job>,
    /// The time that experiments and repetitions have taken, summed over their runs.
    pub(super) on_findings: Duration,
    pub(super) cpu_on_findings: Duration,
    pub(super) alone: Alone,
    /// Whether a cluster has started. Until then, the machine or the description may be at fault.
    has_started: bool,
    not_made_in_a_row: u32,
    /// A shard must not pass with fewer worlds than it was asked for.
    is_shard: bool,
}

impl Intake {
    pub(super) fn new(
        root: PathBuf,
        state: State,
        search: Search,
        accepted: Accepted,
        is_shard: bool,
    ) -> Intake {
        let triage = Triage::new(root.clone(), search.plan.space.baseline());
        // The preflight has started the system of a user.
        let has_started = state.adapter.is_some();
        Intake {
            root,
            state,
            search,
            triage,
            accepted,
            unstarted: VecDeque::new(),
            on_findings: Duration::ZERO,
            cpu_on_findings: Duration::ZERO,
            alone: Alone::default(),
            has_started,
            not_made_in_a_row: 0,
            is_shard,
        }
    }

    /// Whether too many runs in a row could not be made.
    pub(super) fn has_given_up(&self) -> bool {
        self.not_made_in_a_row >= NOT_MADE_MAX
    }

    /// Takes a run, and removes its folder unless a person will want to read it. `inspect` gets each run
    /// that the search drew, while its folder is there.
    pub(super) fn take(
        &mut self,
        ended: &mut EndedJob,
        inspect: impl FnOnce(&Started, &EndedJob) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.search.release(&ended.job, ended.run.took);
        if alone::is_alone(&ended.job) {
            self.alone.end(ended);
            if ended.run.results.is_some() && !ended.is_late {
                self.state.ledger().forget(&alone::subject(&ended.job));
            }
        }
        let is_example = self.triage.end(&mut self.state.findings, ended);
        let started = self.search.ended(&ended.record.case);
        let mut is_needed = self.withhold_recovery(ended, started.as_ref()) || is_example;
        match started {
            Some(started) if ended.record.repetition => {
                self.state.experiments += 1;
                self.state.findings.add_repetition(
                    &started.trial,
                    ended.record.seed,
                    &ended.evidence.failures,
                );
                self.take_news(ended);
            }
            Some(started) => {
                if started.is_moved {
                    self.charge_findings(ended);
                }
                inspect(&started, ended)?;
                is_needed |= self.take_drawn(&started, ended);
            }
            None => self.take_news(ended),
        }
        let unused = ended
            .record
            .folder
            .as_ref()
            .filter(|folder| !is_needed && !self.state.findings.keep(folder));
        if let Some(folder) = unused {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(self.root.join(folder));
        }
        Ok(())
    }

    fn doubt_about_recovery(&self, ended: &EndedJob, started: Option<&Started>) -> Option<Doubt> {
        ended.evidence.failures.iter().find(|failure| failure.check == RECOVERY)?;
        let Plan { space, places, .. } = &self.search.plan;
        let spec = &ended.job.spec;
        let run = ended.run.folder.as_deref().and_then(|folder| RecordedRun::read(folder).ok());
        let measured = &self.state.corpus.measured;
        let limit = run.map(|run| measured.recovery_limit_after(&run)).unwrap_or_default();
        let is_drawn = started.is_some() && !ended.record.repetition;
        if is_drawn && !space.names("recovery-limit") && limit > spec.recovery_limit {
            return Some(Doubt::ShortLimit(limit));
        }
        (!spec.is_sealed() && *places != Places::Jobs(1)).then_some(Doubt::BusyMachine)
    }

    /// Returns whether the run has to be made again alone.
    fn withhold_recovery(&mut self, ended: &mut EndedJob, started: Option<&Started>) -> bool {
        let Some(doubt) = self.doubt_about_recovery(ended, started) else { return false };
        let remaining = self.accepted.remaining(&ended.evidence);
        let is_settled = |failure: &Signature| {
            !remaining.contains(failure)
                || self.state.findings.counting().any(|known| known.occurrences.has(failure))
        };
        let Some(job) = self.alone.withhold(ended, doubt, is_settled) else { return false };
        let reason = "it missed its limit, and the repetition that decides was not made";
        self.state.ledger().add(&alone::subject(job), &Standing::Missed(reason.to_owned()));
        if let Some(mut started) = started.cloned() {
            started.trial.spec.recovery_limit = job.spec.recovery_limit;
            self.search.adopt(job, started);
        }
        true
    }

    pub(super) fn findings_of(&self, EndedJob { record, evidence, .. }: &EndedJob) -> Vec<Finding> {
        let run = record
            .folder
            .as_deref()
            .filter(|_| !evidence.failures.is_empty())
            .map(|folder| JudgedRun { root: &self.root, folder, evidence });
        run.map(|run| Finding::from_run(&run, &self.accepted)).unwrap_or_default()
    }

    /// Adds the findings of a run, and prints what is new.
    pub(super) fn admit(&mut self, found: Vec<Finding>) {
        for mut finding in found {
            finding.is_announced = true;
            let report = finding
                .folder
                .as_ref()
                .map(|run| self.root.join(run).join("report.html"))
                .filter(|report| report.exists());
            let after = self.state.seconds.max(finding.after);
            if let Some(mut text) = self.state.findings.add(finding, after) {
                text.extend(report.map(|report| format!("  report  {}\n", report.display())));
                status::print(&text);
            }
        }
        self.state.findings.mark_suspects(&self.state.harmless_refusals);
    }

    /// The counts of commands and assertions must not contradict these findings, so they include their runs.
    pub(super) fn admit_preflight(&mut self, found: Vec<Finding>) {
        for run in BTreeSet::from_iter(found.iter().filter_map(|finding| finding.folder.as_ref())) {
            let folder = self.root.join(run);
            self.state.test_commands.add(&report::commands::executions(&folder));
            self.state.goals.add(&Assertions::read(&folder));
        }
        self.admit(found);
    }

    fn charge_findings(&mut self, ended: &EndedJob) {
        self.on_findings += ended.run.took;
        self.cpu_on_findings += ended.run.cpu;
    }

    /// A run about a finding repeats a known failure by design, but it may meet another failure.
    fn take_news(&mut self, ended: &EndedJob) {
        self.charge_findings(ended);
        let mut found = self.findings_of(ended);
        let known = || self.state.findings.0.iter().filter(|known| known.accepted.is_none());
        found.retain(|new| {
            new.accepted.is_none() && !known().any(|known| known.occurrences.has(&new.lead))
        });
        self.admit(found);
    }

    /// Returns whether its folder shows why it has no verdict.
    fn take_drawn(&mut self, started: &Started, ended: &mut EndedJob) -> bool {
        let trial = &started.trial;
        // In the runs of earlier releases a fault at an event may prevent the other faults.
        let faults = if trial.spec.steps.is_empty() || trial.spec.episodes {
            Faults::Required
        } else {
            Faults::Optional
        };
        ended.evidence.gaps.retain(|gap| faults.require(&gap.check));
        let is_first_attempt = started.failed_starts == 0 && !ended.is_late && !self.is_shard;
        if is_first_attempt
            && self.search.gives_up_sealed_world(trial, ended.run.outcome(faults).is_not_made())
        {
            output::note("sealed runs fail; all further runs are real");
        }
        self.judge_start(started, ended);
        let standing = self.count(started, ended);
        let found = self.findings_of(ended);
        self.state.corpus.measured.add_start(&ended.run, trial.spec.world);
        if let Some(folder) = &ended.run.folder {
            self.learn(folder, started, &ended.evidence, &standing);
        }
        self.admit(
            found
                .into_iter()
                .map(|found| found.with_trial(trial.clone(), &ended.record.command))
                .collect(),
        );
        matches!(standing, Standing::Undecided(_) | Standing::NotMade(_))
    }

    /// A busy machine can delay a start, so that run is made again. A start that never succeeds is a failure.
    fn judge_start(&mut self, started: &Started, ended: &mut EndedJob) {
        let EndedJob { run, record, evidence, .. } = ended;
        self.has_started |= run.results.is_some();
        let recorded = run
            .folder
            .as_deref()
            .filter(|_| run.results.is_none())
            .map(failures::read)
            .unwrap_or_default();
        let failed_start = recorded.into_iter().find(|failure| failure.signature.check == START);
        let subject = format!("the start of seed {}", record.seed);
        let Some(failure) = failed_start else {
            if started.failed_starts > 0 && run.results.is_some() {
                self.state.ledger().forget(&subject);
            }
            return;
        };
        self.state.ledger().forget(&subject);
        let is_in_used_world =
            self.search.plan.world.is_none_or(|world| started.trial.is_in(world));
        let earlier =
            || self.state.findings.0.iter().flat_map(|finding| finding.occurrences.iter());
        let is_known = earlier().any(|seen| {
            seen.own.contains(&failure.signature)
                && seen.run.conditions.had == evidence.conditions.had
        });
        let is_certain =
            failure.signature.ended.is_some() || is_known || started.failed_starts >= RETRIES_MAX;
        if is_certain && self.has_started && is_in_used_world {
            evidence.failures.retain(|other| other.check != START);
            evidence.failures.push(failure.signature);
            return;
        }
        // A crash is no matter of time, so it counts even if the next attempt starts.
        evidence
            .failures
            .retain(|other| other.check == CRASH && self.has_started && is_in_used_world);
        if is_in_used_world {
            self.state
                .ledger()
                .add(&subject, &Standing::NotMade(output::one_line(failure.sentence())));
            let again = (started.failed_starts < RETRIES_MAX)
                .then(|| self.search.start_again(&self.state.corpus, started, record.seed));
            self.unstarted.extend(again);
        }
    }

    /// Returns the standing of the whole run.
    fn count(
        &mut self,
        started: &Started,
        EndedJob { run, record, evidence, is_late, .. }: &EndedJob,
    ) -> Standing {
        let state = &mut self.state;
        let remaining = self.accepted.remaining(evidence);
        let standing = Standing::of(evidence, &remaining, None);
        // A run that the end of the budget cuts short was no attempt at its workloads.
        if !is_late || standing.miss().is_none() {
            for workload in combined::parts(&started.trial.spec.workload) {
                state.ledger().add(workload, &Standing::of(evidence, &remaining, Some(workload)));
            }
        }
        state.runs += 1;
        state.unjudged.add(&standing, evidence, record);
        match standing {
            Standing::Valid => state.valid += 1,
            Standing::Spoiled(_) => state.acceptance.lost_runs += 1,
            Standing::Missed(_) | Standing::Undecided(_) => state.unknown += 1,
            Standing::NotMade(_) => state.failed += 1,
            Standing::Failed => {}
        }
        for counts in run.results.iter().flat_map(|results| &results.operations) {
            state.operations += counts.invoked;
            state.succeeded += counts.ok;
        }
        if matches!(standing, Standing::NotMade(_)) {
            status::clear();
            output::note(&format!("the run {} could not be made: {}", record.case, record.summary));
            self.not_made_in_a_row += u32::from(started.failed_starts == 0 || !self.has_started);
            if self.not_made_in_a_row == NOT_MADE_MAX {
                output::note(&format!("the search ends: {NOT_MADE_MAX} runs in a row failed"));
            }
        } else {
            self.not_made_in_a_row = 0;
        }
        standing
    }

    /// Records the behaviour of a run.
    fn learn(
        &mut self,
        folder: &Path,
        started: &Started,
        evidence: &Evidence,
        standing: &Standing,
    ) {
        let Some(read) =
            RecordedRun::read(folder).ok().filter(|_| !matches!(standing, Standing::NotMade(_)))
        else {
            return;
        };
        let state = &mut self.state;
        if *standing == Standing::Valid {
            state.harmless_refusals.extend(repetition::refused_calls(folder));
        }
        let mut seen = behaviour(folder, &read);
        seen.extend(
            evidence.failures.iter().map(|failure| format!("violation {}", failure.anywhere())),
        );
        seen.extend(
            state
                .goals
                .add(&Assertions::read(folder))
                .iter()
                .map(|name| format!("{REACHED}{name}")),
        );
        let observed = sealed_world::observed(folder).ok();
        let has_failed_node = evidence.failures.iter().any(|failure| !failure.is_of_data());
        let further = state.corpus.learn_faults(
            started,
            &read,
            observed.as_ref(),
            &self.search.plan.space,
            has_failed_node,
        );
        state.test_commands.add(&report::commands::executions(folder));
        let installed = node_log::snapshots_installed(folder, &read.facts);
        state.corpus.coverage.add(
            &started.trial.spec.workload,
            &read.faults,
            &read.facts.roles,
            &installed,
        );
        let mut avoided = self.accepted.remaining(evidence);
        avoided.extend(evidence.spoilers().cloned());
        let (recorded, accepted): (Vec<_>, Vec<_>) = failures::read(folder)
            .into_iter()
            .partition(|failure| avoided.contains(&failure.signature));
        let tolerated = groups(accepted).into_iter().filter_map(|group| {
            let entry = self.accepted.entry_for(&group.lead.signature, evidence)?;
            Some(Seen::tolerated(group.lead.signature, &entry.faults))
        });
        // The other failures of a group are probably its consequences.
        let leads = Vec::from_iter(groups(recorded).into_iter().map(|group| group.lead));
        state.corpus.learn_switches(
            started,
            &read,
            &self.search.plan.space,
            &leads,
            tolerated.collect(),
            !installed.is_empty(),
        );
        let new =
            further + state.corpus.learn_behaviour(with_setup_of(&started.trial, &read), seen);
        state.novelties.extend((new > 0).then_some((state.seconds, new)));
    }
}
