//! The messages about findings that a search prints while it runs.

use std::collections::BTreeMap;
use std::path::Path;

use platform::output;
use report::words;

use crate::grouping::Finding;

/// Maximum number of steps of a checker's explanation to print.
const STEPS_MAX: usize = 6;

/// Describes how the findings have changed between two evaluations of the campaign in `root`.
pub(crate) fn describe_changes(before: &[Finding], after: &[Finding], root: &Path) -> String {
    let numbers_before =
        BTreeMap::from_iter((1..).zip(before).map(|(number, it)| (it.example.id(), number)));
    let mut text = String::new();
    for (number, finding) in (1..).zip(after) {
        let took = |seconds: f64| words::duration((seconds * 1e9) as u64);
        let earlier: Vec<&usize> =
            finding.occurrences.iter().filter_map(|it| numbers_before.get(&it.id())).collect();
        match (&earlier[..], finding.accepted()) {
            ([], Some(label)) => {
                text += &format!("\naccepted, after {}: {label}\n", took(finding.found_after()))
            }
            (_, Some(_)) => {}
            ([], None) => {
                text += &format!(
                    "\nfinding {number} after {}: {}",
                    took(finding.found_after()),
                    details(finding, root)
                )
            }
            ([old], None) => {
                let old = &before[**old - 1];
                if finding.needs().is_some() && finding.needs() != old.needs() {
                    text += &format!(
                        "\nfinding {number} {}\n",
                        finding.describe_trigger().unwrap_or_default()
                    );
                }
                let new = finding
                    .other_failures
                    .keys()
                    .filter(|it| !old.other_failures.contains_key(*it));
                let new = Vec::from_iter(new.map(String::as_str)).join("; ");
                if !new.is_empty() {
                    text += &format!("\na run with finding {number} also violates {new}\n");
                }
            }
            (joined, None) => {
                let joined = words::list(&Vec::from_iter(joined.iter().map(ToString::to_string)));
                text +=
                    &format!("\nfindings {joined} share a trigger, and are now finding {number}\n");
            }
        }
    }
    text
}

fn details(finding: &Finding, root: &Path) -> String {
    let (run, failure) = (&finding.example.run, finding.example.primary());
    let mut text = format!("{}\n", output::one_line(&finding.title()));
    if finding.title() != failure.summary {
        text += &format!("  {}\n", output::one_line(&failure.summary));
    }
    text.extend(failure.operations.iter().map(|operation| format!("{operation}\n")));
    let steps = (1..).zip(failure.explanation.iter().take(STEPS_MAX));
    text.extend(steps.map(|(number, step)| format!("  {number}. {step}\n")));
    text.extend(finding.other_failures.keys().map(|failure| format!("  also    {failure}\n")));
    let refused = finding.refused_calls.iter().map(|call| output::one_line(call));
    text.extend(
        refused.map(|call| format!("  refused {call}, so it is tried in the real world too\n")),
    );
    text += &format!("  repeat  {}\n", run.local_command());
    let report = run.folder.iter().map(|folder| root.join(folder).join("report.html"));
    text.extend(report.filter(|it| it.exists()).map(|it| format!("  report  {}\n", it.display())));
    text
}
