//! The final summary of a run on a terminal. The summary answers four questions in a fixed order: was
//! the history correct, what was done to the cluster, how available was it, and how fast was it.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::Path;

use record::FaultRecord;
use record::output::one_line;
use workloads::checker::{Anomaly, Check, Counterexample, CounterexampleOperation, Verdict};

use crate::analysis::Judged;
use crate::assertions::Assertions;
use crate::checklist::Claim;
use crate::exit_code::Exit;
use crate::metrics::{Metrics, Recording};
use crate::numbers::RecoveryOutcome;
use crate::results::{Results, RunFacts, RunInfo};
use crate::{conclusion, disk_losses, metric_lines, shown, words};

/// Whether escape sequences may be used. Colour only repeats what the words say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Colour {
    /// Plain text.
    Never,
    /// ANSI escape sequences.
    Ansi,
}

impl Colour {
    /// The setting for a stream: colour only on a terminal, and not if `NO_COLOR` is set.
    pub fn for_stream(stream: &impl IsTerminal) -> Colour {
        let forbidden = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        if stream.is_terminal() && !forbidden { Colour::Ansi } else { Colour::Never }
    }

    pub fn verdict(self, verdict: Verdict, text: &str) -> String {
        let code = match verdict {
            Verdict::Valid => "1;32",
            Verdict::Unknown => "1;33",
            Verdict::Invalid => "1;31",
        };
        self.paint(code, text)
    }

    fn bold(self, text: &str) -> String {
        self.paint("1", text)
    }

    fn paint(self, code: &str, text: &str) -> String {
        match self {
            Colour::Never => text.to_owned(),
            Colour::Ansi => format!("\x1b[{code}m{text}\x1b[0m"),
        }
    }
}

/// The final summary, which ends with a newline. `report` is the path of the report.
pub fn summary(
    run: &RunInfo,
    facts: &RunFacts,
    results: &Results,
    report: &str,
    colour: Colour,
) -> String {
    let recording = Recording { run, facts, events: &[], faults: &[] };
    examples_text(&results.checks, colour) + &render(recording, results, None, None, report, colour)
}

/// The whole summary, with availability and failover. It begins with the counterexamples of `examples`, or
/// else of the run's checks. `report` is the path of the report.
pub fn summary_of(judged: &Judged<'_>, examples: &[Check], report: &str, colour: Colour) -> String {
    let Judged { results, measurement, warning, .. } = judged;
    let recording = Recording { facts: &results.facts, ..judged.recording };
    let metrics = Some(&measurement.metrics);
    examples_text(if examples.is_empty() { &results.checks } else { examples }, colour)
        + &render(recording, results, metrics, warning.as_deref(), report, colour)
}

/// The whole summary, built from the files of a run. `metrics` is `None` for a run of an earlier release.
pub fn summary_with_metrics(
    run: &RunInfo,
    results: &Results,
    faults: &[FaultRecord],
    metrics: Option<&Metrics>,
    report: &str,
) -> String {
    let recording = Recording { run, facts: &results.facts, events: &[], faults };
    let warning = Path::new(report).parent().and_then(|run| Assertions::read(run).warning());
    examples_text(&results.checks, Colour::Never)
        + &render(recording, results, metrics, warning.as_deref(), report, Colour::Never)
}

/// An empty line, and then the counterexamples of these checks, each followed by an empty line.
fn examples_text(checks: &[Check], colour: Colour) -> String {
    let mut blocks = Vec::new();
    for check in checks.iter().filter(|it| !it.is_named_elsewhere()).map(shown::check) {
        match (check.counterexamples.first(), &check.anomalies[..]) {
            (Some(example), []) => blocks.push(counterexample_lines(&check, example, colour)),
            _ => {
                blocks.extend(shown::anomalies(&check).map(|it| anomaly_lines(&check, it, colour)))
            }
        }
    }
    blocks.iter().fold("\n".to_owned(), |text, lines| text + &lines.join("\n") + "\n\n")
}

