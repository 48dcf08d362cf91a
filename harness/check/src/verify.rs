//! `verify`: checks that the evidence written by `check` is a proof.

use std::fs::File;
use std::io::BufReader;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::Context;
use record::output;
use report::{exit_code, shown};
use workloads::checker::{Check, Verdict, checker, doubt_vacuous, ignores_times};
use workloads::evidence::{self, Evidence, Outcome};
use workloads::history::Recording;

use crate::args::VerifyArgs;
use crate::history::Source;
use crate::spending::Spending;
use crate::text;

/// Verifies evidence with the history alone. Returns 0 if it is a proof, 1 if it is wrong, 2 if it
/// proves nothing.
pub fn verify(args: &VerifyArgs) -> anyhow::Result<i32> {
    verify_and_tell(args).map_err(text::error)
}

fn verify_and_tell(args: &VerifyArgs) -> anyhow::Result<i32> {
    let name = args.evidence.display();
    let file = File::open(&args.evidence).with_context(|| format!("open {name}"))?;
    let evidence: Evidence =
        serde_json::from_reader(BufReader::new(file)).with_context(|| format!("read {name}"))?;
    let source = Source::new(&args.history, &args.reading)?.for_model(&evidence.model);
    let unlimited = Spending::begin(Duration::MAX, usize::MAX, Arc::new(AtomicBool::new(false)));
    let ignores_times =
        checker(&evidence.model, Some(&evidence.property)).is_some_and(ignores_times);
    let history = source.operations(ignores_times, &unlimited)?;
    let Recording { operations, notes, .. } = history.recording;
    for note in &notes {
        text::note(&source.name(), note);
    }
    let mut verification = evidence::verify(&evidence, &operations);
    if verification.outcome == Outcome::Confirmed && evidence.verdict == Verdict::Valid {
        let mut check = Check::new(&evidence.property, Verdict::Valid, String::new());
        doubt_vacuous(&mut check, &operations);
        if operations.is_empty() {
            verification.outcome = Outcome::Unproved("no operation was recorded".to_owned());
        } else if check.verdict == Verdict::Unknown {
            verification.outcome = Outcome::Unproved(check.summary);
        }
    }
    let claim = format!(
        "{} is {:?} ({}, {})",
        source.name(),
        evidence.verdict,
        evidence.model,
        evidence.property
    );
    let (code, verdict) = match &verification.outcome {
        Outcome::Confirmed => (exit_code::VALID, "confirmed".to_owned()),
        Outcome::Refuted(why) => (exit_code::INVALID, format!("refuted: {why}")),
        Outcome::Unproved(why) => (exit_code::UNKNOWN, format!("not proved: {why}")),
    };
    if args.json {
        let findings = serde_json::to_string_pretty(&verification)?;
        output::result(&format!("{findings}\n"));
        return Ok(code);
    }
    let mut lines = vec![format!("{claim}: {verdict}")];
    lines.extend(verification.findings.iter().map(|finding| match &finding.outcome {
        Outcome::Confirmed => format!("  confirmed   {}", finding.claim),
        Outcome::Refuted(why) => format!("  refuted     {}: {why}", finding.claim),
        Outcome::Unproved(why) => format!("  not proved  {}: {why}", finding.claim),
    }));
    for line in lines {
        output::result(&format!("{}\n", shown::line(&line)));
    }
    Ok(code)
}
