//! The manual: its links, the pages that hints name, and the commands of its guides.
//!
//! Each line of a guide's `sh` blocks runs in a folder with the files of `init`. A comment on the line
//! before a block changes that: `<!-- file: NAME -->` saves the block, and `<!-- not run: REASON -->`
//! skips it.

use std::fs;
use std::path::{Path, PathBuf};

use test_runner::Requirement::{Etcd, Namespaces, Python, Simulation};
use test_runner::Test;

use crate::first_steps::{CHECKOUT, Installed, exit_code};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick("manual::every_link_has_a_target", &[], every_link_has_a_target),
        Test::quick("manual::every_hint_names_a_page", &[], every_hint_names_a_page),
        Test::quick("manual::every_page_is_in_the_book", &[], every_page_is_in_the_book),
        Test::full(
            "manual::the_guides_work",
            &[Namespaces, Simulation, Python, Etcd],
            the_guides_work,
        ),
    ]
}

fn in_checkout(path: &str) -> PathBuf {
    Path::new(CHECKOUT).join(path)
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy_owned(fs::read(path).expect("the checkout is readable"))
}

/// The files below a folder, without the output of builds and runs.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = walkdir::WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter();
    entries
        .filter_entry(|entry| entry.file_name() != "target" && entry.file_name() != "results")
        .map(|entry| entry.expect("the checkout is readable"))
        .filter_map(|entry| entry.file_type().is_file().then(|| entry.into_path()))
        .collect()
}

fn pages(folder: &str) -> Vec<PathBuf> {
    let mut pages = files(&in_checkout(folder));
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    assert!(!pages.is_empty(), "{folder} has pages");
    pages
}

/// A page without its code blocks.
fn prose(page: &Path) -> String {
    read(page).split("```").step_by(2).collect()
}

/// The anchor that GitHub and mdBook give to a heading.
fn anchor(heading: &str) -> String {
    let mut anchor = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    anchor.retain(|sign| sign.is_alphanumeric() || "-_".contains(sign));
    anchor
}

/// Whether a relative link on this page leads to a file, and to a heading if it names one.
fn has_target(page: &Path, link: &str) -> bool {
    let (file, section) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let is_section = |line: &str| line.starts_with('#') && anchor(line) == section;
    target.exists() && (section.is_empty() || prose(&target).lines().any(is_section))
}

fn every_link_has_a_target() {
    let readme = in_checkout("README.md");
    assert!(!has_target(&readme, "none-such.md") && !has_target(&readme, "#none-such"));
    let mut all = Vec::from_iter(["docs", "harness", "server"].into_iter().flat_map(pages));
    all.extend(
        ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "BUILDING.md", "TESTING.md"]
            .map(in_checkout),
    );
    let mut broken = Vec::new();
    for page in &all {
        let text = prose(page);
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if !link.contains("://") && !has_target(page, link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "links without a target:\n{}", broken.join("\n"));
}

/// Covers hints, help, comments, adapter files and scripts.
fn every_hint_names_a_page() {
    let readme = in_checkout("README.md");
    let folders = ["harness", "server", "workloads", "proto", "deploy", ".ci", ".github"];
    let mut checked = 0;
    let mut broken = Vec::new();
    for source in folders.iter().flat_map(|folder| files(&in_checkout(folder))) {
        let text = read(&source);
        let lines = text.lines().filter(|line| line.contains("docs/"));
        let is_boundary = |sign: char| !sign.is_alphanumeric() && !"/.-_#".contains(sign);
        for word in lines.flat_map(|line| line.split(is_boundary)) {
            if word.starts_with("docs/") && word.contains(".md") {
                checked += 1;
                if !has_target(&readme, word.trim_end_matches('.')) {
                    broken.push(format!("{}: {word}", source.display()));
                }
            }
        }
    }
    assert!(checked > 0, "the sources name pages");
    assert!(broken.is_empty(), "no such page or heading:\n{}", broken.join("\n"));
}

fn every_page_is_in_the_book() {
    let summary = in_checkout("docs/SUMMARY.md");
    let contents = read(&summary);
    for page in pages("docs") {
        let name = page.strip_prefix(in_checkout("docs")).expect("it is in that folder").display();
        assert!(
            page == summary || contents.contains(&format!("]({name})")),
            "SUMMARY.md lacks {name}"
        );
    }
}

fn the_guides_work() {
    for guide in pages("docs/guides") {
        follow(&read(&guide));
    }
}

fn follow(guide: &str) {
    let user = Installed::new();
    if !guide.contains("\nbreakwater init") {
        user.expect(0, "breakwater init --language python");
    }
    let mut parts = guide.split("```");
    while let (Some(before), Some(block)) = (parts.next(), parts.next()) {
        let marker = before.lines().next_back().unwrap_or_default();
        let (language, content) = block.split_once('\n').expect("a block has lines");
        if let Some(name) = marker.strip_prefix("<!-- file: ") {
            let file = user.dir.path().join("home").join(name.trim_end_matches(" -->"));
            fs::write(file, content).expect("the folder is ours");
        } else if language == "sh" && !marker.starts_with("<!-- not run: ") {
            for line in content.lines() {
                let (command, comment) = line.split_once(" # ").unwrap_or((line, ""));
                // Other programs might change the machine.
                assert!(command.starts_with("breakwater "), "mark its block `not run`: {line}");
                user.expect(exit_code(comment), command);
            }
        }
    }
}
