//! Refuses a shard on a machine that lacks a part of what it was asked to test.
//!
//! A single run goes on with less, and says so. Nobody reads that in a pod, and the night would pass
//! with fewer faults.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use nemesis::fault::{FaultKind, Requirement};
use platform::capability::Capability;
use platform::{own_process, short_command};
use sealed::WorldOptions;

use crate::campaign::file_tree::{create_folder, remove_folder};
use crate::run::process::command_line;
use crate::usage::BadUsage;

/// Time limit of each attempt.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The parts of a machine that the runs of a shard need.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    capabilities: BTreeSet<Capability>,
    sealed_world: bool,
}

impl Needs {
    pub(crate) fn add_sealed_runs(&mut self) {
        self.sealed_world = true;
    }

    /// Adds runs in namespaces with these faults.
    pub(crate) fn add_real_runs<'a>(&mut self, faults: impl IntoIterator<Item = &'a FaultKind>) {
        self.capabilities.extend([
            Capability::Namespaces,
            Capability::Mounts,
            Capability::Network,
            Capability::Nftables,
        ]);
        let needed =
            faults.into_iter().flat_map(|kind| kind.requirements).filter_map(|requirement| {
                match requirement {
                    Requirement::Disk => Some(Capability::Fuse),
                    Requirement::Clock => Some(Capability::Clocks),
                    _ => None,
                }
            });
        self.capabilities.extend(needed);
    }

    /// Tries them, with a temporary folder in `out`. Must be called while the process has one thread.
    pub(crate) fn check(&self, out: &Path) -> anyhow::Result<()> {
        let machine = platform::probe()?;
        let refuse = |text: String| {
            Err(BadUsage(format!("a shard must have all its faults, but {text}")).into())
        };
        // The first one explains those that follow.
        let missing = self
            .capabilities
            .iter()
            .find_map(|&capability| Some((capability, machine.missing(capability)?)));
        if let Some((capability, reason)) = missing {
            let mut text = format!(
                "real runs lack {}: {reason}\nhint: {}",
                capability.name(),
                machine.remedy(capability)
            );
            if matches!(capability, Capability::Fuse | Capability::Clocks) {
                text += "\nhint: sealed runs have disks and clocks of their own: --world sealed";
            }
            return refuse(text);
        }
        let of_world = if self.sealed_world { try_sealed_world(out)? } else { None };
        let of_world = of_world.map(|error| format!("sealed runs fail: {error}"));
        match (of_world.or_else(try_container), platform::missing_in_container()) {
            (None, _) => Ok(()),
            (Some(reason), None) => refuse(reason),
            (Some(reason), Some(missing)) => {
                refuse(format!("{}\nhint: {missing}", reason.lines().next().unwrap_or_default()))
            }
        }
    }
}

/// Enters one of the loaded images, and returns the error.
fn try_container() -> Option<String> {
    let image = images::loaded().pop()?;
    let launcher = images::Container::new(&image, None).ok()?.command(Vec::new());
    let finished = short_command::run(&launcher, TIMEOUT).map_err(|error| error.to_string());
    let reason = finished.and_then(short_command::Finished::success).err()?;
    Some(format!("no image can be entered: it {reason}"))
}

/// Runs this program with `--version` in a sealed world, and returns the error.
pub(crate) fn try_sealed_world(out: &Path) -> anyhow::Result<Option<sealed::WorldError>> {
    let folder = out.join(format!(".probe-{}", crate::run::random_seed()));
    create_folder(&folder)?;
    let options = WorldOptions {
        folder: folder.clone(),
        program: own_process::own_binary(),
        arguments: vec!["harness".into(), "--version".into()],
        environment: command_line::embedding()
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
    let ended = sealed::run_world(options, sealed::Setup::default());
    remove_folder(&folder)?;
    Ok(ended.err())
}
