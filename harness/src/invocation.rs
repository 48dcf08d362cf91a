//! The whole command line: the released types of `cli`, and the options and subcommands beside them.
//!
//! Programs construct and match the public types, so a new field or variant there would break them.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Subcommand};

use crate::cli::{Cli, Command, RunArgs};
use crate::commands::archive::{self, PruneArgs, SiteArgs};
use crate::commands::debug::{self, DebugArgs};
use crate::commands::doctor::DoctorArgs;
use crate::commands::findings::{FindingsArgs, FindingsExtras};
use crate::commands::hunt::{HuntArgs, HuntExtras};
use crate::commands::init::{self, InitArgs};
use crate::commands::partial::{PartialArgs, PartialExtras};
use crate::commands::rerun::RerunExtras;
use crate::commands::shards::{self, MergeArgs};
use crate::commands::suite::{SuiteArgs, SuiteExtras};
use crate::commands::trace::{self, TraceArgs};
use crate::commands::{describe, manual};
use crate::help;
use crate::run::extras::RunExtras;

/// A parsed command line.
pub(crate) enum Invocation {
    /// The public types describe it completely.
    Public(Box<Cli>),
    Run(Box<RunArgs>, RunExtras),
    Suite(SuiteArgs, SuiteExtras),
    Hunt(HuntArgs, HuntExtras),
    Findings(FindingsArgs, FindingsExtras),
    Partial(PartialArgs, PartialExtras),
    Rerun(Box<Command>, RerunExtras),
    Doctor(DoctorArgs),
    Private(PrivateCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum PrivateCommand {
    /// Join the shards of a suite or a search to one result
    ///
    /// Writes one page, one JUnit file and one exit code for the results of `--shard I/N`. A shard that
    /// is missing, unfinished, repeated or of another version prevents exit code 0.
    Merge(MergeArgs),
    /// Export the results of suites and searches as a static web site of limited size
    Site(SiteArgs),
    /// Remove old results of suites and searches
    Prune(PruneArgs),
    /// Repeat a sealed run up to a time or a function, and open gdb there
    Debug(DebugArgs),
    /// Replay a sealed run, and add diagrams of its nodes and a pcap file to its report
    Trace(TraceArgs),
    /// Write a description, a client and a small server to start from
    Init(InitArgs),
    /// Print the description of a built-in system, to copy and change
    Describe {
        /// The system; see `list systems`
        system: String,
    },
    /// Print the script that completes commands in a shell
    ///
    /// For bash, save the script as a file, and load it with `source FILE`
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the man pages
    Man {
        /// Folder for the pages, such as ~/.local/share/man/man1
        folder: PathBuf,
    },
}

impl PrivateCommand {
    pub(crate) fn run(&self) -> anyhow::Result<i32> {
        match self {
            PrivateCommand::Merge(args) => shards::merge(args),
            PrivateCommand::Site(args) => archive::site(args),
            PrivateCommand::Prune(args) => archive::prune(args),
            PrivateCommand::Debug(args) => debug::run(args),
            PrivateCommand::Trace(args) => trace::run(args),
            PrivateCommand::Init(args) => init::run(args),
            PrivateCommand::Describe { system } => describe::run(system),
            PrivateCommand::Completions { shell } => Ok(manual::completions(*shell, command())),
            PrivateCommand::Man { folder } => manual::man_pages(folder, command()),
        }
    }
}

impl Invocation {
    pub(crate) fn parse(arguments: Vec<OsString>) -> Result<Invocation, clap::Error> {
        let matches = help::with_grouped_commands(command()).try_get_matches_from(arguments)?;
        let run = |own| -> Result<Invocation, clap::Error> {
            let args = Box::new(RunArgs::from_arg_matches(own)?);
            Ok(Invocation::Run(args, RunExtras::from_arg_matches(own)?))
        };
        Ok(match matches.subcommand() {
            None => run(&matches)?,
            Some(("run", own)) => run(own)?,
            Some(("doctor", own)) => Invocation::Doctor(DoctorArgs::from_arg_matches(own)?),
            Some(("suite", own)) => Invocation::Suite(
                SuiteArgs::from_arg_matches(own)?,
                SuiteExtras::from_arg_matches(own)?,
            ),
            Some(("hunt", own)) => Invocation::Hunt(
                HuntArgs::from_arg_matches(own)?,
                HuntExtras::from_arg_matches(own)?,
            ),
            Some(("findings", own)) => Invocation::Findings(
                FindingsArgs::from_arg_matches(own)?,
                FindingsExtras::from_arg_matches(own)?,
            ),
            Some(("partial", own)) => {
                let mut args = PartialArgs::from_arg_matches(own)?;
                let is_default = own.value_source("systems") == Some(ValueSource::DefaultValue);
                if is_default && own.contains_id("adapter") {
                    args.systems.clear();
                }
                Invocation::Partial(args, PartialExtras::from_arg_matches(own)?)
            }
            Some((name, own)) if RerunExtras::COMMANDS.contains(&name) => Invocation::Rerun(
                Box::new(Command::from_arg_matches(&matches)?),
                RerunExtras::from_arg_matches(own)?,
            ),
            Some((name, _)) if PrivateCommand::has_subcommand(name) => {
                Invocation::Private(PrivateCommand::from_arg_matches(&matches)?)
            }
            Some(_) => Invocation::Public(Box::new(Cli::from_arg_matches(&matches)?)),
        })
    }
}

/// The added types have no doc comments, which clap would take as the help of the whole command.
pub(crate) fn command() -> clap::Command {
    let run = RunExtras::augment_args(RunArgs::augment_args(clap::Command::new("run")));
    PrivateCommand::augment_subcommands(help::of_program(RunExtras::augment_args(Cli::command())))
        .subcommand(help::of_run(run))
        .mut_subcommand("doctor", DoctorArgs::augment_args)
        .mut_subcommand("suite", SuiteExtras::augment_args)
        .mut_subcommand("hunt", HuntExtras::augment_args)
        .mut_subcommand("findings", FindingsExtras::augment_args)
        .mut_subcommand("partial", PartialExtras::augment_args)
        .mut_subcommands(RerunExtras::add_to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn additions_keep_the_help_of_the_public_commands() {
        let whole = command();
        let public = Cli::command();
        assert_eq!(whole.get_about(), public.get_about());
        for subcommand in public.get_subcommands() {
            let extended = whole.find_subcommand(subcommand.get_name()).unwrap();
            assert_eq!(extended.get_about(), subcommand.get_about());
        }
        whole.debug_assert();
    }

    /// The value of each option by its id, as the command gets it.
    fn values(line: &str) -> Vec<String> {
        let words = ["harness"].into_iter().chain(line.split(' '));
        let all = command().try_get_matches_from(words).unwrap_or_else(|error| panic!("{error}"));
        let own = all.subcommand().map_or(&all, |(_, own)| own);
        let ids = own.ids().filter(|id| id.as_str().starts_with(char::is_lowercase));
        let value = |id: &clap::Id| {
            format!("{id}={:?}", Vec::from_iter(own.get_raw(id.as_str()).into_iter().flatten()))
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
    fn earlier_names_of_options_are_hidden_aliases() {
        let renamed = [
            ("run", "--program", "--fault-order", "swarm"),
            ("run", "--check-time-budget", "--check-budget", "7s"),
            ("hunt", "--side-by-side", "--jobs", "7"),
            ("compare a b", "--page", "--html", "file"),
            ("replay a", "--times", "--runs", "7"),
            ("shrink a", "--times", "--runs", "7"),
            ("crash-points a", "--nodes", "--scope", "one"),
            ("check a", "--time-budget", "--budget", "7s"),
            ("bench", "--case-time-limit", "--case-budget", "7s"),
            ("bench", "--case-memory-limit", "--case-memory-budget", "7GiB"),
            #[cfg(feature = "simulation")]
            ("model-check", "--time-limit", "--budget", "7s"),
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
