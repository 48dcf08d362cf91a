//! Options of a run beside the released ones of `cli`; see `invocation`.

use std::time::Duration;

use clap::Args;
use serde_json::Value;

use crate::usage::duration;

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct RunExtras {
    /// Time without operations before the final reads, in which an eventually consistent system can
    /// converge
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub(crate) settle: Option<Duration>,
}

impl RunExtras {
    /// Adds those that are set to the options in `run.json`, from which scenarios are made.
    pub(super) fn add_to(&self, options: &mut Value) {
        if let Some(settle) = self.settle {
            options["settle"] = humantime::format_duration(settle).to_string().into();
        }
    }
}
