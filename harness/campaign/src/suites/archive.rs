//! Prunes, exports and reads the stored results of one suite.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use report::exit_code::Exit;
use runner::run::records::own_files;

use super::files::records;
use super::record::{Record, SuiteRunRecord};
use super::sample_report;
use crate::comparison::RunGroup;
use crate::comparison::nights::SuiteRunMetrics;
use crate::evaluation::ItemKind;
use crate::executor::archive::{ExportedCampaign, Pruned, Retention};
use crate::executor::exported::copy_pages;
use crate::executor::file_tree::{copy_file, create_folder, is_below};
use crate::executor::folder::{CampaignFolder, CampaignFolders, FolderLock, RUNS};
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
        write_all_pages(nights, &left, CampaignFolder::is_dated)?;
    }
    Ok(pruned)
}

/// Removes the valid runs of a suite run, and returns their number. Removes none while a process works in its folder.
fn remove_valid_runs(night: &CampaignFolder, record: &mut Record) -> anyhow::Result<u64> {
    let Ok(_lock) = FolderLock::take(&night.path) else { return Ok(0) };
    let valid = take_valid_folders(record);
    let slots: Vec<PathBuf> = valid.iter().filter_map(|run| slot_of(run)).collect();
    for slot in slots.iter().map(|slot| night.path.join(slot)).filter(|it| !it.is_symlink()) {
        own_files::remove(&slot, &own_files::list_below(&slot))?;
    }
    if !valid.is_empty() {
        record.save(night)?;
    }
    Ok(slots.len() as u64)
}

/// Writes the pages of all suite runs to `site`, without links to valid runs. Only the newest sample report is
/// exported. Returns the suite runs, newest first.
pub fn export(
    folder: &CampaignFolders,
    site: &CampaignFolders,
) -> anyhow::Result<Vec<ExportedCampaign>> {
    let mut records = records(folder.all());
    let mut has_sample = false;
    for SuiteRunRecord { name, record } in &mut records {
        take_valid_folders(record);
        create_folder(&site.campaign(name).path)?;
        copy_pages(&folder.campaign(name).path, &site.campaign(name).path)?;
        let sample = folder.campaign(name).path.join(sample_report::FILE);
        record.sample_report.take_if(|_| has_sample || !sample.is_file() || sample.is_symlink());
        if record.sample_report.is_some() {
            copy_file(&sample, folder.path(), site.path())?;
            has_sample = true;
        }
    }
    write_all_pages(site, &records, |_| true)?;
    Ok(records
        .into_iter()
        .map(|SuiteRunRecord { name, record }| exported(&folder.campaign(&name), &record))
        .collect())
}

fn exported(night: &CampaignFolder, record: &Record) -> ExportedCampaign {
    let evaluation = record.evaluate();
    let runs = evaluation.linked_folders();
    let further = record.runs.iter().filter_map(|run| run.folder.clone());
    let current = evaluation.items.iter().filter(|item| item.kind != ItemKind::Past);
    ExportedCampaign {
        name: night.name().to_owned(),
        age: night.creation_order(),
        exit: evaluation.tally().exit(),
        word: evaluation.verdict_word(),
        totals: record.totals_text(),
        job_url: evaluation.job.url.clone(),
        failures: current.map(|item| item.title.clone()).collect(),
        further_runs: further.filter(|run| !runs.contains(run)).collect(),
        runs,
    }
}

/// The stored metrics of the suite run in this folder. `None` if the folder holds no suite run.
pub fn metrics_of(folder: &Path) -> Option<SuiteRunMetrics> {
    let record = records([CampaignFolder { path: folder.to_owned() }]).pop()?.record;
    let runs = || record.runs.iter().filter(|run| !run.repetition);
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

fn take_valid_folders(record: &mut Record) -> Vec<String> {
    let is_valid = |run: &&mut RunRecord| run.exit() == Exit::Valid;
    record.runs.iter_mut().filter(is_valid).filter_map(|run| run.folder.take()).collect()
}

/// The folder `runs/<slot>` that holds a run and its output.
fn slot_of(run: &str) -> Option<PathBuf> {
    let slot = Path::new(run).strip_prefix(RUNS).ok()?.iter().next()?;
    is_below(run).then(|| Path::new(RUNS).join(slot))
}

/// Writes the pages of all suite runs, oldest first, so that the suite's overview page ends up listing all of them.
fn write_all_pages(
    folder: &CampaignFolders,
    records: &[SuiteRunRecord],
    is_written: fn(&CampaignFolder) -> bool,
) -> anyhow::Result<()> {
    for (age, SuiteRunRecord { name, record }) in records.iter().enumerate().rev() {
        let night = folder.campaign(name);
        if is_written(&night) {
            record.write_pages(folder, &night, &records[age + 1..])?;
        }
    }
    if let [newest, earlier @ ..] = records {
        newest.record.write_trends(folder, &folder.campaign(&newest.name), earlier)?;
    }
    Ok(())
}
