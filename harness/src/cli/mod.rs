//! From the command line to its subcommand, and to the exit code.

mod help;
#[cfg(all(test, feature = "store"))]
mod reference;
mod subcommand;

use std::ffi::{OsStr, OsString};
use std::panic::AssertUnwindSafe;

use campaign::executor::pool::NoResultsError;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser};
use platform::{output, stop};
use report::exit_code::Exit;
use runner::run::RunSpec;
use runner::run::prepare::moved;
use runner::run::spec::{Given, RUN_FROM_JSON};
use runner::usage::BadUsage;

use self::subcommand::Subcommand;
pub(crate) use self::subcommand::unreadable_run;

/// Tests distributed systems: runs a cluster, injects faults, and checks what its clients saw.
///
/// Without a command it makes a run, as `run` does; `run --help` lists the options.
///
/// Exit codes: 0 valid, 1 invalid, 2 unknown, 3 not recovered in time, 254 bad usage,
/// 255 harness failure, 130 stopped twice.
#[derive(Debug, Parser)]
#[command(
    name = "harness", version = runner::host::VERSION.as_str(),
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    args_override_self = true
)]
struct CommandLine {
    #[command(subcommand)]
    subcommand: Option<Subcommand>,
    #[command(flatten)]
    run: RunSpec,
}

/// The definition of the whole command line.
pub(crate) fn command() -> clap::Command {
    help::lay_out_program(CommandLine::command())
}

fn parse(arguments: Vec<OsString>) -> Result<(Subcommand, Option<Given>), clap::Error> {
    let matches = help::with_grouped_commands(command()).try_get_matches_from(arguments)?;
    let CommandLine { subcommand, run } = CommandLine::from_arg_matches(&matches)?;
    let subcommand = subcommand.unwrap_or(Subcommand::Run(Box::new(run)));
    let of_run = matches.subcommand_matches("run").unwrap_or(&matches);
    let given = matches!(subcommand, Subcommand::Run(_)).then(|| Given::from_matches(of_run));
    Ok((subcommand, given.transpose()?))
}

/// Makes the run of a command line, with the options of the files that it names.
fn run_given(mut given: Given) -> anyhow::Result<i32> {
    moved::use_own_adapter_file(&mut given)?;
    let (spec, has_rate) = given.merged()?;
    Subcommand::Run(Box::new(RunSpec { lacks_rate: !has_rate, is_from_user: true, ..spec }))
        .perform()
}

/// Makes the run that a parent process has given.
fn run_from_json(out: &OsStr, file: Option<&OsString>) -> anyhow::Result<i32> {
    let spec = match file {
        Some(file) => RunSpec::from_json(std::fs::File::open(file)?)?,
        None => RunSpec::from_json(std::io::stdin())?,
    };
    Subcommand::Run(Box::new(spec.out(out))).perform()
}

/// Runs the command line and returns the exit code of the process.
///
/// Must be called on the main thread before any other thread starts, because a process with several
/// threads cannot enter a user namespace.
pub fn main() -> i32 {
    if let Some(code) = images::enter_if_asked() {
        return code;
    }
    // As `exec RUN -- server ...` starts it.
    #[cfg(feature = "store")]
    if std::env::args_os().next().is_some_and(|called| called == "server") {
        return server::cli::main();
    }
    let arguments = Vec::from_iter(std::env::args_os());
    if let [_, first, out, file @ ..] = &arguments[..]
        && first == RUN_FROM_JSON
    {
        // Only the harness inside a simulation gets a file. Its signals come from the tracer.
        if file.is_empty() {
            stop::listen();
        } else {
            stop::note_simulation();
        }
        return guarded(|| run_from_json(out, file.first()));
    }
    match parse(arguments) {
        Ok((node, _)) if node.is_node() => node.perform().unwrap_or_else(|error| reported(&error)),
        Ok((_, Some(given))) => stoppable(|| run_given(given)),
        Ok((subcommand, None)) => stoppable(|| subcommand.perform()),
        Err(error) => {
            let _ = error.print();
            match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Exit::Valid.code(),
                _ => Exit::BadUsage.code(),
            }
        }
    }
}

