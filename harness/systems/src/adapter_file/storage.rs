//! Decides where the files are kept that several mounts have in common.
//!
//! Containers that share a volume run on one machine. So the volume lies on the disk of one of them, and
//! a disk fault hits them all. If one of them is spared such faults, the volume stays in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use platform::NodeId;

use super::Adapter;
use super::sections::Mount;
use super::services::ServiceSection;
use crate::own_load::TEMPLATES;
use crate::service::Exposure;

/// A folder with this file is left out of every copy.
pub(crate) const RESULTS_MARKER: &str = ".breakwater-results";

/// The files that a mount shows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    Volume(String),
    /// A path of the machine, without links.
    Copy(PathBuf),
}

/// A mount whose files are kept outside of the node's own volumes.
#[derive(Debug, Clone)]
pub(crate) struct SharedMount {
    /// For a copy, the outermost source that any mount has.
    pub(crate) origin: Origin,
    /// The part of it that this mount shows.
    pub(crate) below: PathBuf,
    /// The name of its folder.
    pub(crate) name: String,
    /// The node on whose disk the files lie. `None` if they are in memory.
    pub(crate) disk: Option<NodeId>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Storage {
    /// The shared mounts, by service and path.
    shared: BTreeMap<String, BTreeMap<String, SharedMount>>,
    /// The sets of nodes that get disk faults together.
    machines: Vec<BTreeSet<NodeId>>,
    sources: BTreeSet<PathBuf>,
}

/// One mount of one service.
struct Use<'a> {
    service: &'a ServiceSection,
    mount: &'a Mount,
    origin: Origin,
}

/// The path without links, as far as it exists.
fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| match path.parent().zip(path.file_name()) {
        Some((parent, name)) => resolved(parent).join(name),
        None => path.to_owned(),
    })
}

impl Origin {
    fn source(&self) -> Option<&Path> {
        match self {
            Origin::Volume(_) => None,
            Origin::Copy(source) => Some(source),
        }
    }

    fn name(&self) -> String {
        match self {
            Origin::Volume(name) => name.replace('/', "_"),
            Origin::Copy(source) => {
                source.file_name().unwrap_or_default().to_string_lossy().into_owned()
            }
        }
    }
}

/// Whether a source has files, apart from hidden files such as `.gitkeep`.
fn has_files(source: &Path) -> bool {
    let entries = source.read_dir().into_iter().flatten().flatten();
    let mut shown = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    source.is_file() || shown.any(|entry| entry.path().is_symlink() || has_files(&entry.path()))
}

impl Storage {
    pub(super) fn new(adapter: &Adapter) -> Storage {
        let mut uses = Vec::new();
        for service in adapter.declared_services() {
            for mount in &service.section.mounts {
                let copy = mount
                    .copy
                    .as_ref()
                    .map(|source| Origin::Copy(resolved(&adapter.here.join(source))));
                let origin = mount.volume.clone().map(Origin::Volume).or(copy);
                uses.extend(origin.map(|origin| Use { service, mount, origin }));
            }
        }
        let sources = BTreeSet::from_iter(
            uses.iter().filter_map(|own| Some(own.origin.source()?.to_owned())),
        );
        let mut families: BTreeMap<Origin, Vec<Use<'_>>> = BTreeMap::new();
        for own in uses {
            // Test commands are found before the start, so no other container can add any.
            let source = own.origin.source().filter(|_| !own.mount.path.starts_with(TEMPLATES));
            let outermost = source.and_then(|source| {
                source.ancestors().filter(|above| sources.contains(*above)).last()
            });
            let origin = outermost
                .map_or_else(|| own.origin.clone(), |source| Origin::Copy(source.to_owned()));
            families.entry(origin).or_default().push(own);
        }
        let mut storage = Storage { sources, ..Storage::default() };
        for (number, (origin, uses)) in (1..).zip(families) {
            if matches!(&uses[..], [only] if only.service.numbers.len() == 1 && !only.mount.read_only)
            {
                continue;
            }
            let disk = storage.choose_disk(adapter, &uses);
            for own in uses {
                let below =
                    || Some(own.origin.source()?.strip_prefix(origin.source()?).ok()?.to_owned());
                let name = format!("{number}-{}", origin.name());
                let shared = SharedMount {
                    origin: origin.clone(),
                    below: below().unwrap_or_default(),
                    name,
                    disk,
                };
                storage
                    .shared
                    .entry(own.service.name.clone())
                    .or_default()
                    .insert(own.mount.path.clone(), shared);
            }
        }
        storage
    }

    /// Chooses the node on whose disk a shared mount lies. Jobs do not count, because they end before the first fault.
    fn choose_disk(&mut self, adapter: &Adapter, uses: &[Use<'_>]) -> Option<NodeId> {
        let running = || {
            uses.iter().filter(|own| !own.service.section.job && !own.service.is_of_node_section())
        };
        let writers = || running().filter(|own| !own.mount.read_only);
        let owner = writers().next()?.service.nodes().next()?;
        let mut nodes = BTreeSet::from_iter(running().flat_map(|own| own.service.nodes()));
        if nodes.len() == 1 {
            return Some(owner);
        }
        let can_lose_power = |own: &Use<'_>| {
            adapter.exposures(own.service).is_superset(&[Exposure::Kill, Exposure::Disk].into())
        };
        // A source with files mostly has settings or code, which must not tie its readers together. If it
        // gets data all the same, the run notices that.
        let is_for_data = writers().any(|own| !own.origin.source().is_some_and(has_files));
        if !is_for_data || !running().all(can_lose_power) {
            return None;
        }
        let joined =
            Vec::from_iter(self.machines.extract_if(.., |other| !other.is_disjoint(&nodes)));
        nodes.extend(joined.into_iter().flatten());
        self.machines.push(nodes);
        Some(owner)
    }

    pub(crate) fn shared(&self, service: &ServiceSection, mount: &Mount) -> Option<&SharedMount> {
        self.shared.get(&service.name)?.get(&mount.path)
    }

    /// The nodes that get disk faults together with this service; empty if its nodes share no disk.
    pub(super) fn nodes_sharing_disk(&self, service: &ServiceSection) -> Vec<NodeId> {
        let own =
            self.machines.iter().find(|nodes| service.nodes().any(|node| nodes.contains(&node)));
        own.into_iter().flatten().copied().collect()
    }
}

impl Adapter {
    pub(crate) fn storage(&self) -> &Storage {
        &self.facts.storage
    }

    /// Keeps a folder of results out of the copies that containers get.
    pub fn keep_out_of_mounts(&self, results: &Path) -> io::Result<()> {
        let sources = &self.storage().sources;
        if sources.is_empty() {
            return Ok(());
        }
        let results = resolved(&std::path::absolute(results)?);
        if sources.contains(&results) {
            return Err(io::Error::other(
                "a container mounts the results folder, so the results would be copied into \
                 themselves",
            ));
        }
        let is_marked = || results.ancestors().any(|folder| folder.join(RESULTS_MARKER).exists());
        if sources.iter().any(|source| results.starts_with(source)) && !is_marked() {
            std::fs::create_dir_all(&results)?;
            std::fs::write(
                results.join(RESULTS_MARKER),
                "Containers get no copy of this folder.\n",
            )?;
        }
        Ok(())
    }
}
