//! The subcommand `describe`: prints the adapter file of a built-in system, or that of a compose file.

use std::path::Path;

use platform::output;
use report::exit_code::Tally;
use runner::usage::{BadUsage, unknown_name_error};
use systems::{SYSTEMS, adapter_file_text, explain_compose_file};

/// Options of `describe`.
#[derive(Debug, clap::Args)]
pub struct DescribeArgs {
    /// The system, or a compose file; see `list systems` and docs/reference/compose.md
    system: String,
}

pub fn run(DescribeArgs { system }: &DescribeArgs) -> anyhow::Result<Tally> {
    match adapter_file_text(system) {
        Some(text) => output::result(text),
        None if system.contains(['.', '/']) => {
            let path = std::path::absolute(Path::new(system))?;
            let text = explain_compose_file(&path, path.parent().unwrap_or(&path));
            output::result(&text.map_err(|reason| BadUsage(format!("{system}: {reason}")))?);
        }
        None => {
            let names = SYSTEMS.iter().map(|entry| entry.name);
            let adapted = names.filter(|name| adapter_file_text(name).is_some());
            return Err(unknown_name_error("built-in system", system, adapted).into());
        }
    }
    Ok(Tally::single_success())
}
