//! Gives the judge the runs of a record of an earlier release, which had no judge.

use std::path::Path;

use report::exit_code::Exit;

use super::record::Record;
use crate::acceptance::{Accepted, Label};
use crate::executor::run_record::RunRecord;
use crate::failure::{Evidence, InconclusiveCheck, InconclusiveKind, RECOVERY, Signature};
use crate::failure::{HARNESS, USAGE};
use crate::night::expected::EntryReport;
use crate::night::finding::{Finding, JudgedRun};

/// `root` is the folder of the night. Each run keeps the meaning that it had.
pub(super) fn upgrade(record: &mut Record, root: &Path) {
    let Record { judge, runs, entries, commit, .. } = record;
    judge.history.commit.clone_from(commit);
    judge.acceptance.entries.clone_from(entries);
    for run in runs {
        let mut evidence = evidence_of(run);
        if run.evidence.is_none() && run.accepted.is_none() {
            run.remaining.clone_from(&evidence.failures);
        }
        let case = Some(run.case.as_str());
        judge.count(case, run, &evidence, &run.remaining, false);
        evidence.failures.clone_from(&run.remaining);
        let folder = run.folder.as_deref().unwrap_or_default();
        let mut found = Finding::from_run(
            &JudgedRun { root, folder, case, evidence: &evidence },
            &Accepted::default(),
        );
        for finding in &mut found {
            finding.lacks_page = true;
            finding.folder.clone_from(&run.folder);
            finding.offer_command(run.command.clone());
            if run.evidence.is_none() {
                finding.title.clear();
                finding.summary.clone_from(&run.summary);
            }
        }
        if let Some(text) = run.accepted.as_ref().filter(|_| !run.repetition) {
            let known =
                entries.iter().map(|entry| &entry.label).find(|label| label.to_string() == *text);
            let label = known
                .cloned()
                .unwrap_or(Label { title: text.clone(), issue: "an earlier release".to_owned() });
            EntryReport { label, runs: 0, scenario: None, remarks: Vec::new(), earlier_runs: 1 }
                .add_to(&mut judge.acceptance.entries);
        }
        judge.admit(root, found);
    }
}

/// The first releases recorded only an exit code and a summary.
fn evidence_of(run: &RunRecord) -> Evidence {
    let gap = |kind, check| Evidence {
        inconclusive: vec![InconclusiveCheck::new(kind, check, run.summary.clone())],
        ..Evidence::default()
    };
    let failure =
        |check| Evidence { failures: vec![Signature::of_check(check)], ..Evidence::default() };
    match (run.exit(), &run.evidence) {
        (Exit::Valid, _) => Evidence::default(),
        (Exit::BadUsage, _) => gap(InconclusiveKind::NothingTested, USAGE),
        (_, Some(evidence)) => evidence.clone(),
        (Exit::Invalid, None) if run.accepted.is_none() => {
            failure(run.violation.as_deref().unwrap_or(&run.case))
        }
        (Exit::Invalid | Exit::NotRecovered, None) => failure(RECOVERY),
        (_, None) => gap(InconclusiveKind::Undecided, HARNESS),
    }
}