/// Runs a command that the user may stop. A command that was stopped does not exit with 0, however late the signal came.
pub fn stoppable(command: impl FnOnce() -> anyhow::Result<i32>) -> i32 {
    stop::listen_and_tell();
    match guarded(command) {
        code if code == Exit::Valid.code() && stop::is_requested() => Exit::Abandoned.code(),
        code => code,
    }
}

/// Runs a command, and returns its exit code also after an error or a panic.
pub(crate) fn guarded(command: impl FnOnce() -> anyhow::Result<i32>) -> i32 {
    #[cfg(feature = "simulation")]
    crate::store::install();
    match std::panic::catch_unwind(AssertUnwindSafe(command)) {
        Ok(result) => result.unwrap_or_else(|error| reported(&error)),
        // A defect of the harness must never look like a verdict. Its message was already printed.
        Err(_) => Exit::HarnessFailure.code(),
    }
}

/// Prints an error, and returns the exit code that follows from its type.
fn reported(error: &anyhow::Error) -> i32 {
    output::note(&format!("error: {}", output::format_error_chain(error.as_ref())));
    let is_refused =
        error.downcast_ref::<NoResultsError>().is_some_and(|run| run.exit == Exit::BadUsage);
    if error.is::<BadUsage>() || is_refused { Exit::BadUsage } else { Exit::HarnessFailure }.code()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        command().debug_assert();
    }

    #[test]
    fn partial_compares_only_the_given_adapter_files_unless_systems_are_named() {
        let systems = |line: &str| match parse(line.split(' ').map(Into::into).collect()) {
            Ok((Subcommand::Partial(spec), _)) => spec.systems.len(),
            other => panic!("{other:?}"),
        };
        assert_eq!(systems("harness partial --adapter a"), 0);
        assert_eq!(systems("harness partial --adapter a --systems etcd"), 1);
        assert!(systems("harness partial") > 0);
    }

    /// The value of each option by its id, as the command gets it.
    fn values(line: &str) -> Vec<String> {
        let words = ["harness"].into_iter().chain(line.split(' '));
        let all = command().try_get_matches_from(words).unwrap_or_else(|error| panic!("{error}"));
        let own = all.subcommand().map_or(&all, |(_, own)| own);
        let ids = own.ids().filter(|id| id.as_str().starts_with(char::is_lowercase));
        let value = |id: &clap::Id| {
            let raw: Vec<_> = own.get_raw(id.as_str()).into_iter().flatten().collect();
            format!("{id}={raw:?}")
        };
        let mut values: Vec<String> = ids.map(value).collect();
        values.sort();
        values
    }

    #[test]
    fn a_run_has_the_same_options_with_and_without_its_subcommand() {
        let options = "--nodes 3 --settle 2s --nodes 4";
        assert_eq!(values(&format!("run {options}")), values(options));
        assert!(values(options).contains(&r#"nodes=["4"]"#.to_owned()));
    }

    #[test]
    fn known_anomalies_keeps_its_earlier_name() {
        for name in ["known-anomalies", "findings"] {
            let parsed = parse(vec!["harness".into(), name.into()]);
            assert!(matches!(parsed, Ok((Subcommand::Findings(_), _))), "{name}");
        }
    }

    #[test]
    fn stored_names_of_options_are_hidden_aliases() {
        let renamed = [
            ("run", "--program", "--fault-order", "swarm"),
            ("run", "--check-time-budget", "--check-budget", "7s"),
        ];
        for (line, old, new, value) in renamed {
            let with = |option: &str| values(&format!("{line} {option} {value}"));
            assert_eq!(with(old), with(new));
            assert_ne!(with(old), values(line));
            let name = line.split(' ').next().unwrap();
            let help = command().find_subcommand_mut(name).unwrap().render_long_help().to_string();
            assert!(help.contains(new) && !help.contains(&format!("{old} ")), "{old} in {help}");
        }
    }
}
