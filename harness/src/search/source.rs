//! A search as the source of a night: hands out runs while the machine has room, and learns from them.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use platform::output;
use report::assertions::Assertions;
use report::exit_code::Exit;
use report::recorded_run::RecordedRun;
use report::{files, node_log};

use super::behaviour::behaviour;
use super::corpus::{REACHED, with_setup_of};
use super::plan::Plan;
use super::state::{SKIPPED, State};
use super::status::{self, Status};
use super::steering::Seen;
use super::strategy::{Search, Started};
use super::summary;
use crate::acceptance::Accepted;
use crate::executor::jobs::{EndedJob, Job, ends_by};
use crate::executor::shards::ShardRun;
use crate::failure::{Evidence, FaultEffects};
use crate::grouping::group_failures;
use crate::night::driver::Source;
use crate::night::finding::Finding;
use crate::night::findings::Findings;
use crate::night::green::Standing;
use crate::night::judge::{Judge, Purpose};
use crate::night::triage::{Deadlines, Triage};
use crate::run::{World, detection, sealed_world};

/// The search ends after so many runs in a row that could not be made.
const NOT_MADE_MAX: u32 = 8;
/// Experiments and repetitions get one of so many parts of the budget.
const PARTS_OF_BUDGET: u32 = 5;
/// Least time after which the files of the search are written again, also in times that it took.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const SAVE_FACTOR: u32 = 50;

/// The limits of a search.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) search: Duration,
    /// Time after the search at which runs are stopped.
    pub(super) grace: Duration,
    /// Time after the search for its findings.
    pub(super) explaining: Duration,
    /// The time by which the command ends, with its retries and explanations.
    pub(super) finish_by: Instant,
    /// CPU time for the search, which then ends sooner.
    pub(super) cpu: Option<Duration>,
    /// Number of findings that are enough.
    pub(super) findings: Option<usize>,
}

/// The results of the simulation that the search has not taken yet.
#[derive(Default)]
pub(super) struct Simulated {
    pub(super) clusters: u64,
    pub(super) findings: Findings,
}

/// A search that is running.
pub(super) struct Hunt<'a> {
    pub(super) folder: &'a Path,
    pub(super) state: State,
    pub(super) search: Search,
    pub(super) accepted: &'a Accepted,
    pub(super) shard: Option<ShardRun>,
    pub(super) budget: Budget,
    pub(super) simulated: Arc<Mutex<Simulated>>,
    pub(super) began: Instant,
    /// CPU time of this command before the search.
    cpu_before: Duration,
    /// The runs of the origin's findings, with which a new search begins.
    retries: VecDeque<Job>,
    /// The time that experiments and repetitions have taken, summed over their runs.
    on_findings: Duration,
    cpu_on_findings: Duration,
    not_made_in_a_row: u32,
    /// None once the budget is used up.
    pub(super) status: Option<Status>,
    next_save: Instant,
    saved_findings: usize,
}

