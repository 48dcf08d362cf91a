//! The web site of a folder of results. The subcommand `site` writes it into a folder, and `serve` delivers it.
//!
//! ```text
//! index.html ─┬─ SUITE/index.html, SUITE/trends.html
//!             ├─ SUITE/DATE/index.html ─┬─ findings/1.html ── runs/…/report.html
//!             ├─ hunt/DATE/index.html ──┘
//!             └─ runs.html ── …/report.html
//! ```
//!
//! A page has the same path in the site as in the results. The two commands differ only in the stored files that
//! they include: `serve` has all runs, and `site` the failed runs of suites and searches that fit into its size limit.
//! Every page passes through [`Site::publish`], so also those of earlier releases link upwards and have no dead link.

mod export;
mod install;
pub(crate) mod listing;
pub(crate) mod page;

use std::collections::BTreeMap;
use std::path::Path;

use campaign::archive::CampaignGroup;
use campaign::executor::file_tree::{groups, is_below};
use campaign::executor::folder::{CampaignFolders, INDEX};
use campaign::render::links::{Link, rewrite_links};
use campaign::{search, suites};

pub use self::export::{SiteArgs, run};

/// The page that lists the runs.
pub(crate) const RUN_LIST: &str = "runs.html";
pub(crate) const REPORT: &str = "report.html";
/// The page of a campaign that stands in for the reports of its missing runs.
const NO_REPORT: &str = "no-report.html";

/// The suite runs and searches in a folder of results. All paths are relative to that folder.
pub(crate) struct Site {
    groups: Vec<CampaignGroup>,
    /// The files that are rendered from records, by their paths.
    rendered: BTreeMap<String, String>,
    /// The failed runs of all campaigns, by their folders.
    failed_runs: BTreeMap<String, FailedRun>,
}

struct FailedRun {
    /// The path of the [`NO_REPORT`] page of its campaign.
    stand_in: String,
    /// The path of the page of its first finding.
    finding: Option<String>,
}

impl Site {
    pub(crate) fn read(results: &Path) -> anyhow::Result<Site> {
        let mut all = Vec::new();
        for name in groups(results)? {
            let folder = CampaignFolders::new(results, &name)?;
            all.extend([suites::archive::read(&folder)?, search::archive::read(&folder)]);
        }
        all.retain(|group| !group.campaigns.is_empty());
        all.sort_by_key(|group| !group.is_suite);

        let (mut rendered, mut failed_runs) = (BTreeMap::new(), BTreeMap::new());
        for CampaignGroup { name, campaigns, rendered: files, .. } in &mut all {
            rendered.extend(files.drain(..).map(|(path, text)| (format!("{name}/{path}"), text)));
            for campaign in campaigns {
                // The paths come from a record, which may be from another machine.
                campaign.runs.retain(|run| is_below(run));
                campaign.further_runs.retain(|run| is_below(run));
                let path = |path: &str| format!("{name}/{}/{path}", campaign.name);
                for run in campaign.runs.iter().chain(&campaign.further_runs) {
                    let finding = campaign.findings.iter().find(|(_, runs)| runs.contains(run));
                    let finding = finding.map(|(page, _)| path(page));
                    failed_runs.insert(path(run), FailedRun { stand_in: path(NO_REPORT), finding });
                    let stand_in = || page::no_report(campaign.job_url.as_deref());
                    rendered.entry(path(NO_REPORT)).or_insert_with(stand_in);
                }
            }
        }
        Ok(Site { groups: all, rendered, failed_runs })
    }

    /// The content of the file at `path`, if it is rendered from records.
    pub(crate) fn rendered(&self, path: &str) -> Option<&str> {
        self.rendered.get(path).map(String::as_str)
    }

    /// Prepares the HTML `page` for its `path` in the site: adds links to the pages above it, and removes the
    /// links to missing files. `is_stored` tells whether the site includes a file of the results.
    pub(crate) fn publish(
        &self,
        path: &str,
        page: &str,
        is_stored: &dyn Fn(&str) -> bool,
    ) -> String {
        let exists = |path: &str| {
            [INDEX, RUN_LIST].contains(&path) || self.rendered.contains_key(path) || is_stored(path)
        };
        let to_root = "../".repeat(path.matches('/').count());
        let page = rewrite_links(page, |link| match resolve(path, link) {
            Some(target) if exists(&target) => Link::Keep,
            Some(target) if let Some(text) = as_text_file(&target).filter(|it| exists(it)) => {
                Link::Redirect(format!("{to_root}{text}"))
            }
            target => match target.and_then(|target| self.failed_run_of(&target)) {
                Some(run) => Link::Redirect(format!("{to_root}{}", run.stand_in)),
                None => Link::Remove,
            },
        });
        let mut above = self.pages_above(path);
        above.retain(|(_, target)| target != path && exists(target));
        page::with_navigation(&page, &to_root, &above)
    }

    /// The failed run whose report has this path.
    fn failed_run_of(&self, report: &str) -> Option<&FailedRun> {
        self.failed_runs.get(report.strip_suffix(REPORT)?.strip_suffix('/')?)
    }

    /// The names and paths of the pages that may lie above `path`, from the start page downwards.
    fn pages_above(&self, path: &str) -> Vec<(String, String)> {
        let mut pages = vec![("Results".to_owned(), INDEX.to_owned())];
        for (end, _) in path.match_indices('/') {
            let name = path[..end].rsplit('/').next().unwrap_or_default();
            let name = match path[..end].split_once('/') {
                Some((search::GROUP, name)) => format!("Search {name}"),
                _ => name.to_owned(),
            };
            pages.push((name, format!("{}/{INDEX}", &path[..end])));
        }
        match self.failed_run_of(path).and_then(|run| run.finding.as_ref()) {
            Some(finding) => {
                let number = finding.rsplit(['/', '.']).nth(1).unwrap_or_default();
                pages.push((format!("Finding {number}"), finding.clone()));
            }
            None if Path::new(path).ends_with(REPORT) => {
                pages.insert(1, ("Runs".to_owned(), RUN_LIST.to_owned()))
            }
            None => {}
        }
        pages
    }
}

/// The name that an exported site gives to a log. A static server sends a file as text only if its name ends in `.txt`.
fn as_text_file(path: &str) -> Option<String> {
    (path.ends_with("/log") || path.ends_with(".log")).then(|| format!("{path}.txt"))
}

/// The path in the site to which the relative `link` on the page at `path` leads. `None` if it leaves the site.
fn resolve(path: &str, link: &str) -> Option<String> {
    let mut parts = Vec::from_iter(path.split('/'));
    parts.pop();
    for part in link.split('/') {
        match part {
            "." => {}
            ".." => _ = parts.pop()?,
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}
