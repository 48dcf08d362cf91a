//! Prunes and reads the stored results of one suite.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use report::exit_code::Exit;
use runner::run::records::own_files::{self, OwnFile};

use super::files::{RECORD, records};
use super::items::FailingItems;
use super::record::{Record, SuiteRunRecord};
use super::trends::{self, Named};
use super::{index, junit, sample_report};
use crate::archive::{CampaignGroup, CampaignSummary, Pruned, Retention};
use crate::comparison::RunGroup;
use crate::comparison::nights::SuiteRunMetrics;
use crate::executor::file_tree::is_below;
use crate::executor::folder::{CampaignFolder, CampaignFolders, FolderLock, INDEX, JUNIT, RUNS};
use crate::executor::run_record::RunRecord;

/// Removes the oldest suite runs, and the valid runs of all but the newest ones. Folders that the user has named stay
/// as they are.
pub fn prune(nights: &CampaignFolders, retention: &Retention) -> anyhow::Result<Pruned> {
    let mut pruned = Pruned::default();
    let mut left = Vec::new();
    for SuiteRunRecord { name, mut record } in records(nights.all()) {
        let night = nights.campaign(&name);
        if night.is_dated() && record.suite == nights.group() {
            let age = pruned.kept;
            if age >= retention.keep.get() && pruned.remove(&night)? {
                continue;
            }
            pruned.kept += 1;
            let may_be_continued = age == 0 && record.finished.is_none();
            if age >= retention.keep_valid && !may_be_continued {
                pruned.runs += remove_valid_runs(&night, &mut record)?;
            }
        }
        left.push(SuiteRunRecord { name, record });
    }
    if pruned.kept > 0 {
        write_all_pages(nights, &left)?;
    }
    Ok(pruned)
}

/// Removes the valid runs of a suite run, and returns their number. Removes none while a process works in its folder.
fn remove_valid_runs(night: &CampaignFolder, record: &mut Record) -> anyhow::Result<u64> {
    let Ok(_lock) = FolderLock::take(&night.path) else { return Ok(0) };
    // The record would have to lose its links to the runs.
    if own_files::check_unchanged(&night.path.join(RECORD)).is_err() {
        return Ok(0);
    }
    let valid = record.runs.iter_mut().filter(|run| run.exit() == Exit::Valid);
    let valid = Vec::from_iter(valid.filter_map(|run| run.folder.take()));
    let slots: Vec<PathBuf> = valid.iter().filter_map(|run| slot_of(run)).collect();
    for slot in slots.iter().map(|slot| night.path.join(slot)).filter(|it| !it.is_symlink()) {
        own_files::remove(&slot, &own_files::list_below(&slot))?;
    }
    if !valid.is_empty() {
        record.save(night)?;
    }
    Ok(slots.len() as u64)
}

/// Reads all suite runs in `folder` for the site. Only the newest sample report counts among their pages.
pub fn read(folder: &CampaignFolders) -> anyhow::Result<CampaignGroup> {
    let records = records(folder.all());
    let (mut campaigns, mut rendered) = (Vec::new(), Vec::new());
    let mut has_sample = false;
    for (age, SuiteRunRecord { name, record }) in records.iter().enumerate() {
        let night = folder.campaign(name);
        let failed = record.runs.iter().filter(|run| run.exit() != Exit::Valid);
        let failed = failed.filter_map(|run| run.folder.as_deref());
        let evaluation = record.evaluate();
        let mut summary = CampaignSummary::new(&night, &evaluation, record.totals_text(), failed);
        let items = FailingItems::new(record, &evaluation);
        // A finding knows neither its repetitions nor the folders of its later runs.
        for run in &record.runs {
            for number in items.findings_of(run) {
                summary.findings[number - 1].1.extend(run.folder.clone());
            }
        }
        let sample = OwnFile { owner: night.path, name: sample_report::FILE.into() };
        if !has_sample && record.sample_report.is_some() && sample.path().is_file() {
            summary.pages.push(sample);
            has_sample = true;
        }
        campaigns.push(summary);
        rendered.push((format!("{name}/{INDEX}"), index::render(record, &records[age + 1..])));
        rendered.push((format!("{name}/{JUNIT}"), junit::render(record)?));
    }
    if let Some(SuiteRunRecord { record: Record { suite, .. }, .. }) = records.first() {
        let all = || records.iter().map(|it| (it.name.as_str(), &it.record));
        rendered.push((INDEX.to_owned(), index::render_suite_runs(suite, all())));
        let named = all().map(|(name, record)| Named { name, record });
        rendered.push((trends::FILE.to_owned(), trends::render(suite, named)));
    }
    Ok(CampaignGroup { name: folder.group().to_owned(), is_suite: true, campaigns, rendered })
}

/// The stored metrics of the suite run in this folder. `None` if the folder holds no suite run.
pub fn metrics_of(folder: &Path) -> Option<SuiteRunMetrics> {
    let record = records([CampaignFolder { path: folder.to_owned() }]).pop()?.record;
    let runs = || record.without_repetitions();
    let mut verdicts = BTreeMap::new();
    runs().for_each(|run| *verdicts.entry(run.exit().label().to_owned()).or_default() += 1);
    let runs = RunGroup {
        name: folder.display().to_string(),
        runs: runs().map(RunRecord::title).collect(),
        verdicts,
        operations: runs().map(|run| run.operations).sum(),
        notes: BTreeSet::from_iter(record.commit.iter().map(|it| format!("made at commit {it}"))),
    };
    Some(SuiteRunMetrics { runs, cases: record.metrics })
}

/// The folder `runs/<slot>` that holds a run and its output.
fn slot_of(run: &str) -> Option<PathBuf> {
    let slot = Path::new(run).strip_prefix(RUNS).ok()?.iter().next()?;
    is_below(run).then(|| Path::new(RUNS).join(slot))
}

/// Writes the pages of the suite runs with dated names, oldest first, so that the suite's overview lists all of them.
fn write_all_pages(folder: &CampaignFolders, records: &[SuiteRunRecord]) -> anyhow::Result<()> {
    for (age, SuiteRunRecord { name, record }) in records.iter().enumerate().rev() {
        let night = folder.campaign(name);
        if night.is_dated() {
            record.write_pages(folder, &night, &records[age + 1..])?;
        }
    }
    if let [newest, earlier @ ..] = records {
        newest.record.write_trends(folder, &folder.campaign(&newest.name), earlier)?;
    }
    Ok(())
}
