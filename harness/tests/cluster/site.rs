//! The site of a folder of results, as `site` exports it and as `serve` delivers it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::exit_codes::{expect, folder_with, night};
use crate::nights::{reachable, text};
use crate::one_judge::edit;

pub(crate) fn tests() -> Vec<Test> {
    vec![Test::ci("site::every_link_works", &[Python, Simulation], every_link_works)]
}

const SUITE: &str = r#"
reruns = 1
matrix = [{ workloads = ["register"], faults = ["none"] }]
[options]
adapter = "mine.toml"
world = "sealed"
seed = 1
nodes = 1
keys = 1
rate = 30
time-limit = "2s"
recovery-limit = "2s"
"#;
const RUN_SUITE: &str = "suite small.toml --explain-budget=0s";
const DEFECT: &str = "forgets-if-sealed";
const START: &str = "index.html";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The HTML pages of a site, by their paths.
type Pages = BTreeMap<String, String>;

/// A folder with the results of a red suite run and of a search with a finding. The node writes a file beside
/// its log, which the reports link to and `site` leaves out.
fn red_results() -> TestFolder {
    let mut dir = folder_with(DEFECT);
    dir.is_installed = true;
    edit(
        &dir,
        "flawed.py",
        "    is_restarted =",
        "    open(data + '/../audit', 'w').write('1')\n    is_restarted =",
    );
    fs::write(dir.path().join("small.toml"), SUITE).expect("the folder is ours");
    expect(&dir, 1, RUN_SUITE, "seed 1,");
    expect(
        &dir,
        1,
        "hunt mine.toml --world=sealed --jobs=1 --seed=1 --budget=0s --explain-budget=0s",
        "",
    );
    dir
}

/// The targets of the links of the page at `path` within its site, each as a path and a fragment.
fn links(path: &str, page: &str) -> Vec<(String, String)> {
    let addresses = page.split(" href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let resolve = |address: &str| {
        let (file, fragment) = address.split_once('#').unwrap_or((address, ""));
        let mut parts = Vec::from_iter(path.split('/'));
        if !file.is_empty() {
            parts.pop();
            for part in file.split('/').filter(|part| *part != ".") {
                match part {
                    ".." => assert!(parts.pop().is_some(), "{address} in {path} leaves the site"),
                    name => parts.push(name),
                }
            }
        }
        (parts.join("/"), fragment.to_owned())
    };
    addresses.filter(|address| !address.contains("://")).map(resolve).collect()
}

/// Follows every link from the start page, and returns all pages. `get` gives the file at a path. Every link
/// must have a target, and every page must link to the start page.
fn crawl(get: impl Fn(&str) -> Option<String>) -> Pages {
    let mut files = BTreeMap::from([(START.to_owned(), get(START).expect("a start page"))]);
    let mut waiting = vec![START.to_owned()];
    while let Some(path) = waiting.pop() {
        let links = links(&path, &files[&path]);
        assert!(
            path == START || links.iter().any(|it| it.0 == START),
            "{path} has no link upwards"
        );
        for (target, fragment) in links {
            let file = files.entry(target.clone()).or_insert_with(|| {
                waiting.extend(target.ends_with(".html").then(|| target.clone()));
                get(&target).unwrap_or_else(|| panic!("{path} has a dead link to {target}"))
            });
            let has_fragment = fragment.is_empty() || file.contains(&format!(" id=\"{fragment}\""));
            assert!(has_fragment, "{path} has a dead link to {target}#{fragment}");
        }
    }
    files.retain(|path, _| path.ends_with(".html"));
    files
}

/// All pages that `site` exports into the folder `site`.
fn exported_pages(dir: &TestFolder) -> Pages {
    expect(dir, 0, "site", "");
    let read = |path: &str| fs::read(dir.path().join("site").join(path)).ok();
    crawl(|path| Some(String::from_utf8_lossy_owned(read(path)?)))
}

/// All pages that `serve` delivers.
fn served_pages(dir: &TestFolder) -> Pages {
    let mut server = dir.start(&["serve", "--port=0"]);
    let printed = || text(&dir.path().join("stdout"));
    assert!(
        server.until("the server listens", |_| printed().ends_with('\n')),
        "{}",
        server.stderr()
    );
    let address = printed().trim().trim_start_matches("http://").trim_end_matches('/').to_owned();
    crawl(|path| {
        let mut stream = TcpStream::connect(&address).expect("the server listens");
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT)).expect("the timeout is not zero");
        let request = format!("GET /{path} HTTP/1.0\r\nHost: {address}\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("the server reads");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("the server answers");
        let response = String::from_utf8_lossy(&response);
        let (head, body) = response.split_once("\r\n\r\n")?;
        head.starts_with("HTTP/1.0 200").then(|| body.to_owned())
    })
}

#[track_caller]
fn assert_links(pages: &Pages, from: &str, targets: &[&str]) {
    let linked = BTreeSet::from_iter(links(from, &pages[from]).into_iter().map(|it| it.0));
    for target in targets {
        assert!(linked.contains(*target), "{from} does not link to {target}: {linked:#?}");
    }
}

fn every_link_works() {
    let dir = red_results();
    let in_site = |folder: &Path| {
        let results = dir.path().join("results");
        folder.strip_prefix(results).expect("it is below the results").display().to_string()
    };
    let red = in_site(&night(&dir, "small", "record.json"));
    let search = in_site(&night(&dir, "hunt", "hunt.json"));
    edit(&dir, "mine.toml", DEFECT, "correct");
    let ended = expect(&dir, 0, RUN_SUITE, "not seen");
    let index = ended.stdout.lines().find_map(|line| line.strip_prefix("index")).expect("a page");
    let green = dir.path().join(index.trim());

    let (exported, served) = (exported_pages(&dir), served_pages(&dir));
    for pages in [&exported, &served] {
        assert_links(pages, START, &["small/trends.html", "runs.html"]);
        assert_links(pages, &in_site(&green), &[&format!("{red}/findings/1.html")]);
        for campaign in [&red, &search] {
            let [index, finding] = [START, "findings/1.html"].map(|it| format!("{campaign}/{it}"));
            assert_links(pages, START, &[&index, &finding]);
            assert_links(pages, &finding, &[&index]);
            let mut linked = links(&finding, &pages[&finding]).into_iter().map(|it| it.0);
            let report = linked.find(|it| it.ends_with("/report.html")).expect("a link to its run");
            assert_links(pages, &report, &[&index, &finding]);
            assert_links(pages, "runs.html", &[&report]);
            assert!(pages[&report].contains("n1/audit"));
        }
        assert!(
            pages["runs.html"].contains("Lost write"),
            "the search needs the titles of failures"
        );
        let trends = &pages["small/trends.html"];
        assert!(
            trends.contains("class=\"failed\" d=\"M") && !trends.contains("dashed:"),
            "{trends}"
        );
    }
    for (path, page) in &exported {
        assert!(served.contains_key(path), "`serve` lacks {path}");
        assert!(!page.contains(&*dir.path().to_string_lossy()), "{path} has an absolute path");
    }

    edit(&dir, "mine.toml", "correct", DEFECT);
    crate::printed_commands::assert_all_repeat(&dir, &exported);

    expect(&dir, 0, "prune --keep=1 --keep-valid=0", "removed 1 older");
    reachable(&green);
    for pages in [exported_pages(&dir), served_pages(&dir)] {
        assert!(pages[&in_site(&green)].contains("not seen"));
        assert!(!pages.contains_key(&format!("{red}/{START}")));
    }
}
