//! The subcommand `compare`.

use std::path::PathBuf;

use campaign::comparison::nights::compare_nights;
use campaign::comparison::{Group, compare_groups, page, text};
use campaign::evaluation::Waivers;
use campaign::suites::archive::metrics_of;
use clap::Args;
use platform::output;
use report::exit_code::{Exit, Tally};
use report::{files, output_path};
use runner::run::command_line::quoted;
use runner::usage::BadUsage;

/// Options of `compare`.
#[derive(Debug, Args)]
pub struct CompareSpec {
    #[command(flatten)]
    pub args: CompareArgs,
    /// Exit with 1 if a metric of B has regressed, and with 2 for an undecided slowdown, as a suite does
    #[arg(long)]
    pub(crate) fail_on_regression: bool,
    #[command(flatten)]
    pub(crate) waivers: Waivers,
}

/// The two sides of a comparison, and the form of its output.
#[derive(Debug, Clone, Args)]
pub struct CompareArgs {
    /// The baseline: the folder of a run or of a suite run, or a folder with runs
    #[arg(value_name = "A")]
    pub a: PathBuf,
    /// The folder to compare with the baseline
    #[arg(value_name = "B")]
    pub b: PathBuf,
    /// Print JSON instead of a table
    #[arg(long)]
    pub json: bool,
    /// Write the comparison to this file, as an HTML page
    #[arg(long = "html", value_name = "FILE")]
    pub page: Option<PathBuf>,
}

/// Compares two suite runs or two groups of runs. Having nothing to compare is a failure.
pub fn run(spec: &CompareSpec) -> anyhow::Result<Tally> {
    let CompareSpec { args, fail_on_regression, waivers } = spec;
    if let Some(page) = &args.page {
        output_path::check("--html", page, [&*args.a, &args.b]).map_err(BadUsage)?;
    }
    let nights = metrics_of(&args.a).zip(metrics_of(&args.b));
    let nights = nights.filter(|(a, b)| a.cases.keys().any(|case| b.cases.contains_key(case)));
    let could_take_turns = nights.is_none();
    let comparison = match nights {
        Some((a, b)) => compare_nights(a, b),
        None => compare_groups(&Group::read(&args.a)?, &Group::read(&args.b)?),
    };
    if let Some(path) = &args.page {
        files::write_atomically(path, page::render(&comparison).as_bytes())?;
    }
    if args.json {
        output::result(&format!("{}\n", serde_json::to_string_pretty(&comparison)?))
    } else {
        output::result(&text::render(&comparison))
    }
    if *fail_on_regression && comparison.regression_count() > 0 {
        return Ok(Tally::from(Exit::Invalid));
    }
    let mut lacks_case = false;
    for case in comparison.uncompared.iter().filter(|_| *fail_on_regression) {
        let waiver = format!("case:{case}");
        let is_waived = waivers.names().any(|name| name == waiver);
        let (case, option) = (output::one_line(case), quoted(waiver.as_ref()));
        let remedy = if is_waived { "waived by" } else { "run it on both sides, or pass" };
        output::note(&format!("the case {case} was not compared: {remedy} --waive {option}"));
        lacks_case |= !is_waived;
    }
    // A suite run judges its own runs, and may have accepted their failures.
    let has_failed_run = could_take_turns && comparison.b.verdicts.keys().any(|it| it != "valid");
    if *fail_on_regression && has_failed_run {
        output::note("B has a run that is not valid, so its metrics prove nothing");
    }
    let is_undecided = *fail_on_regression
        && (lacks_case
            || has_failed_run
            || comparison.may_serve_less()
            || comparison.has_clear_slowdown()
            || could_take_turns && comparison.needs_turns());
    Ok(if comparison.has_evidence() && !is_undecided {
        Tally::single_success()
    } else {
        Tally::planned(1)
    })
}
