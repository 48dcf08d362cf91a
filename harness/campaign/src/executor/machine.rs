//! Finds out which runs and faults this machine does not support, so that the system under test is
//! not blamed for them.

use std::path::Path;
use std::time::Duration;

use nemesis::FaultClass;
use nemesis::fault::{FaultKind, Requirement};
use nemesis::faults::{
    BANDWIDTH, CORRUPT, DELAY, DUPLICATE, HALF_OPEN, HOLD, LOSS, REORDER, RESET,
};
use platform::capability::Capability;
use platform::{Capabilities, FabricChoice, PlatformChoice, own_process, short_command};
use runner::run::RunSpec;
use runner::run::command_line;
use serde::{Deserialize, Serialize};
use systems::Adapter;
use tracer::WorldOptions;

use crate::executor::file_tree::{create_folder, remove_folder};

/// Time limit for each probe: entering a container image, or starting a simulation.
const TIMEOUT: Duration = Duration::from_secs(60);
const PACKET_FAULTS: [FaultKind; 9] =
    [DELAY, HOLD, LOSS, DUPLICATE, REORDER, CORRUPT, BANDWIDTH, RESET, HALF_OPEN];

/// Something that this machine lacks for a run or a fault, with advice on how to get it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MissingCapability {
    pub reason: String,
    pub remedy: String,
}

/// What this machine supports: kernel features, simulated runs and containers.
pub struct Machine {
    pub capabilities: Capabilities,
    pub without_simulation: Option<MissingCapability>,
    without_containers: Option<MissingCapability>,
}

impl Machine {
    /// Probes this machine. Also tries a simulation if `simulated_in` gives a folder for it.
    ///
    /// Must be called while the process has one thread, and after the system's container images are
    /// loaded.
    pub fn probe(simulated_in: Option<&Path>) -> anyhow::Result<Machine> {
        let capabilities = platform::probe()?;
        let namespaces =
            first_missing(&capabilities, &[Capability::Namespaces, Capability::Mounts]);
        let lack = |reason: String| {
            namespaces.clone().unwrap_or_else(|| MissingCapability {
                reason: reason.replace('\n', "; "),
                remedy: platform::missing_in_container().unwrap_or_else(|| {
                    "use a machine that meets the requirements in docs/start/install.md".to_owned()
                }),
            })
        };
        let error = simulated_in.map(try_simulation).transpose()?.flatten();
        Ok(Machine {
            without_simulation: error.map(|error| lack(format!("simulated runs fail: {error}"))),
            without_containers: try_container().map(lack),
            capabilities,
        })
    }

    /// What this machine lacks to execute a run of `system` with `spec`. `None` if the run is
    /// possible.
    pub(crate) fn missing_for_run(
        &self,
        spec: &RunSpec,
        system: &Adapter,
    ) -> Option<MissingCapability> {
        let needs_namespaces =
            system.has_own_ports() || spec.platform == PlatformChoice::Namespaces;
        let of_world = match spec.is_simulated() {
            true => self.without_simulation.clone(),
            false => self.without_namespaces(spec).filter(|_| needs_namespaces),
        };
        of_world.or_else(|| self.without_containers.clone())
    }

    /// What prevents faults of `kind` from working in a run with `spec`, given that the run itself
    /// is possible. `None` if nothing does.
    pub(crate) fn missing_for_fault(
        &self,
        spec: &RunSpec,
        kind: &FaultKind,
    ) -> Option<MissingCapability> {
        let missing = |capability| first_missing(&self.capabilities, &[capability]);
        let is_of_disks = kind.requirements.contains(&Requirement::Disk);
        let is_of_packets = PACKET_FAULTS.contains(kind);
        let is_of_members = FaultClass::of(kind.name) == Some(FaultClass::Membership);
        let chosen = |option: &str| {
            Some(MissingCapability {
                reason: format!("the test has the option {option}"),
                remedy: "leave that option out".to_owned(),
            })
        };
        if spec.is_simulated() {
            None
        } else if !is_of_disks && !is_of_packets && !is_of_members {
            missing(Capability::Clocks).filter(|_| kind.requirements.contains(&Requirement::Clock))
        } else if spec.platform == PlatformChoice::Loopback {
            chosen("--platform loopback")
        } else if is_of_packets && spec.fabric == FabricChoice::Iptables {
            chosen("--fabric iptables")
        } else if is_of_disks {
            first_missing(
                &self.capabilities,
                &[Capability::Namespaces, Capability::Mounts, Capability::Fuse],
            )
        } else {
            self.without_namespaces(spec)
                .or_else(|| missing(Capability::Nftables).filter(|_| is_of_packets))
        }
    }

    fn without_namespaces(&self, spec: &RunSpec) -> Option<MissingCapability> {
        if let Ok(platform::Chosen::Namespaces { .. }) =
            platform::choose(spec.platform, spec.fabric, &self.capabilities)
        {
            return None;
        }
        let fabric = match spec.fabric {
            FabricChoice::Nftables => Capability::Nftables,
            FabricChoice::Iptables => Capability::Iptables,
        };
        let needed = [Capability::Namespaces, Capability::Mounts, Capability::Network, fabric];
        first_missing(&self.capabilities, &needed)
            .filter(|_| spec.platform != PlatformChoice::Loopback)
    }
}

/// The first of the `needed` capabilities that `machine` lacks. Callers list basic capabilities
/// first, because their absence explains that of the others.
fn first_missing(machine: &Capabilities, needed: &[Capability]) -> Option<MissingCapability> {
    needed.iter().find_map(|&capability| {
        let reason = format!(
            "this machine lacks {} ({})",
            capability.name(),
            machine.missing_reason(capability)?
        );
        Some(MissingCapability { reason, remedy: machine.remedy(capability) })
    })
}

/// Tries to enter one of the loaded container images. Returns the error message if that fails.
fn try_container() -> Option<String> {
    let image = images::loaded().pop()?;
    let launcher = images::Container::new(&image, None).ok()?.host_command(Vec::new());
    let finished = short_command::run(&launcher, TIMEOUT).map_err(|error| error.to_string());
    let reason = finished.and_then(short_command::Finished::into_stdout).err()?;
    Some(format!("container images cannot be used: it {reason}"))
}

/// Tries to run this program with `--version` in a simulation. Returns the simulation's error if
/// that fails.
fn try_simulation(out: &Path) -> anyhow::Result<Option<tracer::WorldError>> {
    let folder = out.join(format!(".probe-{}", runner::run::spec::random_seed()));
    create_folder(&folder)?;
    let options = WorldOptions {
        folder: folder.clone(),
        program: own_process::own_binary(),
        arguments: vec!["harness".into(), "--version".into()],
        environment: command_line::embedding_env_var()
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        seed: 0,
        limit: TIMEOUT,
        full_log: false,
        has_disks: false,
        keeps_data: false,
        shows_output: false,
        leaks_clock: false,
    };
    let setup = tracer::Setup {
        fixed_places: Some(runner::run::simulation::places::of(None)),
        needed: vec![options.program.clone()],
        ..tracer::Setup::default()
    };
    let ended = tracer::run_world(options, setup);
    remove_folder(&folder)?;
    Ok(ended.err())
}
