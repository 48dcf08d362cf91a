//! The page about one checked history: the verdict, the counterexamples, and facts about the history.

use std::collections::BTreeSet;

use maud::{Markup, html};
use workloads::checker::Check;
use workloads::history::{Operation, Outcome};

use crate::html::document::document;
use crate::html::page::{verdict_class, verdict_mark};
use crate::html::plot::Size;
use crate::html::violation::{self, Violation};
use crate::html::{RecordedFaults, evidence};
use crate::terminal::verdict_word;
use crate::{shown, words};

/// Input of the page.
#[derive(Debug, Clone, Copy)]
pub struct CheckPage<'a> {
    /// The history, as the user named it.
    pub file: &'a str,
    /// The model, as on the command line.
    pub model: &'a str,
    /// The property, as on the command line.
    pub property: &'a str,
    /// The definition of the property, in a sentence.
    pub about: &'a str,
    /// The operations of the history.
    pub operations: &'a [Operation],
    /// Notes about the input, one sentence each.
    pub notes: &'a [String],
    /// The result.
    pub check: &'a Check,
    /// The version of this program.
    pub version: &'a str,
}

/// Renders the page.
pub fn render_check(page: &CheckPage<'_>, faults: &RecordedFaults) -> String {
    let check = &shown::check(page.check);
    let notes: Vec<String> = page.notes.iter().map(|note| shown::shortened_line(note)).collect();
    let page = &CheckPage { check, notes: &notes, ..*page };
    let title = format!("{}: {}", verdict_word(check.verdict), page.file);
    let checks = std::slice::from_ref(check);
    let violations = Violation::all(checks, faults.windows());
    let body = html! {
        main {
            (hero(page))
            @if let [first, others @ ..] = violations.as_slice() {
                section {
                    h2 { (first.heading()) }
                    (first.explanation_and_figure(Size::Wide))
                    (first.details())
                    @if let Some(span) = first.span() { (faults.events_around(span)) }
                    (violation::other_violations_section(checks, others))
                }
            }
            (faults.section())
            (facts(page))
        }
        footer { "Breakwater " (page.version) }
    };
    document(&title, "", "", body)
}

fn hero(page: &CheckPage<'_>) -> Markup {
    let check = page.check;
    html! {
        header class={ "hero " (verdict_class(check.verdict)) } {
            p.run { "Breakwater check of " (page.file) }
            div.verdict {
                (verdict_mark(check.verdict))
                h1 {
                    (verdict_word(check.verdict))
                    span.what {
                        "model " (page.model) ", property " (page.property)
                    }
                }
            }
            p.summary {
                (evidence::render_prose(&words::capitalise(&check.with_workload(&check.summary)))) "."
            }
            p { "Asked for: " (page.about) }
            @if let Some(reason) = &check.reason {
                p { (evidence::render_prose(&words::capitalise(reason))) "." }
            }
        }
    }
}

fn facts(page: &CheckPage<'_>) -> Markup {
    let check = page.check;
    let ended = |outcome| page.operations.iter().filter(|it| it.outcome == outcome).count() as u64;
    let processes: BTreeSet<u64> = page.operations.iter().map(|it| it.process).collect();
    let processes = processes.len();
    html! {
        section #facts {
            h2 { "The history" }
            dl.facts {
                div { dt { "Operations" } dd {
                    (words::count(page.operations.len() as u64)) " of "
                    (words::format_count(processes as u64, "process"))
                } }
                div { dt { "How they ended" } dd {
                    (words::count(ended(Outcome::Ok))) " acknowledged, "
                    (words::count(ended(Outcome::Fail))) " failed, "
                    (words::count(ended(Outcome::Info))) " of unknown outcome"
                } }
                @if let Some(keys) = &check.partitions {
                    div { dt { "Keys" } dd {
                        (keys.valid) " valid, " (keys.unknown) " unknown, " (keys.invalid) " invalid"
                    } }
                }
                @for measurement in &check.measurements {
                    div {
                        dt { (words::capitalise(&measurement.name)) }
                        dd { (measurement.value) }
                    }
                }
            }
            @for note in page.notes { p.note { (words::capitalise(note)) "." } }
        }
    }
}

#[cfg(test)]
mod tests {
    use workloads::checker::Verdict;

    use super::*;
    use crate::fixtures;

    fn page(check: &Check) -> String {
        render_check(
            &CheckPage {
                file: "a<b>.jsonl",
                model: "register",
                property: "linearizable",
                about: "Each key is one register.",
                operations: &[],
                notes: &["one line is cut short".to_owned()],
                check,
                version: "0.0.0",
            },
            &RecordedFaults::Events(Vec::new()),
        )
    }

    #[test]
    fn the_explanation_comes_before_the_drawing() {
        let page = page(&fixtures::invalid_check());
        let at = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text} is missing"));
        assert!(at("a&lt;b&gt;.jsonl") < at("A wrote 1 and ended before C began."));
        assert!(at("A wrote 1 and ended before C began.") < at("<svg class=\"chart lanes wide\""));
        assert!(!page.contains("Faults around it"), "nothing is known of faults");
    }

    #[test]
    fn a_valid_history_has_a_page_too() {
        let page = page(&fixtures::valid_check());
        assert!(page.contains("<title>Valid: "));
        assert!(!page.contains("What broke"));
    }

    #[test]
    fn an_unknown_verdict_says_why() {
        let check = Check {
            reason: Some("time budget of 60 s".to_owned()),
            ..Check::new("linearizable", Verdict::Unknown, "not decided".to_owned())
        };
        assert!(page(&check).contains("Time budget of 60 s."));
    }
}
