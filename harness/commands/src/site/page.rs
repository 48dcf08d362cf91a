//! The pages that only the site has, and the navigation on all pages.

use std::cmp::Reverse;

use campaign::archive::{CampaignGroup, CampaignSummary};
use campaign::executor::folder::INDEX;
use campaign::executor::key_metrics::KeyMetrics;
use campaign::render::page::{encode_path, page_with_script, verdict_symbol};
use campaign::suites::trends;
use maud::{Markup, html};
use report::exit_code::Exit;
use report::html::verdict_class;
use report::words;

use super::listing::Listed;
use super::{REPORT, RUN_LIST, Site};

/// Maximum number of failures in the row of a campaign or a run.
const FAILURES_MAX: usize = 5;
/// Maximum length of a failure's text in such a row, in characters.
const FAILURE_LENGTH_MAX: usize = 300;
/// Number of runs on the start page.
const NEWEST_RUNS: usize = 5;
/// The navigation has its own style, because it is added to pages of any release.
const NAVIGATION_STYLE: &str = "<style>main:has(> #up) { padding-top: 8px; } \
    #up { margin: 0 2px 10px; font-size: 14px; color: var(--soft); overflow-wrap: anywhere; } \
    #up a { display: inline-block; padding: 3px 0; } @media print { #up { display: none; } }</style>";

/// The command that shows the site.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Edition {
    /// `serve`, which has all runs and can compare them.
    Served,
    /// `site`, which has left out this number of failed runs.
    Exported { left_out: usize },
}

fn page(title: &str, body: Markup, script: &str) -> String {
    page_with_script(title, body, &format!("Breakwater {}", runner::host::version()), script)
}

/// Puts links to the pages `above`, given by name and path, at the top of `page`. `to_root` leads from the
/// page's folder to that of the start page.
pub(super) fn with_navigation(page: &str, to_root: &str, above: &[(String, String)]) -> String {
    if above.is_empty() {
        return page.to_owned();
    }
    let links = html! {
        div #up role="navigation" aria-label="Site" {
            @for (position, (name, path)) in above.iter().enumerate() {
                @if position > 0 { " › " }
                a href={ (to_root) (encode_path(path)) } { (name) }
            }
        }
    };
    page.replacen(
        "</head><body><main>",
        &format!("{NAVIGATION_STYLE}</head><body><main>{}", links.0),
        1,
    )
}

/// A page with a heading and a paragraph.
pub(crate) fn notice(title: &str, text: Markup) -> String {
    page(title, html! { section { h2 { (title) } p { (text) } } }, "")
}

/// The page in place of a report that is not in the site. `job_url` leads to the CI job that made the run.
pub(super) fn no_report(job_url: Option<&str>) -> String {
    let text = html! {
        "This run is no longer kept, did not fit into the size limit of the site, or has no report. "
        @if let Some(url) = job_url { "The artifacts of " a href=(url) { "its CI job" } " may still have the run. " }
        "The page of each finding has the command that repeats its run."
    };
    notice("No report", text)
}

/// The start page.
pub(crate) fn start(site: &Site, runs: &[Listed], edition: Edition) -> String {
    let body = html! {
        header.hero {
            p.run { "Breakwater" }
            h1 { "Results" }
            @if let Edition::Exported { left_out } = edition {
                p { "This site has the reports, histories and logs of failed runs, and the metrics of valid runs. \
                     Each suite also has the report of one valid run." }
                @if left_out > 0 {
                    p.badges { span.badge.bad {
                        (words::format_count(left_out as u64, "failed run")) " left out: too large, or missing"
                    } }
                }
            }
        }
        @for group in &site.groups { (campaigns(group)) }
        section {
            h2 { "Newest runs" }
            p { a href=(RUN_LIST) { "List of " (words::format_count(runs.len() as u64, "report")) ", with a search" } }
            (run_table(site, runs, NEWEST_RUNS, &[]))
        }
    };
    page("Breakwater results", body, "")
}

fn campaigns(group: &CampaignGroup) -> Markup {
    let folder = encode_path(&group.name);
    html! {
        section {
            @if group.is_suite {
                h2 { "Suite " (group.name) }
                p {
                    a href={ (folder) "/" (trends::FILE) } { "Trends and histograms of each case" } " · "
                    a href={ (folder) "/" (INDEX) } { "Totals of each suite run" }
                }
            } @else {
                h2 { "Searches" }
            }
            table.stack.listing {
                thead { tr { th { "date" } th { "verdict" } th { "runs and failures" } } }
                tbody { @for campaign in &group.campaigns { (campaign_row(&folder, campaign)) } }
            }
        }
    }
}

