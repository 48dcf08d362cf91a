//! The search of the store's replicas that runs beside the runs of `hunt`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::Ordering;

use campaign::outcome::{RunFailure, RunId, RunOutcome, RunPurpose};
use campaign::render::portable_command;
use campaign::scheduling::explorer::Exploration;
use campaign::scheduling::{CONFIRMATIONS, KEPT_RUNS};
use planted_bugs::Bug;
use platform::output;
use replica_test::{Found, Plan, Story};
use runner::failure::{Signature, title};
use runner::run::command_line::{quoted, with_arguments};
use runner::run::records::own_files;

use super::plans::{evidence, signature};

/// Runs simulated clusters until the search has ended.
pub(super) fn explore(exploration: Exploration<'_>) {
    let Exploration { seed, bug, folder, mut retries, mut times, has_ended, results } = exploration;
    let bug = bug.as_deref().and_then(Bug::from_name);
    let mut search = replica_test::Search::new(seed, bug);
    while !has_ended.load(Ordering::Relaxed) {
        let retry = |file: std::path::PathBuf| {
            let mut plan = Plan::read(&file)?;
            plan.bug = bug;
            Ok(plan.attempt().violation())
        };
        let found = retries.pop().map_or_else(|| Ok(search.step()), retry);
        let warn = |reason: String| {
            output::note(&format!("warning: an earlier finding cannot be tested again: {reason}"))
        };
        let Ok(found) = found.map_err(warn) else { continue };
        results.lock().clusters += 1;
        if let Some(outcomes) = found.map(|found| outcomes(found, folder, &mut times)) {
            results.lock().outcomes.extend(outcomes);
        }
    }
}

/// The outcome of a simulated cluster with a violation. For the first violation of a kind, the outcomes
/// of its repetitions follow. `times` counts the violations of each kind so far, and the fault plans of
/// the first few are written to `folder`.
fn outcomes(
    mut found: Found,
    folder: &Path,
    times: &mut BTreeMap<Signature, u64>,
) -> Vec<RunOutcome> {
    let signature = signature(&found.violation.kind());
    let count = *times.entry(signature.clone()).and_modify(|times| *times += 1).or_insert(1);
    let bug = found.plan.bug;
    let new = |purpose, has_failed: bool| RunOutcome {
        id: RunId::random(),
        purpose,
        evidence: evidence(has_failed.then(|| signature.clone()), bug),
        ..RunOutcome::default()
    };
    let mut outcome = new(RunPurpose::StoreSimulation, true);
    let mut failure =
        RunFailure { summary: found.violation.to_string(), ..RunFailure::of(signature.clone()) };
    let mut repetitions = Vec::new();
    if count == 1 {
        output::note(&format!("a simulated cluster fails, and is shortened: {}", failure.summary));
        found.shorten();
        found.measure(1, None);
        failure.guarantee =
            "The invariants of Raft, sessions, leases and watches hold, and the history is linearizable.".to_owned();
        // The shorter plan may fail at another place.
        failure.summary = found.violation.to_string();
        add_story(&mut failure, found.story());
        outcome.plan = found.plan.to_toml();
        outcome.portable_command = portable_command::with_file("replay", &outcome.plan);
        let purpose = RunPurpose::Repetition { of: outcome.id, stops_early: false };
        repetitions
            .extend((0..CONFIRMATIONS).map(|_| new(purpose.clone(), found.is_reproducible())));
    }
    if count <= KEPT_RUNS as u64 {
        // A full disk must not hide the violation.
        let write = || -> anyhow::Result<String> {
            let path = found.write(folder)?;
            own_files::add_written(folder, path.strip_prefix(folder)?)?;
            Ok(with_arguments(&["replay".to_owned(), quoted(path.as_os_str())]))
        };
        let lost = |error| format!("# the fault plan could not be saved: {error:#}");
        outcome.command = write().unwrap_or_else(lost);
    }
    outcome.failures.push(failure);
    [vec![outcome], repetitions].concat()
}

/// Gives `failure` its title, its moment and its events. The story is empty if the plan did not fail again.
fn add_story(failure: &mut RunFailure, story: Story) {
    if story == Story::default() {
        return;
    }
    failure.title = format!("{} in a simulated cluster", output::one_line(&story.title));
    if !story.faults.is_empty() {
        failure.title += &format!(", {}", title::seen_with(&Vec::from_iter(story.faults.clone())));
    }
    failure.explanation = vec![story.circumstances()];
    failure.operations = story.lines;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_simulated_violation_is_a_finding_although_its_plan_cannot_be_written() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut times = BTreeMap::new();
        let [_, second] = [1, 2].map(|run| outcomes(Found::example(run), file.path(), &mut times));
        assert!(second[0].failures[0].signature.check.starts_with("simulated: "), "{second:?}");
        assert!(
            second[0].command.starts_with("# the fault plan could not be saved: "),
            "{second:?}"
        );
    }

    #[test]
    fn a_story_gives_the_title_and_the_moment() {
        let mut failure = RunFailure::default();
        add_story(&mut failure, Story::default());
        assert_eq!(failure.title, "");
        let (title, faults) = ("No start of n2".to_owned(), ["kill"].into());
        add_story(&mut failure, Story { title, moment: 1_500_000, faults, lines: Vec::new() });
        assert_eq!(failure.title, "No start of n2 in a simulated cluster, seen with a kill");
        assert_eq!(failure.explanation, ["The failure showed at 1.5000 s."]);
    }

    #[test]
    fn the_plans_of_three_simulated_runs_are_kept_although_they_share_a_seed() {
        let folder = tempfile::tempdir().unwrap();
        let mut times = BTreeMap::new();
        let runs = (1..=5).flat_map(|run| outcomes(Found::example(run), folder.path(), &mut times));
        let runs = (0..)
            .zip(runs)
            .map(|(second, run)| RunOutcome { ended_after: f64::from(second), ..run });
        let mut search = campaign::evaluation::Campaign::default();
        search.journal.runs.extend(runs.map(Into::into));
        let findings = search.evaluate(&Default::default()).findings;
        let [finding] = &findings[..] else { panic!("they are of one kind") };
        assert_eq!((finding.run_count(), finding.further_plans().count()), (5, 2));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3);
    }
}
