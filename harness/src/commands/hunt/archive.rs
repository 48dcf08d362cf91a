//! Finds, prunes and exports the searches in a folder of results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::driver::INDEX;
use super::letter;
use super::state::{FINDINGS, State};
use crate::commands::archive::{Night, PruneArgs, Pruned, copy_file, entries, remove_folder};
use crate::commands::suite::SuiteFolder;
use crate::run::find_runs::find_runs;

/// The searches with the names of their folders, newest first. A state that cannot be read gives a
/// warning.
pub(super) fn searches(folder: &SuiteFolder) -> impl Iterator<Item = (String, State)> {
    folder.names().into_iter().filter_map(|name| {
        let state = State::read_if_present(&folder.run(&name).path)?;
        Some((name, state))
    })
}

/// The plans of the simulated findings of the search in this folder.
pub(super) fn plans(search: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = entries(search, std::fs::FileType::is_file)?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "toml"));
    Ok(files)
}

/// Removes the oldest searches of each system. A search keeps no valid runs.
pub(crate) fn prune(folder: &SuiteFolder, args: &PruneArgs) -> anyhow::Result<Pruned> {
    let mut pruned = Pruned::default();
    let mut counts: BTreeMap<(String, Option<PathBuf>), usize> = BTreeMap::new();
    for (name, state) in searches(folder) {
        let count = counts.entry((state.system, state.adapter)).or_default();
        *count += 1;
        if *count > args.keep.get() {
            remove_folder(&folder.run(&name).path)?;
            pruned.nights += 1;
        } else {
            pruned.kept += 1;
        }
    }
    Ok(pruned)
}

/// Copies the pages, findings and plans of all searches to `site`. Returns the searches, newest
/// first.
pub(crate) fn export(folder: &SuiteFolder, site: &SuiteFolder) -> anyhow::Result<Vec<Night>> {
    let mut nights = Vec::new();
    for (name, state) in searches(folder) {
        let search = folder.run(&name).path;
        let mut files = plans(&search)?;
        files.extend([INDEX, FINDINGS, super::page::FUNCTIONS].map(|file| search.join(file)));
        if search.join(letter::FOLDER).exists() {
            files.extend(entries(&search.join(letter::FOLDER), std::fs::FileType::is_file)?);
        }
        for file in files.iter().filter(|file| file.exists()) {
            copy_file(file, &search, &site.run(&name).path)?;
        }
        let findings = &state.findings.0;
        let runs: Vec<String> =
            findings.iter().filter_map(|finding| finding.folder.clone()).collect();
        let kept = find_runs(&search);
        let kept = kept.iter().filter_map(|run| run.strip_prefix(&search).ok()?.to_str());
        nights.push(Night {
            name,
            ending: state.ending(),
            totals: format!("Runs of {}: {}", state.system, state.effort()),
            failures: findings.iter().map(|finding| finding.summary.clone()).collect(),
            further_runs: kept.map(str::to_owned).filter(|run| !runs.contains(run)).collect(),
            runs,
        });
    }
    Ok(nights)
}
