//! The layout of the help: groups of commands and of options, and examples.
//!
//! `-h` explains the everyday commands and options, and `--help` explains all of them.

use std::fmt::Write;

use clap::Command;
use clap::builder::StyledStr;
use record::program;

/// Commands under one heading.
pub(super) struct CommandGroup {
    pub(super) heading: &'static str,
    pub(super) names: &'static [&'static str],
}

/// The commands that `-h` explains. It only names the others.
const EVERYDAY: [&str; 9] =
    ["init", "doctor", "run", "hunt", "suite", "replay", "accept", "confirm", "check"];

/// All commands, in the order of the help. A build may lack some of them.
pub(super) const COMMANDS: &[CommandGroup] = &[
    CommandGroup { heading: "Describe a system", names: &["init", "doctor", "describe", "list"] },
    CommandGroup {
        heading: "Test it",
        names: &["run", "hunt", "suite", "crash-points", "exec", "sealed-check"],
    },
    CommandGroup {
        heading: "Investigate a failure",
        names: &["shrink", "why", "trace", "replay", "debug", "accept", "confirm"],
    },
    CommandGroup {
        heading: "Manage results",
        names: &["serve", "compare", "report", "merge", "site", "export", "prune"],
    },
    CommandGroup { heading: "Check histories", names: &["check", "watch", "convert", "verify"] },
    CommandGroup { heading: "Other commands", names: &["known-anomalies", "completions"] },
    CommandGroup {
        heading: "Work on Breakwater itself",
        names: &["partial", "bench", "simulate", "explore", "model-check", "man"],
    },
];

/// Options under one heading.
struct Group {
    heading: &'static str,
    /// The options that `-h` explains.
    common: &'static [&'static str],
    /// The options that only `--help` explains.
    further: &'static [&'static str],
}

/// The options of `run` by their fields.
const RUN_OPTIONS: &[Group] = &[
    Group {
        heading: "System",
        common: &["system", "adapter", "settings", "nodes"],
        further: &[
            "programs",
            "search_path",
            "upgrade_to",
            "read_mode",
            "fsync",
            "snapshot_entries",
        ],
    },
    Group {
        heading: "Workload",
        common: &["workload"],
        further: &[
            "rate",
            "concurrency",
            "keys",
            "read_only_nodes",
            "without_operations",
            "with_operations",
            "operation_timeout",
        ],
    },
    Group {
        heading: "Faults",
        common: &["faults", "scenario"],
        further: &[
            "interval",
            "program",
            "faults_at_once",
            "keep_quorum",
            "disk_model",
            "steps",
            "ending",
            "mixed",
        ],
    },
    Group {
        heading: "Judging",
        common: &[],
        further: &[
            "limits",
            "waive",
            "property",
            "judge_as",
            "recovery_limit",
            "warm_up",
            "settle",
            "final_reads",
            "compare_every",
            "check_time_budget",
            "check_memory_budget",
        ],
    },
    Group { heading: "Output", common: &["out", "json"], further: &["quiet", "keep_data"] },
    Group {
        heading: "Run",
        common: &["time_limit", "world", "seed", "runs", "fail_fast"],
        further: &["platform", "fabric", "hold"],
    },
    Group {
        heading: "Built-in store",
        common: &[],
        further: &["storage", "shards", "setup", "bug"],
    },
    Group {
        heading: "Mostly set by `hunt`",
        common: &[],
        further: &[
            "near",
            "bursts",
            "vary_load",
            "episodes",
            "await_recovery",
            "episode_gap",
            "first_start",
            "paced",
            "spares",
            "stop_at_crash",
            "crash_stacks",
            "election_limit",
            "role_interval",
        ],
    },
];

/// The options of `hunt` by their fields.
const HUNT_OPTIONS: &[Group] = &[
    Group {
        heading: "System",
        common: &["adapter", "system", "settings"],
        further: &["programs", "upgrade_to", "bug"],
    },
    Group { heading: "Runs", common: &["workload", "faults", "world"], further: &["time_limit"] },
    Group {
        heading: "Search",
        common: &["budget", "findings", "continued", "from_latest", "seed", "jobs"],
        further: &["grace", "explain_budget"],
    },
    Group { heading: "Judging", common: &["accepted"], further: &["waive", "fail_unreached"] },
    Group { heading: "Output", common: &["out"], further: &[] },
    Group { heading: "Several machines", common: &[], further: &["shard", "earlier"] },
];

/// A command line at the end of the help.
struct Example {
    comment: &'static str,
    arguments: &'static str,
}

const EXAMPLES: [Example; 3] = [
    Example { comment: "test etcd", arguments: "run --system etcd --faults partition,kill" },
    Example { comment: "describe your system", arguments: "init --language python" },
    Example { comment: "search it for bugs", arguments: "hunt --adapter adapter.toml" },
];
const RUN_EXAMPLES: [Example; 3] = [
    Example {
        comment: "a built-in system",
        arguments: "run --system etcd --faults partition,kill",
    },
    Example {
        comment: "your own system",
        arguments: "run --adapter adapter.toml --world simulated",
    },
    Example { comment: "a result of `shrink`", arguments: "run --scenario shrunk.toml" },
];
const HUNT_EXAMPLES: [Example; 2] = [
    Example { comment: "your own system", arguments: "hunt --adapter adapter.toml --budget 1h" },
    Example { comment: "a built-in system", arguments: "hunt --system etcd" },
];

/// Lays out the help of the program, which takes the options of a run too.
pub(crate) fn lay_out_program(program: Command) -> Command {
    let examples = examples(&program, &EXAMPLES);
    with_grouped_options(program, RUN_OPTIONS)
        .mut_subcommand("run", lay_out_run)
        .mut_subcommand("hunt", lay_out_hunt)
        .name(program::name())
        // Programs read the name in `--version`, also from a renamed copy.
        .display_name("harness")
        .after_help(examples)
}

