//! The frame of all HTML pages: head, style sheet and content security policy.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use record::output::printable;

const STYLE: &str = include_str!("style.css");
/// Forbids the page to load anything.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// A page with the common style sheet, followed by `style`, and with `script` at its end. Both may be
/// empty; without a script the page allows none. Control characters are escaped.
pub fn document(title: &str, style: &str, script: &str, body: Markup) -> String {
    let allowed = if script.is_empty() { "" } else { "; script-src 'unsafe-inline'" };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                meta http-equiv="Content-Security-Policy" content={ (POLICY) (allowed) };
                title { (title) }
                style { (PreEscaped(STYLE)) (PreEscaped(style)) }
            }
            body {
                (body)
                @if !script.is_empty() { script { (PreEscaped(script)) } }
            }
        }
    };
    printable(&page.into_string())
}
