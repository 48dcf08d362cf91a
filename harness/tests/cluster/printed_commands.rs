//! Runs the commands that the pages of a site print, in the way that each page describes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::binary::TestFolder;

/// The text of some HTML.
fn text_of(html: &str) -> String {
    let parts = html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&amp;", "&")];
    entities.into_iter().fold(parts.collect(), |text: String, (from, to)| text.replace(from, to))
}

/// The commands of a page. Only they have an element around each word.
fn commands(page: &str) -> Vec<String> {
    let codes = page.split("<code").skip(1).filter_map(|rest| rest.split("</code>").next());
    codes.filter(|code| code.contains("><span>")).map(text_of).collect()
}

/// Every command on the `pages` of the folder `site` must fail again, with the program on the `PATH`.
pub(crate) fn assert_all_repeat(dir: &TestFolder, pages: &BTreeMap<String, String>) {
    let mut done = BTreeSet::new();
    for (path, page) in pages {
        for command in commands(page) {
            assert!(!command.starts_with('/') && !command.contains(" /"), "{path}: {command}");
            let file = command.rsplit(' ').next().expect("a command has a word");
            let scenario = match file {
                "scenario.toml" => {
                    let beside = dir.path().join("site").join(path).with_file_name(file);
                    Some(fs::read_to_string(beside).expect("the page links to it"))
                }
                "1.toml" => page
                    .rsplit_once("<pre>")
                    .and_then(|it| it.1.split("</pre>").next())
                    .map(text_of),
                _ => None,
            };
            if !done.insert((command.clone(), scenario.clone())) {
                continue;
            }
            if let Some(scenario) = scenario {
                fs::write(dir.path().join(file), scenario).expect("the folder is ours");
            }
            let ended = dir.shell(&command);
            assert_eq!(ended.code(), Some(1), "{path}: {command}\n{}", ended.said());
            if file == "1.toml" {
                assert!(page.contains("accept 1.toml --issue LINK"), "{path}");
                let accept = format!(
                    "accept 1.toml --issue=7 --budget=0s --accepted=accepted-{}.toml",
                    done.len()
                );
                let ended = dir
                    .shell(&format!("{} {accept}", command.split(' ').next().expect("a program")));
                assert_eq!(ended.code(), Some(0), "{path}: {accept}\n{}", ended.said());
            }
        }
    }
    assert!(done.len() >= 4, "findings, their runs and their tables have commands: {done:#?}");
}
