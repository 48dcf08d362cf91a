//! Prunes and reads the stored results of one suite, with few of their records in memory at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use report::exit_code::Exit;
use runner::run::records::own_files::{self, OwnFile};

use super::files::{RECORD, read_record, write_page};
use super::index::SuiteRunRow;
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
    for night in nights.all() {
        let Some(SuiteRunRecord { mut record, .. }) = read_record(&night) else { continue };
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
        left.push(night);
    }
    if pruned.kept > 0 {
        let overviews = overviews(left, |night, record, earlier| match night.is_dated() {
            true => record.write_own_pages(night, earlier),
            false => Ok(()),
        })?;
        overviews
            .iter()
            .try_for_each(|(name, page)| write_page(&nights.path().join(name), page))?;
    }
    Ok(pruned)
}

/// Passes each of the `nights`, which are newest first, to `visit`: the oldest first, each with the rows of those before
/// it. Returns the pages about all of them, by their names.
fn overviews(
    nights: Vec<CampaignFolder>,
    mut visit: impl FnMut(&CampaignFolder, &Record, &[SuiteRunRow]) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<(String, String)>> {
    let (mut rows, mut charted, mut suite) = (VecDeque::new(), VecDeque::new(), None);
    for night in nights.iter().rev() {
        let Some(SuiteRunRecord { name, record }) = read_record(night) else { continue };
        visit(night, &record, rows.make_contiguous())?;
        rows.push_front(SuiteRunRow::new(&name, &record));
        suite = Some(record.suite.clone());
        if !record.metrics.is_empty() {
            charted.truncate(trends::NIGHTS_MAX - 1);
            charted.push_front((name, Record { campaign: Default::default(), ..record }));
        }
    }
    let Some(suite) = suite else { return Ok(Vec::new()) };
    let trends =
        trends::render(&suite, charted.iter().map(|(name, record)| Named { name, record }));
    let index = index::render_suite_runs(&suite, rows.make_contiguous(), &[]);
    Ok(vec![(INDEX.to_owned(), index), (trends::FILE.to_owned(), trends)])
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
    let (mut campaigns, mut rendered, mut sample) = (Vec::new(), Vec::new(), None);
    let overviews = overviews(folder.all(), |night, record, earlier| {
        let failed = record.runs.iter().filter(|run| run.exit() != Exit::Valid);
        let failed = failed.filter_map(|run| run.folder.as_deref());
        let evaluation = record.evaluate();
        let mut summary = CampaignSummary::new(night, &evaluation, record.totals_text(), failed);
        let items = FailingItems::new(record, &evaluation);
        // A finding knows neither its repetitions nor the folders of its later runs.
        for run in &record.runs {
            for number in items.findings_of(run) {
                summary.findings[number - 1].1.extend(run.folder.clone());
            }
        }
        let own = OwnFile { owner: night.path.clone(), name: sample_report::FILE.into() };
        if record.sample_report.is_some() && own.path().is_file() {
            sample = Some((campaigns.len(), own));
        }
        campaigns.push(summary);
        let index = index::render(record, &evaluation, earlier);
        rendered.push((format!("{}/{INDEX}", night.name()), index));
        rendered.push((format!("{}/{JUNIT}", night.name()), junit::render(record, &evaluation)?));
        Ok(())
    })?;
    sample.into_iter().for_each(|(position, file)| campaigns[position].pages.push(file));
    campaigns.reverse();
    rendered.extend(overviews);
    Ok(CampaignGroup { name: folder.group().to_owned(), is_suite: true, campaigns, rendered })
}

/// The stored metrics of the suite run in this folder. `None` if the folder holds no suite run.
pub fn metrics_of(folder: &Path) -> Option<SuiteRunMetrics> {
    let record = read_record(&CampaignFolder { path: folder.to_owned() })?.record;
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
