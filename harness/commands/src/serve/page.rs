//! HTML pages of the server: the list of runs, folders, and errors.

use campaign::render::page::encode_path;
use campaign::render::page::verdict_symbol;
use maud::{Markup, html};
use report::exit_code::Exit;
use report::html::{document, verdict_class};
use report::words;
use workloads::plural::format_count;

use super::listing::{Ended, Listed, PAGE, filter_choices};
use super::query::Query;

const OWN_STYLE: &str = include_str!("page.css");

/// The page with the runs that match the query.
pub(super) fn list(all: &[Listed], query: &Query) -> String {
    let wanted: Vec<&Listed> = all.iter().filter(|run| run.is_wanted(query)).collect();
    let first = query.one("from").parse().unwrap_or(0_usize).min(wanted.len());
    let shown = &wanted[first..(first + PAGE).min(wanted.len())];
    page(
        "Runs",
        html! {
            header.hero { p.run { "Breakwater" } div.verdict { h1 { "Runs" } } }
            section #find {
                form action="/" method="get" role="search" {
                    label { "Search" input type="search" name="q" value=(query.one("q")) placeholder="kill stale"; }
                    @for (name, values) in filter_choices(all) {
                        label {
                            (words::capitalise(name))
                            select name=(name) {
                                option value="" { "any" }
                                @for value in values {
                                    option value=(value) selected[query.one(name) == value] { (value) }
                                }
                            }
                        }
                    }
                    button type="submit" { "Show" }
                }
            }
            section #runs {
                h2 { (format_count(wanted.len() as u64, "run")) @if wanted.len() < all.len() { span.muted { " of " (all.len()) } } }
                @if shown.is_empty() { p { "No run matches." } }
                @else {
                    form action="/compare" method="get" {
                        div.scroll tabindex="0" role="region" aria-label="runs" { (table(shown)) }
                        p.compare {
                            button type="submit" { "Compare B to A" }
                            span.muted { "Select the runs of each side. Several runs on a side \
                            make the comparison more reliable." }
                        }
                    }
                    (pages(query, first, wanted.len()))
                }
            }
        },
    )
}

fn table(runs: &[&Listed]) -> Markup {
    html! {
        table {
            thead { tr {
                th { "A" } th { "B" } th { "Run" } th { "Verdict" } th { "Served" } th { "p99" }
                th { "Failover" } th { "Recovery" } th { "What was found" }
            } }
            tbody {
                @for run in runs {
                    @let ended = run.ended.as_ref();
                    tr {
                        @for side in ["a", "b"] {
                            td { input type="checkbox" name=(side) value=(run.path)
                                aria-label={ "side " (side.to_uppercase()) ": " (run.path) }; }
                        }
                        td {
                            a href={ "/files/" (encode_path(&run.path)) "/" } { (run.workload) " under " (run.faults) }
                            span.variant {
                                (run.started.replace('T', " ").replace('Z', " UTC")) ", seed " (run.seed)
                                @if !run.bug.is_empty() { ", planted bug " (run.bug) }
                            }
                        }
                        (verdict(run))
                        @for text in ended.map(|ended| ended.metrics.texts()).unwrap_or_default() {
                            td { (text.unwrap_or_default()) }
                        }
                        td.found { (ended.map_or("", |ended| ended.summary.as_str())) }
                    }
                }
            }
        }
    }
}

fn verdict(run: &Listed) -> Markup {
    match &run.ended {
        None => html! { td { (run.outcome_label()) } },
        Some(Ended { exit_code, .. }) => {
            let exit = Exit::from_code(*exit_code);
            let verdict = exit.verdict();
            let word = exit.label();
            html! { td class=(verdict_class(verdict)) { span.tag { (verdict_symbol(verdict)) " " (word) } } }
        }
    }
}

fn pages(query: &Query, first: usize, all: usize) -> Markup {
    let link = |from: usize| {
        let kept = ["q", "workload", "fault", "verdict"]
            .map(|name| format!("{name}={}", encode_path(query.one(name))))
            .join("&");
        format!("/?{kept}&from={from}")
    };
    html! {
        @if all > PAGE {
            nav.pages aria-label="pages" {
                @if first > 0 { a href=(link(first.saturating_sub(PAGE))) { "← Newer" } }
                span.muted { (first + 1) " to " ((first + PAGE).min(all)) " of " (all) }
                @if first + PAGE < all { a href=(link(first + PAGE)) { "Older →" } }
            }
        }
    }
}

/// The page of a folder, with its entries.
pub(super) fn folder(path: &str, names: &[String]) -> String {
    page(
        path,
        html! {
            section {
                h2 { (path) }
                p { a href="/" { "All runs" } }
                ul.plain { @for name in names { li { a href={ "./" (encode_path(name)) } { (name) } } } }
            }
        },
    )
}

/// The page for an error.
pub(super) fn error_page(title: &str, what: &str) -> String {
    let body = html! { section { h2 { (title) } p { (what) } p { a href="/" { "All runs" } } } };
    page(title, body)
}

fn page(title: &str, body: Markup) -> String {
    let body = html! { main { (body) } footer { "Breakwater" } };
    document(&format!("{title} - Breakwater"), OWN_STYLE, "", body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::listing::tests::example;

    #[test]
    fn values_never_become_markup() {
        let mut run = example("x\"><script>/1", 1);
        run.faults = "<img src=x>".to_owned();
        let page = list(&[run], &Query::parse("q=%22%3E%3Cscript%3E"));
        assert!(!page.contains("<script>") && !page.contains("<img"), "{page}");
        assert!(!folder("<script>", &["<b>".to_owned()]).contains("<script>"));
    }

    #[test]
    fn a_long_list_has_pages_that_keep_the_search() {
        let runs: Vec<Listed> = (0..250).map(|number| example(&format!("r/{number}"), 0)).collect();
        let page = list(&runs, &Query::parse("q=stale&from=100"));
        assert!(page.contains("101 to 200 of 250"), "{page}");
        assert!(page.contains("/?q=stale&amp;workload=&amp;fault=&amp;verdict=&amp;from=200"));
    }
}
