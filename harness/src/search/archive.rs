//! Finds, prunes and exports the searches in a folder of results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::GROUP;
use super::page::FUNCTIONS;
use super::state::{self, FINDINGS, SKIPPED, State, verdict_words};
use crate::evaluation::COMPARED_MAX;
use crate::executor::archive::{ExportedCampaign, Pruned, Retention};
use crate::executor::file_tree::{copy_file, entries};
use crate::executor::folder::{CampaignFolder, CampaignFolders, INDEX};
use crate::render::finding_page;
use crate::run::records::find_runs::find_runs;
use crate::scenario::Scenario;

/// A search in its folder.
pub(super) struct StoredSearch {
    pub(super) night: CampaignFolder,
    pub(super) state: State,
}

/// The searches among these nights. A state that cannot be read gives a warning.
pub(super) fn searches(
    nights: impl IntoIterator<Item = CampaignFolder>,
) -> impl Iterator<Item = StoredSearch> {
    nights.into_iter().filter_map(|night| {
        Some(StoredSearch { state: State::read_if_present(&night.path)?, night })
    })
}

/// Compares the search in this folder with the earlier searches of its system.
pub(super) fn compare(state: &mut State, folder: &Path, nights: &CampaignFolders) {
    let own = CampaignFolder { path: folder.to_owned() };
    // The number of a shard's folder says nothing about the merged nights.
    let is_earlier =
        |night: &CampaignFolder| folder.parent() != Some(nights.path()) || night.age() < own.age();
    let earlier =
        searches(nights.dated().filter(is_earlier)).filter(|it| it.state.has_system_of(state));
    let earlier = Vec::from_iter(earlier.take(COMPARED_MAX));
    state
        .campaign
        .compare(own.name(), earlier.iter().map(|it| (it.night.name(), &it.state.campaign)));
}

/// Whether a search writes the file that has this path below its folder.
pub(crate) fn is_own(night: &CampaignFolder, file: &Path) -> bool {
    let stem = file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    // The plan of a simulated finding is named after its check and its seed.
    let is_plan = || {
        file.extension().is_some_and(|extension| extension == "toml")
            && file.components().count() == 1
            && stem.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u64>().is_ok())
            && Scenario::read(&night.path.join(file)).is_err()
    };
    [state::FILE, FINDINGS, FUNCTIONS, SKIPPED].iter().any(|name| file == Path::new(name))
        || finding_page::is_own(file)
        || is_plan()
}

/// The plans of the simulated findings of the search in this folder.
pub(super) fn plans(search: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = entries(search, std::fs::FileType::is_file)?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "toml"));
    Ok(files)
}

/// Removes the oldest searches of each system with its settings. A search keeps no valid runs, and
/// folders that the user has named stay as they are.
pub(crate) fn prune(nights: &CampaignFolders, retention: &Retention) -> anyhow::Result<Pruned> {
    let mut pruned = Pruned::default();
    let mut counts = BTreeMap::new();
    for StoredSearch { night, state } in
        searches(nights.dated().filter(|_| nights.group() == GROUP))
    {
        let count: &mut usize =
            counts.entry((state.system, state.adapter, state.settings)).or_default();
        *count += 1;
        let is_removed =
            *count > retention.keep.get() && pruned.remove(&night, |file| is_own(&night, file))?;
        pruned.kept += usize::from(!is_removed);
    }
    Ok(pruned)
}

/// Copies the pages, findings and plans of all searches to `site`. Returns the searches, newest
/// first.
pub(crate) fn export(
    folder: &CampaignFolders,
    site: &CampaignFolders,
) -> anyhow::Result<Vec<ExportedCampaign>> {
    let mut nights = Vec::new();
    for StoredSearch { night, state } in searches(folder.all()) {
        let search = night.path.clone();
        let mut files = plans(&search)?;

        finding_page::export(&search, &site.campaign(night.name()).path)?;
        files.retain(|file| is_own(&night, file.strip_prefix(&search).unwrap_or(file)));
        files.extend([INDEX, FINDINGS, FUNCTIONS].map(|file| search.join(file)));
        for file in files.iter().filter(|file| file.exists()) {
            copy_file(file, &search, &site.campaign(night.name()).path)?;
        }
        let evaluation = state.evaluate();
        let runs = evaluation.linked_folders();
        let kept = find_runs(&search);
        let kept = kept.iter().filter_map(|run| run.strip_prefix(&search).ok()?.to_str());
        nights.push(ExportedCampaign {
            name: night.name().to_owned(),
            age: night.age(),
            exit: evaluation.tally().exit(),
            word: verdict_words(&evaluation),
            totals: format!("Runs of {}: {}", state.system, state.effort(&evaluation.counts)),
            job_url: evaluation.job.url.clone(),
            failures: evaluation.failing_items().map(|item| item.title.clone()).collect(),
            further_runs: kept.map(str::to_owned).filter(|run| !runs.contains(run)).collect(),
            runs,
        });
    }
    Ok(nights)
}
