//! The stored inputs of [`evaluate`], as `hunt.json` and `record.json` contain them.

use std::collections::BTreeSet;
use std::path::Path;

use runner::run::command_line;
use runner::run::records::recorded_images;
use serde::{Deserialize, Serialize};

use super::history::History;
use super::{CampaignFacts, CiJob, Evaluation, ItemKind, Journal, Note, Request, evaluate};
use crate::acceptance::{Accepted, Entry};
use crate::executor::node_data::RUNS_WITH_NODE_DATA;
use crate::executor::programs::ProgramDigest;
use crate::executor::shards::Part;
use crate::outcome::UsualLines;

/// A time step in seconds that keeps two events in order, although JSON rounds their times.
pub(crate) const TICK: f64 = 0.001;

/// One execution of `suite`, `hunt` or `crash-points`: the inputs of [`evaluate`], and what the reports
/// need besides. No result is stored here; [`Campaign::evaluate`] computes it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Campaign {
    pub journal: Journal,
    pub request: Request,
    pub accepted: Accepted,
    /// The programs that the valid runs have tested. Version 0.4.0 did not record them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) programs: Option<ProgramDigest>,
    /// The duration of the campaign so far, over all commands that continued it.
    pub seconds: f64,
    pub history: History,
    pub(crate) usual_lines: UsualLines,
    pub job: CiJob,
    /// Whether the findings have no pages, because an earlier release ran the suite.
    pub(crate) lacks_finding_pages: bool,
}

impl Campaign {
    /// Calls [`evaluate`], and adds the comparison with earlier campaigns, which decides nothing.
    pub fn evaluate(&self, facts: &CampaignFacts) -> Evaluation {
        let mut evaluation = evaluate(&self.journal, &self.request, &self.accepted, facts);
        for item in &mut evaluation.items {
            let (ItemKind::Finding(number) | ItemKind::Suspect(number)) = item.kind else {
                continue;
            };
            let finding = &evaluation.findings[number - 1];
            item.age = Some(self.history.age_of(finding));
            if self.lacks_finding_pages {
                item.page =
                    finding.example.run.folder.as_ref().map(|run| format!("{run}/report.html"));
            }
        }
        evaluation.job = self.job.clone();
        evaluation.items.extend(self.history.absent_failures());
        evaluation.notes.push(self.history.note_on_mixed_commits());
        let programs = self.programs.iter().map(|digest| format!("digest {digest}"));
        evaluation.notes.push(Note::new("programs", "Tested programs", programs.collect()));
        evaluation
    }

    /// Marks all runs so far as runs on an earlier build of the system; see [`Request::current_from`].
    pub(crate) fn assume_new_build(&mut self) {
        self.request.current_from = self.seconds + TICK;
        self.seconds += 2.0 * TICK;
    }

    /// Continues with the programs `digest`. If the runs so far had others, nothing that they have tested counts.
    pub(crate) fn continue_with(&mut self, digest: ProgramDigest) {
        if self.programs.replace(digest).is_some_and(|earlier| earlier != digest) {
            self.assume_new_build();
            self.request.same_programs_from = self.request.current_from;
            self.journal.controls.clear();
            self.journal.changed_programs.clear();
        }
    }

    /// Adds another shard, which ran at the same time.
    pub fn append(&mut self, other: Campaign) {
        self.journal.append(other.journal);
        self.programs = self.programs.filter(|own| other.programs == Some(*own));
        self.request.add(other.request);
        self.accepted.join_shard(other.accepted);
        self.seconds = self.seconds.max(other.seconds);
        self.history.commits.extend(other.history.commits);
        self.usual_lines.join(other.usual_lines);
    }

    /// Applies the `file` of accepted findings that `merge` has read. Without a file, the entries that all
    /// shards had stay in force.
    pub(crate) fn accept_merged(&mut self, file: Option<&Accepted>) {
        file.iter().for_each(|file| self.accepted.replace_with(file));
        let labels = BTreeSet::from_iter(self.accepted.entries.iter().map(Entry::label));
        self.journal.entry_reports.retain(|it| file.is_none() || labels.contains(&it.label));
    }

    /// The campaign of the shard `part`, with the paths that its runs get in the folder `merged`.
    pub(crate) fn with_merged_paths(mut self, part: &Part, merged: &Path) -> Campaign {
        self.journal = self.journal.with_changed_runs(|run| {
            run.folder = run.folder.as_deref().and_then(|folder| part.merged_folder(folder));
            run.command = part.merged_command(&run.command, merged);
        });
        for explanation in &mut self.journal.explanations {
            for folder in explanation.imported_failures.values_mut() {
                *folder = part.merged_folder(folder).unwrap_or_default();
            }
        }
        self
    }

    /// Copies the files of the findings' runs from the shards to the folder `merged`. Only a few runs of each
    /// finding get their node data.
    pub(crate) fn with_files_of(
        mut self,
        parts: &[Part],
        merged: &Path,
    ) -> anyhow::Result<Campaign> {
        let findings = self.evaluate(&CampaignFacts::default()).findings;
        let folders = BTreeSet::from_iter(findings.iter().flat_map(|finding| finding.folders()));
        for (folder, part) in
            folders.iter().flat_map(|folder| parts.iter().map(move |part| (folder, part)))
        {
            part.import_run(folder, merged)?;
        }
        for finding in &findings {
            let mut imported = 0;
            let smallest = finding.smallest.run.folder.as_deref();
            let others = finding.folders().into_iter().filter(|it| Some(*it) != smallest);
            for folder in smallest.into_iter().chain(others) {
                for part in parts {
                    if imported < RUNS_WITH_NODE_DATA && part.import_node_data(folder, merged)? {
                        imported += 1;
                    }
                }
            }
        }
        self.job = CiJob::current(merged);
        self.journal = self.journal.with_changed_runs(|run| {
            let Some(folder) = run.folder.as_deref().filter(|it| folders.contains(it)) else {
                return;
            };
            let folder = merged.join(folder);
            // A full disk may have left the files out. No link or `replay` command may point there then.
            if !folder.exists() {
                run.folder = None;
            }
            // The paths in the command of a run that was made in a container exist only in that image.
            if report::recorded_run::info(&folder)
                .is_ok_and(|info| recorded_images::has_harness_image(&info))
            {
                let folder = command_line::quoted(folder.as_os_str());
                run.command = command_line::with_arguments(&["replay".to_owned(), folder]);
            }
        });
        Ok(self)
    }
}
