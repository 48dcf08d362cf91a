//! The frame and the common parts of the pages about many runs.

use maud::{Markup, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use report::html::document;
use workloads::checker::Verdict;

const OWN_STYLE: &str = include_str!("page.css");
/// Characters that are escaped in a path.
const IN_PATH: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'+');

/// A page without scripts.
pub(crate) fn page(title: &str, body: Markup, footer: &str) -> String {
    let body = html! {
        main { (body) }
        footer { (footer) }
    };
    document(title, OWN_STYLE, "", body)
}

/// A symbol for each verdict, so that the meaning does not depend on colour.
pub(crate) fn sign(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "✓",
        Verdict::Unknown => "?",
        Verdict::Invalid => "✕",
    }
}

/// Link to the report of a run in this folder.
pub(crate) fn report_link(folder: &str) -> String {
    format!("./{folder}/report.html")
}

/// Escapes a relative path for an address.
pub(crate) fn encode_path(text: &str) -> String {
    utf8_percent_encode(text, IN_PATH).to_string()
}
