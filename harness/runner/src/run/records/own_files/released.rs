//! Finds the files of a campaign of version 0.3.0, which kept no record.

use std::fs;
use std::path::{Path, PathBuf};

use super::children;
use crate::run::records::KEPT_FILES_POOL;
use crate::run::records::run_folder::CREATED;

/// The files of a campaign whose release kept no record, as far as its other files tell.
pub(super) fn of_released_campaign(folder: &Path) -> Vec<PathBuf> {
    let mut names = Vec::from(
        [
            CREATED,
            "record.json",
            "hunt.json",
            "shard.json",
            "merged.json",
            "findings.json",
            "functions.txt",
            "ordinary-functions.json",
            "index.html",
            "junit.xml",
            "summary.md",
            "sample/report.html",
            KEPT_FILES_POOL,
        ]
        .map(PathBuf::from),
    );
    let pages = (1..).map(|number| PathBuf::from(format!("findings/{number}.html")));
    for page in pages.take_while(|page| folder.join(page).exists()) {
        names.extend(["html", "md", "toml"].map(|extension| page.with_extension(extension)));
    }
    let search = fs::read_to_string(folder.join("hunt.json")).unwrap_or_default();
    for path in [children(folder), children(&folder.join("runs"))].concat() {
        let name = path.trim_prefix(folder);
        // A search stores the command `explore --plan FOLDER/NAME.toml` for each fault plan that it wrote.
        let end = format!("/{}", name.display());
        let mut commands = search.split("--plan ").skip(1).flat_map(|rest| rest.split('"').next());
        let is_plan = end.ends_with(".toml") && commands.any(|it| it.contains(&end));
        // The folder of a child process has its output, and that of negative controls has their options.
        let is_of_process = name.starts_with("runs") && path.join("stderr.txt").exists();
        let is_of_controls = end.starts_with("/controls") && path.join("specs.json").exists();
        if is_plan || is_of_process || is_of_controls {
            names.push(name.to_owned());
        }
    }
    // Runs create the pool when they need it.
    names.retain(|name| name == KEPT_FILES_POOL || folder.join(name).exists());
    names
}
