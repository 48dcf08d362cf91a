//! The subcommands `completions` and `man`, which are made from the definition of the command line.

use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::Shell;
use platform::output;
use report::exit_code::Tally;
use runner::usage::BadUsage;

/// Options of `completions`.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

/// Options of `man`.
#[derive(Debug, Args)]
pub struct ManArgs {
    /// Folder for the pages, such as ~/.local/share/man/man1
    folder: PathBuf,
}

/// Prints the completion script of a shell.
pub fn completions(args: &CompletionsArgs, mut program: Command) -> Tally {
    let name = program.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut program, name, &mut script);
    output::result(&String::from_utf8_lossy(&script));
    Tally::single_success()
}

/// Writes a man page for the program, and one for each of its commands.
pub fn man_pages(ManArgs { folder }: &ManArgs, program: Command) -> anyhow::Result<Tally> {
    let name = program.get_name().to_owned();
    let program = program.display_name(name);
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(program, folder))
        .map_err(|error| BadUsage(format!("cannot write to {}: {error}", folder.display())))?;
    Ok(Tally::single_success())
}
