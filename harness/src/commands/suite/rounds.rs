//! Chooses the seeds of a suite's runs. Pure.

use std::time::Duration;

use nemesis::fault::{ClusterShape, is_all, parse_faults};
use nemesis::plan::PlannedFault;
use report::exit_code;
use systems::seed::stream;
use systems::setup::{SetupSpec, processes};
use workloads::registry::workload;

use super::execute::Job;
use super::record::{Case, Record, last_results};
use crate::cli::RunArgs;
use crate::invocation::Invocation;
use crate::run::options::drawn_plan;
use crate::run::subject::Subject;

/// Upper limit for the seeds of runs, so that they are short enough to type.
pub(crate) const SEEDS: u64 = 1_000_000_000;
/// Most seeds that are tried for one run.
const CANDIDATES: usize = 50;
/// Time after the end of a fault that its heal and an election may take.
const AFTERMATH: Duration = Duration::from_secs(2);
/// Shortest fault that is likely to act.
const TURN_MIN: Duration = Duration::from_millis(400);

fn job(case: &Case, seed: u64) -> Job {
    let name = case.id.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
    Job { case: case.clone(), seed, repetition: false, slot: format!("{name}-{seed}") }
}

/// For each case that showed a defect the last time, a run with the same seed.
pub(super) fn failed_seeds(cases: &[Case], earlier: &[(String, Record)]) -> Vec<Job> {
    let last = last_results(earlier);
    let retry = |case: &Case| {
        let run = last.get(case.id.as_str())?;
        matches!(run.exit_code, exit_code::INVALID | exit_code::NOT_RECOVERED)
            .then(|| job(case, run.seed))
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

    pub(super) fn next_round(&mut self) -> Vec<Job> {
        let round = self.next;
        self.next += 1;
        let mut jobs = Vec::new();
        for case in &self.cases {
            for number in 0..u64::from(case.seeds) {
                let which = round * u64::from(case.seeds) + number;
                let seed = stream(self.seed, &format!("{} {which}", case.id)) % SEEDS;
                jobs.push(job(case, conclusive_seed(case, seed)));
            }
        }
        jobs
    }
}

/// The first seed from this one on with which every kind of fault acts alone once; this one if
/// there is none. A fault can prevent another one, or its probe, and the run would end `unknown`.
fn conclusive_seed(case: &Case, seed: u64) -> u64 {
    first_seed(case, seed, acts_alone).unwrap_or(seed)
}

/// The first seed from this one on whose plan gives every kind of fault of the case room to act.
pub(crate) fn complete_seed(case: &Case, seed: u64) -> Option<u64> {
    first_seed(case, seed, has_room)
}

/// The first seed from this one on whose plan has staged variants only.
pub(crate) fn staged_seed(case: &Case, seed: u64) -> Option<u64> {
    first_seed(case, seed, |_, plan| {
        plan.iter().all(|planned| planned.fault.length_min().is_some())
    })
}

/// Whether this kind has two turns, or one that no slow heal or election after another fault spoils.
fn has_room(kind: &str, plan: &[PlannedFault]) -> bool {
    let follows_a_heal = |fault: &PlannedFault| {
        plan.iter().any(|other| (other.stop..other.stop + AFTERMATH).contains(&fault.start))
    };
    let turns = || of_kind(kind, plan).filter(|fault| fault.start + TURN_MIN <= fault.stop);
    turns().count() > 1 || turns().any(|fault| !follows_a_heal(fault))
}

fn of_kind<'a>(kind: &'a str, plan: &'a [PlannedFault]) -> impl Iterator<Item = &'a PlannedFault> {
    plan.iter().filter(move |fault| fault.kind.name == kind)
}

/// The first seed from this one on whose plan is good for every kind of fault. Any seed will do for
/// a case that draws no plan, or requests no single kind.
fn first_seed(case: &Case, seed: u64, is_good: fn(&str, &[PlannedFault]) -> bool) -> Option<u64> {
    let words = ["harness"].into_iter().chain(case.arguments.iter().map(String::as_str));
    let invocation = Invocation::parse(words.map(Into::into).collect());
    // The run itself reports wrong options.
    let (Ok(Invocation::Run(args, _)), Ok(kinds)) = (invocation, parse_faults(&case.faults)) else {
        return Some(seed);
    };
    let cluster = ClusterShape { nodes: args.nodes, keep_quorum: args.keep_quorum };
    let is_possible = kinds.iter().all(|kind| !(kind.variants)(cluster).is_empty());
    if is_all(&kinds) || args.scenario.is_some() || !is_possible {
        return Some(seed);
    }
    (seed..).take(CANDIDATES).find(|&candidate| match drawn_plan(&kinds, &args, candidate) {
        Ok(plan) => {
            kinds.iter().all(|kind| is_good(kind.name, &plan))
                && !is_prevented_by_setup(&plan, case, &args, candidate)
        }
        Err(_) => true,
    })
}

/// Whether the setup that this seed draws keeps a planned fault from reaching the store.
fn is_prevented_by_setup(plan: &[PlannedFault], case: &Case, args: &RunArgs, seed: u64) -> bool {
    plan.iter().any(|planned| planned.fault.footprint(args.nodes.into()).needs_leader())
        && workload(&case.workload).is_some_and(|workload| {
            processes::locks_out_operators(&processes::draw(seed, &args.setup, workload.interface))
        })
        && has_process_setup(args)
}

/// Whether the run draws its setup from the parameters of `processes`.
fn has_process_setup(args: &RunArgs) -> bool {
    let subject = || Subject::resolve(&args.system, args.adapter.as_deref(), &args.out);
    args.setup != SetupSpec::plain()
        && subject().is_ok_and(|subject| {
            let names = subject.description.parameters().iter().map(|parameter| parameter.name);
            names.eq(processes::PARAMETERS.iter().map(|parameter| parameter.name))
        })
}

fn acts_alone(kind: &str, plan: &[PlannedFault]) -> bool {
    of_kind(kind, plan).any(|fault| {
        plan.iter().filter(|other| other.start < fault.stop && fault.start < other.stop).count()
            == 1
    })
}

#[cfg(test)]
mod tests {
    use super::super::record::fixtures::case;
    use super::*;

    #[cfg(feature = "store")]
    #[test]
    fn every_fault_of_a_built_in_suite_acts_alone_once() {
        let is_conclusive = |job: &Job| {
            let words = ["harness".into()].into_iter().chain(job.arguments());
            let args = <crate::cli::Cli as clap::Parser>::try_parse_from(words).unwrap().run;
            let run = crate::run::options::RunOptions::resolve(args).unwrap();
            run.all_faults || run.faults.iter().all(|kind| acts_alone(kind.name, &run.plan))
        };
        for name in ["smoke", "nightly"] {
            let mut rounds = Rounds::new(super::super::definition::load(name).unwrap().cases, 7);
            let jobs: Vec<Job> = (0..5).flat_map(|_| rounds.next_round()).collect();
            for job in &jobs {
                assert!(is_conclusive(job), "{}", job.slot);
            }
            let mut arbitrary = (0..).zip(jobs).map(|(seed, job)| Job { seed, ..job });
            assert!(arbitrary.any(|job| !is_conclusive(&job)), "not every seed would do");
        }
    }

    #[test]
    fn no_seed_is_chosen_whose_setup_locks_out_the_operator() {
        let seed = |faults: &str, setup: &str| {
            let arguments = vec![format!("--setup=plain,idle-connections=100,{setup}")];
            complete_seed(&Case { arguments, ..case("set", faults) }, 5)
        };
        assert_eq!(seed("transfer", "connections=80"), None);
        assert_eq!(
            [seed("kill", "connections=80"), seed("transfer", "connections=200")],
            [Some(5); 2]
        );
    }

    #[test]
    fn a_case_that_cannot_be_run_keeps_its_seed() {
        let one_node = Case { arguments: vec!["--nodes=1".to_owned()], ..case("set", "partition") };
        assert_eq!([one_node, case("set", "quake")].map(|case| conclusive_seed(&case, 5)), [5; 2]);
    }

    #[test]
    fn rounds_have_seeds_of_their_own_and_repeat() {
        let cases = vec![Case { seeds: 2, ..case("register", "kill,pause") }, case("set", "kill")];
        let rounds = || Rounds { cases: cases.clone(), seed: 7, next: 0 };
        let mut first = rounds();
        let jobs: Vec<Job> = (0..3).flat_map(|_| first.next_round()).collect();
        let mut slots: Vec<String> = jobs.iter().map(|job| job.slot.clone()).collect();
        assert!(slots[0].starts_with("register_kill_pause-"), "{}", slots[0]);
        let again: Vec<String> = rounds().next_round().into_iter().map(|job| job.slot).collect();
        assert_eq!(slots[..3], again);
        slots.sort();
        slots.dedup();
        assert_eq!(slots.len(), 9);
    }
}
