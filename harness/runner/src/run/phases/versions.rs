//! The check `upgrade`: nodes that a fault restarted have come back in another version.
//!
//! The evidence comes from the running nodes, before and after the run. Most systems report their
//! version. For the others, such as the store, a node's version is the checksum of the file that its
//! process executes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use platform::{NodeId, ProcessState};
use ring::digest::{Context, SHA256};
use systems::System;
use workloads::checker::{Check, Verdict};

use crate::run::nodes::cluster::Cluster;

/// Time limit for a node to tell its version.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of a checksum that are shown.
const CHECKSUM_BYTES: usize = 6;

/// The versions of the nodes that answered.
type Versions = BTreeMap<NodeId, String>;

/// The versions at the start of a run.
pub(in crate::run) struct Before {
    versions: Versions,
    /// Whether the nodes reported them; they are checksums otherwise.
    are_reported: bool,
}

impl Before {
    pub(in crate::run) async fn read(system: &dyn System, cluster: &Cluster) -> Before {
        match reported(system, cluster).await {
            versions if versions.is_empty() => {
                Before { versions: checksums(system, cluster).await, are_reported: false }
            }
            versions => Before { versions, are_reported: true },
        }
    }

    /// Compares them with the current ones.
    pub(in crate::run) async fn check(&self, system: &dyn System, cluster: &Cluster) -> Check {
        let after = if self.are_reported {
            reported(system, cluster).await
        } else {
            checksums(system, cluster).await
        };
        let mut check = check(&self.versions, &after, &cluster.upgraded());
        if let Some(reason) = check.reason.as_mut().filter(|_| !self.are_reported) {
            // A script that starts an interpreter has the checksum of the interpreter.
            let basis = "determined from the checksums of executable files (a script needs `version.running`), ";
            reason.insert_str(0, basis);
        }
        check
    }
}

async fn reported(system: &dyn System, cluster: &Cluster) -> Versions {
    systems::ask_all(&cluster.addresses(), TIMEOUT, |address| system.running_version(address)).await
}

/// The checksum of every node that answers.
async fn checksums(system: &dyn System, cluster: &Cluster) -> Versions {
    let nodes = cluster.addresses();
    let answers = systems::ask_all(&nodes, TIMEOUT, |address| system.status(address, TIMEOUT));
    let answers = answers.await;
    let mut states = cluster.states();
    states.retain(|(node, _)| answers.contains_key(node));
    tokio::task::spawn_blocking(move || executables(&states)).await.unwrap_or_default()
}

/// The checksums of the files that the nodes execute. Each file is read once.
fn executables(states: &[(NodeId, ProcessState)]) -> Versions {
    let mut by_inode = BTreeMap::new();
    let mut of_process = |pid: i32| -> io::Result<String> {
        let path = format!("/proc/{pid}/exe");
        let metadata = fs::metadata(&path)?;
        Ok(match by_inode.entry((metadata.dev(), metadata.ino())) {
            Entry::Occupied(known) => String::clone(known.get()),
            Entry::Vacant(new) => new.insert(checksum(File::open(&path)?)?).clone(),
        })
    };
    let mut versions = Versions::new();
    for (node, state) in states {
        let ProcessState::Running { pid } = state else { continue };
        match of_process(*pid) {
            Ok(version) => drop(versions.insert(*node, version)),
            Err(error) => tracing::warn!("cannot read the program of {node}: {error}"),
        }
    }
    versions
}

/// The first digits that `sha256sum` prints.
fn checksum(mut file: impl Read) -> io::Result<String> {
    let mut context = Context::new(&SHA256);
    let mut buffer = vec![0; 1 << 20];
    loop {
        match file.read(&mut buffer)? {
            0 => break,
            count => context.update(&buffer[..count]),
        }
    }
    let digest = context.finish();
    let digits = digest.as_ref()[..CHECKSUM_BYTES].iter().map(|byte| format!("{byte:02x}"));
    Ok(format!("sha256:{}", digits.collect::<String>()))
}

/// The check `upgrade`: unknown if no node changed its version. `restarted` are the nodes that
/// were started with the program of `--upgrade-to`.
fn check(before: &Versions, after: &Versions, restarted: &[NodeId]) -> Check {
    let told = before.iter().map(|(node, old)| match after.get(node) {
        Some(new) if new != old => format!("{node} went from {old} to {new}"),
        Some(_) => format!("{node} stayed at {old}"),
        None => format!("{node} was at {old} and does not answer"),
    });
    let mut check =
        Check::new(report::checklist::UPGRADE, Verdict::Valid, told.collect::<Vec<_>>().join(", "));
    if before.iter().all(|(node, old)| after.get(node).is_none_or(|new| new == old)) {
        let came_back = |node| before.contains_key(node) && after.contains_key(node);
        let reason = if restarted.is_empty() {
            "no node changed its version; try --faults rolling-restart"
        } else if restarted.iter().any(came_back) {
            "no node changed its version: --upgrade-to names the version that they started with"
        } else {
            "no node changed its version: the restarted ones do not answer; see their logs"
        };
        check.verdict = Verdict::Unknown;
        check.reason = Some(reason.to_owned());
    }
    check
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(of: &[&str]) -> Versions {
        (1..).map(NodeId).zip(of.iter().map(ToString::to_string)).collect()
    }

    #[test]
    fn a_run_without_a_change_of_versions_proves_nothing() {
        let old = versions(&["3.4", "3.4"]);
        let reason = |after: &[&str], restarted: &[NodeId]| {
            let check = check(&old, &versions(after), restarted);
            assert_eq!(check.verdict, Verdict::Unknown);
            check.reason.unwrap()
        };
        assert!(reason(&["3.4", "3.4"], &[]).ends_with("try --faults rolling-restart"));
        assert!(reason(&["3.4", "3.4"], &[NodeId(2)]).ends_with("that they started with"));
        assert!(reason(&["3.4"], &[NodeId(2)]).ends_with("see their logs"));
        let mixed = check(&old, &versions(&["3.5", "3.4"]), &[NodeId(1)]);
        assert_eq!(mixed.verdict, Verdict::Valid);
        assert_eq!(mixed.summary, "n1 went from 3.4 to 3.5, n2 stayed at 3.4");
    }

    #[test]
    fn a_checksum_is_the_start_of_sha256() {
        assert_eq!(checksum(&b"abc"[..]).unwrap(), "sha256:ba7816bf8f01");
    }
}
