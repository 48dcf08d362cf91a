//! The Markdown summary of a search: new findings first. Pure.

use std::path::Path;

use super::finding::Finding;
use super::findings::suspicion;
use super::state::State;
use crate::campaign::job_summary::{Failure, JobSummary};
use crate::campaign::page::sign;

/// Renders the summary. `known` are the findings from before this command. Paths in commands are
/// made relative to `working_folder`, because readers have the results on another machine.
pub(super) fn render(state: &State, known: &[Finding], working_folder: &Path) -> JobSummary {
    let sign = sign(state.tally().exit().verdict());
    let mut summary =
        JobSummary::new(&format!("{sign} Search of {}: {}", state.system, state.word()));
    summary.paragraph(&format!("Runs: {}.", state.effort()));
    if let Some(totals) = state.corpus.coverage.totals() {
        summary.paragraph(&format!("Faults: {totals}."));
    }
    state.merged.iter().for_each(|merged| merged.add_to(&mut summary));

    let prefix = format!("{}/", working_folder.display());
    let mut new = Vec::new();
    let mut again = Vec::new();
    for finding in state.findings.counting() {
        let is_known = known.iter().any(|earlier| finding.was_found_as(earlier));
        let needs = finding.trigger().map(|trigger| format!(" It {trigger}."));
        let refusal = suspicion(finding).map(|sentence| format!(" {sentence}"));
        if is_known { &mut again } else { &mut new }.push(Failure {
            title: finding.title().to_owned(),
            details: format!(
                "Seen {}.{}{} Violated guarantee: {} {}",
                finding.frequency(),
                needs.unwrap_or_default(),
                refusal.unwrap_or_default(),
                finding.promise,
                finding.summary,
            ),
            command: finding.command.replacen(&prefix, "", 1),
        });
    }
    summary.failures("New findings", &new);
    summary.failures("Known findings", &again);
    let suspects = state.findings.0.iter().filter(|finding| finding.is_suspected);
    let suspects = suspects
        .map(|finding| format!("{}. {}", finding.title(), suspicion(finding).unwrap_or_default()));
    summary.list("Suspected of the sealed world", &suspects.collect::<Vec<_>>());
    let standings = state.acceptance.standings(&state.findings);
    summary
        .list("Accepted findings", &standings.iter().map(ToString::to_string).collect::<Vec<_>>());
    if let Some(totals) = state.accepted_totals() {
        summary.paragraph(&format!("Of these, {totals}."));
    }
    let failures = state.controls.failures();
    summary.list("Controls that failed", &failures.iter().map(String::as_str).collect::<Vec<_>>());
    summary.list("Not tested", &state.lack_of_verdicts());
    summary.list(
        "Runs without a verdict",
        &Vec::from_iter(state.unjudged.reasons().into_iter().map(|reason| reason.sentence)),
    );
    if state.findings.counting().next().is_none() {
        summary.list("Not tried", &super::untried::sentences(state, &state.gaps()));
    }
    let unseen: Vec<&str> = known
        .iter()
        .filter(|earlier| earlier.accepted.is_none())
        .filter(|earlier| {
            let is_now = |finding: &Finding| {
                finding.was_found_as(earlier) || finding.occurrences.has(&earlier.lead)
            };
            !state.findings.0.iter().any(is_now)
        })
        .map(Finding::title)
        .collect();
    summary.list("Found by the search before, and not seen now", &unseen);
    summary.list("Test commands", &state.test_commands.lines());
    summary.list("Assertions", &state.goals.lines());
    let new_behaviours: usize = state.curve().iter().sum();
    let behaviours = state.corpus.behaviours.len();
    summary.paragraph(&match &state.origin {
        Some(origin) => format!(
            "Behaviours: {behaviours}, of which {new_behaviours} are new since the search {}.",
            origin.name
        ),
        None => format!("Behaviours: {behaviours}."),
    });
    summary
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(kind: &str) -> Finding {
        let mut finding = Finding::of(crate::failure::Signature::of_check(kind));
        finding.command = format!("harness explore --plan /job/results/{kind}.toml");
        finding
    }

    #[test]
    fn new_findings_come_first_with_commands_for_another_machine() {
        let mut state = State::new("store".to_owned(), None, 1);
        state.findings.0 = vec![finding("old"), finding("fresh")];
        let summary = render(&state, &[finding("old"), finding("gone")], Path::new("/job"));
        let mut lines = summary.text().lines();
        for expected in [
            "## ✕ Search of store: invalid",
            "### New findings (1)",
            "    harness explore --plan results/fresh.toml",
            "### Known findings (1)",
            "#### old",
            "- gone",
        ] {
            assert!(lines.any(|line| line == expected), "{expected} in {}", summary.text());
        }
    }

    #[test]
    fn a_search_without_runs_is_unknown() {
        let summary = render(&State::new("etcd".to_owned(), None, 1), &[], Path::new("/job"));
        assert!(summary.text().starts_with("## ? Search of etcd: unknown"));
    }
}
