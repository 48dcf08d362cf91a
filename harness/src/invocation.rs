//! The whole command line: the released types of `cli`, and the options and subcommands beside them.
//!
//! Programs construct and match the public types, so a new field or variant there would break them.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Subcommand};

use crate::cli::{Cli, Command, RunArgs};
use crate::commands::archive::{self, PruneArgs, SiteArgs};
use crate::commands::findings::{FindingsArgs, FindingsExtras};
use crate::commands::hunt::{HuntArgs, HuntExtras};
use crate::commands::partial::{PartialArgs, PartialExtras};
use crate::commands::rerun::RerunExtras;
use crate::commands::suite::{SuiteArgs, SuiteExtras};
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
    Private(PrivateCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum PrivateCommand {
    /// Export the results of suites and searches as a static web site of limited size
    Site(SiteArgs),
    /// Remove old results of suites and searches
    Prune(PruneArgs),
}

impl PrivateCommand {
    pub(crate) fn run(&self) -> anyhow::Result<i32> {
        match self {
            PrivateCommand::Site(args) => archive::site(args),
            PrivateCommand::Prune(args) => archive::prune(args),
        }
    }
}

impl Invocation {
    pub(crate) fn parse(arguments: Vec<OsString>) -> Result<Invocation, clap::Error> {
        let matches = command().try_get_matches_from(arguments)?;
        Ok(match matches.subcommand() {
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
            None => Invocation::Run(
                Box::new(RunArgs::from_arg_matches(&matches)?),
                RunExtras::from_arg_matches(&matches)?,
            ),
        })
    }
}

/// The added types have no doc comments, which clap would take as the help of the whole command.
pub(crate) fn command() -> clap::Command {
    PrivateCommand::augment_subcommands(RunExtras::augment_args(Cli::command()))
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
}
