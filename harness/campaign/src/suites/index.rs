//! `index.html`: an overview of one run of a suite.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use report::exit_code::Exit;
use report::html::verdict_class;
use report::words;

use super::items::FailingItems;
use super::record::Record;
use super::{coverage, sample_report, trends};
use crate::evaluation::{Evaluation, Item, finding_file};
use crate::executor::key_metrics::KeyMetrics;
use crate::executor::run_record::RunRecord;
use crate::render::page::{encode_path, page, report_link, verdict_symbol};

/// Number of suite runs in the trend.
const TREND_MAX: usize = 14;
/// Maximum number of rows in a table. `junit.xml` has all runs.
const ROWS_MAX: usize = 1_000;
const COLUMNS_MAX: usize = 100;
/// Maximum number of findings that a cell links to.
const FINDINGS_MAX: usize = 5;

/// The row of a suite run in a table of suite runs. Unlike its record, it is small.
#[derive(Clone)]
pub(super) struct SuiteRunRow {
    /// The name of the suite run's folder.
    name: String,
    started: String,
    numbers: Markup,
    has_earlier_metrics: bool,
}

/// The page with all runs of a suite, newest first. The `older` ones are given only by the names of their folders.
pub(super) fn render_suite_runs(suite: &str, rows: &[SuiteRunRow], older: &[&str]) -> String {
    page(
        &format!("Suite {suite}"),
        html! {
            section #nights {
                h2 { "Suite " (suite) }
                p { a href=(trends::FILE) { "Trends and histograms of each case" } }
                (suite_runs_table(None, rows, ""))
                @if !older.is_empty() {
                    p { "Older:" @for name in older { " " a href={ (encode_path(name)) "/index.html" } { (name) } } }
                }
            }
        },
        "Breakwater",
    )
}

/// Renders the page. `earlier` are other runs of the suite, newest first.
pub(super) fn render(record: &Record, evaluation: &Evaluation, earlier: &[SuiteRunRow]) -> String {
    let headline = record.headline(evaluation);
    let started = record.started.replace('T', " ").replace('Z', " UTC");
    let title = format!(
        "{}: {} of {}",
        words::capitalise(&headline),
        record.suite,
        &record.started[..10.min(record.started.len())]
    );
    // The headline also says what limits the verdict, such as a missing baseline.
    let limits = headline.trim_start_matches(evaluation.verdict_word()).trim_start_matches(", ");
    let limits = if limits.is_empty() { String::new() } else { format!(" ({limits})") };
    let subject = format!("suite {}, {started}{limits}", record.suite);
    let items = FailingItems::new(record, evaluation);
    page(
        &title,
        html! {
            (evaluation.page_top(&evaluation.verdict_sentence(), &subject, totals(record)))
            (matrix(record, &items))
            (coverage::section(record))
            (not_run(record))
            (trend(record, earlier))
            (all_runs(record, &items))
        },
        &format!("Breakwater {}, suite seed {}", record.version, record.seed),
    )
}

fn totals(record: &Record) -> Markup {
    let runs = || record.without_repetitions();
    let operations: u64 = runs().map(|run| run.operations).sum();
    let faults: u64 = runs().map(|run| run.faults_installed).sum();
    let time: f64 = runs().map(|run| run.seconds).sum();
    let repetitions = (record.runs.len() - runs().count()) as u64;
    html! {
        p {
            (record.totals_text()) ". " (words::format_count(operations, "operation")) " under "
            (words::format_count(faults, "fault")) " whose effect was confirmed, in "
            (words::duration((time * 1e9) as u64)) "."
            @if repetitions > 0 {
                " These totals leave out " (words::format_count(repetitions, "repetition")) " of invalid runs."
            }
        }
        @if !record.metrics.is_empty() {
            p {
                a href={ "../" (trends::FILE) } { "Trends and histograms" }
                @if let Some(run) = &record.sample_report {
                    " · " a href=(sample_report::FILE) title=(run) { "Report of a valid run" }
                }
            }
        }
        p.note { (record.about) }
    }
}

