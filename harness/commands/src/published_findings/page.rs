//! `index.html`: every finding with its explanation and its control run.

use campaign::render::page::{page, report_link, table, verdict_symbol};
use maud::{Markup, html};
use report::exit_code::Exit;
use report::html::{verdict_class, verdict_mark};
use workloads::checker::Verdict;
use workloads::plural::format_count;

use super::record::{FindingsRecord, RowRecord, Status, Violation};
use super::table::Expected;

const HEADINGS: [&str; 7] =
    ["row", "system", "workload", "faults", "settings", "expected", "actual"];

/// Renders the page.
pub(super) fn render(record: &FindingsRecord) -> String {
    page(
        "Known anomalies",
        html! {
            (hero(record))
            section #rows {
                h2 { "All rows" }
                (table("all rows", &HEADINGS, record.rows.iter().map(table_row)))
            }
            @for row in record.rows.iter().filter(|row| row.row.expected == Expected::Invalid) {
                (finding(record, row))
            }
        },
        &format!("Breakwater {}, seed {}", record.version, record.seed),
    )
}

fn hero(record: &FindingsRecord) -> Markup {
    let count = |status| record.rows.iter().filter(|row| row.status == status).count() as u64;
    let (verdict, headline) = match record.tally().exit() {
        Exit::Valid => (Verdict::Valid, "As expected"),
        Exit::Invalid => (Verdict::Invalid, "Not as expected"),
        _ if record.finished.is_none() => (Verdict::Unknown, "Not finished"),
        _ if count(Status::Undecided) > 0 => (Verdict::Unknown, "Undecided"),
        _ => (Verdict::Unknown, "Nothing could be run"),
    };
    html! {
        header class={ "hero " (verdict_class(verdict)) } {
            p.run { "Breakwater: known anomalies" }
            div.verdict {
                (verdict_mark(verdict))
                h1 {
                    (headline)
                    span.what { (record.started.replace('T', " ").replace('Z', " UTC")) }
                }
            }
            p.summary {
                (format_count(record.rows.len() as u64, "row")) ": "
                (count(Status::AsExpected)) " as expected, "
                (count(Status::NotAsExpected)) " not, "
                (count(Status::Undecided)) " undecided, "
                (count(Status::Skipped)) " skipped, "
                (count(Status::NotRun)) " not run."
            }
            p.note {
                "Attempts to reproduce known anomalies of other systems on this machine. \
                If the control run beside an anomaly is valid, the system or its settings cause it, \
                and not the harness. Behaviour that a system documents is not a defect."
            }
        }
    }
}

fn table_row(record: &RowRecord) -> Markup {
    let row = &record.row;
    let is_anomaly = row.expected == Expected::Invalid;
    html! {
        tr {
            th scope="row" { @if is_anomaly { a href={ "#" (row.name) } { (row.name) } } @else { (row.name) } }
            td { (row.system) } td { (row.workload) }
            td { (row.faults.replace(',', ", ")) }
            td { (row.settings.replace(',', ", ")) }
            td { @if is_anomaly { "invalid" } @else { "valid" } }
            (outcome(record))
        }
    }
}

fn outcome(row: &RowRecord) -> Markup {
    let verdict = row.status.exit().verdict();
    html! {
        td class=(verdict_class(verdict)) {
            span.cell-verdict { (verdict_symbol(verdict)) " " (row.status.display_text()) }
            @if let Some(reason) = &row.reason { span.small { (reason) } }
            @for run in &row.runs {
                span.small {
                    @match &run.folder {
                        Some(folder) => a href=(report_link(folder)) { (run.exit().label()) },
                        None => (run.exit().label()),
                    }
                    ", seed " (run.seed) ", " (format!("{:.0} s", run.seconds))
                }
            }
        }
    }
}

/// A finding with its control run.
fn finding(record: &FindingsRecord, row: &RowRecord) -> Markup {
    let control = record.rows.iter().find(|other| other.row.name == row.row.control);
    let tone = row.status.exit().verdict();
    html! {
        section #(row.row.name) {
            h2 { (row.row.name) }
            article class={ "failure " (verdict_class(tone)) } {
                h3 { (row.row.what) }
                @if let Some(origin) = row.row.origin {
                    p { (origin.display_text()) ": " a href=(row.row.source) rel="noreferrer" { (row.row.source) } }
                }
                p.command { code { (row.command) } }
                p { (times(row)) @if !row.row.rate.is_empty() { " When this row was written: " (row.row.rate) "." } }
                @if let Some(shown) = &row.shown { (explained(row, shown)) }
            }
            @if let Some(control) = control { (beside(control)) }
            @else { p.note { "Its control run, " (row.row.control) ", was not requested." } }
        }
    }
}

fn explained(row: &RowRecord, shown: &Violation) -> Markup {
    let folder = row.runs.get(shown.run).and_then(|run| run.folder.as_deref());
    html! {
        p { strong { (row.row.check) ": " (shown.summary) } }
        @if !shown.operations.is_empty() {
            ul.plain { @for operation in &shown.operations { li { (operation) } } }
        }
        ol.explanation { @for step in &shown.explanation { li { (step) } } }
        @if let Some(folder) = folder { p { a href=(report_link(folder)) { "Report" } } }
    }
}

fn beside(control: &RowRecord) -> Markup {
    html! {
        p {
            strong { "For comparison, " (control.row.name) ": " }
            (control.row.what) " " (times(control))
        }
        p.command { code { (control.command) } }
    }
}

fn times(row: &RowRecord) -> String {
    match row.status {
        Status::NotRun => "Not run.".to_owned(),
        Status::Skipped => row.outcome_text(),
        _ => format!("{}.", report::words::capitalise(&row.outcome_text())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::published_findings::table::rows;

    #[test]
    fn the_page_has_findings_with_source_explanation_and_control() {
        let rows: Vec<RowRecord> = rows()
            .unwrap()
            .into_iter()
            .map(|row| RowRecord::new(row, "harness --system <x>".to_owned()))
            .collect();
        let mut record = FindingsRecord::new("2026-11-22T02:00:00Z".to_owned(), 7, rows);
        let row = record.rows.iter_mut().find(|row| row.row.expected == Expected::Invalid).unwrap();
        let name = row.row.name.clone();
        let source = row.row.source.clone();
        let control = row.row.control.clone();
        row.status = Status::AsExpected;
        row.shown = Some(Violation {
            run: 0,
            summary: "found 7 lost-element".to_owned(),
            operations: vec!["A: add 1 (process 3 on n1)".to_owned()],
            explanation: vec!["A added <1>.".to_owned()],
        });
        let page = render(&record);
        for part in [
            format!("id=\"{name}\""),
            format!("href=\"{source}\""),
            format!("For comparison, {control}: "),
            "A added &lt;1&gt;.".to_owned(),
            "found 7 lost-element".to_owned(),
            "harness --system &lt;x&gt;".to_owned(),
            "Not finished".to_owned(),
        ] {
            assert!(page.contains(&part), "{part} is not in {page}");
        }
    }
}
