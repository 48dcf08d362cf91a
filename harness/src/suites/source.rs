//! A suite as a [`RunSource`]: hands out its cases in rounds, and keeps a record of every run.

use std::collections::BTreeSet;

use super::definition::Case;
use super::record::{NightRecord, Record};
use super::rounds::Rounds;
use super::systems::Systems;
use crate::evaluation::{Campaign, Evaluation};
use crate::executor::folder::{CampaignFolder, CampaignFolders};
use crate::executor::jobs::{EndedJob, Job};
use crate::executor::run_record::RunRecord;
use crate::executor::shards::ShardRun;
use crate::outcome::RunPurpose;
use crate::render::portable_command;
use crate::run::combined;
use crate::scheduling::{FollowUps, PlannedRun, RunFeedback, RunSource};

/// A suite that is running.
pub(super) struct RunningSuite<'a> {
    pub(super) record: Record,
    pub(super) cases: &'a [Case],
    pub(super) systems: &'a Systems,
    pub(super) rounds: Rounds,
    /// The seeds that failed last time, which run before the first round. `None` once that round has begun.
    pub(super) first: Option<Vec<Job>>,
    /// Whether the user passed `--budget`, so that further rounds follow the first one.
    pub(super) has_budget: bool,
    pub(super) night: &'a CampaignFolder,
    /// The folder that contains `night` and the earlier executions of the suite.
    pub(super) home: &'a CampaignFolders,
    pub(super) earlier: &'a [NightRecord],
    pub(super) shard: Option<&'a ShardRun>,
}

impl RunningSuite<'_> {
    /// Removes the jobs that ran before the suite was interrupted. A second run would overwrite the folder.
    fn without_finished(&self, mut jobs: Vec<Job>) -> Vec<Job> {
        let finished =
            BTreeSet::from_iter(self.record.runs.iter().map(|run| (run.case.as_str(), run.seed)));
        jobs.retain(|job| !finished.contains(&(job.name.as_str(), job.seed)));
        jobs
    }

    /// The jobs of the next round that is not yet finished, for one `case` or for all cases.
    fn next_round(&mut self, case: Option<&str>) -> Vec<Job> {
        loop {
            let round = self.rounds.next_round(case);
            let has_cases = !round.is_empty();
            let due = self.without_finished(round);
            if !has_cases || !due.is_empty() {
                return due;
            }
        }
    }

    fn planned(&self, job: Job) -> PlannedRun {
        let purpose = RunPurpose::Case(job.name.clone());
        let PlannedRun { job, mut plan } = PlannedRun::new(job, purpose);
        if let Some(subject) = self.systems.of(&job.spec) {
            combined::parts(&job.spec.workload)
                .for_each(|it| plan.expected.expect(&subject.description, it, &job.name));
        }
        PlannedRun { job, plan }
    }
}

impl RunSource for RunningSuite<'_> {
    fn next(&mut self, _: &Evaluation, _: &mut FollowUps) -> Vec<PlannedRun> {
        let first = self.first.take().map(|first| [first, self.rounds.next_round(None)].concat());
        let first = self.without_finished(first.unwrap_or_default());
        let jobs = if first.is_empty() && self.has_budget { self.next_round(None) } else { first };
        jobs.into_iter().map(|job| self.planned(job)).collect()
    }

    fn retry(&mut self, case: &str, _: &Evaluation) -> Option<PlannedRun> {
        let job = self.next_round(Some(case)).into_iter().next()?;
        Some(self.planned(job))
    }

    fn learn(&mut self, ended: &EndedJob, feedback: &RunFeedback<'_>) -> anyhow::Result<bool> {
        // The record lists the runs of the cases and their repetitions, but no experiments.
        if self.cases.iter().all(|case| case.record.id != ended.job.name) {
            return Ok(false);
        }
        let mut run = RunRecord::clone(&ended.record);
        run.evidence = run.evidence.map(|_| feedback.outcome.evidence.clone());
        run.portable_command =
            Some(portable_command::relative(&run.command)).filter(|it| *it != run.command);
        super::record::mark_accepted(std::slice::from_mut(&mut run), feedback.evaluation);
        run.announce();
        self.record.add_run(self.night, run);
        Ok(true)
    }

    fn save(&mut self, campaign: &Campaign, evaluation: &Evaluation) -> anyhow::Result<()> {
        self.record.set_campaign(campaign.clone(), evaluation);
        self.record.save(self.night)?;
        self.shard.iter().try_for_each(|shard| shard.save(false))?;
        self.record.write_pages(self.home, self.night, self.earlier)
    }
}
