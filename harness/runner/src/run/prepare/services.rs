//! Fits a run to a system of several services, and to one that brings its own load.

use std::time::Duration;

use nemesis::aim::exposures;
use nemesis::spec::FaultSpec;
use systems::Adapter;
use systems::service::Service;

use super::resolved::ResolvedRun;
use crate::run::RunSpec;
use crate::run::spec::FinalReads;
use crate::usage::BadUsage;

/// Workers for each node with test commands: enough for the most drivers at once, and an `anytime_`.
const WORKERS_OF_A_NODE: usize = 6;
/// Without commands, an operation waits for an assertion. The next one must follow at once, or a short
/// fault between the two would count as untested.
const OBSERVER_RATE: f64 = 100.0;

/// Replaces the options of a load that test commands do not have.
pub(super) fn fit_to_own_load(spec: &mut RunSpec, adapter_file: &Adapter) -> Result<(), BadUsage> {
    if spec.read_only_nodes > 0 || spec.fail_fast || spec.final_reads == FinalReads::EachLeader {
        return Err(BadUsage(
            "--read-only-nodes, --fail-fast and --final-reads need a client in the adapter file"
                .to_owned(),
        ));
    }
    spec.concurrency = (WORKERS_OF_A_NODE * adapter_file.served_nodes(spec.nodes))
        .try_into()
        .map_err(|_| BadUsage("too many nodes have test commands".to_owned()))?;
    spec.keys = 1;
    spec.rate = if adapter_file.test_commands(&spec.workload).next().is_none() {
        OBSERVER_RATE
    } else if spec.rate == 0.0 {
        adapter_file.command_rate()
    } else {
        spec.rate.min(adapter_file.command_rate())
    };
    spec.bursts = false;
    spec.vary_load = false;
    Ok(())
}

/// Refuses steps for a service that the adapter file lacks, and options that count all nodes as one service.
pub(super) fn check_steps(run: &ResolvedRun) -> Result<(), String> {
    let adapter_file = run.adapter_file();
    let services = if adapter_file.has_services() {
        adapter_file.services(run.spec.nodes)
    } else {
        Vec::new()
    };
    if services.len() > 1 && run.spec.keep_quorum {
        return Err("--keep-quorum is for a system with one service\n\
                    hint: `spare` exempts a service from faults"
            .to_owned());
    }
    for planned in &run.plan {
        let variant = planned.fault.variant();
        let spec = FaultSpec::parse(planned.kind, Some(&variant))?;
        let is_spared = |service: &&Service| {
            exposures(planned.kind).iter().any(|class| !service.exposures.contains(class))
        };
        let mut spared = services.iter().filter(is_spared).flat_map(|service| &service.nodes);
        if let Some(node) = spared.find(|node| spec.named_nodes().contains(node)) {
            return Err(format!(
                "the step `{} {variant}`: the adapter file exempts {node} from this fault",
                planned.kind.name
            ));
        }
        let Some(name) = spec.service else { continue };
        if services.iter().all(|service| service.name != name && service.group != name) {
            let known = adapter_file.services_text().unwrap_or_else(|| "none".to_owned());
            return Err(format!(
                "the step `{} {variant}` names no service\nhint: there are {known}",
                planned.kind.name
            ));
        }
    }
    Ok(())
}

impl ResolvedRun {
    /// The time that its services may need to start, and that its test commands need beside the load.
    pub fn time_of_services(&self) -> Duration {
        let adapter_file = self.adapter_file();
        let services = adapter_file
            .services(self.spec.nodes)
            .into_iter()
            .filter(|_| adapter_file.has_services());
        // The first command, those that outlast the load, and the last command.
        let commands = if adapter_file.has_own_load() {
            3 * adapter_file.command_timeout()
        } else {
            Duration::ZERO
        };
        services.map(|service| service.start_timeout).sum::<Duration>()
            + adapter_file.setup_timeout().unwrap_or_default()
            + commands
    }
}
