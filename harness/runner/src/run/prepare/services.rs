//! Fits a run to a system of several services.

use std::time::Duration;

use nemesis::aim::exposures;
use nemesis::spec::FaultSpec;
use systems::service::Service;

use super::resolved::ResolvedRun;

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
        services.map(|service| service.start_timeout).sum::<Duration>()
            + adapter_file.setup_timeout().unwrap_or_default()
            + self.load_source().time_beside_load(&adapter_file)
    }
}
