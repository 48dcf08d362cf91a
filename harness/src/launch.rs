//! From the command line to its command, and to the exit code.

use std::panic::AssertUnwindSafe;

use clap::error::ErrorKind;
use platform::output;
use report::exit_code;

use crate::cli::{Cli, Command, RunArgs, World};
use crate::commands;
use crate::commands::bench::BenchArgs;
use crate::invocation::Invocation;
use crate::run;
use crate::run::extras::RunExtras;
use crate::run::run_series;
use crate::run::start::{self, log_to_stderr, runtime};
use crate::scenario;
use crate::sealed_world;
use crate::usage::BadUsage;

/// Runs the command line and returns the exit code of the process.
///
/// Must be called on the main thread before any other thread starts, because a process with several
/// threads cannot enter a user namespace.
pub fn main() -> i32 {
    if let Some(code) = images::enter_if_asked() {
        return code;
    }
    #[cfg(feature = "store")]
    if is_called("server") {
        return server::cli::main();
    }
    let given = match scenario::expand(std::env::args_os().collect()) {
        Ok(given) => given,
        Err(error) => {
            output::note(&format!("error: {}", output::chain(&error)));
            return exit_code::BAD_USAGE;
        }
    };
    let invocation = match Invocation::parse(given) {
        Ok(invocation) => invocation,
        Err(error) => {
            // Help and version are not errors; all other results are bad usage.
            let _ = error.print();
            return match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => exit_code::VALID,
                _ => exit_code::BAD_USAGE,
            };
        }
    };
    let cli = match invocation {
        Invocation::Public(cli) => *cli,
        Invocation::Run(args, extras) => return guarded(|| Ok(run_command(*args, &extras))),
        Invocation::Suite(args, extras) => {
            return guarded(|| commands::suite::run_with(&args, &extras));
        }
        Invocation::Hunt(args, extras) => {
            return guarded(|| commands::hunt::run_with(&args, &extras));
        }
        Invocation::Findings(args, extras) => {
            return guarded(|| commands::findings::run_with(&args, &extras));
        }
        Invocation::Partial(args, extras) => {
            return guarded(|| commands::partial::run_with(&args, &extras));
        }
        Invocation::Rerun(command, extras) => return guarded(|| extras.run(&command)),
        Invocation::Doctor(args) => return guarded(|| commands::doctor::run(&args)),
        Invocation::Private(command) => return guarded(|| command.run()),
    };
    #[cfg(feature = "store")]
    match cli.command {
        Some(Command::Node(args)) => server::exit(crate::planted::run_node(*args)),
        Some(Command::OmnipaxosNode(args)) => server::exit(omnipaxos_store::run(&args)),
        _ => {}
    }
    guarded(|| Ok(perform(cli)))
}

/// Runs a command, and returns its exit code also after an error or a panic.
pub(crate) fn guarded(command: impl FnOnce() -> anyhow::Result<i32>) -> i32 {
    // A panic is a defect of the harness, and must never look like a verdict. Its message was
    // already printed.
    let result = std::panic::catch_unwind(AssertUnwindSafe(command));
    let (result, code_of_errors) =
        usage_or_failure(result.unwrap_or(Ok(exit_code::HARNESS_FAILURE)));
    code_or_report(result, code_of_errors)
}

/// The exit code of a command. An error is printed, and has the given code.
fn code_or_report(result: anyhow::Result<i32>, code_of_errors: i32) -> i32 {
    result.unwrap_or_else(|error| {
        output::note(&format!("error: {}", output::chain(error.as_ref())));
        code_of_errors
    })
}

