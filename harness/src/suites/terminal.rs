//! The lines about a suite on the terminal. Pure.

use std::time::Duration;

use report::exit_code::Exit;
use report::words;

use super::definition::{Case, Suite};
use super::record::{Failure, Record, Skipped};
use super::split::planned;
use crate::campaign::folder::{INDEX, Night};
use crate::findings::green::Standing;

/// Most failures that the last lines name.
const FAILURES_SHOWN: usize = 200;

/// The expected time of all runs of one round, one after the other.
pub(super) fn round(cases: &[Case]) -> Duration {
    cases.iter().map(planned).sum()
}

/// The lines of `--list`.
pub(super) fn listing(suite: &Suite, skipped: &[Skipped]) -> String {
    let mut text = format!("{}\n", suite.about);
    for Case { record: case, .. } in &suite.cases {
        text.push_str(&format!(
            "{:<12} {:<24} {} ({})\n",
            case.workload,
            case.faults,
            case.arguments.join(" "),
            words::counted(u64::from(case.seeds), "seed"),
        ));
    }
    let length = words::duration(round(&suite.cases).as_nanos() as u64);
    text.push_str(&format!(
        "{}, about {length} one after the other\n",
        words::counted(suite.cases.len() as u64, "case")
    ));
    text + &skipped_lines(skipped)
}

fn skipped_lines(skipped: &[Skipped]) -> String {
    skipped.iter().map(|skipped| format!("skipped: {skipped}\n")).collect()
}

/// The lines about regressions, and about the runs that were not valid.
pub(super) fn failure_lines(record: &Record) -> String {
    let failures = record.failures();
    let mut text = String::new();
    for change in record.changes.regressions.iter().take(FAILURES_SHOWN) {
        text += &format!("regression: {}\n  {}\n", change.title(), change.details());
    }
    if !record.changes.uncertain.is_empty() {
        let changes = words::counted(record.changes.uncertain.len() as u64, "change");
        text += &format!("summary.md has {changes} that the machine or the seed may have caused\n");
    }
    text.extend(record.accepted_lines().iter().map(|line| format!("accepted: {line}\n")));
    text.extend(
        record
            .missed_lines()
            .iter()
            .take(FAILURES_SHOWN)
            .map(|line| format!("missed, and made again: {line}\n")),
    );
    if failures.is_empty() && !record.runs.is_empty() && record.has_no_valid_run() {
        text += "unknown: accepted failures have left no valid run\n";
    }
    for Failure { run, repetitions: (again, times), alike } in failures.iter().take(FAILURES_SHOWN)
    {
        let word = run.exit().word();
        text.push_str(&format!(
            "{word}: {} seed {}\n  repeat: {}\n",
            run.case, run.seed, run.command
        ));
        text.extend(run.remaining.iter().map(|failure| format!("  failure: {failure}\n")));
        if let Standing::Undecided(reason) | Standing::Missed(reason) =
            super::verdict::standing(run)
        {
            text += &format!("  no verdict: {reason}\n");
        }
        if run.exit() == Exit::Invalid && *times > 0 {
            text.push_str(&format!(
                "  with the same inputs again: invalid {again} of {times} times\n"
            ));
        }
        if !alike.is_empty() {
            text.push_str(&format!(
                "  {} with this kind of violation\n",
                words::counted(alike.len() as u64, "further run")
            ));
        }
    }
    if failures.len() > FAILURES_SHOWN {
        text.push_str(&format!("and {} more in junit.xml\n", failures.len() - FAILURES_SHOWN));
    }
    text
}

/// The final lines. The first one says how many cases ran, because a budget may leave some out.
pub(super) fn last_lines(record: &Record, night: &Night, exit: Exit) -> String {
    let [valid, invalid, other] = record.counts();
    let mut text = format!("suite {}: {}\n", record.suite, record.cases_run());
    text += &failure_lines(record);
    text += &skipped_lines(&record.skipped);
    text.extend(record.failover_lines().iter().map(|line| format!("{line}\n")));
    let not_run = record.not_run().len();
    if record.finished.is_none() {
        text += "stopped; the same command continues from here\n";
    } else if not_run > 0 {
        text += &format!("not run, out of time: {}\n", words::counted(not_run as u64, "case"));
    }
    let accepted: usize = record.accepted().values().sum();
    let of_accepted = if accepted > 0 { format!(", {accepted} accepted") } else { String::new() };
    text + &format!(
        "{}: {valid} valid, {invalid} invalid, {other} other{of_accepted}\nexit code {}\nindex       {}\n",
        words::counted((valid + invalid + other + accepted) as u64, "run"),
        exit.code(),
        night.path.join(INDEX).display(),
    )
}
