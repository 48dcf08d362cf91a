//! Rewrites the links of a finished HTML page, for a copy of the page that has other files beside it.

use std::path::Path;

use percent_encoding::percent_decode_str;
use runner::run::records::own_files;

use super::page::encode_path;
use crate::executor::folder::INDEX;

/// Replaces the `href` of a link whose target is missing.
const NO_TARGET: &str = r#" title="Not kept here" style="color: inherit""#;

/// What becomes of a link to a file.
pub enum Link {
    Keep,
    /// The link becomes plain text.
    Remove,
    /// The link leads to this relative path instead.
    Redirect(String),
}

/// Calls `decide` with the decoded path of each relative link in `page`, and applies its answer. Links within
/// the page and to other sites stay.
///
/// Breakwater's pages escape `<`, `>` and `"` in all texts and attributes, so no HTML parser is needed.
pub fn rewrite_links(page: &str, decide: impl Fn(&str) -> Link) -> String {
    let rewrite = |from_tag: &str| {
        let (before, rest) = from_tag.split_once(" href=\"").filter(|it| !it.0.contains('>'))?;
        let (address, after) = rest.split_once('"')?;
        let path = address.split(['#', '?']).next().filter(|path| !path.is_empty())?;
        if path.starts_with('/') || path.split('/').next()?.contains(':') {
            return None;
        }
        match decide(&percent_decode_str(&path.replace("&amp;", "&")).decode_utf8_lossy()) {
            Link::Keep => None,
            Link::Remove => Some(format!("{before}{NO_TARGET}{after}")),
            Link::Redirect(path) => {
                Some(format!("{before} href=\"{}\"{after}", encode_path(&path)))
            }
        }
    };
    let mut parts = page.split("<a");
    let mut rewritten = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        rewritten += "<a";
        rewritten += rewrite(part).as_deref().unwrap_or(part);
    }
    rewritten
}

/// Writes the `index.html` of the campaign in `folder`, without the links of `page` to other campaigns that are gone.
pub(crate) fn write_index(folder: &Path, page: &str) -> anyhow::Result<()> {
    let page = rewrite_links(page, |target| {
        let is_gone = target.starts_with("../") && !folder.join(target).exists();
        if is_gone { Link::Remove } else { Link::Keep }
    });
    own_files::write(&folder.join(INDEX), page.as_bytes())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_to_files_are_rewritten() {
        let kept = r##"<a href="#top">1</a><a href="https://a.example/b">2</a><a>3</a> href="gone"
                       <a href="./a%20b&amp;c#top">4</a>"##;
        let page = format!(r#"{kept}<a class="x" href="gone">5</a><a href="moved#top">6</a>"#);
        let rewritten = rewrite_links(&page, |path| match path {
            "./a b&c" => Link::Keep,
            "moved" => Link::Redirect("../new place".to_owned()),
            _ => Link::Remove,
        });
        let changed = format!(r#"<a class="x"{NO_TARGET}>5</a><a href="../new%20place">6</a>"#);
        assert_eq!(rewritten, format!("{kept}{changed}"));
    }
}
