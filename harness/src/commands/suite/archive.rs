//! Prunes and exports the results of one suite.

use std::path::{Path, PathBuf};

use report::exit_code;

use super::folder::SuiteFolder;
use super::record::{Record, RunRecord};
use crate::commands::archive::{Night, PruneArgs, Pruned, create_folder, is_below, remove_folder};

/// Removes the oldest nights, and the valid runs of all but the newest ones.
pub(crate) fn prune(folder: &SuiteFolder, args: &PruneArgs) -> anyhow::Result<Pruned> {
    let mut kept = folder.all();
    let expired = kept.split_off(kept.len().min(args.keep.get()));
    let mut pruned = Pruned { kept: kept.len(), nights: expired.len(), runs: 0 };
    for (name, _) in &expired {
        remove_folder(&folder.run(name).path)?;
    }
    for (age, (name, record)) in kept.iter_mut().enumerate().skip(args.keep_valid) {
        let may_be_running = age == 0 && record.finished.is_none();
        if may_be_running {
            continue;
        }
        let night = folder.run(name);
        let valid = take_valid_folders(record);
        for slot in valid.iter().filter_map(|run| slot_of(run)) {
            remove_folder(&night.path.join(slot))?;
            pruned.runs += 1;
        }
        if !valid.is_empty() {
            night.save(record)?;
        }
    }
    write_all_pages(folder, &kept)?;
    Ok(pruned)
}

/// Writes the pages of all nights to `site`, without links to valid runs. Returns the nights,
/// newest first.
pub(crate) fn export(folder: &SuiteFolder, site: &SuiteFolder) -> anyhow::Result<Vec<Night>> {
    let mut records = folder.all();
    for (name, record) in &mut records {
        take_valid_folders(record);
        create_folder(&site.run(name).path)?;
    }
    write_all_pages(site, &records)?;
    Ok(records.into_iter().map(|(name, record)| night(name, &record)).collect())
}

fn night(name: String, record: &Record) -> Night {
    let failures = record.failures();
    let alike = failures.iter().flat_map(|failure| failure.alike.iter().copied());
    let further = alike.chain(record.runs.iter().filter(|run| run.repetition));
    Night {
        name,
        ending: record.ending(),
        totals: record.totals(),
        failures: failures.iter().map(|failure| failure.run.title()).collect(),
        runs: failures.iter().filter_map(|failure| failure.run.folder.clone()).collect(),
        further_runs: further.filter_map(|run| run.folder.clone()).collect(),
    }
}

fn take_valid_folders(record: &mut Record) -> Vec<String> {
    let is_valid = |run: &&mut RunRecord| run.exit_code == exit_code::VALID;
    record.runs.iter_mut().filter(is_valid).filter_map(|run| run.folder.take()).collect()
}

/// The folder `runs/<slot>` that holds a run and its output.
fn slot_of(run: &str) -> Option<PathBuf> {
    let slot = Path::new(run).strip_prefix("runs").ok()?.iter().next()?;
    is_below(run).then(|| Path::new("runs").join(slot))
}

/// Oldest first, so that the suite's own page ends up with all nights.
fn write_all_pages(folder: &SuiteFolder, records: &[(String, Record)]) -> anyhow::Result<()> {
    for (age, (name, record)) in records.iter().enumerate().rev() {
        folder.write_pages(&folder.run(name), record, &records[age + 1..])?;
    }
    Ok(())
}
