//! `index.html`: the table, with links to the runs.

use campaign::render::page::{self, page, report_link};
use maud::{Markup, html};
use report::exit_code::Exit;

use super::command::{SCENARIOS, Table};
use super::measure::Cell;

const HEADINGS: [&str; 5] =
    ["system", "time without service", "new leaders", "lost writes", "runs"];

/// Renders the page.
pub(super) fn render(table: &Table) -> String {
    let cells = |scenario| table.cells.iter().filter(move |cell| cell.scenario == scenario);
    page(
        "Partial partitions",
        html! {
            header.hero {
                p.run { "Breakwater" }
                h1 { "Partial partitions" }
                p.summary {
                    "Each scenario cuts only some links, and puts the leader on the disadvantaged \
                     side. Median of the runs with a result, with the minimum and maximum; lost \
                     writes are their sum."
                }
            }
            @for scenario in SCENARIOS.into_iter().filter(|&name| cells(name).next().is_some()) {
                section #(scenario) {
                    h2 { (scenario) }
                    p { (about(scenario)) }
                    (page::table(scenario, &HEADINGS, cells(scenario).map(row)))
                }
            }
        },
        &format!("Breakwater {}, seed {}", table.version, table.seed),
    )
}

fn about(scenario: &str) -> String {
    let text = runner::bundled::scenario(std::path::Path::new(scenario)).unwrap_or_default();
    let about = text.lines().find_map(|line| line.strip_prefix("about = "));
    about.unwrap_or_default().trim_matches('"').to_owned()
}

fn row(cell: &Cell) -> Markup {
    html! {
        tr {
            th scope="row" { (cell.system) }
            td { (cell.without_service()) } td { (cell.leader_changes()) } td { (cell.lost_count_text()) }
            td {
                @for effect in &cell.effects {
                    a href=(report_link(&effect.folder)) { (Exit::from_code(effect.exit_code).label()) } " "
                }
                @for failure in &cell.failures { span.small { (failure) } }
            }
        }
    }
}
