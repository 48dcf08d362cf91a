//! The subcommand `describe`: prints the description of a built-in system.

use platform::output;
use report::exit_code;
use systems::{SYSTEMS, description_text};

use crate::usage::unknown;

pub(crate) fn run(system: &str) -> anyhow::Result<i32> {
    let Some(text) = description_text(system) else {
        let names = SYSTEMS.iter().map(|entry| entry.name);
        let described = names.filter(|name| description_text(name).is_some());
        return Err(unknown("built-in system", system, described).into());
    };
    output::result(text);
    Ok(exit_code::VALID)
}
