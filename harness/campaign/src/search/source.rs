//! A search as a [`RunSource`]: generates runs while the machine has capacity, and learns from them.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use platform::output;
use report::assertions::Assertions;
use report::exit_code::Exit;
use report::node_log;
use report::trace::{Row, Trace};
use runner::failure::{SPIN, START};
use runner::run::Run;
use runner::run::World;
use runner::run::records::own_files;
use runner::run::simulation::repetition;
use runner::run::spec::observation;

use super::basics::{self, Basic};
use super::behaviour::coverage_states;
use super::corpus::{REACHED, with_setup_of};
use super::plan::Plan;
use super::state::{SKIPPED, State};
use super::status::{self, Status};
use super::steering::Seen;
use super::strategy::{Search, Started};
use super::summary;
use crate::acceptance::Accepted;
use crate::evaluation::{Campaign, Evaluation, RunStatus};
use crate::executor::jobs::{EndedJob, Job, ends_by};
use crate::executor::shards::ShardRun;
use crate::grouping::group_failures;
use crate::outcome::RunOutcome;
use crate::scheduling::explorer::Explored;
use crate::scheduling::{Deadlines, FollowUps, PlannedRun, RunFeedback, RunSource};

/// The search gives up after this many runs in a row in which the harness failed.
const ERRORS_MAX: u32 = 8;
/// Experiments and repetitions get the budget, and the CPU time so far, divided by this number.
const PARTS_OF_BUDGET: u32 = 5;
/// The search gives up the simulation once its runs with long loops have taken the budget divided by this number.
const LOOPS_DIVISOR: u32 = 10;
/// Minimum time between two saves of a search that is no shard.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// The next save waits for this multiple of the time that the last save took, because the files grow
/// with the number of runs.
const SAVE_PAUSE_FACTOR: u32 = 50;

/// The limits of a search.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) search: Duration,
    /// The grace period after the search, at whose end the remaining runs are stopped.
    pub(super) grace: Duration,
    /// The time after the search for explaining its findings.
    pub(super) explaining: Duration,
    /// The time by which the command ends, with its retries and explanations.
    pub(super) finish_by: Instant,
    /// A limit on the search's CPU time. The search ends early if it is reached.
    pub(super) cpu: Option<Duration>,
    /// The search ends once it has this many findings.
    pub(super) findings: Option<usize>,
}

/// Called after each generated run, with the folder of the search and its CPU time so far.
pub type Observer = fn(&Path, &Started, &EndedJob, Duration) -> anyhow::Result<()>;

/// The callback for each generated run. Set by the tool that benchmarks searches.
pub static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// A search that is running.
pub(super) struct Hunt<'a> {
    pub(super) folder: &'a Path,
    pub(super) state: State,
    pub(super) search: Search,
    pub(super) accepted: &'a Accepted,
    pub(super) shard: Option<ShardRun>,
    pub(super) budget: Budget,
    pub(super) explored: Arc<Mutex<Explored>>,
    pub(super) began: Instant,
    /// CPU time of this command before the search.
    cpu_before: Duration,
    /// The failed runs of the earlier search's findings, which a new search retries first.
    retries: VecDeque<Job>,
    /// The time that experiments and repetitions have taken, summed over their runs.
    on_findings: Duration,
    cpu_on_findings: Duration,
    /// The time of the simulated runs in which a thread spun.
    on_loops: Duration,
    errors_in_a_row: u32,
    /// The live status line. `None` once the budget is used up.
    pub(super) status: Option<Status>,
    next_save: Instant,
}

