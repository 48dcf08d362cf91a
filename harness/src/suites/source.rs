//! A suite as the source of a night: its cases in rounds, and a record of every run.

use std::collections::BTreeSet;

use report::exit_code::Exit;

use super::definition::Case;
use super::record::{NightRecord, Record};
use super::rounds::Rounds;
use super::systems::Systems;
use crate::acceptance::Accepted;
use crate::executor::folder::{CampaignFolder, CampaignFolders};
use crate::executor::jobs::{EndedJob, Job};
use crate::executor::run_record::RunRecord;
use crate::executor::shards::ShardRun;
use crate::failure::FaultEffects;
use crate::night::driver::Source;
use crate::night::green::Standing;
use crate::night::judge::{Judge, Purpose};
use crate::night::portable;
use crate::night::triage::Triage;
use crate::run::combined;

pub(super) struct Cases<'a> {
    pub(super) record: Record,
    pub(super) cases: &'a [Case],
    pub(super) systems: &'a Systems,
    pub(super) accepted: &'a Accepted,
    pub(super) rounds: Rounds,
    /// The runs that come before the first round, until that round has begun.
    pub(super) first: Option<Vec<Job>>,
    /// Whether further rounds follow.
    pub(super) has_budget: bool,

    pub(super) night: &'a CampaignFolder,
    pub(super) home: &'a CampaignFolders,
    pub(super) earlier: &'a [NightRecord],
    pub(super) shard: Option<&'a ShardRun>,
}

impl Cases<'_> {
    /// A continued suite makes no run twice, in any round: the two would share a folder.
    fn without_made(&self, mut jobs: Vec<Job>) -> Vec<Job> {
        let made =
            BTreeSet::from_iter(self.record.runs.iter().map(|run| (run.case.as_str(), run.seed)));
        jobs.retain(|job| !made.contains(&(job.name.as_str(), job.seed)));
        jobs
    }

    /// The runs of the next round that has any, of one case or of all cases.
    fn next_round(&mut self, case: Option<&str>) -> Vec<Job> {
        loop {
            let round = self.rounds.next_round(case);
            let has_cases = !round.is_empty();
            let due = self.without_made(round);
            if !has_cases || !due.is_empty() {
                return due;
            }
        }
    }

    fn is_case(&self, job: &Job) -> bool {
        self.cases.iter().any(|case| case.record.id == job.name)
    }
}

impl Source for Cases<'_> {
    fn judge(&mut self) -> &mut Judge {
        &mut self.record.judge
    }

    fn next(&mut self, _: &mut Triage) -> Vec<Job> {
        let first = self.first.take().map(|first| [first, self.rounds.next_round(None)].concat());
        let first = self.without_made(first.unwrap_or_default());
        if first.is_empty() && self.has_budget { self.next_round(None) } else { first }
    }

    fn another_attempt(&mut self, case: &str) -> Option<Job> {
        self.next_round(Some(case)).into_iter().next()
    }

    fn purpose(&self, ended: &EndedJob) -> Purpose {
        if self.is_case(&ended.job) {
            Purpose::Case(FaultEffects::Required)
        } else {
            Purpose::FollowUp
        }
    }

    fn learn(&mut self, ended: &EndedJob, _: Option<&Standing>) -> anyhow::Result<bool> {
        let EndedJob { job, evidence, .. } = ended;
        let mut run = RunRecord { remaining: evidence.failures.clone(), ..ended.record.clone() };
        if !self.is_case(job) {
            return Ok(false);
        } else if let Some(subject) = self.systems.of(&job.spec) {
            let judge = &mut self.record.judge;
            judge.has_own_load |= subject.description.has_own_load();
            combined::parts(&job.spec.workload)
                .for_each(|it| judge.test_commands.expect(&subject.description, it, &job.name));
        }
        // A single run has the exit code 255 if its cluster does not start.
        if evidence.exit() == Exit::Invalid {
            run.exit_code = Exit::Invalid.code();
            run.evidence = Some(evidence.clone());
        }
        run.portable_command =
            Some(portable::relative(&run.command)).filter(|it| *it != run.command);
        strike(&mut run, self.accepted);
        run.announce();
        self.record.add_run(self.night, run);
        self.save()?;
        Ok(true)
    }

    fn save(&mut self) -> anyhow::Result<()> {
        self.record.save_with_findings(self.night)?;
        self.shard.iter().try_for_each(|shard| shard.save(false))?;
        self.record.write_pages(self.home, self.night, self.earlier)
    }
}

/// Notes the accepted failures in the record of a run. Those that a shard has struck stay struck.
pub(super) fn strike(run: &mut RunRecord, accepted: &Accepted) {
    let Some(evidence) = &run.evidence else { return };
    run.remaining.retain(|failure| {
        let label = accepted.entry_for(failure, evidence).map(|entry| entry.label().to_string());
        let remains = label.is_none();
        let new = label.filter(|label| !run.struck_by.contains(label));
        run.struck_by.extend(new);
        remains
    });
    run.violation = run.remaining.first().map(ToString::to_string);
    run.accepted = run.struck_by.first().filter(|_| run.remaining.is_empty()).cloned();
}
