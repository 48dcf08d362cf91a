//! Options of a run beside the released ones of `cli`; see `invocation`.

use std::time::Duration;

use clap::Args;
use platform::disk::DiskModel;
use serde_json::Value;

use crate::usage::duration;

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
}

impl RunExtras {
    /// Adds those that are set to the options in `run.json`, from which scenarios are made.
    pub(super) fn add_to(&self, options: &mut Value) {
        if let Some(settle) = self.settle {
            options["settle"] = humantime::format_duration(settle).to_string().into();
        }
        if let Some(model) = self.disk_model {
            options[DISK_MODEL] = model.to_string().into();
        }
    }
}