impl RunSource for Hunt<'_> {
    fn next(&mut self, evaluation: &Evaluation, follow_ups: &mut FollowUps) -> Vec<PlannedRun> {
        let end = self.began + self.budget.search;
        let is_over = self.has_given_up()
            || self.budget.cpu.is_some_and(|cpu| self.cpu() >= cpu || self.has_enough(evaluation));
        let world = self
            .search
            .free_world(&self.state.corpus, end.saturating_duration_since(Instant::now()));
        let Some(world) = world.filter(|_| !is_over) else { return Vec::new() };
        self.retries.retain(|job| ends_by(&job.spec, job.is_short, end));
        let retry = self.retries.pop_front().map(|job| self.search.to_planned_run(job));
        let planned = retry.or_else(|| self.next_in(world, end, evaluation, follow_ups));
        Vec::from_iter(planned.inspect(|planned| self.search.occupy(&planned.job)))
    }

    fn retry(&mut self, workload: &str, evaluation: &Evaluation) -> Option<PlannedRun> {
        // With a finding, no further run can make the search pass.
        if self.has_given_up() || evaluation.findings.iter().any(|it| it.accepted_label().is_none())
        {
            return None;
        }
        let job = self.search.next_with(&mut self.state.corpus, workload)?;
        Some(self.search.to_planned_run(job))
    }

    fn learn(&mut self, ended: &EndedJob, feedback: &RunFeedback<'_>) -> anyhow::Result<bool> {
        self.search.release(&ended.job, ended.run.took);
        self.avoid_simulation_of_loops(ended);
        if let Some(started) = self.search.record_job_end(&ended.job.name) {
            if let Some(observe) = OBSERVER.get() {
                observe(self.folder, &started, ended, self.cpu())?;
            }
            self.learn_generated(&started, ended, feedback);
        } else {
            self.on_findings += ended.budget_used();
            self.cpu_on_findings += ended.run.cpu;
        }
        self.status.iter_mut().for_each(|status| status.show(&self.state, feedback.evaluation));
        Ok(false)
    }

    fn take_own_outcomes(&mut self) -> Vec<RunOutcome> {
        let Explored { clusters, outcomes } = std::mem::take(&mut *self.explored.lock());
        self.state.explored += clusters;
        outcomes
    }

    fn rare_calls(&self, trace: &Trace) -> Vec<Row> {
        self.state.corpus.function_coverage.rare_calls(trace)
    }

    fn is_save_due(&self) -> bool {
        Instant::now() >= self.next_save
    }

    fn save(&mut self, campaign: &Campaign, _: &Evaluation) -> anyhow::Result<()> {
        let began = Instant::now();
        self.state.campaign.clone_from(campaign);
        summary::save(&self.state, self.folder, false)?;
        self.shard.iter().try_for_each(|shard| shard.save(false))?;
        let ordinary = &self.state.corpus.function_coverage.ordinary;
        if !ordinary.is_empty() {
            self.search.skipped =
                Some(own_files::write_json(&self.folder.join(SKIPPED), ordinary)?);
        }
        // The machine of a shard may vanish at any time, so a shard saves as often as it can afford.
        let interval = if self.shard.is_some() { Duration::ZERO } else { SAVE_INTERVAL };
        self.next_save = Instant::now() + interval.max(began.elapsed() * SAVE_PAUSE_FACTOR);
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
        state
            .corpus
            .function_coverage
            .own_code
            .clone_from(&plan.space.adapter_file.hunt().own_code);
        state.faults = plan.space.faults(World::Real).into_iter().map(str::to_owned).collect();
        let basics = basics::list(&plan.space.faults(World::Real), plan.space.nodes_max());
        state.basics = basics.into_iter().map(Basic::name).collect();
        state.workloads = plan.space.workloads.iter().map(ToString::to_string).collect();

        state.corpus.accepted_triggers =
            accepted.trigger_fault_classes(plan.space.adapter_file.name());
        let began = Instant::now();
        let mut hunt = Hunt {
            folder,
            state,
            search: Search::new(plan),
            accepted,
            shard,
            budget,
            explored: Arc::default(),
            began,
            cpu_before: runner::host::cpu_time(),
            retries: VecDeque::new(),
            on_findings: Duration::ZERO,
            cpu_on_findings: Duration::ZERO,
            on_loops: Duration::ZERO,
            errors_in_a_row: 0,
            status: Some(Status::new(began, budget.search)),
            next_save: began,
        };
        let inherited = hunt.state.inherited_findings().to_vec();
        let is_new = hunt.state.evaluate().counts.runs == 0;
        for (number, finding) in inherited.iter().enumerate() {
            // An accepted finding is tested by the scenario in its entry instead.
            if is_new && hunt.is_for_this_shard(number) && !finding.is_accepted_by(accepted) {
                hunt.retries.extend(hunt.search.retry(&mut hunt.state.corpus, finding));
            }
        }
        hunt
    }

    /// Whether the harness has failed in so many runs in a row that the search is pointless.
    pub(super) fn has_given_up(&self) -> bool {
        self.errors_in_a_row >= ERRORS_MAX
    }

    /// Whether the entry or the earlier finding with this number is tried here, and not by another shard.
    pub(super) fn is_for_this_shard(&self, number: usize) -> bool {
        self.shard.as_ref().is_none_or(|shard| shard.shard().has(number))
    }

    /// The part of the budget that experiments and repetitions may still take.
    pub(super) fn left_for_findings(&self) -> Duration {
        if self.budget.cpu.is_some_and(|cpu| self.cpu_on_findings >= cpu / PARTS_OF_BUDGET) {
            return Duration::ZERO;
        }
        (self.budget.search / PARTS_OF_BUDGET)
            .saturating_sub(self.on_findings / self.search.plan.places.max_busy_runs() as u32)
    }

    /// Whether the search has as many findings as `--findings` asks for.
    fn has_enough(&self, evaluation: &Evaluation) -> bool {
        self.budget.findings.is_some_and(|enough| evaluation.failing_findings().count() >= enough)
    }

    /// CPU time of the search and of its runs that have ended.
    fn cpu(&self) -> Duration {
        runner::host::cpu_time().saturating_sub(self.cpu_before)
    }

    /// The next run: a follow-up on a finding, or else a new run in the execution mode `world`.
    fn next_in(
        &mut self,
        world: World,
        end: Instant,
        evaluation: &Evaluation,
        follow_ups: &mut FollowUps,
    ) -> Option<PlannedRun> {
        let left = self.left_for_findings();
        let has_enough = self.has_enough(evaluation);
        // Runs about findings keep pace with the search, so that an early finding does not delay the next.
        let has_earned = self.cpu_on_findings * PARTS_OF_BUDGET <= self.cpu();
        let has_basics_left =
            self.state.corpus.next_basic(&self.search.plan.space, world).is_some();
        let for_experiments =
            if has_enough || has_earned && !has_basics_left { left } else { Duration::ZERO };
        let Hunt { state: State { corpus, .. }, search, .. } = self;
        let deadlines = Deadlines {
            experiments: end.min(Instant::now() + for_experiments),
            real_world_checks: end,
        };
        if !has_enough && let Some(experiment) = follow_ups.next(evaluation, deadlines) {
            return Some(experiment);
        }
        let may_repeat =
            !for_experiments.is_zero() && (has_enough || !follow_ups.has_open_experiments());
        let due = may_repeat.then(|| follow_ups.next_repetition(evaluation)).flatten();
        let repetition = due
            .map(|due| search.plan_repetition(corpus, due))
            .filter(|it| ends_by(&it.job.spec, it.job.is_short, end));
        if repetition.is_some() || has_enough {
            return repetition;
        }
        let job = search.next(corpus, world, end.saturating_duration_since(Instant::now()));
        Some(search.to_planned_run(job))
    }

    /// Stops generating clusters with more nodes than usual if such a cluster has not started. The failed
    /// start still counts, but further runs would only repeat it.
    fn avoid_clusters_that_do_not_start(
        &mut self,
        started: &Started,
        ended: &EndedJob,
        status: &RunStatus,
    ) {
        let nodes = ended.job.spec.nodes;
        let has_not_started = matches!(status, RunStatus::BadUsage(_))
            || ended.evidence.failures.iter().any(|it| it.check == START);
        if has_not_started
            && started.chain.is_dense
            && self.search.plan.space.added_nodes == Some(nodes)
        {
            self.state.corpus.needs_few_nodes = true;
            status::clear();
            output::note(&format!(
                "the system did not start with {nodes} nodes, so all further runs have fewer\n\
         hint: if it supports only 3 nodes, set `nodes = 3` under [options] in the adapter file"
            ));
        }
    }

    /// Goes on in real runs if threads keep spinning in simulated ones, unless the user has chosen the world.
    fn avoid_simulation_of_loops(&mut self, ended: &EndedJob) {
        let has_spun = ended.evidence.failures.iter().any(|it| it.check == SPIN)
            || ended.run.folder.as_deref().is_some_and(repetition::was_preempted);
        // A shard must not pass with fewer worlds than it was asked for.
        if !has_spun || self.search.plan.world.is_some() || self.shard.is_some() {
            return;
        }
        self.on_loops += ended.budget_used();
        if self.on_loops > self.budget.search / LOOPS_DIVISOR {
            self.search.plan.world = Some(World::Real);
            status::clear();
            output::note("threads spin in simulated runs, so the search goes on in real runs");
        }
    }

    fn learn_generated(&mut self, started: &Started, ended: &EndedJob, feedback: &RunFeedback<'_>) {
        let EndedJob { run, record, is_late, .. } = ended;
        let RunFeedback { outcome, status, .. } = feedback;
        let evidence = &outcome.evidence;
        self.avoid_clusters_that_do_not_start(started, ended, status);
        let has_broken =
            status.is_error() || run.exit == Exit::HarnessFailure && evidence.failures.is_empty();
        // A shard must not pass with fewer worlds than it was asked for.
        if !is_late
            && self.shard.is_none()
            && self.search.gives_up_simulation(&started.trial, has_broken)
        {
            output::note("the harness fails in simulated runs, so all further runs are real");
        }
        for counts in run.results().iter().flat_map(|results| &results.operations) {
            self.state.operations += counts.invoked;
            self.state.succeeded += counts.ok;
        }
        self.state.corpus.measured.add_start(run, &started.trial.spec);
        if !evidence.failures.is_empty()
            && run.recorded.as_ref().is_none_or(|it| it.faults.is_empty())
        {
            self.state.corpus.count_early_failure(started);
        }
        self.errors_in_a_row = if has_broken { self.errors_in_a_row + 1 } else { 0 };
        if has_broken {
            status::clear();
            output::note(&format!("the run {} has no verdict: {}", record.case, record.summary));
        } else if let Some(recorded) = &run.recorded {
            self.learn_behaviour(recorded, started, outcome);
        }
        if self.errors_in_a_row == ERRORS_MAX {
            output::note(&format!(
                "the search ends: {ERRORS_MAX} runs in a row could not be completed"
            ));
        }
    }

    fn learn_behaviour(&mut self, run: &Run, started: &Started, outcome: &RunOutcome) {
        let evidence = &outcome.evidence;
        let (folder, Ok(read)) = (run.folder(), run.recorded()) else { return };
        let state = &mut self.state;
        let mut seen = coverage_states(folder, read);
        seen.extend(
            evidence
                .failures
                .iter()
                .map(|failure| format!("violation {}", failure.in_any_workload())),
        );
        let assertions = Assertions::read(folder);
        let reached = assertions.iter().filter(|assertion| assertion.is_reached() == Some(true));
        seen.extend(reached.map(|assertion| format!("{REACHED}{}", assertion.name())));
        let observed = observation::observed(folder).ok();
        let has_failed_node = evidence.failures.iter().any(|failure| !failure.is_wrong_data());
        let further = state.corpus.learn_faults(
            started,
            read,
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
            evidence.failures.is_empty() && !started.chain.is_dense,
        );
        let mut avoided = self.accepted.unaccepted_failures(evidence);
        avoided.extend(evidence.masking_failures().cloned());
        let (recorded, accepted): (Vec<_>, Vec<_>) = run
            .failures()
            .iter()
            .cloned()
            .partition(|failure| avoided.contains(&failure.signature));
        let tolerated = group_failures(accepted).into_iter().filter_map(|group| {
            let entry = self.accepted.entry_for(&group.lead.signature, evidence)?;
            entry
                .is_documented
                .then(|| Seen::from_documented_failure(group.lead.signature, &entry.faults))
        });
        // The other failures of a group are probably its consequences.
        let leads = Vec::from_iter(group_failures(recorded).into_iter().map(|group| group.lead));
        state.corpus.learn_switches(
            started,
            read,
            &self.search.plan.space,
            &leads,
            tolerated.collect(),
            !installed.is_empty(),
        );
        let new = further + state.corpus.learn_behaviour(with_setup_of(&started.trial, read), seen);
        state.novelties.extend((new > 0).then_some((outcome.ended_after, new)));
    }
}
