//! Options of a run beside the released ones of `cli`; see `invocation`.

use std::time::Duration;

use clap::Args;
use platform::disk::DiskModel;
use sealed::halt::Halt;
use serde_json::Value;

use super::args::RunArgs;
use super::options::RunOptions;
use crate::sealed_world::search_path;
use crate::usage::{BadUsage, duration};

/// The key of `--disk-model` in `run.json`.
pub(super) const DISK_MODEL: &str = "disk_model";

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct RunExtras {
    /// Time without operations before the final reads, in which an eventually consistent system can
    /// converge
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub(crate) settle: Option<Duration>,
    /// What a power loss may do to changes that were not synced: `ext4` (the default) is like ext4
    /// with its default options, `posix` has all that POSIX allows
    #[arg(long, value_name = "MODEL")]
    pub(crate) disk_model: Option<DiskModel>,
    /// Folders with programs, separated by colons. A sealed world searches them before the usual
    /// ones; by default they are those of your PATH with a program that the description names
    #[arg(long, value_parser = search_path::parse, value_name = "FOLDERS")]
    pub(crate) search_path: Option<String>,
    /// The place at which a sealed world halts, as `debug` gives it
    #[arg(long, hide = true, value_parser = |text: &str| serde_json::from_str::<Halt>(text))]
    pub(crate) halt: Option<Halt>,
}

impl RunExtras {
    /// Checks the options of a run with these. Must be called while the process has one thread.
    pub(crate) fn resolve(&self, args: RunArgs) -> Result<RunOptions, BadUsage> {
        let Some(folders) = &self.search_path else { return RunOptions::resolve(args) };
        search_path::apply(folders, args.world);
        RunOptions::resolve(args).map_err(|BadUsage(mut message)| {
            if message.contains("PATH") || message.contains("No such file") {
                message += "\nhint: this run has a --search-path, perhaps from its scenario; give another one";
            }
            BadUsage(message)
        })
    }

    /// Adds those that are set to the options in `run.json`, from which scenarios are made.
    pub(super) fn add_to(&self, options: &mut Value) {
        if let Some(settle) = self.settle {
            options["settle"] = humantime::format_duration(settle).to_string().into();
        }
        if let Some(model) = self.disk_model {
            options[DISK_MODEL] = model.to_string().into();
        }
        if let Some(folders) = &self.search_path {
            options["search_path"] = folders.as_str().into();
        }
    }
}
