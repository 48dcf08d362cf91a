//! The subcommands `completions` and `man`, which are made from the definition of the command line.

use std::path::Path;

use clap::Command;
use clap_complete::Shell;
use platform::output;
use report::exit_code;

use crate::usage::BadUsage;

/// Prints the completion script of a shell.
pub(crate) fn completions(shell: Shell, mut program: Command) -> i32 {
    let name = program.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, name, &mut script);
    output::result(&String::from_utf8_lossy(&script));
    exit_code::VALID
}

/// Writes a man page for the program, and one for each of its commands.
pub(crate) fn man_pages(folder: &Path, program: Command) -> anyhow::Result<i32> {
    let name = program.get_name().to_owned();
    let program = program.display_name(name);
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(program, folder))
        .map_err(|error| BadUsage(format!("write to {}: {error}", folder.display())))?;
    Ok(exit_code::VALID)
}