/// The key metrics of these runs. The metrics of earlier releases are marked with a star, and shown only if no run has
/// the current metrics.
fn metric_texts<'a>(runs: impl Iterator<Item = &'a RunRecord> + Clone) -> [Option<String>; 4] {
    if let Some(metrics) = runs.clone().filter_map(|run| run.metrics).reduce(KeyMetrics::join) {
        return metrics.texts();
    }
    let shares = Vec::from_iter(runs.clone().filter_map(|run| run.availability));
    let mean = shares.iter().sum::<f64>() / shares.len() as f64;
    let served = (!shares.is_empty()).then(|| format!("{:.1} %", 100.0 * mean));
    let p99 = runs.clone().filter_map(|run| run.p99).max().map(words::duration);
    let recovery = runs.filter_map(|run| run.recovery).max().map(words::duration);
    [served, p99, None, recovery].map(|text| Some(text? + "*"))
}

fn has_earlier_metrics(record: &Record) -> bool {
    record.runs.iter().any(|run| run.metrics.is_none() && run.availability.is_some())
}

/// Explains the star of [`metric_texts`].
fn earlier_release_note(is_needed: bool) -> Markup {
    html! {
        @if is_needed {
            p.note { "* Computed with the definitions of an earlier release, so not comparable \
                      with current metrics." }
        }
    }
}

fn left_out(count: usize, shown: usize, noun: &str) -> Markup {
    html! {
        @if count > shown {
            p.note { "junit.xml has " (words::format_count((count - shown) as u64, &format!("further {noun}"))) "." }
        }
    }
}

/// The matrix: rows are workloads with their variants, columns are faults.
fn matrix(record: &Record, items: &FailingItems<'_>) -> Markup {
    let mut known = BTreeSet::new();
    let faults = record.cases.iter().map(|case| case.faults.as_str());
    let mut columns = Vec::from_iter(faults.filter(|faults| known.insert(*faults)));
    columns.truncate(COLUMNS_MAX);
    let mut rows: Vec<(&str, &str)> = Vec::new();
    let mut cells: BTreeMap<(&str, &str), BTreeMap<&str, &str>> = BTreeMap::new();
    for case in &record.cases {
        let row = (case.workload.as_str(), case.variant.as_str());
        rows.extend((!cells.contains_key(&row)).then_some(row));
        cells.entry(row).or_default().insert(&case.faults, &case.id);
    }
    let by_case = record.by_case();
    html! {
        section #matrix {
            h2 { "Matrix" }
            div.scroll tabindex="0" role="region" aria-label="matrix of workloads and faults" {
                table.matrix {
                    thead { tr {
                        th { "workload" }
                        @for faults in &columns { th scope="col" { (faults.replace(',', ", ")) } }
                    } }
                    tbody {
                        @for &(workload, variant) in rows.iter().take(ROWS_MAX) {
                            tr {
                                th scope="row" {
                                    (workload)
                                    @if !variant.is_empty() { span.variant { (variant) } }
                                }
                                @for faults in &columns {
                                    @match cells[&(workload, variant)].get(faults) {
                                        Some(case) => (cell(by_case.get(case).map_or(&[], Vec::as_slice), items)),
                                        None => td.none {},
                                    }
                                }
                            }
                        }
                    }
                }
            }
            (left_out(rows.len(), ROWS_MAX, "row"))
            (left_out(known.len(), COLUMNS_MAX, "column"))
            p.note {
                "Each cell shows the worst verdict, the number of runs, the share of scheduled \
                 operations that were served, and the worst p99 latency of successful operations, \
                 failover and recovery of any run. Only the verdict includes repetitions."
            }
            (earlier_release_note(has_earlier_metrics(record)))
        }
    }
}

