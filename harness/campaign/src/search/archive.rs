//! Finds, prunes and summarises the searches in a folder of results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use runner::run::records::own_files;
use systems::seed::stream_seed;

use super::GROUP;
use super::state::{FILE, State, verdict_words};
use crate::archive::{CampaignGroup, CampaignSummary, Pruned, Retention};
use crate::evaluation::Definitions;
use crate::executor::folder::{CampaignFolder, CampaignFolders, FolderLock, INDEX};
use crate::executor::redaction::Redactor;
use crate::render::links::write_index;

/// Number of earlier searches that may give a new finding its last good commit.
const COMPARED: usize = 7;

/// A search in its folder.
pub struct StoredSearch {
    pub night: CampaignFolder,
    pub state: State,
}

/// The searches among these campaign folders. A state file that cannot be read gives a warning.
pub fn load_searches(
    nights: impl IntoIterator<Item = CampaignFolder>,
) -> impl Iterator<Item = StoredSearch> {
    nights.into_iter().filter_map(|night| {
        Some(StoredSearch { state: night.read_if_present(FILE, State::read_file)?, night })
    })
}

/// Compares the search in this folder with the earlier searches of its system.
pub(super) fn compare(
    state: &mut State,
    folder: &Path,
    nights: &CampaignFolders,
) -> anyhow::Result<()> {
    let own = CampaignFolder { path: folder.to_owned() };
    // The number of a shard's folder says nothing about the merged nights.
    let is_earlier = |night: &CampaignFolder| {
        folder.parent() != Some(nights.path()) || night.creation_order() < own.creation_order()
    };
    let earlier = load_searches(nights.all().into_iter().filter(is_earlier))
        .filter(|it| it.state.has_system_of(state));
    let earlier = Vec::from_iter(earlier.take(COMPARED));
    let earlier =
        earlier.iter().map(|it| (it.night.name(), &it.state.campaign, definitions(&it.state)));
    state.campaign.compare(own.name(), state.explored, definitions(state), earlier);
    state.campaign.history.redact_records(&Redactor::of_results(folder)?);
    Ok(())
}

/// A search with other settings, or without an upgrade, may be unable to show a failure in any workload.
fn definitions(state: &State) -> Definitions {
    let text = format!("{} {}", state.scope.upgrade_to.is_some(), state.settings);
    let digest = format!("{:016x}", stream_seed(0, &text));
    let workloads = state.campaign.journal.runs.iter().flat_map(|run| run.tested_cases());
    workloads.map(|workload| (workload.to_owned(), digest.clone())).collect()
}

/// The fault plans of the store's simulation that the search in this folder has written.
pub(super) fn fault_plan_files(search: &Path) -> Vec<PathBuf> {
    let files = own_files::of_campaign(search).into_iter().map(|file| file.path());
    let is_plan = |file: &PathBuf| {
        file.parent() == Some(search) && file.extension().is_some_and(|it| it == "toml")
    };
    files.filter(is_plan).collect()
}

/// Removes the oldest searches of each system with its settings. A search keeps no valid runs, and
/// folders that the user has named stay as they are.
pub fn prune(nights: &CampaignFolders, retention: &Retention) -> anyhow::Result<Pruned> {
    let mut pruned = Pruned::default();
    let mut counts = BTreeMap::new();
    let mut kept = Vec::new();
    for StoredSearch { night, state } in
        load_searches(nights.with_dated_names().filter(|_| nights.group() == GROUP))
    {
        let count: &mut usize =
            counts.entry((state.system, state.adapter, state.settings)).or_default();
        *count += 1;
        let is_removed = *count > retention.keep.get() && pruned.remove(&night)?;
        kept.extend((!is_removed).then_some(night));
    }
    pruned.kept = kept.len();
    // A page may link to a finding of a search that is now gone.
    for night in kept.iter().filter(|_| pruned.nights > 0) {
        if let Ok(_lock) = FolderLock::take(&night.path)
            && own_files::check_unchanged(&night.path.join(INDEX)).is_ok()
            && let Ok(page) = std::fs::read_to_string(night.path.join(INDEX))
        {
            write_index(&night.path, &page)?;
        }
    }
    Ok(pruned)
}

/// Reads all searches in `folder` for the site.
pub fn read(folder: &CampaignFolders) -> CampaignGroup {
    let summary = |StoredSearch { night, state }| {
        let evaluation = state.evaluate();
        let kept = state.campaign.journal.runs.iter().filter_map(|run| run.folder.as_deref());
        let kept = kept.filter(|run| night.path.join(run).exists());
        let totals = format!("Runs of {}: {}", state.system, state.effort_text(&evaluation.counts));
        let word = verdict_words(&evaluation);
        CampaignSummary { word, ..CampaignSummary::new(&night, &evaluation, totals, kept) }
    };
    CampaignGroup {
        name: folder.group().to_owned(),
        is_suite: false,
        campaigns: load_searches(folder.all()).map(summary).collect(),
        rendered: Vec::new(),
    }
}
