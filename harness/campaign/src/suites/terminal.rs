//! The lines about a suite on the terminal.

use std::time::Duration;

use report::exit_code::Exit;
use report::words;

use super::definition::{Case, Suite};
use super::record::{Record, Skipped};
use super::split::planned_duration;
use crate::evaluation::Evaluation;
use crate::executor::folder::{CampaignFolder, INDEX};

/// The expected time of all runs of one round, one after the other. A simulated run of a few nodes takes about
/// half of its virtual time.
pub(super) fn expected_round_duration(cases: &[Case]) -> Duration {
    let expected = |case: &Case| match case.spec.is_simulated() {
        true => case.spec.time_limit * case.record.seeds / 2,
        false => planned_duration(case),
    };
    cases.iter().map(expected).sum()
}

/// The lines of `--list`.
pub(super) fn listing(suite: &Suite, skipped: &[Skipped]) -> String {
    let mut text = format!("{}\n", suite.about);
    if suite.explore > 0 {
        text +=
            &format!("in-process search of {}\n", words::format_count(suite.explore, "cluster"));
    }
    for Case { record: case, .. } in &suite.cases {
        text.push_str(&format!(
            "{:<12} {:<24} {} ({})\n",
            case.workload,
            case.faults,
            case.arguments.join(" "),
            words::format_count(u64::from(case.seeds), "seed"),
        ));
    }
    let length = words::duration(expected_round_duration(&suite.cases).as_nanos() as u64);
    text.push_str(&format!(
        "{}, about {length} one after the other\n",
        words::format_count(suite.cases.len() as u64, "case")
    ));
    text.extend(skipped.iter().map(|skipped| format!("skipped: {skipped}\n")));
    text
}

/// The final lines. The first one says how many cases ran, because a budget may leave some out.
pub(super) fn last_lines(
    record: &Record,
    evaluation: &Evaluation,
    night: &CampaignFolder,
    exit: Exit,
) -> String {
    let [valid, invalid, other] = record.verdict_counts();
    let mut text = format!("suite {}: {}\n", record.suite, record.cases_run());
    if record.lacks_baseline() {
        text += "no baseline: no earlier suite run has these cases, so no metric was compared\n";
    }
    text += &evaluation.terminal(&night.path);
    let not_run = record.not_run().len();
    if record.finished.is_none() {
        text += "stopped; the same command continues from here\n";
    } else if not_run > 0 {
        text += &format!("not run: {}\n", words::format_count(not_run as u64, "case"));
    }
    let accepted = record.accepted_run_count();
    let of_accepted = if accepted > 0 { format!(", {accepted} accepted") } else { String::new() };
    text + &format!(
        "{}: {valid} valid, {invalid} invalid, {other} other{of_accepted}\nexit code {}\nindex       {}\n",
        words::format_count((valid + invalid + other + accepted) as u64, "run"),
        exit.code(),
        night.path.join(INDEX).display(),
    )
}
