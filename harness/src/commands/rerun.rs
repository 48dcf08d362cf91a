//! The options that `replay`, `shrink`, `why` and `crash-points` share: they run a recorded run again.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use nix::sys::signal::Signal;
use platform::output;
use report::recorded_run;

use super::{crash_points, replay, shrink, why};
use crate::cli::Command;
use crate::run::args::World;
use crate::run::pool::cores;
use crate::run::recorded_images;
use crate::run::subject::{DEFAULT_SYSTEM, Subject};
use crate::scenario::Scenario;
use crate::usage::BadUsage;

/// Cores for each run in the real world, whose result depends on its timing.
const CORES_OF_A_REAL_RUN: usize = 4;
/// Lines of stderr that are shown for a run that failed.
pub(super) const STDERR_LINES: usize = 4;

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Args)]
pub(crate) struct RerunExtras {
    /// Number of concurrent runs; 0 for one sealed run on each core, or one real run on four
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    jobs: u16,
    /// Description of the system, instead of the recorded one: a file that moved, or a repair
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
    /// Image of the harness that made a sealed run in a container, instead of the recorded name: an
    /// archive or another name; `none` uses this machine
    #[arg(long, value_name = "IMAGE", conflicts_with = "adapter")]
    harness_image: Option<String>,
}

impl RerunExtras {
    /// The subcommands that have these options.
    pub(crate) const COMMANDS: [&str; 4] = ["replay", "shrink", "why", "crash-points"];

    /// Adds the options to a subcommand, if it is one of [`Self::COMMANDS`].
    pub(crate) fn add_to(subcommand: clap::Command) -> clap::Command {
        if Self::COMMANDS.contains(&subcommand.get_name()) {
            Self::augment_args(subcommand)
        } else {
            subcommand
        }
    }

    /// Runs one of [`Self::COMMANDS`], and returns its exit code.
    pub(crate) fn run(&self, command: &Command) -> anyhow::Result<i32> {
        let result = match command {
            Command::Why(args) => return why::run_with(args, &self.resolve(&args.run)?),
            Command::Replay(args) => {
                replay::replay_with(args, &self.resolve(&args.run)?).map_err(Into::into)
            }
            Command::Shrink(args) => {
                shrink::shrink_with(args, &self.resolve(&args.run)?).map_err(Into::into)
            }
            Command::CrashPoints(args) => {
                crash_points::crash_points_with(args, &self.resolve(&args.run)?)
            }
            _ => unreachable!("no other command has these options"),
        };
        // Every error of these three has the exit code of bad usage.
        result.map_err(|error| BadUsage(output::chain(error.as_ref())).into())
    }

    fn resolve(&self, run: &Path) -> Result<Rerun, BadUsage> {
        // Checked first, because a built-in adapter is written to this folder.
        let info = recorded_run::info(run).map_err(|error| BadUsage(error.to_string()))?;
        if self.adapter.is_none() {
            recorded_images::pin(&info);
            recorded_images::enter_harness(run, &info, self.harness_image.as_deref())?;
        }
        let adapter =
            self.adapter.as_deref().map(|path| Subject::resolve(DEFAULT_SYSTEM, Some(path), run));
        Ok(Rerun { jobs: self.jobs.into(), subject: adapter.transpose()? })
    }
}

/// The checked [`RerunExtras`].
#[derive(Default)]
pub(crate) struct Rerun {
    /// Zero for the default.
    jobs: usize,
    /// The system of `--adapter`.
    subject: Option<Subject>,
}

impl Rerun {
    pub(super) fn replaces_adapter(&self) -> bool {
        self.subject.is_some()
    }

    /// The options of a run that `--adapter` replaces.
    fn replaced(&self) -> Option<[(&'static str, String); 2]> {
        let subject = self.subject.as_ref()?;
        let adapter = subject.adapter.as_ref()?.display().to_string();
        Some([("system", subject.entry.name.to_owned()), ("adapter", adapter)])
    }

    /// Arguments that take precedence over a recorded scenario.
    pub(super) fn arguments(&self) -> impl Iterator<Item = OsString> {
        self.replaced()
            .into_iter()
            .flatten()
            .map(|(name, value)| format!("--{name}={value}").into())
    }

    /// The recorded scenario with the new adapter.
    pub(super) fn applied_to(&self, mut scenario: Scenario) -> Scenario {
        for (name, value) in self.replaced().into_iter().flatten() {
            scenario.options.set(name, value);
        }
        scenario
    }

    /// Number of concurrent runs of this scenario.
    pub(super) fn jobs(&self, scenario: &Scenario) -> usize {
        if scenario.options.get("system").as_deref() == Some("external") {
            if self.jobs > 1 {
                output::note("warning: --jobs has no effect: the runs would meet in one cluster");
            }
            return 1;
        }
        match self.jobs {
            0 if is_sealed(scenario) => cores(),
            0 => (cores() / CORES_OF_A_REAL_RUN).max(1),
            given => given,
        }
    }
}

pub(super) fn is_sealed(scenario: &Scenario) -> bool {
    scenario.options.get("world") == Some(World::Sealed.to_string())
}

/// The signal for a run that is no longer needed. A real run must heal its faults first.
pub(super) fn cancel_signal(scenario: &Scenario) -> Signal {
    if is_sealed(scenario) { Signal::SIGKILL } else { Signal::SIGTERM }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Options;

    fn scenario(name: &str, value: &str) -> Scenario {
        let mut options = Options::default();
        options.set(name, value);
        Scenario::new(String::new(), options, Vec::new())
    }

    #[test]
    fn real_runs_get_more_cores_and_an_external_cluster_one_run() {
        let jobs = |jobs, name, value| Rerun { jobs, subject: None }.jobs(&scenario(name, value));
        assert_eq!(jobs(0, "world", "sealed"), cores());
        assert_eq!(jobs(0, "system", "etcd"), (cores() / 4).max(1));
        assert_eq!(jobs(7, "system", "etcd"), 7);
        assert_eq!(jobs(7, "system", "external"), 1);
    }
}
