//! The subcommand `init`: writes the built-in example to a folder, as the start of an adapter file.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::exit_code::Tally;
use runner::bundled::{self, ADAPTER_FILE_NAME, Language};
use runner::run::command_line;
use runner::usage::BadUsage;

#[derive(Debug, Args)]
pub struct InitArgs {
    /// Folder for the files; none of them may exist
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// The language of the client program; the server is always in Python
    #[arg(long, value_enum, default_value_t = Language::Python)]
    language: Language,
}

pub fn run(args: &InitArgs) -> anyhow::Result<Tally> {
    let mut files = bundled::example_files(args.language);
    files.extend(bundled::SCHEMAS.map(|(name, text)| (name, text.to_owned())));
    write_new(&args.folder, &files)?;
    let written = |(name, _): &(&str, String)| format!("wrote {}\n", shown(&args.folder, name));
    let mut text: String = files.iter().map(written).collect();
    text.push_str("\nNext:\n");
    text.extend(next_commands(args).iter().map(|command| format!("  {command}\n")));
    output::result(&text);
    Ok(Tally::single_success())
}

/// Writes nothing if one of the files exists.
fn write_new(folder: &Path, files: &[(&str, String)]) -> Result<(), BadUsage> {
    let exists = |name: &str| folder.join(name).symlink_metadata().is_ok();
    if let Some((name, _)) = files.iter().find(|(name, _)| exists(name)) {
        return Err(BadUsage(format!(
            "{} exists, so nothing was written\nhint: name another folder: `init FOLDER`",
            shown(folder, name)
        )));
    }
    fs::create_dir_all(folder.join("schemas"))
        .map_err(|error| BadUsage(format!("cannot create {}: {error}", folder.display())))?;
    for (name, text) in files {
        File::create_new(folder.join(name))
            .and_then(|mut file| file.write_all(text.as_bytes()))
            .map_err(|error| BadUsage(format!("cannot write {}: {error}", shown(folder, name))))?;
    }
    Ok(())
}

/// The path of a file as a word for a shell.
fn shown(folder: &Path, name: &str) -> String {
    let path = folder.join(name);
    let path = path.trim_prefix(".");
    command_line::quoted(path.as_os_str())
}

/// Commands for the current folder, in which a relative path of this program stays valid.
fn next_commands(args: &InitArgs) -> Vec<String> {
    let build = args.language.build_command().map(|build| match args.folder == Path::new(".") {
        true => build.to_owned(),
        false => format!("(cd {} && {build})", command_line::quoted(args.folder.as_os_str())),
    });
    let program = command_line::program();
    let file = shown(&args.folder, ADAPTER_FILE_NAME);
    let commands = [
        format!("{program} doctor --adapter {file}"),
        format!("{program} hunt --adapter {file} --findings 1"),
    ];
    build.into_iter().chain(commands).collect()
}
