//! The subcommand `harness model-check --depth N --states N`.

use std::io::{self, Write};

use planted_bugs::Bug;
use report::exit_code;
use workloads::checker::Verdict;

use super::check::{Limits, model_check};
use super::scope::SCOPES;

/// Options of the subcommand.
#[derive(Debug, Clone)]
pub struct ModelCheckCommand {
    /// Limits of each exploration.
    pub limits: Limits,
    /// The planted bug in every node, if any.
    pub bug: Option<Bug>,
}

/// Explores every scope and prints the findings. Returns the exit code: 0 valid, 1 invalid, 2 if an
/// exploration did not reach its coverage properties and therefore proves little.
pub fn model_check_command(command: &ModelCheckCommand, out: &mut impl Write) -> io::Result<i32> {
    let mut worst = Verdict::Valid;
    for scope in SCOPES {
        writeln!(out, "scope:     {}: {}", scope.name, scope.about)?;
        let report = model_check(&(scope.options)(command.bug), command.limits);
        writeln!(out, "{}", report.text(scope.meets))?;
        worst = worst.max(report.verdict(scope.meets));
    }
    Ok(match worst {
        Verdict::Valid => exit_code::VALID,
        Verdict::Unknown => exit_code::UNKNOWN,
        Verdict::Invalid => exit_code::INVALID,
    })
}