fn campaign_row(group: &str, campaign: &CampaignSummary) -> Markup {
    let folder = format!("{group}/{}", encode_path(&campaign.name));
    let failures = campaign.failures.iter().map(|(title, page)| {
        (title, page.as_ref().map(|page| format!("{folder}/{}", encode_path(page))))
    });
    html! {
        tr {
            th scope="row" { a href={ (folder) "/" (INDEX) } { (campaign.name) } }
            (verdict_cell(campaign.exit, campaign.word))
            td.what {
                (campaign.totals)
                @if let Some(url) = &campaign.job_url { " · " a href=(url) { "CI job" } }
                (failure_list(failures))
            }
        }
    }
}

fn verdict_cell(exit: Exit, word: &str) -> Markup {
    let verdict = exit.verdict();
    html! { td class=(verdict_class(verdict)) { span.cell-verdict { (verdict_symbol(verdict)) " " (word) } } }
}

/// A list of the first of these titles, each with its link if it has one.
fn failure_list<'a>(
    failures: impl ExactSizeIterator<Item = (&'a String, Option<String>)>,
) -> Markup {
    let count = failures.len();
    html! {
        @if count > 0 {
            ul {
                @for (title, link) in failures.take(FAILURES_MAX) {
                    @let title = words::shorten(title, FAILURE_LENGTH_MAX);
                    li { @match link { Some(link) => a href=(link) { (title) }, None => (title), } }
                }
                @if count > FAILURES_MAX { li { "and " (count - FAILURES_MAX) " more" } }
            }
        }
    }
}

/// The page with all `runs` and a search.
pub(crate) fn run_list(site: &Site, runs: &[Listed], edition: Edition) -> String {
    let body = html! {
        header.hero {
            h1 { "Runs" }
            p {
                (words::format_count(runs.len() as u64, "report")) " of runs, repetitions and experiments, newest first. "
                "The p99 is the latency of successful operations."
            }
        }
        section {
            p { input #search type="search" aria-label="Search" placeholder="Search, for example: kill stale"; " " span #matches .muted role="status" {} }
            @if edition == Edition::Served {
                form action="compare" {
                    p { button { "Compare B to A" } " " span.muted { "Select one or more runs for each side." } }
                    (run_table(site, runs, usize::MAX, &["a", "b"]))
                }
            } @else {
                (run_table(site, runs, usize::MAX, &[]))
            }
        }
    };
    page("Runs", body, include_str!("search.js"))
}

/// A table of the newest `count` runs. Each run has a checkbox for each of the `sides` of a comparison.
fn run_table(site: &Site, runs: &[Listed], count: usize, sides: &[&str]) -> Markup {
    let mut runs = Vec::from_iter(runs);
    runs.sort_by_key(|run| Reverse((&run.info.started, &run.path)));
    html! {
        @if !runs.is_empty() {
            div.scroll { table.stack.listing {
                thead { tr {
                    th { "verdict" } th { "run" }
                    @for name in KeyMetrics::NAMES { th { (name) } }
                    @for side in sides { th { (side.to_uppercase()) } }
                } }
                tbody { @for run in runs.into_iter().take(count) { (run_row(site, run, sides)) } }
            } }
        }
    }
}

fn run_row(site: &Site, run: &Listed, sides: &[&str]) -> Markup {
    let Listed { info, exit, found, .. } = run;
    let path = run.path.to_string_lossy();
    let title = match info.faults.join(", ").as_str() {
        "" | "none" => format!("{} without faults", info.workload),
        faults => format!("{} under {faults}", info.workload),
    };
    let mut facts =
        vec![info.started.replace('T', " ").replace('Z', " UTC"), format!("seed {}", info.seed)];
    facts.extend(info.bug.iter().map(|bug| format!("planted bug {bug}")));
    facts.extend(path.split_once("/runs/").map(|(campaign, _)| format!("in {campaign}")));
    let facts = facts.join(", ");
    let finding = site.failed_runs.get(&*path).and_then(|run| run.finding.as_deref());
    let word = exit.map_or("not checked", Exit::label);
    let shown = Vec::from_iter(
        found.iter().take(FAILURES_MAX).map(|it| words::shorten(it, FAILURE_LENGTH_MAX)),
    );
    html! {
        tr data-words={ (word) " " (title) " " (facts) " " (shown.join(" ")) } {
            (verdict_cell(exit.unwrap_or(Exit::Unknown), word))
            td.what {
                a href=(encode_path(&run.path.join(REPORT).to_string_lossy())) { (title) }
                span.small { (facts) @if let Some(page) = finding { " · " a href=(encode_path(page)) { "finding" } } }
                (failure_list(found.iter().map(|title| (title, None))))
            }
            @for (name, text) in KeyMetrics::NAMES.iter().zip(run.metrics.texts()) {
                td data-label=(name) { (text.unwrap_or_default()) }
            }
            @for side in sides {
                @let label = format!("side {}", side.to_uppercase());
                td data-label=(label) { input type="checkbox" name=(side) value=(path) aria-label={ (label) ": " (path) }; }
            }
        }
    }
}