fn cell(runs: &[&RunRecord], items: &FailingItems<'_>) -> Markup {
    if runs.is_empty() {
        return html! { td.none { "not run" } };
    }
    let of_runs = runs.iter().flat_map(|run| items.of_run(run));
    let positions = BTreeSet::from_iter(items.of_case(&runs[0].case).chain(of_runs));
    // The verdict needs no more of an item, whose lists may be as long as the suite.
    let bare = |it: &Item| Item::new(it.kind.clone(), it.exit, String::new());
    let own = positions.into_iter().map(|position| bare(items.all[position]));
    let mut own = Evaluation { items: own.collect(), ..Evaluation::default() };
    // Its runs have missed, and it has attempts left.
    if own.items.is_empty()
        && runs.iter().all(|run| run.exit() != Exit::Valid && run.accepted.is_none())
    {
        own.items.push(Item::inconclusive(String::new()));
    }
    let verdict = own.tally().exit().verdict();
    let is_accepted = own.items.is_empty() && runs.iter().any(|run| run.accepted.is_some());
    let word = if is_accepted { "accepted" } else { own.verdict_word() };
    let telling = runs.iter().max_by_key(|run| {
        (
            items.of_run(run).len(),
            run.accepted.is_some(),
            run.exit() == Exit::Valid,
            !run.repetition,
        )
    });
    let shown = telling.and_then(|run| run.folder.as_deref());
    let counted = runs.iter().copied().filter(|run| !run.repetition);
    let seeds = BTreeSet::from_iter(counted.clone().map(|run| run.seed)).len() as u64;
    let count = counted.clone().count() as u64;
    html! {
        td class=(verdict_class(verdict)) {
            span.cell-verdict {
                (verdict_symbol(verdict)) " "
                @match shown {
                    Some(folder) => a href=(report_link(folder)) { (word) },
                    None => (word),
                }
            }
            (finding_links(runs.iter().flat_map(|run| items.findings_of(run))))
            span.small {
                (words::format_count(count, "run"))
                @if seeds < count { " with " (words::format_count(seeds, "seed")) }
            }
            @for (name, text) in KeyMetrics::NAMES.iter().zip(metric_texts(counted)) {
                @if let Some(text) = text { span.small { (name) " " (text) } }
            }
            @if let Some(run) = runs.iter().find(|run| run.metrics.is_some()) {
                span.small { a href=(trends::link(&run.case)) { "trend" } }
            }
        }
    }
}

/// Links to the pages of the findings with these numbers.
fn finding_links(numbers: impl IntoIterator<Item = usize>) -> Markup {
    html! {
        @for number in BTreeSet::from_iter(numbers).into_iter().take(FINDINGS_MAX) {
            " " span.small { a href=(finding_file(number, "html")) { "Finding " (number) } }
        }
    }
}

fn not_run(record: &Record) -> Markup {
    let missing = record.not_run();
    html! {
        @if !missing.is_empty() {
            section #not-run {
                h2 { "Not run " span.muted { (missing.len()) " of " (record.cases.len()) } }
                ul.plain { @for case in missing.iter().take(ROWS_MAX) { li { (case.id) } } }
                (left_out(missing.len(), ROWS_MAX, "case"))
            }
        }
    }
}

fn trend(record: &Record, earlier: &[SuiteRunRow]) -> Markup {
    html! {
        @if !earlier.is_empty() {
            section #nights {
                h2 { "Earlier results" }
                (suite_runs_table(Some(&SuiteRunRow::new("", record)), &earlier[..earlier.len().min(TREND_MAX)], "../"))
            }
        }
    }
}

/// The row of the page's `own` suite run, and the `others` with links to their pages in `folder`.
fn suite_runs_table(own: Option<&SuiteRunRow>, others: &[SuiteRunRow], folder: &str) -> Markup {
    html! {
        div.scroll tabindex="0" role="region" aria-label="other times" {
            table.numbers {
                thead { tr {
                    th { "started" } th { "valid" } th { "invalid" } th { "neither" }
                    th { "not run" } th { "operations" } th { "regressions" }
                    th { "served" } th { "longest failover" } th { "longest recovery" }
                } }
                tbody {
                    @if let Some(row) = own { tr.total { td.word { (row.started) " (this)" } (row.numbers) } }
                    @for row in others {
                        tr { td.word { a href={ (folder) (row.name) "/index.html" } { (row.started) } } (row.numbers) }
                    }
                }
            }
        }
        (earlier_release_note(own.into_iter().chain(others).any(|it| it.has_earlier_metrics)))
    }
}

