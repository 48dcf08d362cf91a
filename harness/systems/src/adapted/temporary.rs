//! Paths in the own /tmp of a node, as the harness, its clients and its commands reach them.

use std::path::{Path, PathBuf};

use platform::NodeId;
use platform::machine::{TMP, own_tmp, short_path};

/// The place of a path in `own`, the /tmp of a node. None if the path is not in /tmp, or in an entry
/// that the machine has.
pub(super) fn in_own(own: &Path, path: &Path) -> Option<PathBuf> {
    let below = path.strip_prefix(TMP).ok()?;
    let is_of_machine = Path::new(TMP).join(below.iter().next()?).exists();
    (!is_of_machine).then(|| own.join(below))
}

/// The nodes whose temporary files a client or a command may name.
pub(crate) struct Owners {
    /// The /tmp of the node that the client or command is about.
    concerned: Option<PathBuf>,
    all: Vec<PathBuf>,
}

impl Owners {
    pub(crate) fn new(
        run: Option<&Path>,
        nodes: impl Iterator<Item = NodeId>,
        concerned: Option<NodeId>,
    ) -> Owners {
        let folder = run.map(|run| short_path(run).join("nodes"));
        let tmp = |node: NodeId| Some(own_tmp(&folder.as_ref()?.join(format!("{node}/log"))));
        Owners { concerned: concerned.and_then(tmp), all: nodes.filter_map(tmp).collect() }
    }

    /// Replaces each path in an entry of /tmp that the machine lacks, if the concerned node has that
    /// entry, or else exactly one node.
    pub(crate) fn rewrite_tmp_paths(&self, text: &str) -> String {
        let is_of_path = |letter: char| letter.is_alphanumeric() || "/._+-".contains(letter);
        let parts = text.split_inclusive(|letter| !is_of_path(letter)).map(|part| {
            let word = part.trim_end_matches(|letter| !is_of_path(letter));
            // A URL has further slashes in front: unix:///tmp/db.sock.
            let slashes = word.len() - word.trim_start_matches('/').len();
            let (before, path) = part.split_at(slashes.saturating_sub(1));
            match self.owner(&word[before.len()..]) {
                Some(own) => format!("{before}{}{}", own.display(), &path[TMP.len()..]),
                None => part.to_owned(),
            }
        });
        parts.collect()
    }

    fn owner(&self, path: &str) -> Option<&PathBuf> {
        if !path.starts_with(TMP) || Path::new(path).exists() {
            return None;
        }
        let entry: PathBuf = Path::new(path).iter().take(3).collect();
        let has_entry = |own: &&PathBuf| in_own(own, &entry).is_some_and(|place| place.exists());
        let only = || match Vec::from_iter(self.all.iter().filter(has_entry))[..] {
            [only] => Some(only),
            _ => None,
        };
        self.concerned.as_ref().filter(has_entry).or_else(only)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_leads_to_the_node_that_has_it() {
        let run = tempfile::tempdir().unwrap();
        for entry in ["n1/tmp/of-all-nodes", "n2/tmp/of-all-nodes", "n2/tmp/of-n2"] {
            std::fs::create_dir_all(run.path().join("nodes").join(entry)).unwrap();
        }
        let redirected = |concerned: Option<NodeId>, text: &str| {
            let owners = Owners::new(Some(run.path()), [1, 2].map(NodeId).into_iter(), concerned);
            owners.rewrite_tmp_paths(text).replace(&format!("{}/nodes", run.path().display()), "/N")
        };
        let text = "a=/tmp/of-all-nodes/x unix:///tmp/of-n2 /tmp/of-none /var/tmp/of-n2 /tmp";
        let rest = "unix:///N/n2/tmp/of-n2 /tmp/of-none /var/tmp/of-n2 /tmp";
        assert_eq!(redirected(None, text), format!("a=/tmp/of-all-nodes/x {rest}"));
        assert_eq!(redirected(Some(NodeId(1)), text), format!("a=/N/n1/tmp/of-all-nodes/x {rest}"));
    }
}
