//! The start of a run: everything that must happen while the process has one thread.

use std::io::IsTerminal;
use std::sync::Arc;

use nemesis::fault::Requirement;
use platform::capability::Capability;
use platform::external::External;
use platform::hosts::Hosts;
use platform::loopback::Loopback;
use platform::namespaces::enter::enter_keeping;
use platform::namespaces::{EnterOptions, Entered, Namespaces, UserNamespace};
use platform::{Capabilities, Chosen, output};
use record::program;
use report::exit_code::Tally;

use crate::run::Finished;
use crate::run::World;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::ChosenPlatform;
use crate::run::process::inherited;
use crate::run::simulation;

/// Executes one run in this process. `None` if it was stopped before its nodes served.
pub fn run(options: ResolvedRun) -> anyhow::Result<Option<Finished>> {
    if options.spec.world == World::Sealed {
        log_to_stderr();
        return simulation::run(&options);
    }
    let chosen = enter_platform(&options)?;
    super::process::overtime::measure();
    log_to_stderr();
    Ok(runtime()?.block_on(crate::run::execute_real_run(options, chosen))?)
}

/// Executes the part of a run that happens inside of a simulation.
pub fn run_inside(options: ResolvedRun) -> anyhow::Result<Tally> {
    log_to_stderr();
    // One thread runs at a time there, so more of them would only wake each other.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(simulation::run_inside(options))?)
}

/// Chooses the platform of a real run, and enters its namespaces.
pub fn enter_platform(options: &ResolvedRun) -> anyhow::Result<ChosenPlatform> {
    let adapter_file = options.adapter_file();
    resources::limits::raise(resources::limits::FILES)?;
    if let Some(external) = &adapter_file.external {
        let platform = Arc::new(External::new(external.addresses.clone()));
        let why = "external: the nodes are not run by the harness".to_owned();
        return Ok(ChosenPlatform { platform, why, namespaces: None });
    }
    inherited::prepare_environment();
    let capabilities = platform::probe()?;
    let chosen = platform::choose(options.spec.platform, options.spec.fabric, &capabilities)?;
    let sets_clocks = options.has_requirement(Requirement::Clock)
        && is_there(Capability::Clocks, "clock faults", &capabilities);
    Ok(match chosen {
        Chosen::Namespaces { fabric, why } => {
            let entered = enter_namespaces(&options.spec)?;
            let mut platform = Namespaces::with_hosts(
                adapter_file.hosts().unwrap_or(&Hosts::with_default_addresses(options.spec.nodes)),
                fabric,
            )?;
            if sets_clocks {
                platform.enable_clocks()?;
            }
            ChosenPlatform { platform: Arc::new(platform), why, namespaces: Some(entered) }
        }
        Chosen::Loopback { why } if adapter_file.has_own_ports() => {
            let name = adapter_file.name();
            anyhow::bail!(
                "the nodes of the system {name} can be partitioned only with --platform \
                 namespaces: {why}\n\
                 hint: `{} doctor` says how to enable it",
                program::command()
            )
        }
        Chosen::Loopback { why } => {
            // Disks need mounts of their own, but no network.
            let has_mounts = options.has_disks()
                && options.spec.platform == platform::PlatformChoice::Auto
                && capabilities.missing_reason(Capability::Mounts).is_none();
            let namespaces = has_mounts.then(|| enter_namespaces(&options.spec)).transpose()?;
            let mut platform = Loopback::new(options.spec.nodes)?;
            if sets_clocks {
                platform.enable_clocks()?;
            }
            ChosenPlatform { platform: Arc::new(platform), why, namespaces }
        }
    })
}

fn enter_namespaces(spec: &crate::run::RunSpec) -> anyhow::Result<Entered> {
    // Only a folder that exists can stay reachable. The run reports a folder that cannot be made.
    let _ = std::fs::create_dir_all(&spec.out);
    let mut paths = vec![spec.out.clone(), ".".into(), std::env::temp_dir()];
    paths.extend(
        std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
            .chain(images::cache_folder()),
    );
    let options = EnterOptions { user_namespace: UserNamespace::WhenNeeded };
    Ok(enter_keeping(&options, &inherited::needed_paths(spec, paths))?)
}

/// Whether the machine has a capability. Prints a warning if faults of the run need it and it is
/// missing.
fn is_there(capability: Capability, faults: &str, capabilities: &Capabilities) -> bool {
    let Some(reason) = capabilities.missing_reason(capability) else { return true };
    output::note(&format!(
        "warning: {faults} will be skipped: {} missing ({reason})\nhint: {}",
        capability.name(),
        capabilities.remedy(capability)
    ));
    false
}

pub fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?)
}

/// Logs diagnostics to stderr; `RUST_LOG` sets the level.
pub fn log_to_stderr() {
    use tracing_subscriber::EnvFilter;
    // fuser warns of every request that is left to the kernel, and of replies to processes that
    // have ended.
    let filter =
        EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("warn,fuser=off"));
    // Fails only if a subscriber is already installed.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        // Otherwise a closed stderr would cause a panic.
        .log_internal_errors(false)
        .try_init();
}
