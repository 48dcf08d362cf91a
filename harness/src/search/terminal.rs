//! The last lines of a search on the terminal. Pure.

use std::path::Path;

use platform::output;
use report::words;
use workloads::checker::Verdict;

use super::coverage::Gap;
use super::finding::Finding;
use super::findings::{Findings, suspicion};
use super::state::State;
use super::{bug_report, untried};
use crate::campaign::folder::INDEX;
use crate::run::process::command_line;

/// Most assertions that the last lines name; the page has all.
const GOALS_SHOWN: usize = 20;

pub(super) fn summary(state: &State, gaps: &[Gap<'_>], folder: &Path) -> String {
    let mut text = format!("\nruns        {}\n{}", state.effort(), unjudged_lines(state));
    text += &state.controls.lines();
    if state.operations > 0 {
        let share = words::share(state.succeeded, state.operations);
        text += &format!(
            "operations  {}, of which {share} succeeded\n",
            words::count(state.operations)
        );
    }
    text.extend(state.corpus.coverage.totals().map(|totals| format!("faults      {totals}\n")));
    text.extend(state.corpus.measured.words().map(|times| format!("times       {times}\n")));
    text += &format!("behaviours  {}", words::count(state.corpus.behaviours.len() as u64));
    text.extend(state.last_novelty().map(|seconds| {
        format!(
            "; the search last saw something new after {}",
            words::duration((seconds * 1e9) as u64)
        )
    }));
    text.push('\n');
    text.extend(
        state.corpus.function_coverage.totals().map(|totals| format!("functions   {totals}\n")),
    );
    text.extend(state.corpus.sites.totals().map(|totals| format!("injection   {totals}\n")));
    text += &goal_lines(state);
    text += &finding_lines(state, folder);
    text += &untried_lines(state, gaps);
    if state.is_unfinished {
        text += "unfinished  the search ended before it had used its budget\n";
    }
    text + &format!(
        "results     {}\nindex       {}\n",
        folder.display(),
        folder.join(INDEX).display()
    )
}

/// The lines about the gaps of a search without new findings; empty for another one.
pub(super) fn untried_lines(state: &State, gaps: &[Gap<'_>]) -> String {
    if state.findings.counting().next().is_some() {
        return String::new();
    }
    let lines =
        untried::sentences(state, gaps).into_iter().map(|sentence| format!("  {sentence}\n"));
    format!("not tried\n{}", lines.collect::<String>())
}

/// The accepted findings, and then the others with their pages in this folder.
pub(super) fn finding_lines(state: &State, folder: &Path) -> String {
    let mut text = String::new();
    if let Some(totals) = state.accepted_totals() {
        text += &format!("accepted    {totals}\n");
        let standings = state.acceptance.standings(&state.findings);
        text.extend(standings.iter().map(|standing| format!("  {standing}\n")));
    }
    for (position, command) in state.test_commands.lines().iter().enumerate() {
        text += &format!("{:12}{command}\n", if position == 0 { "commands" } else { "" });
    }
    text + &open_findings(&state.findings, folder)
}

/// Each finding that is not accepted with its number of runs, and its page in the
/// folder `root`.
fn open_findings(findings: &Findings, root: &Path) -> String {
    let mut text = format!("findings    {}\n", findings.counting().count());
    let numbered = || (1..).zip(&findings.0);
    text.extend(
        numbered()
            .filter(|(_, finding)| finding.counts())
            .map(|(number, finding)| lines(number, finding, root)),
    );
    let suspects: Vec<_> = numbered().filter(|(_, finding)| finding.is_suspected).collect();
    if !suspects.is_empty() {
        text += &format!(
            "suspected   {}, for which the sealed world may be to blame\n",
            suspects.len()
        );
    }
    text.extend(suspects.into_iter().map(|(number, finding)| lines(number, finding, root)));
    // A finding in a simulated cluster of the store has no scenario.
    let first = numbered().find(|(_, finding)| finding.counts() && finding.folder.is_some());
    text.extend(first.map(|(number, _)| next_steps(&root.join(bug_report::file(number, "toml")))));
    text
}

/// The commands that deal with the finding that has this scenario.
fn next_steps(scenario: &Path) -> String {
    let program = command_line::program();
    let file = command_line::quoted(scenario.as_os_str());
    let confirm = format!("{program} confirm {file}  # test your fix");
    let accept = format!("{program} accept {file} --issue LINK  # or record it as a known bug");
    format!("next        {confirm}\n            {accept}\n")
}

fn lines(number: usize, finding: &Finding, root: &Path) -> String {
    let mut text = format!("  {number}. {}\n", output::one_line(finding.title()));
    if !finding.is_announced && finding.summary != finding.title() {
        text += &format!("    {}\n", output::one_line(&finding.summary));
    }
    text += &format!("    seen {}\n", finding.frequency());
    text.extend(finding.trigger().map(|trigger| format!("    {trigger}\n")));
    text.extend(finding.also.keys().map(|failure| format!("    also {failure}\n")));
    text.extend(suspicion(finding).map(|sentence| format!("    {sentence}\n")));
    text + &format!("    page {}\n", root.join(bug_report::file(number, "html")).display())
}

/// The reasons of the runs without a verdict, and the workloads without a valid run.
pub(super) fn unjudged_lines(state: &State) -> String {
    let mut text = String::new();
    let matters = state.tally().exit().verdict() == Verdict::Unknown;
    for reason in state.unjudged.reasons() {
        text += &format!("  {}\n", reason.sentence);
        text.extend(matters.then(|| format!("    repeat {}\n", reason.command)));
    }
    text.extend(state.lack_of_verdicts().iter().map(|lack| format!("unknown     {lack}\n")));
    text
}

/// The lines about assertions; empty if the programs have none.
fn goal_lines(state: &State) -> String {
    let Some(totals) = state.goals.totals() else { return String::new() };
    let mut text = format!("assertions  {totals}\n");
    let lines = state.goals.lines();
    text.extend(lines.iter().take(GOALS_SHOWN).map(|goal| format!("  {goal}\n")));
    if lines.len() > GOALS_SHOWN {
        text += &format!("  and {} more in the index\n", lines.len() - GOALS_SHOWN);
    }
    text
}
