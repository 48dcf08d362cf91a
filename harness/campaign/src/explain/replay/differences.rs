//! Compares two runs with the same inputs.

use nemesis::record::FaultRecord;
use report::metrics::{Metrics, Scope};
use report::results::Results;
use report::words;
use workloads::checker::Verdict;

/// The outcome of a run.
pub(super) struct RunOutcome<'a> {
    pub(super) results: &'a Results,
    pub(super) faults: &'a [FaultRecord],
    /// `None` for a run of an earlier release, which stored no metrics.
    pub(super) metrics: Option<Metrics>,
}

/// One line for each aspect: `aspect: before -> now`, or that it is the same.
pub(super) fn differences(before: &RunOutcome<'_>, now: &RunOutcome<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = |what: &str, before: String, now: String| {
        lines.push(if before == now {
            format!("{what:<14} the same: {now}")
        } else {
            format!("{what:<14} {before} -> {now}")
        });
    };
    line("verdict", verdict(before.results), verdict(now.results));
    line("failed checks", failed(before.results), failed(now.results));
    line("faults", faults(before), faults(now));
    line("operations", operations(before.results), operations(now.results));
    line("served", served(before), served(now));
    line("recovery", recovery(before.results), recovery(now.results));
    for fault in now.faults {
        let earlier = before.faults.iter().find(|earlier| earlier.index == fault.index);
        let described = |fault: &FaultRecord| format!("{}, {:?}", fault.description, fault.outcome);
        match earlier {
            Some(earlier) if described(earlier) == described(fault) => {}
            Some(earlier) => lines.push(format!(
                "fault {:<8} {} -> {}",
                fault.index,
                described(earlier),
                described(fault)
            )),
            None => lines.push(format!("fault {:<8} only now: {}", fault.index, described(fault))),
        }
    }
    lines
}

fn verdict(results: &Results) -> String {
    results.exit().label().to_owned()
}

fn failed(results: &Results) -> String {
    let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let names: Vec<&str> = invalid.map(|check| check.name.as_str()).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn faults(told: &RunOutcome<'_>) -> String {
    let counts = told.results.faults.iter();
    let words: Vec<String> =
        counts.map(|count| format!("{} {}", count.installed, count.kind)).collect();
    if words.is_empty() { "none".to_owned() } else { words::join_with_and(&words) }
}

fn operations(results: &Results) -> String {
    let sum = |of: fn(&report::numbers::FunctionCounts) -> u64| {
        words::count(results.operations.iter().map(of).sum())
    };
    format!(
        "{} ok, {} fail, {} info",
        sum(|counts| counts.ok),
        sum(|counts| counts.fail),
        sum(|counts| counts.info)
    )
}

fn served(run: &RunOutcome<'_>) -> String {
    let row = run.metrics.as_ref().and_then(|metrics| metrics.row(&Scope::default()));
    row.map_or("not recorded".to_owned(), |row| words::format_percent(row.served, row.due))
}

fn recovery(results: &Results) -> String {
    results.recovery.time.map_or("none".to_owned(), words::duration)
}

#[cfg(test)]
mod tests {
    use nemesis::record::FaultOutcome;
    use report::{analysis, fixtures};

    use super::*;

    #[test]
    fn what_changed_is_told_and_what_did_not_too() {
        let run = fixtures::run(&["kill"]);
        let results = |checks, faults: &[FaultRecord]| {
            analysis::analyze(
                None,
                &run,
                &fixtures::facts(),
                &fixtures::steady_read_events(),
                faults,
                checks,
            )
        };
        let before_faults = [fixtures::fault("kill", FaultOutcome::Installed)];
        let mut now_faults = before_faults.clone();
        now_faults[0].description = "kill: n2".to_owned();
        let before = results(vec![fixtures::invalid_check()], &before_faults);
        let now = results(vec![fixtures::valid_check()], &now_faults);
        let lines = differences(
            &RunOutcome { results: &before, faults: &before_faults, metrics: None },
            &RunOutcome { results: &now, faults: &now_faults, metrics: None },
        );
        for line in [
            "verdict        invalid -> valid",
            "failed checks  linearizable -> none",
            "faults         the same: 1 kill",
            "fault 0        kill: n1, Installed -> kill: n2, Installed",
        ] {
            assert!(lines.iter().any(|known| known == line), "{line} is not in {lines:#?}");
        }
    }
}
