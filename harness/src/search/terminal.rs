//! The last lines of a search on the terminal. Pure.

use std::path::Path;

use report::words;

use super::coverage::Gap;
use super::state::State;
use super::untried;
use crate::campaign::folder::INDEX;

/// Most assertions that the last lines name; the page has all.
const GOALS_SHOWN: usize = 10;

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
    text += &format!(
        "behaviours  {}, new in each tenth of the time: {}\n",
        words::count(state.corpus.behaviours.len() as u64),
        state.curve().map(|new| new.to_string()).join(" "),
    );
    text.extend(
        state.corpus.function_coverage.totals().map(|totals| format!("functions   {totals}\n")),
    );
    text.extend(state.corpus.sites.totals().map(|totals| format!("sites       {totals}\n")));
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
    for (position, command) in state.test_commands.without_success().iter().enumerate() {
        text += &format!("{:12}{command}\n", if position == 0 { "commands" } else { "" });
    }
    if state.has_only_accepted_runs() {
        text += "unknown     no run was valid, so the search has tested nothing else\n";
    }
    text + &state.findings.summary(folder)
}

/// The reasons, if too many runs have no verdict.
pub(super) fn unjudged_lines(state: &State) -> String {
    let Some(lack) = state.lack_of_verdicts() else { return String::new() };
    let mut text = format!("unknown     {lack}\n");
    for reason in state.unjudged.reasons() {
        text += &format!("  {}\n    repeat {}\n", reason.sentence, reason.command);
    }
    text
}

/// The lines about assertions; empty if the programs have none.
fn goal_lines(state: &State) -> String {
    let Some(totals) = state.goals.totals() else { return String::new() };
    let mut text = format!("assertions  {totals}\n");
    let never_reached = state.goals.never_reached();
    text.extend(
        never_reached.iter().take(GOALS_SHOWN).map(|goal| format!("  not reached: {goal}\n")),
    );
    if never_reached.len() > GOALS_SHOWN {
        text += &format!("  and {} more in the index\n", never_reached.len() - GOALS_SHOWN);
    }
    text
}
