//! Converts a `record.json` of an earlier release, which has no [`Campaign`].

use std::path::Path;

use report::exit_code::Exit;
use runner::failure::{
    Evidence, HARNESS, InconclusiveCheck, InconclusiveKind, RECOVERY, Signature, USAGE,
};
use runner::run::Run;
use serde::Deserialize;

use crate::acceptance::{EntryReport, Label};
use crate::evaluation::Campaign;
use crate::executor::run_record::RunRecord;
use crate::outcome::{RunFailure, RunId, RunOutcome, RunPurpose};
use crate::scheduling::read_failures;
use crate::stored::findings::CampaignJson;
use crate::suites::record::Record;

/// The fields of `record.json` that tell which release wrote it.
#[derive(Deserialize)]
struct RecordJson {
    campaign: Option<serde::de::IgnoredAny>,
    /// The results as release da78e4e8 stored them.
    judge: Option<CampaignJson>,
}

/// Gives `record` its campaign, if its file `bytes` in the folder `root` is of an earlier release.
pub(crate) fn upgrade(record: &mut Record, bytes: &[u8], root: &Path) -> serde_json::Result<()> {
    let stored: RecordJson = serde_json::from_slice(bytes)?;
    if stored.campaign.is_none() {
        record.campaign =
            match stored.judge.filter(|judge| !judge.is_empty() || record.runs.is_empty()) {
                Some(judge) => judge.into_campaign(root)?,
                None => campaign_of_runs(record, root),
            };
        record.campaign.request.has_exit_code_3 = true;
    }
    Ok(())
}

/// The campaign of a record that lists only its runs. Each run keeps the meaning that it had.
pub(crate) fn campaign_of_runs(record: &Record, root: &Path) -> Campaign {
    let mut campaign = Campaign { lacks_finding_pages: true, ..Campaign::default() };
    campaign.history.commits.extend(record.commit.clone());
    campaign.journal.entry_reports.clone_from(&record.entries);
    for run in &record.runs {
        let evidence = evidence_of(run);
        let purpose = RunPurpose::Case(run.case.clone());
        let folder = root.join(run.folder.as_deref().unwrap_or_default());
        let mut failures = read_failures(Run::read(&folder).ok().as_ref(), &evidence, &purpose);
        if run.evidence.is_none() {
            let plain = |it: RunFailure| RunFailure {
                title: String::new(),
                summary: run.summary.clone(),
                ..it
            };
            failures = failures.into_iter().map(plain).collect();
        }
        if let Some(text) = run.accepted.as_ref().or(run.struck_by.first()) {
            let known = record
                .entries
                .iter()
                .map(|entry| &entry.label)
                .find(|label| label.to_string() == *text);
            let label = known
                .cloned()
                .unwrap_or(Label { title: text.clone(), issue: "an earlier release".to_owned() });
            for failure in failures.iter_mut().filter(|it| !run.remaining.contains(&it.signature)) {
                failure.accepted_as = Some(label.clone());
            }
            campaign.accepted.add_placeholder(&label);
            campaign.journal.entry_reports.push(EntryReport::empty(label));
        }
        campaign.seconds += 1.0;
        let outcome = RunOutcome {
            id: RunId::random(),
            purpose,
            seed: run.seed,
            ended_after: campaign.seconds,
            evidence,
            failures,
            folder: run.folder.clone(),
            portable_command: run.command.clone(),
            error: run.summary.clone(),
            ..RunOutcome::default()
        };
        campaign.journal.runs.push(outcome.into());
    }
    campaign
}

/// Reconstructs the evidence of a run from the first releases, which recorded only an exit code and a summary.
fn evidence_of(run: &RunRecord) -> Evidence {
    let inconclusive = |kind, check| Evidence {
        inconclusive: vec![InconclusiveCheck::new(kind, check, run.summary.clone())],
        ..Evidence::default()
    };
    let failure =
        |check| Evidence { failures: vec![Signature::of_check(check)], ..Evidence::default() };
    match (run.exit(), &run.evidence) {
        (Exit::Valid, _) => Evidence::default(),
        (Exit::BadUsage, _) => inconclusive(InconclusiveKind::NothingTested, USAGE),
        (_, Some(evidence)) => evidence.clone(),
        (Exit::Invalid, None) if run.accepted.is_none() => {
            failure(run.violation.as_deref().unwrap_or(&run.case))
        }
        // An accepted failure of unknown kind may have hidden others, as a failed recovery may.
        (Exit::Invalid | Exit::NotRecovered, None) => failure(RECOVERY),
        (_, None) => inconclusive(InconclusiveKind::Undecided, HARNESS),
    }
}
