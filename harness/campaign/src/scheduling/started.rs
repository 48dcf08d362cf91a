//! Makes sure that a campaign which is killed forgets no failure.
//!
//! Before a run starts, its folder gets a note with the run's id and purpose. A note whose id is not in the
//! journal marks an *abandoned* run: the command ended before it had saved the outcome. The command that
//! continues the campaign checks the files of each such run.

use std::collections::BTreeSet;
use std::fs::{self, FileType};
use std::path::{Path, PathBuf};

use anyhow::Context;
use platform::output;
use platform::stop::{self, Reaction};
use report::words;
use runner::failure::{HARNESS, InconclusiveCheck, InconclusiveKind, RECOVERY};
use runner::run::RunSpec;
use runner::run::records::own_files;
use serde::{Deserialize, Serialize};

use super::{Driver, PlannedRun, RunPlan, RunSource};
use crate::executor::file_tree::{entries, remove_file};
use crate::executor::folder::{RUNS, timestamp_now};
use crate::executor::jobs::{EndedJob, Job};
use crate::executor::pool::through_scenario;
use crate::outcome::{RunId, RunPurpose};

/// The name of the file that marks a run as started.
const STARTED: &str = "started.json";
/// The name of the marker file once the run is known to have failed. A rename works even on a full disk.
const FAILED: &str = "failed.json";

#[derive(Serialize, Deserialize)]
struct StartNote {
    /// When the run started, in UTC and RFC 3339.
    started: String,
    name: String,
    seed: u64,
    slot: String,
    is_repetition: bool,
    plan: RunPlan,
}

/// Writes the note for `job` of the campaign in `root`, and returns `plan` with the id of the run. If an
/// earlier command has used the job's folder, the job gets another one.
pub(crate) fn note_start(root: &Path, job: &mut Job, plan: RunPlan) -> anyhow::Result<RunPlan> {
    let folder = |slot: &str| root.join(RUNS).join(slot);
    while [STARTED, FAILED].iter().any(|name| folder(&job.slot).join(name).exists()) {
        job.slot += "+";
    }
    let note = StartNote {
        started: timestamp_now(),
        name: job.name.clone(),
        seed: job.seed,
        slot: job.slot.clone(),
        is_repetition: job.is_repetition,
        plan: RunPlan { id: Some(RunId::random()), ..plan },
    };
    own_files::create(&folder(&job.slot), &[STARTED, FAILED])?;
    let path = folder(&job.slot).join(STARTED);
    fs::write(&path, serde_json::to_vec(&note)?)
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(note.plan)
}

/// Marks the run in the folder `slot` as failed, in case the files that show the failure cannot be written.
pub(super) fn note_failure(slot: &Path) {
    // The note of an abandoned run may have this name already.
    let _ = fs::rename(slot.join(STARTED), slot.join(FAILED));
}

/// Removes the note from the folder `slot`, so that no later command looks at the run again.
pub(crate) fn remove_note(slot: &Path) -> anyhow::Result<()> {
    [STARTED, FAILED].iter().try_for_each(|name| remove_file(&slot.join(name)))
}

/// The folders of the campaign's runs that have a note, with the note, oldest first.
fn notes(root: &Path) -> Vec<(PathBuf, StartNote)> {
    let read = |slot: PathBuf| {
        let bytes = fs::read(slot.join(STARTED)).or_else(|_| fs::read(slot.join(FAILED))).ok()?;
        let note: StartNote = serde_json::from_slice(&bytes).ok()?;
        // Under another name, the folder is the user's copy.
        slot.ends_with(&note.slot).then_some((slot, note))
    };
    let slots = entries(&root.join(RUNS), FileType::is_dir).unwrap_or_default();
    let mut notes = Vec::from_iter(slots.into_iter().filter_map(read));
    notes.sort_by(|(_, one), (_, other)| one.started.cmp(&other.started));
    notes
}

impl Driver<'_> {
    /// Checks each abandoned run, and records it if it has failed or is undecided. Deletes the others, which
    /// `source` may run again.
    pub(crate) fn check_abandoned_runs(
        &mut self,
        source: &mut dyn RunSource,
    ) -> anyhow::Result<()> {
        let root = self.recorder.root.clone();
        let known = BTreeSet::from_iter(self.recorder.campaign.journal.runs.iter().map(|it| it.id));
        let mut abandoned = notes(&root);
        abandoned.retain(|(_, note)| note.plan.id.is_some_and(|id| !known.contains(&id)));
        if !abandoned.is_empty() {
            let runs = words::format_count(abandoned.len() as u64, "run");
            output::note(&format!("checking {runs} left by an interrupted command"));
        }
        for (folder, StartNote { started, name, seed, slot, is_repetition, plan }) in abandoned {
            let job = Job { is_repetition, ..Job::new(&name, RunSpec::default(), seed, slot) };
            // The notes stay, so the next command checks the runs that this one leaves.
            let reaction = stop::react(Reaction::Exit);
            if self.runs.is_stopped() {
                break;
            }
            let mut ended = EndedJob::of_abandoned_run(&root, job, started);
            drop(reaction);
            ended.fail_if_unwritable()?;
            let evidence = &mut ended.evidence;
            if ended.run.interrupted {
                // That a run was cut off says nothing about the system, so another run can make up for it.
                let of_recovery =
                    evidence.inconclusive.iter_mut().filter(|it| it.check == RECOVERY);
                of_recovery.for_each(|it| it.kind = InconclusiveKind::NothingTested);
            }
            let is_undecided =
                evidence.was_disk_too_full() || !ended.run.interrupted && evidence.is_undecided();
            let has_failed = !evidence.failures.is_empty();
            let doubt = match &ended.check_error {
                _ if has_failed => None,
                Some(error) => Some(format!("an interrupted run cannot be checked: {error:#}")),
                None if folder.join(FAILED).exists() => {
                    Some("a run has failed, but the disk had no room for the evidence".to_owned())
                }
                None => None,
            };
            if has_failed || is_undecided || doubt.is_some() {
                let undecided =
                    |it| InconclusiveCheck::new(InconclusiveKind::Undecided, HARNESS, it);
                evidence.inconclusive.splice(..0, doubt.map(undecided));
                self.on_end(source, plan, &ended)?;
                continue;
            }
            // The files of a simulated run do not show all its failures, and a search never makes a run twice.
            let Job { spec, seed, slot, .. } = &ended.job;
            if ended.run.interrupted && spec.is_simulated() && plan.purpose == RunPurpose::Generated
            {
                let slot = format!("{slot}-again-{}", runner::run::spec::random_seed());
                let spec = through_scenario(spec, String::new(), &root.join(RUNS).join(&slot))?;
                let job = Job { is_short: true, ..Job::new(&slot, spec, *seed, slot.clone()) };
                let mut planned = vec![PlannedRun { job, plan }];
                let limits = self.limits_after_budget();
                self.execute(source, limits, |_, _, _| std::mem::take(&mut planned))?;
            }
            if !self.runs.is_stopped() {
                ended.run.remove();
            }
        }
        Ok(())
    }

    /// Removes the notes of all runs, so that the next command in this folder starts afresh.
    pub(crate) fn dismiss_all_runs(root: &Path) -> anyhow::Result<()> {
        notes(root).iter().try_for_each(|(slot, _)| remove_note(slot))
    }
}