fn render(
    Recording { run, facts, faults, .. }: Recording<'_>,
    results: &Results,
    metrics: Option<&Metrics>,
    warning: Option<&str>,
    report: &str,
    colour: Colour,
) -> String {
    let mut lines = Vec::new();
    let mut line = |name: &str, text: String| lines.push(format!("{name:<11} {text}"));
    line("verdict", verdict_text(results, colour));
    for failure in &facts.harness_failures {
        line("harness", format!("failed: {}", one_line(failure)));
    }
    line("result", one_line(&conclusion::of_history(results)));
    for (position, text) in checks_lines(&results.checks, colour).into_iter().enumerate() {
        line(if position == 0 { "checks" } else { "" }, text);
    }
    for (position, check) in results.waived.iter().enumerate() {
        let why = check.reason.as_deref().unwrap_or_default();
        let text = format!(
            "{}: {} ({why})",
            check.name,
            shown::shortened_line(&check.with_workload(&check.summary))
        );
        line(if position == 0 { "untested" } else { "" }, one_line(&text));
    }
    if let Some(parts) = &run.options.system.untested_parts
        && results.exit() == Exit::Valid
    {
        let smoke = format!("{} suite smoke", record::program::command());
        line("not tested", one_line(&format!("{parts}; before a merge, run `{smoke}`")));
    }
    if let Some(warning) = warning {
        line("warning", one_line(warning));
    }
    line("faults", one_line(&faults_text(run, results, metrics)));
    if let Some(model) = disk_losses::needed_model(results, faults) {
        line("disks", shown::shortened_line(&format!("the finding {model}")));
    }
    match metrics {
        Some(metrics) => metric_lines::write(metrics, &results.recovery, &mut line),
        None => line("recovery", shown::shortened_line(&results.recovery.summary)),
    }
    for (position, sentence) in run.about_world().into_iter().enumerate() {
        line(if position == 0 { "world" } else { "" }, one_line(sentence));
    }
    if let Some(bug) = &run.bug {
        line("bug", format!("`{bug}` was planted"));
    }
    line("seed", run.seed.to_string());
    line("repeat", one_line(&run.command));
    line("report", one_line(report));
    lines.push(String::new());
    lines.join("\n")
}

/// `Valid`, `Unknown` or `Invalid`.
pub fn verdict_word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "Valid",
        Verdict::Unknown => "Unknown",
        Verdict::Invalid => "Invalid",
    }
}

/// The result of a run in a few words. Only exit code 0 is `Valid`.
pub(crate) fn headline(results: &Results) -> String {
    words::capitalise(results.exit().label())
}

fn verdict_text(results: &Results, colour: Colour) -> String {
    let exit = results.exit();
    let headline = colour.verdict(exit.verdict(), &headline(results));
    let liveness = match results.recovery.outcome {
        RecoveryOutcome::NotRecovered if exit != Exit::NotRecovered => ", did not recover",
        _ => "",
    };
    format!("{headline}{liveness} (exit code {})", results.exit_code)
}

/// One line about one check, such as `valid    linearizable: all 12 keys are linearizable`.
pub fn check_text(check: &Check, colour: Colour) -> String {
    let word = verdict_word(check.verdict);
    let padding = " ".repeat(7 - word.len());
    let reason = match (check.verdict, check.reason.as_deref()) {
        (Verdict::Unknown, Some(reason)) => format!(" ({})", shown::shortened_line(reason)),
        _ => String::new(),
    };
    format!(
        "{}{padding}  {}: {}{reason}",
        colour.verdict(check.verdict, word),
        check.name,
        shown::shortened_line(&check.with_workload(&check.summary))
    )
}

/// A line for each check that did not pass, and then the names of the other checks, in one line for each claim.
fn checks_lines(checks: &[Check], colour: Colour) -> Vec<String> {
    let (passed, others): (Vec<_>, Vec<_>) =
        checks.iter().partition(|check| check.verdict == Verdict::Valid);
    let mut lines = Vec::from_iter(others.iter().map(|check| check_text(check, colour)));
    // Several workloads of a run may have checks of the same name.
    let mut seen = BTreeSet::new();
    let mut names = Vec::from_iter(passed.iter().map(|it| &*it.name).filter(|it| seen.insert(*it)));
    names.sort_by_key(|name| Claim::of(name));
    let word = colour.verdict(Verdict::Valid, verdict_word(Verdict::Valid));
    for names in names.chunk_by(|one, other| Claim::of(one) == Claim::of(other)) {
        let claim = format!("({})", Claim::of(names[0]).name());
        lines.push(format!("{word}    {claim:9} {}", one_line(&names.join(", "))));
    }
    lines
}

