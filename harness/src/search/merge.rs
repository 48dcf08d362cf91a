//! Joins the shards of a search to one, from which the shards of the next night start.
//!
//! Shards that began with the same knowledge all have its counts. So counts are joined by their maximum:
//! a sum would multiply them night after night.

use std::path::Path;

use report::{files, recorded_run};

use super::archive::{plans, searches};

use super::state::State;
use super::{bug_report, junit, page, summary, terminal};
use crate::campaign::file_tree::copy_file;
use crate::campaign::folder::{INDEX, JUNIT, Nights};
use crate::campaign::shards::{Merged, MergedNight, Part};

use crate::findings::accepted::Accepted;
use crate::findings::expected::EntryReport;
use crate::run::process::command_line;
use crate::run::records::recorded_images;

/// Writes the state and the pages of `night`, with the runs of its findings.
pub(crate) fn merge(
    parts: &[Part],
    mut merged: Merged,
    accepted: &Accepted,
    folder: &Nights,
    night: &Path,
) -> anyhow::Result<MergedNight> {
    let mut whole: Option<State> = None;
    for part in parts {
        let mut state = match State::read_file(&part.folder) {
            Ok(state) => state,
            Err(error) => {
                merged.problems.push(format!("{} cannot be read: {error}", part.name()));
                continue;
            }
        };
        if !state.has_verdicts() {
            merged.problems.push(format!("{} has judged no run: {}", part.name(), state.word()));
        }
        state.strike(accepted, &part.folder);
        let fixed = state.settings.split(',').filter_map(|setting| setting.trim().split_once('='));
        let fixed = fixed.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        for entry in &accepted.entries {
            EntryReport::new(entry, entry.mismatch(&state.system, &fixed))
                .add_to(&mut state.acceptance.entries);
        }
        for finding in &mut state.findings.0 {
            finding.move_runs(&|run| part.merged_folder(run), &|command| {
                part.merged_command(command, night)
            });
        }
        for plan in plans(&part.folder)? {
            copy_file(&plan, &part.folder, night)?;
        }
        match &mut whole {
            None => whole = Some(state),
            Some(whole) => whole.join(state),
        }
    }
    let mut whole = whole.unwrap_or_else(|| State::new(String::new(), None, 0));
    whole.findings.0.sort_by(|one, other| one.after.total_cmp(&other.after));
    whole.merged = Some(merged.clone());
    take_over_runs(&mut whole, parts, night)?;
    // This machine may lack the programs.
    if let Some(listing) = parts
        .iter()
        .find_map(|part| std::fs::read_to_string(part.folder.join(page::FUNCTIONS)).ok())
    {
        whole.corpus.function_coverage.learn_names(&listing);
    }

    let known = searches(folder.dated())
        .map(|earlier| earlier.state)
        .find(|earlier| earlier.has_system_of(&whole));
    write(&mut whole, night)?;
    let known = known.map(|earlier| earlier.findings.0).unwrap_or_default();
    summary::render(&whole, &known, &std::env::current_dir()?).publish(night)?;
    let text = format!(
        "runs        {}\n{}{}{}{}",
        whole.effort(),
        terminal::unjudged_lines(&whole),
        whole.controls.lines(),
        terminal::finding_lines(&whole, night),
        terminal::untried_lines(&whole, &whole.gaps())
    );
    Ok(MergedNight { merged, tally: whole.tally(), headline: None, text })
}

fn take_over_runs(whole: &mut State, parts: &[Part], night: &Path) -> anyhow::Result<()> {
    for finding in &mut whole.findings.0 {
        for (run, part) in
            finding.runs().into_iter().flat_map(|run| parts.iter().map(move |part| (run, part)))
        {
            part.take_over(run, night)?;
        }
        let run = finding.smallest().folder.as_ref().map(|run| night.join(run));
        if let Some(run) = run.filter(|run| {
            recorded_run::info(run).is_ok_and(|info| recorded_images::has_harness_image(&info))
        }) {
            finding.command = command_line::with_arguments(&[
                "replay".to_owned(),
                command_line::quoted(run.as_os_str()),
            ]);
        }
    }
    Ok(())
}

fn write(whole: &mut State, night: &Path) -> anyhow::Result<()> {
    bug_report::write_all(night, whole)?;
    let page = page::render(whole, &whole.gaps(), true);
    files::write_atomically(&night.join(INDEX), page.as_bytes())?;
    files::write_atomically(&night.join(JUNIT), junit::render(whole)?.as_bytes())?;
    if whole.corpus.function_coverage.totals().is_some() {
        files::write_atomically(
            &night.join(page::FUNCTIONS),
            whole.corpus.function_coverage.listing().as_bytes(),
        )?;
    }
    Ok(whole.write(night)?)
}
