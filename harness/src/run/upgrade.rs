//! `--upgrade-to`: nodes that a fault restarts come back in another version.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use platform::NodeId;
use systems::{System, UPGRADABLE};
use workloads::checker::{Check, Verdict};

use crate::cli::RunArgs;
use crate::usage::BadUsage;

/// Time limit for a node to tell its version.
const PATIENCE: Duration = Duration::from_secs(3);

/// The versions of the nodes that answered.
pub(super) type Versions = BTreeMap<NodeId, String>;

/// The program of the other version; none without the option.
pub(super) fn program(args: &RunArgs) -> Result<Option<PathBuf>, BadUsage> {
    let Some(folder) = &args.upgrade_to else { return Ok(None) };
    let Some((_, name)) = UPGRADABLE.iter().find(|(system, _)| *system == args.system) else {
        let known: Vec<&str> = UPGRADABLE.iter().map(|(system, _)| *system).collect();
        return Err(BadUsage(format!(
            "--upgrade-to does not work for the system {}\nhint: --system {}",
            args.system,
            known.join(" or ")
        )));
    };
    let found = systems::program_in(folder, name).ok_or_else(|| {
        BadUsage(format!(
            "--upgrade-to {}: there is no program {name}\n\
             hint: the folder of an unpacked package or archive",
            folder.display()
        ))
    })?;
    Ok(Some(found))
}

/// Asks every node for its version.
pub(super) async fn versions(
    system: &dyn System,
    nodes: &BTreeMap<NodeId, SocketAddr>,
) -> Versions {
    systems::ask_all(nodes, PATIENCE, |address| system.running_version(address)).await
}

/// The check `upgrade`: unknown if no node changed its version.
pub(super) fn check(before: &Versions, after: &Versions) -> Check {
    let told = before.iter().map(|(node, old)| match after.get(node) {
        Some(new) if new != old => format!("{node} went from {old} to {new}"),
        Some(_) => format!("{node} stayed at {old}"),
        None => format!("{node} was at {old} and does not answer"),
    });
    let mut check = Check::new("upgrade", Verdict::Valid, told.collect::<Vec<_>>().join(", "));
    if before.iter().all(|(node, old)| after.get(node).is_none_or(|new| new == old)) {
        check.verdict = Verdict::Unknown;
        check.reason = Some("no node changed its version; try --faults rolling-restart".to_owned());
    }
    check
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_a_change_of_versions_proves_nothing() {
        let versions = |of: [&str; 2]| (1..).map(NodeId).zip(of.map(str::to_owned)).collect();
        let old: Versions = versions(["3.4", "3.4"]);
        assert_eq!(check(&old, &old).verdict, Verdict::Unknown);
        assert_eq!(check(&old, &Versions::new()).verdict, Verdict::Unknown);
        let mixed = check(&old, &versions(["3.5", "3.4"]));
        assert_eq!(mixed.verdict, Verdict::Valid);
        assert_eq!(mixed.summary, "n1 went from 3.4 to 3.5, n2 stayed at 3.4");
    }
}
