//! Writes the results of a search: the views of its conclusion, and what it has covered.

use std::path::Path;

use quick_junit::Report;
use report::exit_code::Tally;
use report::{files, words};

use super::state::State;
use super::{page, untried};
use crate::executor::folder::{INDEX, JUNIT};
use crate::night::bug_report;
use crate::night::item::Note;

/// Writes the state and the pages, so that an interrupted search loses only its last runs.
pub(super) fn save(state: &mut State, folder: &Path, has_ended: bool) -> anyhow::Result<()> {
    let coverage = &state.corpus.function_coverage;
    bug_report::write_all(folder, &mut state.judge, &|trace| coverage.rare_calls(trace))?;
    state.write(folder)?;
    if has_ended && coverage.totals().is_some() {
        files::write_atomically(&folder.join(page::FUNCTIONS), coverage.listing().as_bytes())?;
    }
    Ok(files::write_atomically(&folder.join(INDEX), page::render(state, has_ended).as_bytes())?)
}

/// Writes all files of a search that has ended. Returns its tally, and the lines for the terminal.
pub(super) fn publish(state: &mut State, folder: &Path) -> anyhow::Result<(Tally, String)> {
    save(state, folder, true)?;
    let mut conclusion = state.conclusion();
    let mut tests = Report::new("hunt");
    tests.add_test_suite(conclusion.search_tests(&state.system, &state.judge));
    tests.add_test_suites(state.merged.iter().map(|_| conclusion.shard_tests()));
    files::write_atomically(&folder.join(JUNIT), report::junit::serialize(tests)?.as_bytes())?;
    if state.judge.runs > 0 && state.judge.findings.counting().next().is_none() {
        conclusion.notes.push(Note::new(
            "not tried",
            "Not tried",
            untried::sentences(state, &state.gaps()),
        ));
    }
    let sentences =
        totals(state).map(|(name, text)| format!("{}: {text}. ", words::sentence(name)));
    let title = format!("Search of {}: {}", state.system, state.word(&conclusion));
    conclusion.markdown(&title, &sentences.take(4).collect::<String>(), folder).publish(folder)?;
    let lines: String = totals(state).map(|(name, text)| format!("{name:12}{text}\n")).collect();
    Ok((conclusion.tally(), lines + &conclusion.terminal(folder)))
}

/// The figures of the search with their names, the most telling first.
fn totals(state: &State) -> impl Iterator<Item = (&'static str, String)> {
    let State { corpus, operations, succeeded, .. } = state;
    let operations = (*operations > 0).then(|| {
        format!(
            "{}, of which {} succeeded",
            words::count(*operations),
            words::share(*succeeded, *operations)
        )
    });
    let mut behaviours = words::count(corpus.behaviours.len() as u64);
    if let Some(seconds) = state.last_novelty() {
        let time = words::duration((seconds * 1e9) as u64);
        behaviours += &format!("; the search last saw something new after {time}");
    }
    let all = [
        ("runs", Some(state.effort())),
        ("operations", operations),
        ("faults", corpus.coverage.totals()),
        ("behaviours", Some(behaviours)),
        ("times", corpus.measured.words()),
        ("functions", corpus.function_coverage.totals()),
        ("injection", corpus.sites.totals()),
    ];
    all.into_iter().filter_map(|(name, text)| Some((name, text?)))
}