impl Source for Hunt<'_> {
    fn judge(&mut self) -> &mut Judge {
        &mut self.state.judge
    }

    fn next(&mut self, triage: &mut Triage) -> Vec<Job> {
        self.take_simulated();
        let end = self.began + self.budget.search;
        let is_over = self.has_given_up()
            || self.budget.cpu.is_some_and(|cpu| self.cpu() >= cpu || self.has_enough());
        let world = self
            .search
            .free_world(&self.state.corpus, end.saturating_duration_since(Instant::now()));
        let Some(world) = world.filter(|_| !is_over) else { return Vec::new() };
        self.retries.retain(|job| ends_by(&job.spec, job.is_short, end));
        let job = self.retries.pop_front().or_else(|| self.next_in(world, end, triage));
        Vec::from_iter(job.inspect(|job| self.search.occupy(job)))
    }

    fn another_attempt(&mut self, workload: &str) -> Option<Job> {
        let is_decided =
            self.state.judge.findings.0.iter().any(|finding| finding.accepted.is_none());
        (!is_decided && !self.has_given_up())
            .then(|| self.search.next_with(&mut self.state.corpus, workload))?
    }

    fn discards(&mut self, ended: &EndedJob) -> bool {
        let EndedJob { job, run, is_late, .. } = ended;
        let has_added_nodes = self.search.plan.space.added_nodes == Some(job.spec.nodes);
        let is_too_large = has_added_nodes
            && !is_late
            && run.folder.as_deref().is_none_or(detection::has_not_started);
        if !is_too_large || self.search.started(&job.name).is_none_or(|it| !it.chain.is_storm) {
            return false;
        }
        self.search.ended(&job.name);
        self.search.release(job, run.took);
        self.state.corpus.storms.needs_few_nodes = true;
        status::clear();
        output::note(&format!(
            "the system does not start with {} nodes; all further runs have fewer",
            job.spec.nodes
        ));
        true
    }

    fn purpose(&self, ended: &EndedJob) -> Purpose {
        let Some(Started { trial, .. }) = self.search.started(&ended.record.case) else {
            return Purpose::FollowUp;
        };
        // In the runs of earlier releases a fault at an event may prevent the other faults.
        let faults = if trial.spec.steps.is_empty() || trial.spec.episodes {
            FaultEffects::Required
        } else {
            FaultEffects::Optional
        };
        Purpose::Drawn(Box::new(trial.clone()), faults)
    }

    fn learn(&mut self, ended: &EndedJob, standing: Option<&Standing>) -> anyhow::Result<bool> {
        self.search.release(&ended.job, ended.run.took);
        let drawn = self.search.ended(&ended.record.case).zip(standing);
        if drawn.is_none() {
            self.on_findings += ended.cost();
            self.cpu_on_findings += ended.run.cpu;
        }
        if let Some((started, standing)) = drawn {
            #[cfg(all(debug_assertions, feature = "planted-bugs"))]
            if let Some(folder) = ended.run.folder.as_ref().filter(|_| ended.run.results.is_some())
                && self.state.bug.as_deref().is_some_and(super::benchmark::is_observing)
            {
                let has_failed = !ended.evidence.failures.is_empty();
                super::benchmark::record(
                    self.folder,
                    folder,
                    &started.trial,
                    ended.record.seed,
                    self.cpu(),
                    has_failed,
                )?;
            }
            self.learn_drawn(&started, ended, standing);
        }
        if Instant::now() >= self.next_save
            || self.state.judge.findings.0.len() > self.saved_findings
        {
            self.save()?;
        } else if let Some(shard) = &self.shard {
            // Its machine may vanish at any time.
            self.state.write(self.folder)?;
            shard.save(false)?;
        }
        self.status.iter_mut().for_each(|status| status.show(&self.state));
        Ok(standing.is_some_and(|it| it.is_not_made() || matches!(it, Standing::Undecided(_))))
    }

    fn save(&mut self) -> anyhow::Result<()> {
        let began = Instant::now();
        summary::save(&mut self.state, self.folder, false)?;
        self.shard.iter().try_for_each(|shard| shard.save(false))?;
        let ordinary = &self.state.corpus.function_coverage.ordinary;
        if !ordinary.is_empty() {
            files::write_json(self.search.skipped.insert(self.folder.join(SKIPPED)), ordinary)?;
        }
        self.next_save = Instant::now() + SAVE_INTERVAL.max(began.elapsed() * SAVE_FACTOR);
        self.saved_findings = self.state.judge.findings.0.len();
        Ok(())
    }
}

impl<'a> Hunt<'a> {
    pub(super) fn new(
        folder: &'a Path,
        mut state: State,
        plan: Plan,
        accepted: &'a Accepted,
        shard: Option<ShardRun>,
        budget: Budget,
    ) -> Hunt<'a> {
        state.corpus.function_coverage.read_names();
        state.faults = plan.space.faults(World::Real).into_iter().map(str::to_owned).collect();
        state.workloads = plan.space.workloads.iter().map(ToString::to_string).collect();
        state.judge.test_commands.expect_only(&plan.space.description, &plan.space.workloads);