impl SuiteRunRow {
    pub(super) fn new(name: &str, record: &Record) -> SuiteRunRow {
        let [valid, invalid, other] = record.verdict_counts();
        let [served, _, failover, recovery] = metric_texts(record.without_repetitions());
        let operations: u64 = record.without_repetitions().map(|run| run.operations).sum();
        let numbers = html! {
            td { (valid) } td { (invalid) } td { (other) } td { (record.not_run().len()) }
            td { (words::count(operations)) }
            td { @if record.changes.compared > 0 { (record.changes.regressions.len()) } }
            @for text in [served, failover, recovery] { td { (text.unwrap_or_default()) } }
        };
        let started = record.started.replace('T', " ").replace('Z', " UTC");
        SuiteRunRow {
            name: name.to_owned(),
            started,
            numbers,
            has_earlier_metrics: has_earlier_metrics(record),
        }
    }
}

fn all_runs(record: &Record, items: &FailingItems<'_>) -> Markup {
    let mut runs: Vec<_> = record.runs.iter().collect();
    if runs.len() > ROWS_MAX {
        runs.sort_by_key(|run| run.exit() == Exit::Valid);
    }
    html! {
        section #runs {
            h2 { "All runs" @if runs.iter().any(|run| run.repetition) { " and repetitions" } }
            div.scroll tabindex="0" role="region" aria-label="all runs" {
                table {
                    thead { tr {
                        th { "case" } th { "seed" } th { "verdict" } th { "operations" }
                        @for name in KeyMetrics::NAMES { th { (name) } } th { "took" }
                    } }
                    tbody {
                        @for run in runs.iter().take(ROWS_MAX) {
                            tr {
                                th scope="row" { (run.case) @if run.repetition { span.variant { "repetition" } } }
                                td { (run.seed) }
                                td class=(verdict_class(run.exit().verdict())) {
                                    span.cell-verdict {
                                        (verdict_symbol(run.exit().verdict())) " "
                                        @match &run.folder {
                                            Some(folder) => a href=(report_link(folder)) { (run.exit().label()) },
                                            None => (run.exit().label()),
                                        }
                                    }
                                    (finding_links(items.findings_of(run)))
                                }
                                td { (words::count(run.operations)) }
                                @for text in metric_texts(std::iter::once(*run)) { td { (text.unwrap_or_default()) } }
                                td { (words::duration((run.seconds * 1e9) as u64)) }
                            }
                        }
                    }
                }
            }
            (left_out(runs.len(), ROWS_MAX, "run"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::record::fixtures::{case, record, run};

    #[test]
    fn the_page_shows_what_failed_what_was_not_run_and_other_nights() {
        let cases = vec![case("register", "kill"), case("register", "pause"), case("set", "kill")];
        let mut broken = run(&cases[0], 5, Exit::Invalid.code());
        broken.summary = "lost <b>7</b>".to_owned();
        let again = RunRecord { repetition: true, ..broken.clone() };
        let now = record(cases.clone(), vec![broken, again, run(&cases[1], 6, 0)]);
        let before = record(cases.clone(), vec![run(&cases[2], 1, 0)]);
        let page = render(&now, &now.evaluate(), &[SuiteRunRow::new("2026-11-21", &before)]);
        for part in [
            "lost &lt;b&gt;7&lt;/b&gt;",
            "seen in 2 runs",
            "22,000 operations under 12 faults",
            "leave out 1 repetition",
            "./runs/5/report.html",
            r#"<a href="findings/1.html">Finding 1</a>"#,
            "Not run",
            "../2026-11-21/index.html",
            "served 97.0 %*",
            "definitions of an earlier release",
        ] {
            assert!(page.contains(part), "{part} is not in {page}");
        }
        assert!(!page.contains("<b>7"));
    }

    #[test]
    fn many_failed_runs_of_one_case_and_of_many_cases_are_rendered() {
        let cases = Vec::from_iter((0..1_000).map(|it| case("register", &format!("kill n{it}"))));
        let failed =
            |seed| run(&cases[(seed as usize).saturating_sub(4_000)], seed, Exit::Invalid.code());
        let record = record(cases.clone(), (0..5_000).map(failed).collect());
        assert!(render(&record, &record.evaluate(), &[]).contains("900 further columns"));
        assert!(
            crate::suites::junit::render(&record, &record.evaluate())
                .unwrap()
                .contains(r#"failures="1000""#)
        );
    }
}