fn perform(cli: Cli) -> i32 {
    let (result, code_of_errors) = match cli.command {
        None => return run_command(cli.run, &RunExtras::default()),
        Some(Command::Bench(args)) => return bench(*args),
        #[cfg(feature = "store")]
        Some(Command::Node(_) | Command::OmnipaxosNode(_)) => {
            unreachable!("nodes were started before")
        }
        Some(Command::Check(args)) => {
            (check::check(&args, &crate::host::version()), exit_code::BAD_USAGE)
        }
        Some(Command::Watch(args)) => (check::watch(&args), exit_code::BAD_USAGE),
        Some(Command::Convert(args)) => (check::convert(&args), exit_code::BAD_USAGE),
        Some(Command::Verify(args)) => (check::verify(&args), exit_code::BAD_USAGE),
        Some(Command::Report { run }) => (commands::report::report(&run), exit_code::BAD_USAGE),
        Some(Command::Compare(args)) => (commands::compare::compare(&args), exit_code::BAD_USAGE),
        Some(Command::Serve(args)) => (serve(args), exit_code::BAD_USAGE),
        Some(Command::Exec { run, command }) => {
            (commands::exec::exec(&run, &command), exit_code::BAD_USAGE)
        }
        Some(Command::List { table, name }) => {
            let listed = commands::list::list(table, name.as_deref());
            let shown = listed.map(|text| {
                output::result(&text);
                exit_code::VALID
            });
            (shown.map_err(Into::into), exit_code::BAD_USAGE)
        }
        Some(Command::SealedCheck(args)) => usage_or_failure(commands::sealed_check::run(&args)),
        Some(
            Command::Suite(_)
            | Command::Hunt(_)
            | Command::Doctor
            | Command::Replay(_)
            | Command::Shrink(_)
            | Command::Why(_)
            | Command::CrashPoints(_),
        ) => {
            unreachable!("they are parsed with their extras")
        }
        Some(Command::Findings(_) | Command::Partial(_)) => {
            unreachable!("they are parsed with their extras")
        }
        #[cfg(feature = "simulation")]
        Some(Command::Explore(args)) => usage_or_failure(crate::simulation::explore(&args)),
        #[cfg(feature = "simulation")]
        Some(Command::Simulate(args)) => {
            (crate::worlds::run_simulation(args), exit_code::BAD_USAGE)
        }
        #[cfg(feature = "simulation")]
        Some(Command::ModelCheck(args)) => {
            (crate::worlds::run_model_check(&args), exit_code::BAD_USAGE)
        }
    };
    code_or_report(result, code_of_errors)
}

/// Whether this binary was started under this name, as by `exec RUN -- server ...`.
#[cfg(feature = "store")]
fn is_called(name: &str) -> bool {
    let called = std::env::args_os().next();
    called.is_some_and(|called| called == name)
}

/// Returns the result, and the exit code for an error: an unknown name or an unreadable suite is bad
/// usage, later errors are failures of the harness.
fn usage_or_failure(result: anyhow::Result<i32>) -> (anyhow::Result<i32>, i32) {
    let is_usage = result.as_ref().is_err_and(|error| {
        error.is::<BadUsage>() || error.is::<commands::suite::DefinitionError>()
    });
    let code = if is_usage { exit_code::BAD_USAGE } else { exit_code::HARNESS_FAILURE };
    (result, code)
}

fn serve(args: commands::serve::ServeArgs) -> anyhow::Result<i32> {
    log_to_stderr();
    Ok(runtime()?.block_on(commands::serve::serve(args))?)
}

fn bench(args: BenchArgs) -> i32 {
    if let Err(BadUsage(message)) = args.check() {
        output::note(&format!("error: {message}"));
        return exit_code::BAD_USAGE;
    }
    if !crate::host::is_optimised() {
        output::note(
            "warning: this build is not optimised, so the figures understate its speed\n\
             hint: cargo run --release -p harness -- bench",
        );
    }
    log_to_stderr();
    let result = if args.checkers {
        commands::checker_bench::run(&args.of_checkers, args.seed, args.json).map_err(Into::into)
    } else {
        runtime().and_then(|it| Ok(it.block_on(commands::bench::run(args))?))
    };
    code_or_report(result, exit_code::HARNESS_FAILURE)
}

/// Makes one run, or several in sequence.
fn run_command(args: RunArgs, extras: &RunExtras) -> i32 {
    let options = match extras.resolve(args) {
        Ok(options) => options,
        Err(BadUsage(message)) => {
            output::note(&format!("error: {message}"));
            return exit_code::BAD_USAGE;
        }
    };
    let is_inside = options.args.world == World::Sealed && sealed_world::is_inside();
    if !is_inside {
        for warning in run::warnings::without_effect(&options) {
            output::note(&format!("warning: {warning}"));
        }
    }
    let result = match options.args.runs {
        1 if is_inside => start::run_inside(options, extras),
        1 => start::run(options, extras).map(run::exit_code_of),
        _ => run_series::run(&options).map_err(Into::into),
    };
    let (result, code_of_errors) = usage_or_failure(result);
    code_or_report(result, code_of_errors)
}
