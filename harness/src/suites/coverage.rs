//! Combinations of fault, operation and place that occurred in the runs of a suite.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use report::coverage::{CoverageCell, Place};
use report::words;

use super::record::Record;

/// For each fault and function, by place: operations in flight when the fault began, and those
/// started while it lasted.
type Met = BTreeMap<(String, String), BTreeMap<Place, (u64, u64)>>;

/// A row for each fault and function. Empty if no run recorded its coverage.
pub(super) fn section(record: &Record) -> Markup {
    let met = met(record);
    if met.is_empty() {
        return html! {};
    }
    let places: BTreeSet<Place> = met.values().flat_map(|places| places.keys().copied()).collect();
    let never: Vec<String> = met
        .iter()
        .flat_map(|((fault, f), places)| {
            let absent = places.iter().filter(|(_, (in_flight, started))| in_flight + started == 0);
            absent.map(move |(place, _)| format!("{fault} x {f} {}", place.words()))
        })
        .collect();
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
                    @for place in &places { th { (place.words()) } }
                } }
                tbody {
                    @for ((fault, f), of_places) in &met {
                        tr {
                            th scope="row" { (fault) }
                            td.word { (f) }
                            @for place in &places { td { (count(of_places.get(place))) } }
                        }
                    }
                }
            } }
            p.note {
                "Operations in flight when a fault began, and those started while it lasted."
            }
        }
    }
}

fn count(met: Option<&(u64, u64)>) -> String {
    match met {
        None => String::new(),
        Some((0, 0)) => "✕ never".to_owned(),
        Some((in_flight, started)) => {
            format!("{} + {}", words::count(*in_flight), words::count(*started))
        }
    }
}

fn met(record: &Record) -> Met {
    let mut met = Met::new();
    for cell in record.runs.iter().flat_map(|run| &run.coverage).chain(&record.coverage) {
        let places = met.entry((cell.fault.clone(), cell.f.clone())).or_default();
        let (in_flight, started) = places.entry(cell.place).or_default();
        *in_flight += cell.in_flight;
        *started += cell.started;
    }
    met
}

/// One cell for each combination.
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
        let page = section(&record(vec![kill], runs)).into_string();
        assert_eq!(section(&merged).into_string(), page);
        assert!(page.contains("Never exercised: 1"), "{page}");
        assert!(page.contains("kill x write on a follower, hit"), "{page}");
        assert!(page.contains("3 + 0"), "{page}");
    }
}
