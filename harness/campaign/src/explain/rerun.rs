//! The options that `replay`, `shrink`, `why` and `crash-points` share: they run a recorded run again.

use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::recorded_run;
use report::results::RunInfo;
use runner::run::RunSpec;
use runner::run::prepare::moved;
use runner::run::prepare::subject::Subject;
use runner::run::records::{recorded_images, recorded_variables};
use runner::run::simulation::{kept_files, repetition};
use serde::{Deserialize, Serialize};

use crate::acceptance::{Accepted, AcceptedFile};
use crate::executor::pool::cores;
use crate::explain::kept_test;

/// Number of cores reserved for each real run, because its result depends on timing.
const CORES_OF_A_REAL_RUN: usize = 4;

/// The way in which a recorded run is made again.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
pub struct RerunOptions {
    /// Number of concurrent runs; 0 for one simulated run per core, or one real run per four cores
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    pub jobs: u16,
    /// Adapter file to use instead of the recorded one: a file that moved, or a fixed version
    #[arg(long, value_name = "FILE")]
    pub adapter: Option<PathBuf>,
    /// Image of the harness that made a simulated run in a container, instead of the recorded name: an
    /// archive or another name; `none` uses only this machine's files, and no kept files either
    #[arg(long, value_name = "IMAGE", conflicts_with = "adapter")]
    harness_image: Option<String>,
}

/// A recorded run that is to be executed again.
pub struct Rerun {
    pub info: RunInfo,
    /// The options and steps of the run, on the system of `--adapter` if that is given.
    pub spec: RunSpec,
    /// The system of `--adapter`.
    pub subject: Option<Subject>,
    /// Number of concurrent runs.
    pub jobs: usize,
}

impl RerunOptions {
    /// Restores the environment of the recorded `run`: restarts this command in the run's container image,
    /// or restores the files that were saved with the run. Must be called while the process has one thread.
    pub fn enter_world(&self, run: &Path) -> anyhow::Result<()> {
        if self.adapter.is_none() {
            let info = recorded_run::info(run)?;
            recorded_images::pin(&info);
            recorded_images::enter_harness(run, &info, self.harness_image.as_deref())?;
        }
        self.restore_files(run)
    }

    /// Restores the files that were saved with `run`, without entering a container image of the harness.
    pub fn restore_files(&self, run: &Path) -> anyhow::Result<()> {
        repetition::restore_file_limit(run)?;
        if self.adapter.is_some() || self.harness_image.as_deref() == Some("none") {
            return Ok(());
        }
        let info = recorded_run::info(run)?;
        recorded_images::pin(&info);
        // The programs that export images need the machine's libraries. The run reports a missing image.
        let _ = recorded_images::load(&info, |_| true);
        let adapter_file = read_original_spec(run).ok().and_then(|spec| spec.adapter.clone());
        kept_files::restore(run, adapter_file.as_deref()).map_err(|error| {
            let folder = run.join(runner::run::records::KEPT_FILES);
            let hint = "hint: without that folder, the run uses the files of this machine";
            let text = format!("restore {}: {error:#}\n{hint}", folder.display());
            runner::usage::BadUsage(text).into()
        })
    }

    pub fn open(&self, run: &Path) -> anyhow::Result<Rerun> {
        // Checked first, because a built-in adapter is written to this folder.
        let info = recorded_run::info(run)?;
        let subject =
            self.adapter.as_deref().map(|path| Subject::from_file(path, run)).transpose()?;
        let mut spec = RunSpec::from_run(run)?;
        match &subject {
            Some(subject) => spec = subject.applied_to(spec),
            None => recorded_images::pin(&info),
        }
        spec.adapter
            .iter()
            .for_each(|adapter_file| recorded_variables::warn_of_changes(run, adapter_file));
        Ok(Rerun { info, jobs: self.jobs_for(&spec), spec, subject })
    }

    pub fn jobs_for(&self, spec: &RunSpec) -> usize {
        if spec.system == "external" {
            if self.jobs > 1 {
                output::note(
                    "warning: --jobs has no effect: concurrent runs would share one cluster",
                );
            }
            return 1;
        }
        match self.jobs {
            0 if spec.is_simulated() => cores(),
            0 => (cores() / CORES_OF_A_REAL_RUN).max(1),
            given => given.into(),
        }
    }
}

/// The accepted findings that `shrink` and `why` ignore for the run in this folder.
pub fn accepted_findings_for(run: &Path) -> Result<Accepted, runner::usage::BadUsage> {
    let adapter_file = kept_test::adapter_file_of(run);
    let accepted = AcceptedFile::default().or_beside(adapter_file.as_deref()).read()?;
    Ok(accepted.for_adapter_file(adapter_file.as_deref()))
}

/// Reads the options of the run in this folder from its scenario file, with the current paths of its files.
pub fn read_original_spec(run: &Path) -> Result<RunSpec, runner::usage::BadUsage> {
    RunSpec::from_scenario(run.join(runner::scenario::FILE)).map(moved::with_current_paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use runner::run::World;

    #[test]
    fn real_runs_get_more_cores_and_an_external_cluster_one_run() {
        let jobs = |jobs, spec| RerunOptions { jobs, ..RerunOptions::default() }.jobs_for(&spec);
        let of_system = |name| RunSpec::default().system(name);
        assert_eq!(jobs(0, RunSpec::default().world(World::Sealed)), cores());
        assert_eq!(jobs(0, of_system("etcd")), (cores() / 4).max(1));
        assert_eq!(jobs(7, of_system("etcd")), 7);
        assert_eq!(jobs(7, of_system("external")), 1);
    }
}
