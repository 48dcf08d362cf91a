//! Chooses seeds with which every requested kind of fault gets a chance to have an effect. Pure.

use nemesis::fault::{ClusterShape, is_all, parse_faults};
use nemesis::plan::PlannedFault;
use runner::run::RunSpec;
use runner::run::prepare::plans::drawn_plan;
use runner::run::prepare::subject::Subject;
use systems::setup::{SetupSpec, processes};
use workloads::registry::workload;

/// Upper limit for the seeds of runs, so that they are short enough to type.
pub const SEED_LIMIT: u64 = 1_000_000_000;
/// Maximum number of seeds to try for one run.
const SEEDS_TRIED_MAX: usize = 50;

/// Tries `seed` and the following seeds, and returns the first whose fault plan injects every requested
/// kind of fault at least once without overlap, or else `seed`. Overlapping faults can prevent each
/// other's effect or its confirmation, and the run would be inconclusive.
pub(crate) fn conclusive_seed(spec: &RunSpec, seed: u64) -> u64 {
    first_seed(spec, seed).unwrap_or(seed)
}

fn faults_of_kind<'a>(
    kind: &'a str,
    plan: &'a [PlannedFault],
) -> impl Iterator<Item = &'a PlannedFault> {
    plan.iter().filter(move |fault| fault.kind.name == kind)
}

/// The search behind [`conclusive_seed`]; `None` if no tried seed is suitable. Any seed suits a run
/// that has a scenario, that is mixed, or that requests all faults.
fn first_seed(spec: &RunSpec, seed: u64) -> Option<u64> {
    // The run itself reports wrong options.
    let Ok(kinds) = parse_faults(&spec.faults) else { return Some(seed) };
    let cluster = ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum };
    let is_possible = kinds.iter().all(|kind| !(kind.variants)(cluster).is_empty());
    if is_all(&kinds) || spec.scenario.is_some() || spec.mixed.is_some() || !is_possible {
        return Some(seed);
    }
    (seed..).take(SEEDS_TRIED_MAX).find(|&candidate| match drawn_plan(&kinds, spec, candidate) {
        Ok(plan) => {
            kinds.iter().all(|kind| acts_alone(kind.name, &plan))
                && !is_prevented_by_setup(&plan, spec, candidate)
        }
        Err(_) => true,
    })
}

/// Whether the configuration that `seed` draws for the built-in store locks out the admin requests
/// with which a fault in `plan` finds the leader.
fn is_prevented_by_setup(plan: &[PlannedFault], spec: &RunSpec, seed: u64) -> bool {
    plan.iter().any(|planned| planned.fault.footprint(spec.nodes.into()).needs_leader())
        && runner::run::combined::workload_names(&spec.workload).filter_map(workload).any(
            |workload| {
                processes::locks_out_operators(&processes::draw(
                    seed,
                    &spec.setup,
                    workload.interface,
                ))
            },
        )
        && has_process_setup(spec)
}

/// Whether a run with `spec` draws a random configuration from the parameters of the built-in store
/// (`processes`).
fn has_process_setup(spec: &RunSpec) -> bool {
    let subject = || Subject::resolve(&spec.system, spec.adapter.as_deref(), &spec.out);
    spec.setup != SetupSpec::plain()
        && subject().is_ok_and(|subject| {
            let names = subject.adapter_file.parameters().iter().map(|parameter| parameter.name);
            names.eq(processes::PARAMETERS.iter().map(|parameter| parameter.name))
        })
}

/// Whether `plan` has a fault of `kind` that overlaps with no other fault.
pub(crate) fn acts_alone(kind: &str, plan: &[PlannedFault]) -> bool {
    faults_of_kind(kind, plan).any(|fault| {
        plan.iter().filter(|other| other.start < fault.stop && fault.start < other.stop).count()
            == 1
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_seed_is_chosen_whose_setup_locks_out_the_operator() {
        let seed = |faults: &str, setup: &str| {
            let setup = format!("plain,idle-connections=100,{setup}").parse().unwrap();
            first_seed(&RunSpec::default().workload("set").faults(faults).setup(setup), 5)
        };
        assert_eq!(seed("transfer", "connections=80"), None);
        assert_eq!(
            [seed("kill", "connections=80"), seed("transfer", "connections=200")],
            [Some(5); 2]
        );
    }

    #[test]
    fn a_run_that_cannot_be_made_keeps_its_seed() {
        let specs = [RunSpec::default().nodes(1), RunSpec::default().faults("quake")];
        assert_eq!(specs.map(|spec| conclusive_seed(&spec, 5)), [5; 2]);
    }
}