        state.judge.has_own_load = plan.space.description.has_own_load();
        state.judge.accept_only(accepted, folder);
        state.corpus.accepted_triggers = accepted.triggers(plan.space.description.name());
        let began = Instant::now();
        let mut hunt = Hunt {
            folder,
            state,
            search: Search::new(plan),
            accepted,
            shard,
            budget,
            simulated: Arc::default(),
            began,
            cpu_before: crate::host::cpu_time(),
            retries: VecDeque::new(),
            on_findings: Duration::ZERO,
            cpu_on_findings: Duration::ZERO,
            not_made_in_a_row: 0,
            status: Some(Status::new(began, budget.search)),
            next_save: began,
            saved_findings: 0,
        };
        // The scenario of its entry stands for an accepted finding.
        let is_accepted = |finding: &Finding| {
            finding.occurrences.iter().next().is_some_and(|run| run.struck_by(accepted).is_some())
        };
        let inherited = hunt.state.inherited_findings().to_vec();
        for (number, finding) in inherited.iter().enumerate() {
            if hunt.state.judge.runs == 0 && hunt.is_for_this_shard(number) && !is_accepted(finding)
            {
                hunt.retries.extend(hunt.search.retry(&mut hunt.state.corpus, finding));
            }
        }
        hunt
    }

    /// Whether too many runs in a row could not be made.
    pub(super) fn has_given_up(&self) -> bool {
        self.not_made_in_a_row >= NOT_MADE_MAX
    }

    /// Whether the entry or the earlier finding with this number is tried here, and not by another shard.
    pub(super) fn is_for_this_shard(&self, number: usize) -> bool {
        self.shard.as_ref().is_none_or(|shard| shard.shard().has(number))
    }

    pub(super) fn take_simulated(&mut self) {
        let Simulated { clusters, findings } = std::mem::take(&mut *self.simulated.lock());
        self.state.simulated += clusters;
        if !findings.0.is_empty() {
            status::print(&self.state.judge.admit(self.folder, findings.0));
        }
    }

    /// The part of the budget that experiments and repetitions may still take.
    pub(super) fn left_for_findings(&self) -> Duration {
        if self.budget.cpu.is_some_and(|cpu| self.cpu_on_findings >= cpu / PARTS_OF_BUDGET) {
            return Duration::ZERO;
        }
        (self.budget.search / PARTS_OF_BUDGET)
            .saturating_sub(self.on_findings / self.search.plan.places.busy() as u32)
    }

    fn has_enough(&self) -> bool {
        self.budget
            .findings
            .is_some_and(|enough| self.state.judge.findings.counting().count() >= enough)
    }

    /// CPU time of the search and of its runs that have ended.
    fn cpu(&self) -> Duration {
        crate::host::cpu_time().saturating_sub(self.cpu_before)
    }

    /// A run about a finding, or else a new run in this world.
    fn next_in(&mut self, world: World, end: Instant, triage: &mut Triage) -> Option<Job> {
        let left = self.left_for_findings();
        let has_enough = self.has_enough();
        let Hunt { state: State { judge, corpus, .. }, search, .. } = self;
        // Runs about findings keep pace with the search, so that an early finding does not delay the next.
        let earned = self.began.elapsed() * search.plan.places.busy() as u32 / PARTS_OF_BUDGET;

        let for_experiments =
            if has_enough || self.on_findings <= earned { left } else { Duration::ZERO };
        let deadlines =
            Deadlines { experiments: end.min(Instant::now() + for_experiments), suspects: end };
        if !has_enough && let Some(experiment) = triage.next(judge, deadlines) {
            return Some(experiment);
        }
        let may_repeat = !for_experiments.is_zero() && (has_enough || !triage.is_busy());
        let repetition = may_repeat.then(|| search.next_repetition(corpus, &mut judge.findings));
        let repetition = repetition.flatten().filter(|job| ends_by(&job.spec, job.is_short, end));
        if repetition.is_some() || has_enough {
            return repetition;
        }
        Some(search.next(corpus, world, end.saturating_duration_since(Instant::now())))
    }

    fn learn_drawn(&mut self, started: &Started, ended: &EndedJob, standing: &Standing) {
        let EndedJob { run, record, evidence, is_late, .. } = ended;
        let has_broken = standing.is_not_made()
            || run.exit == Exit::HarnessFailure && evidence.failures.is_empty();
        // A shard must not pass with fewer worlds than it was asked for.
        if !is_late
            && self.shard.is_none()
            && self.search.gives_up_sealed_world(&started.trial, has_broken)
        {
            output::note("sealed runs fail; all further runs are real");
        }
        for counts in run.results.iter().flat_map(|results| &results.operations) {
            self.state.operations += counts.invoked;
            self.state.succeeded += counts.ok;
        }
        self.state.corpus.storms.add_run(started.chain.is_storm, run.cpu);
        self.state.corpus.measured.add_start(run, &started.trial.spec);
        self.not_made_in_a_row = if has_broken { self.not_made_in_a_row + 1 } else { 0 };
        if has_broken {
            status::clear();
            output::note(&format!("the run {} has no verdict: {}", record.case, record.summary));
        } else if let Some(folder) = &run.folder {
            self.learn_behaviour(folder, started, evidence);
        }
        if self.not_made_in_a_row == NOT_MADE_MAX {
            output::note(&format!("the search ends: {NOT_MADE_MAX} runs in a row failed"));
        }
    }

    fn learn_behaviour(&mut self, folder: &Path, started: &Started, evidence: &Evidence) {
        let Ok(read) = RecordedRun::read(folder) else { return };
        let state = &mut self.state;
        let mut seen = behaviour(folder, &read);
        seen.extend(
            evidence
                .failures
                .iter()
                .map(|failure| format!("violation {}", failure.in_any_workload())),
        );
        let assertions = Assertions::read(folder);
        let reached = assertions.iter().filter(|assertion| assertion.is_reached() == Some(true));
        seen.extend(reached.map(|assertion| format!("{REACHED}{}", assertion.name())));
        let observed = sealed_world::observed(folder).ok();
        let has_failed_node = evidence.failures.iter().any(|failure| !failure.is_wrong_data());
        let further = state.corpus.learn_faults(
            started,
            &read,
            observed.as_ref(),
            &self.search.plan.space,
            has_failed_node,
        );

        let installed = node_log::snapshots_installed(folder, &read.facts);
        state.corpus.coverage.add(
            &started.trial.spec.workload,
            &read.faults,
            &read.facts.roles,
            &installed,
        );
        let mut avoided = self.accepted.remaining(evidence);
        avoided.extend(evidence.masking_failures().cloned());
        let (recorded, accepted): (Vec<_>, Vec<_>) = detection::read(folder)
            .into_iter()
            .partition(|failure| avoided.contains(&failure.signature));
        let tolerated = group_failures(accepted).into_iter().filter_map(|group| {
            let entry = self.accepted.entry_for(&group.lead.signature, evidence)?;
            entry.is_documented.then(|| Seen::tolerated(group.lead.signature, &entry.faults))
        });
        // The other failures of a group are probably its consequences.
        let leads = Vec::from_iter(group_failures(recorded).into_iter().map(|group| group.lead));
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
        state.novelties.extend((new > 0).then_some((state.judge.seconds, new)));
    }
}
