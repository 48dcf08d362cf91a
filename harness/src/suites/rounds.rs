//! Chooses the seeds of a suite's runs. Pure.

use report::exit_code::Exit;
use systems::seed::stream;

use super::definition::Case;
use super::record::NightRecord;
use crate::executor::jobs::Job;
use crate::executor::seeds::{SEED_LIMIT, conclusive_seed};

/// Most characters of a case in the name of a folder, which has at most 255 with the seed and a suffix.
const NAME_MAX: usize = 200;

fn job(case: &Case, seed: u64) -> Job {
    let id = &case.record.id;
    let mut name = id.replace(|sign: char| !sign.is_ascii_alphanumeric() && sign != '-', "_");
    if name.len() > NAME_MAX {
        name = format!("{}-{:x}", &name[..NAME_MAX / 2], stream(0, id));
    }
    let mut job = Job::new(id, case.spec.clone(), seed, format!("{name}-{seed}"));
    // Other runs would lower its throughput, and it would starve them.
    job.is_alone = !case.spec.is_sealed() && case.spec.rate == 0.0;
    if case.record.has_option("seed") {
        job.spec.seed = case.spec.seed;
    }
    job
}

/// The run that both versions of the system make in this pair of turns.
pub(super) fn turn(case: &Case, seed: u64, pair: usize) -> Job {
    job(case, stream(seed, &format!("turn {pair}")) % SEED_LIMIT)
}

/// For each case that showed a defect the last time, a run with the same seed.
pub(super) fn failed_seeds(cases: &[Case], earlier: &[NightRecord]) -> Vec<Job> {
    let retry = |case: &Case| {
        let id = &case.record.id;
        let last = earlier.iter().find(|night| night.record.runs_of(id).next().is_some())?;
        let failed = last
            .record
            .runs_of(id)
            .find(|run| matches!(run.exit(), Exit::Invalid | Exit::NotRecovered));
        Some(job(case, failed?.seed))
    };
    cases.iter().filter_map(retry).collect()
}

/// The seeds of each round, derived from the seed of the suite.
pub(super) struct Rounds {
    cases: Vec<Case>,
    seed: u64,
    next: u64,
}

impl Rounds {
    pub(super) fn new(cases: Vec<Case>, seed: u64) -> Rounds {
        Rounds { cases, seed, next: 0 }
    }

    /// The runs of all cases, or of `only` this case.
    pub(super) fn next_round(&mut self, only: Option<&str>) -> Vec<Job> {
        let round = self.next;
        self.next += 1;
        let mut jobs = Vec::new();
        for case in self.cases.iter().filter(|case| only.is_none_or(|only| case.record.id == only))
        {
            for number in 0..u64::from(case.record.seeds) {
                let which = round * u64::from(case.record.seeds) + number;
                let seed = stream(self.seed, &format!("{} {which}", case.record.id)) % SEED_LIMIT;
                jobs.push(job(case, conclusive_seed(&case.spec, seed)));
            }
        }
        jobs
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::CaseRecord;
    use super::super::record::fixtures::case;
    use super::*;

    #[cfg(feature = "store")]
    #[test]
    fn every_fault_of_a_built_in_suite_acts_alone_once() {
        use crate::executor::seeds::acts_alone;
        use crate::run::prepare::resolved::ResolvedRun;

        let is_conclusive = |job: &Job, seed| {
            let run = ResolvedRun::resolve(job.spec.clone().seed(seed)).unwrap();
            // Steps overlap where their author wants that.
            !job.spec.steps.is_empty()
                || run.all_faults
                || run.faults.iter().all(|kind| acts_alone(kind.name, &run.plan))
        };
        for name in ["smoke", "nightly"] {
            let mut rounds = Rounds::new(super::super::definition::load(name).unwrap().cases, 7);
            let jobs: Vec<Job> = (0..5).flat_map(|_| rounds.next_round(None)).collect();
            for job in &jobs {
                assert!(is_conclusive(job, job.seed), "{}", job.slot);
            }
            assert!(
                (0..).zip(&jobs).any(|(seed, job)| !is_conclusive(job, seed)),
                "not every seed would do"
            );
        }
    }

    #[test]
    fn cases_with_long_names_get_distinct_folders() {
        let folder = tempfile::tempdir().unwrap();
        for end in ["a", "b"] {
            let mut case = Case::new(case("register", "kill")).unwrap();
            case.record.id = "--step=kill ".repeat(40) + end;
            std::fs::create_dir(folder.path().join(job(&case, 1).slot)).unwrap();
        }
    }

    #[test]
    fn rounds_have_seeds_of_their_own_and_repeat() {
        let cases =
            [CaseRecord { seeds: 2, ..case("register", "kill,pause") }, case("set", "kill")]
                .map(|record| Case::new(record).unwrap())
                .to_vec();
        let rounds = || Rounds { cases: cases.clone(), seed: 7, next: 0 };
        let mut first = rounds();
        let jobs: Vec<Job> = (0..3).flat_map(|_| first.next_round(None)).collect();
        let mut slots: Vec<String> = jobs.iter().map(|job| job.slot.clone()).collect();
        assert!(slots[0].starts_with("register_kill_pause-"), "{}", slots[0]);
        let again: Vec<String> =
            rounds().next_round(None).into_iter().map(|job| job.slot).collect();
        assert_eq!(slots[..3], again);
        slots.sort();
        slots.dedup();
        assert_eq!(slots.len(), 9);
    }
}
