//! Combinations of fault, operation and place that occurred in the runs of a suite.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use report::coverage::{CoverageCell, Place};
use report::words;

use super::record::Record;

/// A row for each fault and function. Empty if no run recorded its coverage.
pub(super) fn section(record: &Record) -> Markup {
    let of_runs = record.without_repetitions().flat_map(|run| &run.coverage);
    let cells = sum(of_runs.chain(&record.coverage).cloned());
    if cells.is_empty() {
        return html! {};
    }
    let places = BTreeSet::from_iter(cells.iter().map(|cell| cell.place));
    let never = cells.iter().filter(|cell| (cell.in_flight, cell.started) == (0, 0));
    let never = Vec::from_iter(
        never.map(|it| format!("{} x {} {}", it.fault, it.f, it.place.display_text())),
    );
    html! {
        section #coverage {
            h2 { "Faults and operations" }
            @if never.is_empty() {
                p { "Every fault overlapped every operation, on nodes of every role." }
            } @else {
                details {
                    summary { "Never exercised: " (never.len()) }
                    ul.plain { @for line in &never { li { "✕ " (line) } } }
                }
            }
            div.scroll tabindex="0" role="region" aria-label="faults by operation" { table.numbers {
                thead { tr {
                    th { "fault" } th.word { "operation" }
                    @for place in &places { th { (place.display_text()) } }
                } }
                tbody {
                    @for row in cells.chunk_by(|a, b| a.fault == b.fault && a.f == b.f) {
                        tr {
                            th scope="row" { (row[0].fault) }
                            td.word { (row[0].f) }
                            @for place in &places { td { (count(row.iter().find(|cell| cell.place == *place))) } }
                        }
                    }
                }
            } }
            p.note {
                "Operations in flight when a fault began, and those started while it lasted. Repetitions are left out."
            }
        }
    }
}

fn count(cell: Option<&CoverageCell>) -> String {
    match cell.map(|cell| (cell.in_flight, cell.started)) {
        None => String::new(),
        Some((0, 0)) => "✕ never".to_owned(),
        Some((in_flight, started)) => {
            format!("{} + {}", words::count(in_flight), words::count(started))
        }
    }
}

/// One cell for each combination, sorted by fault, function and place.
pub(super) fn sum(cells: impl Iterator<Item = CoverageCell>) -> Vec<CoverageCell> {
    let mut sums: BTreeMap<(String, String, Place), [u64; 3]> = BTreeMap::new();
    for CoverageCell { fault, f, place, in_flight, started, ok } in cells {
        let sums = sums.entry((fault, f, place)).or_default();
        sums.iter_mut()
            .zip([in_flight, started, ok])
            .for_each(|(sum, count)| *sum = sum.saturating_add(count));
    }
    let cell = |((fault, f, place), [in_flight, started, ok]): (_, [u64; 3])| CoverageCell {
        fault,
        f,
        place,
        in_flight,
        started,
        ok,
    };
    sums.into_iter().map(cell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::run_record::RunRecord;
    use crate::suites::record::fixtures::{case, record, run};

    #[test]
    fn what_never_met_in_any_run_is_said() {
        let kill = case("register", "kill");
        let cell = |place, in_flight| CoverageCell {
            fault: "kill".to_owned(),
            f: "write".to_owned(),
            place,
            in_flight,
            started: 0,
            ok: 0,
        };
        let mut runs = vec![run(&kill, 1, 0), run(&kill, 2, 0)];
        runs[0].coverage = vec![cell(Place::Leader, 0), cell(Place::Follower, 0)];
        runs[1].coverage = vec![cell(Place::Leader, 3), cell(Place::Follower, 0)];
        let summed = sum(runs.iter().flat_map(|run| run.coverage.clone()));
        let merged = Record { coverage: summed, ..Record::default() };
        runs.push(RunRecord { repetition: true, ..runs[1].clone() });
        let page = section(&record(vec![kill], runs)).into_string();
        assert_eq!(section(&merged).into_string(), page);
        assert!(page.contains("Never exercised: 1"), "{page}");
        assert!(page.contains("kill x write on a follower, hit"), "{page}");
        assert!(page.contains("3 + 0"), "{page}");
    }
}
