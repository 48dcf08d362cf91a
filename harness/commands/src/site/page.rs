//! The start page of a site: every campaign with its failures.

use campaign::executor::archive::ExportedCampaign;
use campaign::render::page::encode_path;
use campaign::render::page::{page, table, verdict_symbol};
use campaign::suites::trends;
use maud::{DOCTYPE, Markup, html};
use report::html::verdict_class;
use report::words;

/// Maximum number of failures per campaign on the start page.
const FAILURES_MAX: usize = 5;

/// The page in place of a report that is not in the site. `job_url` leads to the CI job that made the run.
pub(super) fn no_report(job_url: Option<&str>) -> String {
    let page = html! {
        (DOCTYPE) html lang="en" {
            title { "No report" }
            p {
                "This run is no longer kept, did not fit into the size limit of the site, or has no report. "
                "The artifacts of "
                @match job_url { Some(url) => a href=(url) { "its CI job" }, None => "its CI job", }
                " may still have the run. The page that links here has the command that repeats the run."
            }
        }
    };
    page.into_string()
}

/// The campaigns in one folder of the results, newest first.
pub(super) struct Group {
    pub(super) name: String,
    pub(super) is_suite: bool,
    pub(super) nights: Vec<ExportedCampaign>,
}

/// Renders the start page. `left_out` is the number of failed runs that the site does not include.
pub(super) fn index(groups: &[Group], left_out: usize) -> String {
    let body = html! {
        header.hero {
            p.run { "Breakwater" }
            h1 { "Results" }
            p.summary { "Failed runs that were kept are here with their reports, histories and \
                         logs; valid runs with their metrics. The latest run of each suite also \
                         has the report of one valid run." }
            @if left_out > 0 {
                p.badges { span.badge.bad {
                    (words::format_count(left_out as u64, "failed run")) " left out: too large, or missing"
                } }
            }
        }
        @for group in groups { (section(group)) }
    };
    page("Breakwater results", body, &format!("Breakwater {}", runner::host::version()))
}

fn section(group: &Group) -> Markup {
    let folder = encode_path(&group.name);
    html! {
        section {
            @if group.is_suite {
                h2 { "Suite " (group.name) }
                p {
                    a href={ (folder) "/" (trends::FILE) } { "Trends and histograms of each case" } " · "
                    a href={ (folder) "/index.html" } { "Totals of each suite run" }
                }
            } @else {
                h2 { "Searches" }
            }
            (table(&group.name, &["date", "verdict", "runs and failures"], group.nights.iter().map(|night| row(&folder, night))))
        }
    }
}

fn row(folder: &str, night: &ExportedCampaign) -> Markup {
    let verdict = night.exit.verdict();
    html! {
        tr {
            th scope="row" { a href={ (folder) "/" (encode_path(&night.name)) "/index.html" } { (night.name) } }
            td class=(verdict_class(verdict)) { span.cell-verdict { (verdict_symbol(verdict)) " " (night.word) } }
            td {
                (night.totals)
                @if let Some(url) = &night.job_url { " · " a href=(url) { "CI job" } }
                @if !night.failures.is_empty() {
                    ul {
                        @for failure in night.failures.iter().take(FAILURES_MAX) { li { (failure) } }
                        @if night.failures.len() > FAILURES_MAX {
                            li { "and " (night.failures.len() - FAILURES_MAX) " more" }
                        }
                    }
                }
            }
        }
    }
}
