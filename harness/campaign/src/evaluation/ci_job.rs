//! The CI job that made a campaign, so that readers of the reports can find its program and its runs.

use std::path::Path;

use runner::run::command_line;
use runner::run::records::machine_paths::{FETCH_COMMAND, FETCHED_RESULTS};
use runner::run::spec::DEFAULT_SYSTEM;
use serde::{Deserialize, Serialize};

use super::{Evaluation, ItemKind};
use crate::grouping::Finding;

/// What the environment of a CI job says about the job. All fields are `None` outside of CI.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CiJob {
    /// The address of the job's web page.
    pub url: Option<String>,
    fetch_command: Option<String>,
    /// The start of a command that replays a fetched run, up to the campaign's folder. For example
    /// `night-7/program/harness replay night-7/results/nightly/2027-01-04`.
    replay_prefix: Option<String>,
}

impl CiJob {
    /// The job of this process, which writes the campaign in `folder`. Knows GitHub Actions and GitLab.
    pub fn current(folder: &Path) -> CiJob {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let on_github = || {
            let [server, repository, run] =
                ["GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_RUN_ID"].map(variable);
            Some(format!("{}/{}/actions/runs/{}", server?, repository?, run?))
        };
        let replay_prefix = |fetched: String| {
            let campaign = folder.strip_prefix(folder.ancestors().nth(2)?).ok()?;
            let folder = command_line::quoted(Path::new(&fetched).join(campaign).as_os_str());
            Some(command_line::with_arguments(&["replay".to_owned(), folder]))
        };
        CiJob {
            url: on_github()
                .or_else(|| variable("CI_JOB_URL"))
                .filter(|url| url.starts_with("http")),
            fetch_command: variable(FETCH_COMMAND),
            replay_prefix: variable(FETCHED_RESULTS).and_then(replay_prefix),
        }
    }
}

impl Evaluation {
    /// Says what another machine needs to replay the failures of a user's system exactly. `None` if there
    /// is no such failure.
    pub(crate) fn needs_of_replay(&self) -> Option<&'static str> {
        let is_of_user =
            |it: &&Finding| !["", DEFAULT_SYSTEM].contains(&it.profile.system.as_str());
        let is_simulated =
            self.failing_findings().filter(is_of_user).map(|it| it.smallest.run.is_simulated);
        Some(if is_simulated.max()? {
            "An exact replay on another machine needs this build of Breakwater, the adapter file, and the \
             programs and files that the simulated run has read. Exports leave those files out, because they \
             may hold secrets. Install the same build of your system there, or request the files with \
             the option --include machine-files of export, or the input keep-files of the GitHub action."
        } else {
            "An exact replay needs a simulated run, and these failures are from real runs. To try their \
             faults again on another machine, you need the adapter file and the same build of your system."
        })
    }

    /// Two commands for a fresh clone: one fetches the job's artifacts, and one repeats the first failure.
    /// `None` if there is no failure with a command, or the job has not said how to fetch its artifacts.
    pub(crate) fn fetch_and_repeat(&self) -> Option<[String; 2]> {
        let item = self.failing_items().find(|item| item.command.is_some())?;
        // `replay` compares the histories, and uses the run's kept files if the job has uploaded them.
        let replay = || {
            let (ItemKind::Finding(number) | ItemKind::Suspect(number)) = item.kind else {
                return None;
            };
            let run = &self.findings[number - 1].smallest.run;
            let folder = run.folder.as_ref().filter(|_| run.is_simulated)?;
            let prefix = self.job.replay_prefix.as_ref()?;
            Some(format!("{prefix}/{}", command_line::quoted(folder.as_ref())))
        };
        Some([self.job.fetch_command.clone()?, replay().or(item.command.clone())?])
    }
}
