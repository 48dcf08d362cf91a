//! `verify`: checks that the evidence written by `check` is a proof.

use std::fs::File;
use std::io::BufReader;
use std::time::Duration;

use anyhow::Context;
use report::exit_code::{Exit, Tally};
use report::{shown, stdout};
use workloads::checker::{Check, ModelKind, Verdict, checker, doubt_vacuous, ignores_times};
use workloads::evidence::{self, Evidence, Outcome};
use workloads::history::Recording;

use crate::args::VerifyArgs;
use crate::history::Source;
use crate::spending::Spending;
use crate::text;

/// Verifies evidence against the history alone. The result is valid if the evidence is a proof, invalid if it is wrong,
/// and unknown if it is inconclusive.
pub fn verify(args: &VerifyArgs) -> anyhow::Result<Tally> {
    verify_and_tell(args).map_err(text::sanitize_error)
}

fn verify_and_tell(args: &VerifyArgs) -> anyhow::Result<Tally> {
    let name = args.evidence.display();
    let file = File::open(&args.evidence).with_context(|| format!("cannot open {name}"))?;
    let evidence: Evidence = serde_json::from_reader(BufReader::new(file))
        .with_context(|| format!("cannot read {name}"))?;
    let source = Source::new(&args.history, &args.reading)?.for_model(&evidence.model);
    let unlimited = Spending::begin(Duration::MAX, usize::MAX);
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
        let initial = evidence.initial.as_deref().and_then(|text| text.parse().ok());
        doubt_vacuous(&mut check, &operations, ModelKind::BuiltIn, initial.as_ref());
        if operations.is_empty() {
            verification.outcome = Outcome::Unproved("no operation was recorded".to_owned());
        } else if check.verdict == Verdict::Unknown {
            verification.outcome = Outcome::Unproved(check.summary);
        }
    }
    let mut tally = Tally::from(match verification.outcome {
        Outcome::Confirmed => Exit::Valid,
        Outcome::Refuted(_) => Exit::Invalid,
        Outcome::Unproved(_) => Exit::Unknown,
    });
    if args.json {
        let findings = serde_json::to_string_pretty(&verification)?;
        stdout::print(&format!("{findings}\n"), &mut tally);
        return Ok(tally);
    }
    let mut lines = vec![headline(&source.name(), &evidence, &verification.outcome)];
    lines.extend(verification.findings.iter().map(|finding| match &finding.outcome {
        Outcome::Confirmed => format!("  confirmed   {}", finding.claim),
        Outcome::Refuted(why) => format!("  refuted     {}: {why}", finding.claim),
        Outcome::Unproved(why) => format!("  not proved  {}: {why}", finding.claim),
    }));
    for line in lines {
        stdout::print(&format!("{}\n", shown::shortened_line(&line)), &mut tally);
    }
    Ok(tally)
}

/// The first line. It states the verdict of the evidence only if that is confirmed.
fn headline(history: &str, evidence: &Evidence, outcome: &Outcome) -> String {
    let Evidence { verdict, model, property, .. } = evidence;
    let subject = format!("the evidence for {history} ({model}, {property})");
    match outcome {
        Outcome::Confirmed => format!("{history} is {verdict:?} ({model}, {property}): confirmed"),
        Outcome::Refuted(why) => format!("{subject}: refuted: {why}"),
        Outcome::Unproved(why) => format!("{subject}: not proved: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use workloads::checker::CheckOptions;

    use super::*;

    #[test]
    fn only_a_confirmed_verdict_is_stated() {
        let check = Check::new("linearizable", Verdict::Valid, String::new());
        let evidence = Evidence::of(&check, "register", "linearizable", &CheckOptions::default());
        let says_valid = |outcome| headline("h.jsonl", &evidence, &outcome).contains("Valid");
        assert!(says_valid(Outcome::Confirmed));
        assert!(!says_valid(Outcome::Refuted(String::new())));
        assert!(!says_valid(Outcome::Unproved(String::new())));
    }
}
