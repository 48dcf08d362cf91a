//! Where the load of a run comes from: from clients that perform the operations of workloads, or from the
//! system's own test commands. This file has what follows for the options of a run, and
//! `phases::load_phases` has what follows for its phases.

use std::time::Duration;

use check::promise::{self, Part};
use nemesis::fault::{FaultKind, Requirement};
use report::checklist::RunTraits;
use systems::Adapter;
use workloads::workload::Workload;

use crate::run::RunSpec;
use crate::run::spec::FinalReads;
use crate::usage::BadUsage;

/// Workers for each node with test commands: enough for the most drivers at once, and an `anytime_`.
const WORKERS_OF_A_NODE: usize = 6;
/// Without commands, an operation waits for an assertion. The next one must follow at once, or a short
/// fault between the two would count as untested.
const OBSERVER_RATE: f64 = 100.0;

/// The source of the load of the system with this adapter file.
pub fn of(adapter_file: &Adapter) -> &'static dyn LoadSource {
    if adapter_file.has_own_load() { &TestCommands } else { &Clients }
}

pub trait LoadSource: Sync {
    /// Replaces the default workload, if the system cannot have it.
    fn choose_workload(&self, spec: &mut RunSpec, adapter_file: &Adapter);

    /// Refuses a workload that nothing can check.
    fn check_workload(&self, workload: &Workload) -> Result<(), BadUsage>;

    /// Refuses or replaces the options that this load does not have.
    fn fit_options(&self, spec: &mut RunSpec, adapter_file: &Adapter) -> Result<(), BadUsage>;

    /// The reason why this load cannot have a fault, if there is one.
    fn missing_fault(&self, kind: &FaultKind) -> Option<&'static str>;

    /// The reason why the keys of `workload` cannot be replaced by other ones, if there is one.
    fn reason_for_fixed_keys(
        &self,
        adapter_file: &Adapter,
        workload: &Workload,
    ) -> Option<&'static str>;

    /// The time after which the harness gives an operation up. `None` if each operation has a limit of its own.
    fn operation_timeout(&self, spec: &RunSpec, parts: &[Part]) -> Option<Duration>;

    /// The time that operations may need before and after the load.
    fn time_beside_load(&self, adapter_file: &Adapter) -> Duration;

    /// Whether a working system answers at a steady pace, so that the history shows when it stalls or reacts
    /// to a fault.
    fn is_steady(&self) -> bool;

    /// Whether each operation passes through a client program of the user.
    fn has_client_programs(&self, adapter_file: &Adapter) -> bool;

    /// Whether only a negative control can show that the load and the faults of a run reach the system.
    fn needs_control(&self, has_faults: bool) -> bool;

    /// Whether the load tests nothing unless the cluster has formed.
    fn needs_formed_cluster(&self) -> bool;

    /// The traits that choose the checks of this load. All others have their defaults.
    fn traits(&self, adapter_file: &Adapter) -> RunTraits;
}

/// The harness generates operations, and clients perform them.
pub(super) struct Clients;

impl LoadSource for Clients {
    fn choose_workload(&self, _: &mut RunSpec, _: &Adapter) {}

    fn check_workload(&self, workload: &Workload) -> Result<(), BadUsage> {
        promise::check_models(workload).map_err(BadUsage)
    }

    fn fit_options(&self, _: &mut RunSpec, _: &Adapter) -> Result<(), BadUsage> {
        Ok(())
    }

    fn missing_fault(&self, _: &FaultKind) -> Option<&'static str> {
        None
    }

    fn reason_for_fixed_keys(
        &self,
        adapter_file: &Adapter,
        workload: &Workload,
    ) -> Option<&'static str> {
        if adapter_file.has_one_object(workload.name) {
            Some(
                "its operations have no key, so they cannot be separated from those of other workloads",
            )
        } else if is_added(workload) {
            Some("it is a custom workload, so the keys that it uses are unknown")
        } else {
            None
        }
    }

    fn operation_timeout(&self, spec: &RunSpec, parts: &[Part]) -> Option<Duration> {
        let least = parts.iter().map(|part| part.workload.shortest_timeout());
        Some(least.fold(spec.operation_timeout, Duration::max))
    }

    fn time_beside_load(&self, _: &Adapter) -> Duration {
        Duration::ZERO
    }

    fn is_steady(&self) -> bool {
        true
    }

    fn has_client_programs(&self, adapter_file: &Adapter) -> bool {
        adapter_file.protocol().is_none()
    }

    /// Without faults, the operations of a client are evidence enough.
    fn needs_formed_cluster(&self) -> bool {
        true
    }

    fn needs_control(&self, has_faults: bool) -> bool {
        has_faults
    }

    fn traits(&self, adapter_file: &Adapter) -> RunTraits {
        let has_client_programs = self.has_client_programs(adapter_file);
        RunTraits { has_clients: true, has_client_programs, ..RunTraits::default() }
    }
}

/// The system brings its own load: the commands of a test template, or services that work by themselves.
pub(super) struct TestCommands;

impl LoadSource for TestCommands {
    fn choose_workload(&self, spec: &mut RunSpec, adapter_file: &Adapter) {
        if spec.workload == RunSpec::default().workload {
            spec.workload = adapter_file.offered_workloads()[0].name.to_owned();
        }
    }

    /// The commands and the assertions are the checks.
    fn check_workload(&self, _: &Workload) -> Result<(), BadUsage> {
        Ok(())
    }

    fn fit_options(&self, spec: &mut RunSpec, adapter_file: &Adapter) -> Result<(), BadUsage> {
        if spec.read_only_nodes > 0 || spec.fail_fast || spec.final_reads == FinalReads::EachLeader
        {
            return Err(BadUsage(
                "--read-only-nodes, --fail-fast and --final-reads need a client in the adapter file"
                    .to_owned(),
            ));
        }
        // A fixed number of workers also means that there are no spare ones.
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
        spec.lacks_rate = false;
        spec.bursts = false;
        spec.vary_load = false;
        // Test commands cannot be left open.
        spec.stop_at_crash = false;
        Ok(())
    }

    fn missing_fault(&self, kind: &FaultKind) -> Option<&'static str> {
        kind.requirements.contains(&Requirement::Clients).then_some("it needs a client")
    }

    fn reason_for_fixed_keys(&self, _: &Adapter, _: &Workload) -> Option<&'static str> {
        Some("one run uses one test template")
    }

    /// Its client ends a command.
    fn operation_timeout(&self, _: &RunSpec, _: &[Part]) -> Option<Duration> {
        None
    }

    /// The first command, those that outlast the load, and the last command.
    fn time_beside_load(&self, adapter_file: &Adapter) -> Duration {
        3 * adapter_file.command_timeout()
    }

    /// One command may compute for minutes before it succeeds, and services may report nothing at all.
    fn is_steady(&self) -> bool {
        false
    }

    fn has_client_programs(&self, _: &Adapter) -> bool {
        false
    }

    fn needs_formed_cluster(&self) -> bool {
        false
    }

    fn needs_control(&self, _: bool) -> bool {
        true
    }

    fn traits(&self, _: &Adapter) -> RunTraits {
        RunTraits::default()
    }
}

/// Whether the workload is neither built in nor that of an adapter file.
pub(super) fn is_added(workload: &Workload) -> bool {
    !workload.is_built_in() && workloads::registry::workload(workload.name).is_some()
}
