//! The losses of disks in the power losses of a run, read from the evidence of its faults.

use std::collections::BTreeSet;

use record::FaultRecord;
use serde::Deserialize;

use crate::exit_code::Exit;
use crate::results::Results;
use crate::words;

/// The losses of one disk in one power loss, as the crate `disk` reports them.
#[derive(Debug, Deserialize)]
pub(crate) struct DiskLoss {
    /// The index of the fault.
    #[serde(skip)]
    pub(crate) fault: u64,
    #[serde(skip)]
    pub(crate) node: String,
    model: String,
    files: Vec<FileLoss>,
    more_files: u64,
    names: Vec<String>,
    more_names: u64,
    pub(crate) beyond_ext4: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct FileLoss {
    path: String,
    size_before: u64,
    size_after: u64,
    unsynced: ByteRanges,
    dropped: ByteRanges,
}

#[derive(Debug, Deserialize)]
struct ByteRanges {
    bytes: u64,
    ranges: Vec<(u64, u64)>,
}

/// The losses in the order of the faults. Runs of earlier versions have none.
pub(crate) fn of_faults(faults: &[FaultRecord]) -> Vec<DiskLoss> {
    /// The evidence of a fault about one node.
    #[derive(Deserialize)]
    struct Seen {
        disk: DiskLoss,
    }
    let mut losses = Vec::new();
    for fault in faults {
        let phases = ["install", "heal"].map(|phase| fault.evidence[phase].as_object());
        for (node, seen) in phases.into_iter().flatten().flatten() {
            if let Ok(Seen { disk }) = Seen::deserialize(seen) {
                losses.push(DiskLoss { fault: fault.index, node: node.clone(), ..disk });
            }
        }
    }
    losses
}

/// Whether there were power losses, and none of them lost a byte or a directory entry.
pub(crate) fn took_nothing(faults: &[FaultRecord]) -> bool {
    let losses = of_faults(faults);
    let is_empty = |loss: &DiskLoss| loss.files.is_empty() && loss.names.is_empty();
    !losses.is_empty() && losses.iter().all(is_empty)
}

/// A file that lost data in a power loss.
#[derive(Debug)]
pub struct LostFile {
    /// The index of the fault.
    pub fault: u64,
    /// The node, such as `n1`.
    pub node: String,
    /// The path of the file, such as `data/wal/1`.
    pub path: String,
    /// A description of the file's path and its loss.
    pub words: String,
}

/// The files that lost data, in the order of the faults.
pub fn lost_files(faults: &[FaultRecord]) -> Vec<LostFile> {
    let of_loss = |DiskLoss { fault, node, files, .. }| {
        files.into_iter().map(move |file: FileLoss| LostFile {
            fault,
            node: node.clone(),
            words: file.words(),
            path: file.path,
        })
    };
    of_faults(faults).into_iter().flat_map(of_loss).collect()
}

/// The outermost paths whose creation or rename a power loss has undone, on `node` or on any node. If no name
/// was lost, the files that lost data.
pub fn lost_paths(faults: &[FaultRecord], node: Option<&str>) -> BTreeSet<String> {
    let mut losses = of_faults(faults);
    losses.retain(|loss| node.is_none_or(|node| loss.node == node));
    let path = |words: &String| {
        let renamed = || words.strip_prefix("the rename of ")?.rsplit(" to ").next();
        let path = words.strip_prefix("the creation of ").or_else(renamed)?;
        path.split(" (size ").next().map(str::to_owned)
    };
    let of_loss = |loss: &DiskLoss| {
        let mut all = Vec::from_iter(loss.names.iter().filter_map(path));
        // Nobody misses a file that was going to be removed anyway.
        all.retain(|path| !loss.names.contains(&format!("the removal of {path}")));
        let is_inside =
            |inner: &str| all.iter().any(|outer| inner.starts_with(&format!("{outer}/")));
        Vec::from_iter(all.iter().filter(|path| !is_inside(path)).cloned())
    };
    let names = BTreeSet::from_iter(losses.iter().flat_map(of_loss));
    let files = losses.into_iter().flat_map(|loss| loss.files).map(|file| file.path);
    if names.is_empty() { files.collect() } else { names }
}

/// Says which disk model a finding needs; none for a run without a finding or a power loss.
pub(crate) fn needed_model(results: &Results, faults: &[FaultRecord]) -> Option<String> {
    let has_finding = matches!(results.exit(), Exit::Invalid | Exit::NotRecovered);
    describe_disk_model(faults).filter(|_| has_finding)
}

/// Says which disk model allows the power losses among these faults, as the predicate of a sentence
/// about a finding; none without power losses.
pub fn describe_disk_model(faults: &[FaultRecord]) -> Option<String> {
    let losses = of_faults(faults);
    let model = &losses.first()?.model;
    let beyond: BTreeSet<&String> = losses.iter().flat_map(|loss| &loss.beyond_ext4).collect();
    Some(if beyond.is_empty() && losses.iter().all(|loss| loss.lines().is_empty()) {
        "does not depend on the disk model: no power loss discarded any data".to_owned()
    } else if beyond.is_empty() {
        let used = if model == "ext4" { String::new() } else { format!(", not only with {model}") };
        format!(
            "is possible with the disk model ext4{used}: that model allows every loss of \
             unsynced data in this run"
        )
    } else {
        let outcomes = Vec::from_iter(beyond.into_iter().map(String::as_str)).join("; ");
        format!(
            "may need the disk model {model}: {outcomes} (a power loss cannot do that with the \
             model ext4)"
        )
    })
}

impl DiskLoss {
    /// One line for each file and name.
    pub(crate) fn lines(&self) -> Vec<String> {
        let more = |count, what| (count > 0).then(|| words::format_count(count, what));
        let files = self.files.iter().map(FileLoss::words);
        let files = files.chain(more(self.more_files, "more file"));
        files.chain(self.names.clone()).chain(more(self.more_names, "more name")).collect()
    }
}

impl FileLoss {
    fn words(&self) -> String {
        let size = (self.size_before != self.size_after).then(|| {
            let (before, after) = (words::count(self.size_before), words::count(self.size_after));
            format!("its size went from {before} to {after}")
        });
        let parts = [
            self.unsynced.words("that no sync had saved"),
            self.dropped.words("that a failed fsync had dropped"),
            size,
        ];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        let text =
            if parts.is_empty() { "a change of its blocks".into() } else { parts.join("; ") };
        format!("{}: {text}", self.path)
    }
}

impl ByteRanges {
    fn words(&self, why: &str) -> Option<String> {
        let range = |&(start, end): &(u64, u64)| format!("{start}..{end}");
        let shown: u64 = self.ranges.iter().map(|(start, end)| end.saturating_sub(*start)).sum();
        let more = (shown < self.bytes).then(|| "more".to_owned());
        let ranges = Vec::from_iter(self.ranges.iter().map(range).chain(more));
        let bytes = words::format_count(self.bytes, "byte");
        (self.bytes > 0).then(|| format!("{bytes} {why}, at {}", words::join_with_and(&ranges)))
    }
}

#[cfg(test)]
mod tests {
    use record::FaultOutcome;
    use serde_json::json;

    use super::*;

    fn losing(names: &[&str]) -> FaultRecord {
        let disk = json!({
            "model": "ext4", "files": [], "more_files": 0, "names": names, "more_names": 0, "beyond_ext4": [],
        });
        FaultRecord {
            evidence: json!({ "install": { "n1": { "disk": disk } } }),
            ..crate::fixtures::fault("power-loss", FaultOutcome::Installed)
        }
    }

    #[test]
    fn a_lost_folder_stands_for_its_content() {
        let names = [
            "the creation of data/member/wal/0.wal (size 64)",
            "the rename of data/a.tmp to data/a",
            "the removal of data/old",
            "the creation of data/old",
            "the creation of data/member",
        ];
        assert_eq!(Vec::from_iter(lost_paths(&[losing(&names)], None)), ["data/a", "data/member"]);
        assert!(lost_paths(&[losing(&names)], Some("n2")).is_empty());
    }

    #[test]
    fn only_power_losses_that_all_kept_their_data_took_nothing() {
        assert!(took_nothing(&[losing(&[])]));
        assert!(!took_nothing(&[losing(&[]), losing(&["the creation of log"])]));
        assert!(!took_nothing(&[crate::fixtures::fault("kill", FaultOutcome::Installed)]));
    }
}
