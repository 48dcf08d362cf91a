//! Joins the generators of a run's workloads to one schedule.

use nemesis::plan::PlannedFault;
use platform::NodeId;
use systems::System;
use systems::seed::stream_seed;
use workloads::generator::{FINAL_SCANS, GeneratorOptions, OPENING_READ};
use workloads::workload::{Interface, REVISIONS, Workload};

use super::bursts::Bursts;
use super::missed_writes::MissedWrites;
use super::scheduler::{Pace, Scheduler, SchedulerOptions, Source};
use super::spares::Spares;
use super::{own_keys, variety};
use crate::run::combined;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::read_only;

/// The schedule of a run whose workers use these nodes. A workload draws the same numbers as it does
/// alone, so that a failure is likely to come again without the others.
pub(in crate::run) fn scheduler(
    run: &ResolvedRun,
    system: &dyn System,
    nodes_of_workers: &[NodeId],
    timed: &[PlannedFault],
) -> Scheduler {
    let spec = &run.spec;
    let adapter_file = run.adapter_file();
    let mut sources = Vec::new();
    let served = adapter_file.services(spec.nodes).into_iter().filter(|service| service.is_served);
    let served = Vec::from_iter(served.flat_map(|service| service.nodes));
    let readers = Vec::from_iter(served.iter().rev().take(spec.read_only_nodes.into()).copied());
    let only_reads = |node: &NodeId| readers.contains(node);
    for (position, part) in run.parts.iter().enumerate() {
        let workers = part.clients.workers();
        let effects = adapter_file.effects(part.workload.name);
        let options = GeneratorOptions {
            concurrency: workers.len(),
            keys: usize::from(spec.keys),
            seed: stream_seed(run.seed, "generator"),
        };
        let mut generator = adapter_file.generator(part.workload, &options);
        spec.added_operations().for_each(|name| generator.switch(name, true));
        spec.left_out_operations().for_each(|name| generator.switch(name, false));
        generator.switch(OPENING_READ, adapter_file.external.is_some());
        // The client of a protocol serves `watch` and `revisions` with the same operations.
        let can_scan = adapter_file.protocol().is_some()
            && adapter_file.offered_workloads().iter().any(|it| it.name == REVISIONS.name);
        generator.switch(FINAL_SCANS, can_scan);
        if spec.vary_load {
            let seed = stream_seed(stream_seed(run.seed, "variety"), part.workload.name);
            generator = variety::vary(generator, part.workload, effects.clone(), seed);
        }
        if needs_fresh_keys(run, part.workload) {
            generator = own_keys::with_random_keys(generator, position);
        } else if (spec.rate_probe || spec.control.is_some())
            && combined::reason_to_run_alone(&adapter_file, part.workload).is_none()
        {
            // State that outlives a probe or a control must not reach the keys of a later run.
            let of_control = spec.control.map_or(0, |_| 100 + (run.seed % 100) as usize);
            generator = own_keys::with_own_keys(generator, of_control + run.parts.len() + position);
        } else if run.parts.len() > 1 {
            generator = own_keys::with_own_keys(generator, position);
        }
        let only_read = nodes_of_workers[workers.clone()].iter().map(only_reads).collect();
        let exception = read_only::Exception::default();
        generator = read_only::limit(
            generator,
            effects.clone(),
            only_read,
            exception.clone(),
            spec.left_out_operations().map(str::to_owned).collect(),
        );
        let spares = Spares::of(run, part, system.has_cheap_clients());
        let mut source = Source::new(generator, workers, exception)
            .with_effects_and_spares(effects.clone(), spares);
        let interface = part.workload.interface;
        let has_registers = [Interface::Register, Interface::SizedRegister, Interface::KeyValue]
            .contains(&interface);
        if has_registers
            && part.workload.is_built_in()
            && part.expectations().iter().any(|it| it.property == "linearizable")
        {
            source.missed_writes = Some(MissedWrites::default());
        }
        sources.push(source);
    }
    let options = SchedulerOptions {
        concurrency: run.concurrency,
        rate: (spec.rate > 0.0).then_some(spec.rate),
        time_limit: spec.time_limit,
        seed: stream_seed(run.seed, "scheduler"),
    };
    let bursts = spec.bursts.then(|| Bursts::around(&run.plan, stream_seed(run.seed, "bursts")));
    let mut scheduler =
        Scheduler::with_sources(options, sources, bursts.unwrap_or_default(), timed);
    if run.is_paced() && !timed.is_empty() {
        scheduler.set_pace(Pace::new(timed, spec.time_limit, served, !run.all_faults));
    }
    scheduler
}

/// Whether the cluster may still have the keys of earlier runs, and the keys of the workload are known.
fn needs_fresh_keys(run: &ResolvedRun, workload: &Workload) -> bool {
    let adapter_file = run.adapter_file();
    adapter_file.external.is_some()
        && run.load_source().reason_for_fixed_keys(&adapter_file, workload).is_none()
}

/// The workload of each worker.
pub(in crate::run) fn workloads_of_workers(run: &ResolvedRun) -> Vec<&'static Workload> {
    run.parts.iter().flat_map(|part| part.clients.workers().map(|_| part.workload)).collect()
}