fn lay_out_run(run: Command) -> Command {
    let examples = examples(&run, &RUN_EXAMPLES);
    with_grouped_options(run, RUN_OPTIONS)
        .about("Run a workload under faults, and check the history")
        .long_about(
            "Run a workload under faults, and check the history\n\
             \nExit codes: 0 valid, 1 invalid, 2 unknown, 3 not recovered in time, 254 bad usage, \
             255 harness failure, 130 stopped twice.",
        )
        .after_help(examples)
}

fn lay_out_hunt(hunt: Command) -> Command {
    let examples = examples(&hunt, &HUNT_EXAMPLES);
    with_grouped_options(hunt, HUNT_OPTIONS).after_help(examples)
}

fn with_grouped_options(mut command: Command, groups: &[Group]) -> Command {
    for group in groups {
        for (place, id) in group.common.iter().chain(group.further).enumerate() {
            // Moves the option to the end, which puts the headings in the order of the table.
            command = command.mut_arg(id, |option| {
                let is_further = place >= group.common.len();
                option.help_heading(group.heading).display_order(place).hide_short_help(is_further)
            });
        }
    }
    command
}

/// Replaces clap's list of commands, which has no groups, and leaves the options of a run to `run --help`.
/// Both are hidden for that, so the result is not fit for completions and man pages.
pub(crate) fn with_grouped_commands(program: Command) -> Command {
    let name = program::name();
    let (short, long) = (everyday_commands(&program), all_commands(&program));
    program
        .mut_args(|option| option.hide_short_help(true).hide_long_help(true))
        .mut_subcommands(|command| if is_grouped(&command) { command.hide(true) } else { command })
        .override_usage(format!("{name} <COMMAND> [OPTIONS]"))
        .help_template(
            "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}",
        )
        .before_help(short)
        .before_long_help(long)
}

fn is_grouped(command: &Command) -> bool {
    COMMANDS.iter().flat_map(|group| group.names).any(|&name| name == command.get_name())
}

fn everyday_commands(program: &Command) -> StyledStr {
    let header = program.get_styles().get_header();
    let names = COMMANDS.iter().flat_map(|group| group.names).copied();
    let others = names.filter(|it| !EVERYDAY.contains(it) && program.find_subcommand(it).is_some());
    // clap would put empty lines between the lines that it wraps here.
    let lines = Vec::from_iter(Vec::from_iter(others).chunks(9).map(|names| names.join(", ")));
    let others = lines.join(",\n  ");
    let everyday = command_list(program, "Commands", &EVERYDAY);
    format!("{everyday}\n\n{header}Other commands{header:#} (see --help):\n  {others}").into()
}

fn all_commands(program: &Command) -> StyledStr {
    let lists = COMMANDS.iter().map(|group| command_list(program, group.heading, group.names));
    Vec::from_iter(lists).join("\n\n").into()
}

fn command_list(program: &Command, heading: &str, names: &[&str]) -> String {
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    let mut text = format!("{header}{heading}:{header:#}");
    for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let _ = write!(text, "\n  {literal}{:<15}{literal:#}  {about}", command.get_name());
    }
    text
}

fn examples(command: &Command, examples: &[Example]) -> StyledStr {
    let header = command.get_styles().get_header();
    let mut text = format!("{header}Examples:{header:#}");
    for Example { comment, arguments } in examples {
        let _ = write!(text, "\n  {} {arguments:<44}  # {comment}", program::name());
    }
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{command, parse};

    fn help(line: &str) -> String {
        let program = with_grouped_commands(command()).term_width(100);
        let words = ["harness"].into_iter().chain(line.split(' '));
        program.try_get_matches_from(words).unwrap_err().to_string()
    }

    #[test]
    fn short_help_fits_on_60_lines() {
        for line in ["-h", "run -h", "hunt -h"] {
            let help = help(line);
            assert!(help.lines().count() <= 60, "{help}");
            assert!(help.contains("Examples:"), "{help}");
        }
    }

    #[test]
    fn short_help_explains_the_everyday_commands_and_long_help_all() {
        let program = command();
        let short = help("-h");
        let long = help("--help");
        for command in program.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            assert!(is_grouped(command), "{name} is missing in COMMANDS");
            let line = format!("\n  {name:<15}  {}\n", command.get_about().unwrap());
            assert!(long.contains(&line), "{name} needs one short line");
            assert_eq!(short.contains(&line), EVERYDAY.contains(&name), "{name}");
            assert!(short.split([' ', ',', '\n']).any(|word| word == name), "{name}");
        }
        assert!(!long.contains("  --workload"), "{long}");
    }

    #[test]
    fn every_option_of_run_and_hunt_is_in_a_group() {
        let program = command();
        for name in ["run", "hunt"] {
            let long = help(&format!("{name} --help"));
            let options = program.find_subcommand(name).unwrap().get_arguments();
            for option in options.filter(|it| !it.is_hide_set() && !it.is_positional()) {
                let flag = format!("  --{}", option.get_long().unwrap());
                assert!(
                    option.get_help_heading().is_some() && long.contains(&flag),
                    "{name}{flag}"
                );
            }
        }
    }

    #[test]
    fn the_examples_are_valid_commands() {
        for Example { arguments, .. } in EXAMPLES.iter().chain(&RUN_EXAMPLES).chain(&HUNT_EXAMPLES)
        {
            let words = ["harness"].into_iter().chain(arguments.split(' '));
            if let Err(error) = parse(words.map(Into::into).collect()) {
                panic!("{arguments}: {error}");
            }
        }
    }
}
