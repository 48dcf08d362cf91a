//! The HTML frame and the helpers that the pages about many runs share.

use maud::{Markup, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use report::html::document;
use workloads::checker::Verdict;

const OWN_STYLE: &str = include_str!("page.css");
/// The characters that are percent-encoded in the path of a URL.
const IN_PATH: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'+');

/// A complete HTML document with `body`, `footer` and the shared style sheet, without scripts.
pub fn page(title: &str, body: Markup, footer: &str) -> String {
    page_with_script(title, body, footer, "")
}

/// Like [`page`], with `script` at its end.
pub fn page_with_script(title: &str, body: Markup, footer: &str, script: &str) -> String {
    let body = html! {
        main { (body) }
        footer { (footer) }
    };
    document(title, OWN_STYLE, script, body)
}

/// A table that scrolls sideways on a narrow screen. `label` names it for screen readers.
pub fn table(label: &str, headings: &[&str], rows: impl IntoIterator<Item = Markup>) -> Markup {
    html! {
        div.scroll tabindex="0" role="region" aria-label=(label) { table {
            thead { tr { @for heading in headings { th { (heading) } } } }
            tbody { @for row in rows { (row) } }
        } }
    }
}

/// A symbol for each verdict, so that the meaning does not depend on colour.
pub fn verdict_symbol(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "✓",
        Verdict::Unknown => "?",
        Verdict::Invalid => "✕",
    }
}

/// The relative URL of the report of the run in `folder`.
pub fn report_link(folder: &str) -> String {
    format!("./{folder}/report.html")
}

/// Percent-encodes a relative path for use in a URL.
pub fn encode_path(text: &str) -> String {
    utf8_percent_encode(text, IN_PATH).to_string()
}
