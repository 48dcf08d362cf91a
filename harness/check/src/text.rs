//! Results, notes and errors as text for the terminal.

use anyhow::anyhow;
use record::output::{self, one_line};
use report::shown;
use report::terminal::{Colour, check_text};
use workloads::checker::{Anomaly, Check, Counterexample, Verdict};
use workloads::history::{Operation, Value};
use workloads::plural::{count, format_count};

use crate::drawing::{self, Moments};
use crate::judging::Judged;

/// Number of anomalies that are shown in full.
const ANOMALIES_MAX: usize = 3;
/// Maximum number of explanation steps that are printed before the drawing.
const STEPS_MAX: usize = 12;

/// Prints a note about a history on one line.
pub(crate) fn note(name: &str, note: &str) {
    output::note(&format!("{}: {}", one_line(name), shown::shortened_line(note)));
}

/// An error that may quote a history, with no line breaks but those before its hints.
pub(crate) fn sanitize_error(error: anyhow::Error) -> anyhow::Error {
    const HINT: &str = "\nhint: ";
    let lines: Vec<String> =
        output::format_error_chain(error.as_ref()).split(HINT).map(shown::shortened_line).collect();
    anyhow!(lines.join(HINT))
}

/// The verdict, its explanation, and the drawing.
pub(crate) fn render_verdict(name: &str, judged: &Judged, colour: Colour, width: usize) -> String {
    let check = &shown::check(&judged.check);
    let mut lines = vec![format!("{}: {}", one_line(name), check_text(check, colour))];
    lines.extend(partitions(check));
    if check.verdict == Verdict::Invalid || !check.anomalies.is_empty() {
        lines.extend(evidence(check, &judged.operations, width));
    }
    if let Some(other) = check.named_in.as_ref().filter(|other| **other != check.name) {
        lines.push(format!("  the check `{}` names this anomaly", one_line(other)));
    }
    if !check.broken.is_empty() {
        lines.push(format!("  broken: {}", check.broken.join(", ")));
    }
    for measurement in &check.measurements {
        lines.push(format!("  {}: {}", measurement.name, plain(&measurement.value)));
    }
    if let Some(contradiction) = &judged.contradiction {
        lines.push(format!("  DEFECT OF THE CHECKER: {}", shown::shortened_line(contradiction)));
    }
    lines.push(String::new());
    lines.join("\n")
}

/// The number of objects with each verdict, if they differ.
fn partitions(check: &Check) -> Option<String> {
    let counts = check.partitions?;
    let kinds = [counts.valid, counts.unknown, counts.invalid];
    (kinds.iter().filter(|&&number| number > 0).count() > 1).then(|| {
        format!(
            "  {} valid, {} unknown, {} invalid",
            format_count(counts.valid as u64, "key"),
            count(counts.unknown as u64),
            count(counts.invalid as u64)
        )
    })
}

fn evidence(check: &Check, operations: &[Operation], width: usize) -> Vec<String> {
    let moments = Moments::new(operations);
    let mut lines = Vec::new();
    if let (Some(first), []) = (check.counterexamples.first(), &check.anomalies[..]) {
        lines.extend(told(&heading(first), &first.explanation));
        lines.push(String::new());
        lines.extend(indented(drawing::counterexample(first, &moments, width)));
        if check.counterexamples.len() > 1 {
            lines.push(format!("  ({} more with --json)", check.counterexamples.len() - 1));
        }
    }
    for anomaly in check.anomalies.iter().take(ANOMALIES_MAX) {
        lines.extend(told(&title(anomaly), &anomaly.explanation));
        if !anomaly.operations.is_empty() {
            lines.push(String::new());
            lines.extend(indented(match check.counterexample_of(anomaly) {
                Some(example) => drawing::counterexample(example, &moments, width),
                None => drawing::anomaly(anomaly, &moments, width),
            }));
        }
    }
    if check.anomalies.len() > ANOMALIES_MAX {
        let rest = check.anomalies.len() - ANOMALIES_MAX;
        lines.push(format!("  ({} more with --json)", format_count(rest as u64, "anomaly")));
    }
    lines
}

fn heading(counterexample: &Counterexample) -> String {
    let operations = format_count(counterexample.operations.len() as u64, "operation");
    match &counterexample.key {
        Some(key) => format!("  {operations} on key {} that no order explains:", plain(key)),
        None => format!("  {operations} that no order explains:"),
    }
}

fn title(anomaly: &Anomaly) -> String {
    match &anomaly.key {
        Some(key) => format!("  {} on key {}:", anomaly.kind, plain(key)),
        None => format!("  {}:", anomaly.kind),
    }
}

/// A heading with numbered steps.
fn told(heading: &str, explanation: &[String]) -> Vec<String> {
    let mut lines = vec![heading.to_owned()];
    for (number, step) in (1..).zip(explanation.iter().take(STEPS_MAX)) {
        lines.push(format!("  {number}. {step}"));
    }
    if explanation.len() > STEPS_MAX {
        lines.push(format!("  ({} more with --json)", explanation.len() - STEPS_MAX));
    }
    lines
}

fn indented(lines: Vec<String>) -> impl Iterator<Item = String> {
    lines.into_iter().map(|line| format!("    {line}"))
}

/// Formats a value without quotes around plain words.
fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), one_line)
}
