//! The options of the subcommands `simulate` and `model-check`.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use check::usage::{BadUsage, duration, no_planted_bugs, unknown_name_error};
use clap::Args;
use planted_bugs::benchmark::further_arguments;
use planted_bugs::{BUGS, Bug};
use systems::setup::SetupSpec;

/// Options of `simulate`.
#[derive(Debug, Args)]
pub struct SimulateArgs {
    /// Seeds, such as `7` or `0..1000`
    #[arg(long, default_value = "0..1000", value_parser = parse_seeds)]
    pub seeds: Range<u64>,
    /// Time after which no further seed begins
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub budget: Option<Duration>,
    /// Nodes of each cluster; without it three or five, at random
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// How the clusters are set up and used: `drawn` (random), `plain`, or with parameters
    /// such as `groups=2,sessions=20/40` fixed, where settings with several values differ between
    /// nodes and change at restarts; see `list setups`
    #[arg(long, default_value = "drawn", value_name = "SETUP")]
    pub setup: SetupSpec,
    /// Plant a bug in the built-in store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Check only the clients' history, not Raft's invariants
    #[arg(long)]
    pub history_only: bool,
    /// Print the whole trace, of the first seed only
    #[arg(long)]
    pub trace: bool,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// Options of `model-check`.
#[derive(Debug, Args)]
pub struct ModelCheckArgs {
    /// Maximum number of states to explore
    #[arg(long, default_value_t = 20_000_000)]
    pub states: usize,
    /// Maximum number of actions on one path
    #[arg(long, default_value_t = 60)]
    pub depth: usize,
    /// Time limit of the exploration
    #[arg(long = "budget", default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Plant a bug in the built-in store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
}

/// The value of `--bug`. Refuses it in a build without planted bugs, and bugs that simulated nodes
/// do not know.
pub fn parse_bug(name: Option<&str>) -> Result<Option<Bug>, BadUsage> {
    check_bug_of_process(name)?;
    let Some(name) = name else { return Ok(None) };
    Bug::from_name(name).map(Some).ok_or_else(|| {
        BadUsage(format!(
            "--bug {name}: simulated nodes do not have this\n\
             hint: use it with --world simulated or --world real"
        ))
    })
}

/// Checks the value of `--bug` for a node that is a process. Refuses it in a build without planted
/// bugs, and unknown bugs.
pub fn check_bug_of_process(name: Option<&str>) -> Result<(), BadUsage> {
    let Some(name) = name else { return Ok(()) };
    if !cfg!(all(debug_assertions, feature = "planted-bugs")) {
        return Err(no_planted_bugs(name));
    }
    let further = further_arguments().map(|bug| bug.name);
    let names: Vec<&str> = BUGS.iter().map(|bug| bug.name()).chain(further).collect();
    if names.contains(&name) {
        Ok(())
    } else {
        Err(unknown_name_error("bug", name, names.into_iter()))
    }
}

pub(crate) fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let hint = || format!("{text:?} is not a range of seeds; hint: such as 7 or 0..1000");
    let (first, end) = match text.split_once("..") {
        Some((first, end)) => {
            (first.parse().map_err(|_| hint())?, end.parse().map_err(|_| hint())?)
        }
        None => {
            let first: u64 = text.parse().map_err(|_| hint())?;
            (first, first.checked_add(1).ok_or_else(hint)?)
        }
    };
    if first >= end {
        return Err(hint());
    }
    Ok(first..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_one_or_a_range() {
        assert_eq!(parse_seeds("7"), Ok(7..8));
        assert_eq!(parse_seeds("0..1000"), Ok(0..1000));
        assert!(parse_seeds("9..3").is_err() && parse_seeds("all").is_err());
    }
}
