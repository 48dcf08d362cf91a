//! Describes what a search has not tested. A search without findings proves nothing about those parts. Pure.

use report::words;

use super::coverage::{ELECTION, Gap, INSTALLATION};
use super::sites::Progress;
use super::state::State;
use crate::evaluation::Evaluation;

/// Maximum number of names in one sentence. The index page lists all.
const NAMES_MAX: usize = 6;

/// A sentence for each kind of untested part, and then the longest outage and the number of leader changes.
pub(super) fn describe_untested_parts(
    state: &State,
    evaluation: &Evaluation,
    gaps: &[Gap<'_>],
) -> Vec<String> {
    let coverage = &state.corpus.coverage;
    let (never, acted): (Vec<&Gap<'_>>, Vec<&Gap<'_>>) =
        gaps.iter().partition(|gap| gap.never_acted.is_some());
    let has_acted = |kind: &str| acted.iter().any(|gap| gap.fault == kind);
    let workloads = || state.workloads.iter().map(String::as_str);

    let idle =
        workloads().filter(|workload| acted.iter().all(|gap| gap.workloads.contains(workload)));
    let idle: Vec<&str> = idle.collect();
    let with_workloads = acted.iter().flat_map(|gap| {
        let missing = gap.workloads.iter().filter(|workload| !idle.contains(workload));
        missing.map(|workload| format!("{} with {workload}", gap.fault))
    });
    let with_faults = acted.iter().flat_map(|gap| {
        let missing = gap.events.iter().filter(|other| has_acted(other) && gap.fault < **other);
        missing.map(|other| format!("{} with {other}", gap.fault))
    });
    let progress = state.corpus.sites.progress();
    let of_windows = progress.iter().filter(|progress| progress.opened > 0).flat_map(|progress| {
        let missing = workloads().filter(|name| !coverage.has_met_window(progress.window, name));
        missing.map(|workload| format!("{} with {workload}", progress.window.words()))
    });
    let without_event = |event| {
        let missing = acted.iter().filter(move |gap| gap.events.contains(&event));
        missing.map(|gap| gap.fault.to_owned())
    };
    let has_installed = without_event(INSTALLATION).count() < acted.len();

    let basics = state.basics_left();

    let mut sentences: Vec<String> = [
        (!basics.is_empty())
            .then(|| format!("basic runs ({}): {}", basics.len(), basics.join(", "))),
        list("faults that never took effect", never.iter().map(|gap| gap.fault.to_owned())),
        list("workloads that never ran under a fault", idle.iter().map(ToString::to_string)),
        list("faults and workloads never combined", with_workloads),
        list("faults never active at the same time", with_faults),
        list(
            "pairs of a workload and a fault at an injection point that never ran together",
            of_windows,
        ),
        list("faults during which the leader never changed", without_event(ELECTION))
            .filter(|_| coverage.elections > 0),
        list("faults during which no snapshot was installed", without_event(INSTALLATION))
            .filter(|_| has_installed),
        windows(&progress),
    ]
    .into_iter()
    .flatten()
    .collect();
    sentences.push(match coverage.longest_outage {
        0 => "outages: no node was ever down or cut off".to_owned(),
        longest => format!("outages longer than {}", words::duration(longest)),
    });
    sentences.push(match coverage.elections {
        _ if !coverage.has_seen_leader && evaluation.counts.runs > 0 => {
            "leader changes: no node reported that it was the leader".to_owned()
        }
        0 => "leader changes: the leader never changed".to_owned(),
        changes => format!("more than {}", words::format_count(changes, "leader change")),
    });
    sentences
}

/// A list such as `faults that never took effect (8): loss, wipe, ...`. `None` without names.
fn list(what: &str, names: impl Iterator<Item = String>) -> Option<String> {
    let names: Vec<String> = names.collect();
    // From all over the list, because it is sorted.
    let shown = names.iter().step_by(names.len().div_ceil(NAMES_MAX).max(1));
    let shown: Vec<&str> = shown.map(String::as_str).collect();
    let more = if shown.len() < names.len() { ", ..." } else { "" };
    let count = words::count(names.len() as u64);
    (!names.is_empty()).then(|| format!("{what} ({count}): {}{more}", shown.join(", ")))
}

/// A sentence about the untried injection points. `None` if every injection point has had every fault.
fn windows(progress: &[Progress]) -> Option<String> {
    if progress.is_empty() {
        return Some("faults at injection points: only simulated runs find such points".to_owned());
    }
    let part = |progress: &Progress| {
        let [left, all] =
            [progress.all - progress.opened, progress.all].map(|count| words::count(count as u64));
        format!("{left} of {all} lack {}", progress.window.words())
    };
    let open = progress.iter().filter(|progress| progress.opened < progress.all);
    let parts = Vec::from_iter(open.map(part));
    (!parts.is_empty()).then(|| format!("injection points: {}", parts.join(", ")))
}

#[cfg(test)]
#[test]
fn the_basic_runs_that_are_left_come_first() {
    let mut state = State::default();
    state.basics = ["kill", "kill all", "command before power-loss"].map(str::to_owned).into();
    state.corpus.basics.insert("kill".to_owned());
    let sentences = describe_untested_parts(&state, &Evaluation::default(), &[]);
    assert_eq!(sentences[0], "basic runs (2): kill all, command before power-loss");
}
