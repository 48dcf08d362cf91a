//! Joins the shards of a suite to one night. It holds one shard's coverage in memory at a time.

use std::collections::BTreeSet;

use report::exit_code;

use super::command::failure_lines;
use super::coverage::sum;
use super::folder::{SuiteFolder, SuiteRunFolder};
use super::record::{FORMAT, Record};
use super::summary;
use crate::commands::shards::{Merged, Outcome, Part};

/// Writes the record and the pages of `night`. It gets the files of all runs that were not valid, and of
/// one valid run of each case.
pub(crate) fn merge(
    parts: &[Part],
    mut merged: Merged,
    folder: &SuiteFolder,
    night: &SuiteRunFolder,
) -> anyhow::Result<Outcome> {
    let mut whole: Option<Record> = None;
    for part in parts {
        let read = SuiteRunFolder { path: part.folder.clone() }.try_read();
        let mut record = match read {
            Ok(record) => record,
            Err(error) => {
                merged.problems.push(format!("{} cannot be read: {error}", part.name()));
                continue;
            }
        };
        if record.runs.is_empty() {
            merged.problems.push(format!("{} has made no run", part.name()));
        }
        move_runs(&mut record, part, night)?;
        whole = Some(match whole {
            None => record,
            Some(whole) => joined(whole, record),
        });
    }
    let now = super::command::now();
    let mut whole = whole.unwrap_or_else(|| Record {
        format: FORMAT,
        suite: parts.first().map(|part| part.record.group.clone()).unwrap_or_default(),
        started: now.clone(),
        ..Record::default()
    });
    whole.finished = Some(now);
    whole.cases.sort_by(|one, other| one.id.cmp(&other.id));
    whole.cases.dedup_by(|one, other| one.id == other.id);
    whole.merged = Some(merged.clone());

    let earlier = folder.all();
    night.save(&whole)?;
    folder.write_pages(night, &whole, &earlier)?;
    summary::render(&whole, &earlier).publish(&night.path)?;
    let text = format!("{}{}\n", failure_lines(&whole), whole.totals());
    Ok(Outcome { merged, exit_code: whole.exit_code(), text })
}

fn move_runs(record: &mut Record, part: &Part, night: &SuiteRunFolder) -> anyhow::Result<()> {
    record.coverage = sum(record.runs.iter_mut().flat_map(|run| std::mem::take(&mut run.coverage)));
    let mut shown_cases = BTreeSet::new();
    for run in record.runs.iter_mut().rev() {
        let is_kept = run.exit_code != exit_code::VALID || shown_cases.insert(run.case.clone());
        run.command = part.merged_command(&run.command, &night.path);
        run.folder =
            run.folder.as_deref().filter(|_| is_kept).and_then(|folder| part.merged_folder(folder));
        if let Some(folder) = &run.folder
            && !part.take_over(folder, &night.path)?
        {
            run.folder = None;
        }
    }
    Ok(())
}

fn joined(mut whole: Record, mut other: Record) -> Record {
    whole.started = whole.started.min(other.started);
    whole.cases.append(&mut other.cases);
    whole.runs.append(&mut other.runs);
    whole.coverage = sum(whole.coverage.into_iter().chain(other.coverage));
    whole
}