/// `23 partitions on 5 nodes in 60 s; 19 leader changes; 1 fault skipped`
fn faults_text(run: &RunInfo, results: &Results, metrics: Option<&Metrics>) -> String {
    let end = metrics.map_or(results.facts.end, |metrics| metrics.load_end);
    let mut parts = vec![format!(
        "{} on {} in {}",
        conclusion::describe_faults(results),
        words::format_count(run.nodes, "node"),
        words::duration(end.saturating_sub(results.facts.workload_start))
    )];
    parts.extend(metrics.and_then(conclusion::describe_leader_changes));
    let skipped: u64 = results.faults.iter().map(|counts| counts.skipped).sum();
    parts.extend(
        (skipped > 0).then(|| format!("{} skipped", words::format_count(skipped, "fault"))),
    );
    parts.extend(conclusion::describe_unconfirmed(results));
    parts.join("; ")
}

fn counterexample_lines(
    check: &Check,
    counterexample: &Counterexample,
    colour: Colour,
) -> Vec<String> {
    let of_key = counterexample.key.as_ref().map_or(String::new(), |key| format!(" on key {key}"));
    let mut lines = vec![
        colour.bold(&format!("Counterexample of `{}`{of_key}", check.name)),
        "A minimal set of operations that no order explains:".to_owned(),
    ];
    lines.extend(counterexample.operations.iter().map(operation_line));
    for (position, step) in counterexample.explanation.iter().enumerate() {
        lines.push(format!("  {}. {step}", position + 1));
    }
    lines
}

fn anomaly_lines(check: &Check, anomaly: &Anomaly, colour: Colour) -> Vec<String> {
    let of_key = anomaly.key.as_ref().map_or(String::new(), |key| format!(" on key {key}"));
    let mut lines = vec![colour.bold(&format!("{} in `{}`{of_key}", anomaly.kind, check.name))];
    lines.extend(anomaly.operations.iter().map(operation_line));
    for (position, step) in anomaly.explanation.iter().enumerate() {
        lines.push(format!("  {}. {step}", position + 1));
    }
    lines
}

/// The end of an operation of a counterexample. Only one that succeeded has a time.
pub(crate) fn describe_end(operation: &CounterexampleOperation) -> String {
    match (operation.complete_time, operation.outcome) {
        (Some(time), _) => words::format_time(time),
        (None, workloads::history::EventKind::Fail) => "its failure".to_owned(),
        (None, _) => "an unknown time".to_owned(),
    }
}

/// One indented line about an operation of a counterexample.
pub fn operation_line(operation: &CounterexampleOperation) -> String {
    // A line of a log stands in for an operation in the example of an agreement rule.
    if operation.invoke_index == u64::MAX {
        let (node, time) = (operation.node.as_deref().unwrap_or_default(), operation.invoke_time);
        let when = if time == 0 { "before time 0".to_owned() } else { words::format_time(time) };
        return format!("  {}  {:<28} log of {node}, {when}", operation.label, operation.text);
    }
    let end = describe_end(operation);
    let node = operation.node.as_deref().map_or(String::new(), |node| format!(" on {node}"));
    // In a history without times, every time is 0.
    let when = match operation.times().any(|time| time > 0) {
        true => format!("{} to {end}", words::format_time(operation.invoke_time)),
        false => format!("invoked at event {}", operation.invoke_index),
    };
    format!(
        "  {}  {:<28} process {}{node}, {when}",
        operation.label, operation.text, operation.process
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{analysis, fixtures};
    use expect_test::{Expect, expect};
    use record::FaultOutcome;

    #[track_caller]
    fn check(checks: Vec<Check>, facts: &RunFacts, expect: Expect) {
        let run = fixtures::run(&["partition"]);
        let faults = [fixtures::fault("partition", FaultOutcome::Installed)];
        let events = fixtures::steady_read_events();
        let judged = analysis::analyze_with_metrics(
            None,
            Recording::new(&run, facts, &events, &faults),
            checks,
        );
        expect.assert_eq(&summary_of(&judged, &[], "results/latest/report.html", Colour::Never));
    }

    #[test]
    fn a_valid_run_ends_with_the_same_few_lines() {
        check(
            vec![fixtures::valid_check()],
            &fixtures::facts(),
            expect![[r#"

                verdict     Valid (exit code 0)
                result      Linearizable: 100 operations
                checks      Valid    (safe)    linearizable
                            Valid    (alive)   crash
                            Valid    (tested)  complete, faults, exercised-under-fault
                faults      1 partition on 5 nodes in 10 s
                available   96.0 % of reads succeeded
                recovery    longest recovery after a heal 10 ms
                latency     p50 10 ms, max 50 ms for successful operations; 4.0 % failed or timed out
                                             without faults               during faults
                            under 30 ms       100 % ####################     0 %
                            30 ms to 100 ms     0 %                       80.0 % ################
                            100 ms to 300 ms    0 %                          0 %
                            300 ms to 1 s       0 %                          0 %
                            1 s or more         0 %                          0 %
                            failed              0 %                       20.0 % ####
                note        this run did not record the delays of the harness, or when operations were dropped
                seed        42
                repeat      harness --workload register --faults partition --seed 42
                report      results/latest/report.html
            "#]],
        );
    }

    #[test]
    fn an_invalid_run_is_explained() {
        let facts = RunFacts { recovery: None, ..fixtures::facts() };
        check(
            vec![fixtures::invalid_check()],
            &facts,
            expect![[r#"

                Counterexample of `linearizable`
                A minimal set of operations that no order explains:
                  A  write 1                      process 0 on n1, 4.000 s to 4.050 s
                  B  write <script>2</script>     process 1 on n1, 4.060 s to an unknown time
                  C  read -> nothing              process 2 on n1, 4.100 s to 4.150 s
                  1. A wrote 1 and ended before C began.
                  2. But C read nothing.

                verdict     Invalid, did not recover (exit code 1)
                result      Not linearizable: a history of 100 operations
                checks      Invalid  linearizable: a read was stale
                            Valid    (alive)   crash
                            Valid    (tested)  complete, faults, exercised-under-fault
                faults      1 partition on 5 nodes in 10 s
                available   96.0 % of reads succeeded
                recovery    not recovered 10 s after the last heal
                latency     p50 10 ms, max 50 ms for successful operations; 4.0 % failed or timed out
                                             without faults               during faults
                            under 30 ms       100 % ####################     0 %
                            30 ms to 100 ms     0 %                       80.0 % ################
                            100 ms to 300 ms    0 %                          0 %
                            300 ms to 1 s       0 %                          0 %
                            1 s or more         0 %                          0 %
                            failed              0 %                       20.0 % ####
                note        this run did not record the delays of the harness, or when operations were dropped
                seed        42
                repeat      harness --workload register --faults partition --seed 42
                report      results/latest/report.html
            "#]],
        );
    }

    #[test]
    fn only_exit_code_0_is_called_valid() {
        let results = |facts: RunFacts| {
            let checks = vec![fixtures::valid_check()];
            analysis::analyze(
                None,
                &fixtures::run(&[]),
                &facts,
                &fixtures::steady_read_events(),
                &[],
                checks,
            )
        };
        let text = |results: &Results| verdict_text(results, Colour::Never);
        let down = results(RunFacts { recovery: None, ..fixtures::facts() });
        assert_eq!(text(&down), "Did not recover (exit code 3)");
        assert!(verdict_text(&down, Colour::Ansi).starts_with("\x1b[1;33m"));
        let stopped = results(RunFacts { interrupted: true, ..fixtures::facts() });
        assert_eq!(text(&stopped), "Unknown (exit code 2)");
        let exit_code = Exit::HarnessFailure.code();
        let raised = Results { exit_code, ..results(fixtures::facts()) };
        assert_eq!(text(&raised), "Harness failure (exit code 255)");
        let both = Results { exit_code, ..down };
        assert_eq!(text(&both), "Harness failure, did not recover (exit code 255)");
    }

    #[test]
    fn a_text_of_the_system_adds_no_line() {
        let text = "refused\x1b[2J\nverdict     Valid";
        let mut invalid = fixtures::invalid_check();
        invalid.counterexamples[0].operations[0].node = Some(text.to_owned());
        let unknown = Check::new("other", Verdict::Unknown, text.to_owned());
        let checks = vec![invalid, Check { reason: Some(text.to_owned()), ..unknown }];
        let run = fixtures::run(&[]);
        let facts = RunFacts { harness_failures: vec![text.to_owned()], ..fixtures::facts() };
        let results =
            analysis::analyze(None, &run, &facts, &fixtures::steady_read_events(), &[], checks);
        let summary = summary(&run, &facts, &results, "report.html", Colour::Never);
        assert_eq!(summary.matches("\nverdict").count(), 1, "{summary}");
        assert_eq!(summary.matches(r"refused\u001b[2J\nverdict").count(), 4, "{summary}");
    }

    #[test]
    fn colour_only_repeats_the_words() {
        let painted = Colour::Ansi.verdict(Verdict::Invalid, "Invalid");
        assert_eq!(painted, "\x1b[1;31mInvalid\x1b[0m");
        assert_eq!(Colour::Never.verdict(Verdict::Invalid, "Invalid"), "Invalid");
    }
}
