//! The subcommand `harness model-check --depth N --states N`.

use std::io::{self, Write};

use planted_bugs::Bug;
use report::exit_code::Tally;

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

/// Explores every scope and prints the findings. A scope is unknown if its exploration did not reach
/// its coverage properties and therefore proves little.
pub(crate) fn write_model_check(
    command: &ModelCheckCommand,
    out: &mut impl Write,
) -> io::Result<Tally> {
    let mut tally = Tally::default();
    for scope in SCOPES {
        writeln!(out, "scope:     {}: {}", scope.name, scope.about)?;
        let report = model_check(&(scope.options)(command.bug), command.limits);
        writeln!(out, "{}", report.text(scope.meets))?;
        tally.add(report.verdict(scope.meets).into());
    }
    writeln!(out, "overall:   {}", tally.exit().label())?;
    out.flush()?;
    Ok(tally)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_last_line_has_the_result_of_all_scopes() {
        let limits = Limits { depth: 1, states: 1, time: Duration::from_secs(60), threads: 1 };
        let mut out = Vec::new();
        let tally = write_model_check(&ModelCheckCommand { limits, bug: None }, &mut out).unwrap();
        assert_eq!(tally.exit().label(), "unknown");
        assert!(out.ends_with(b"overall:   unknown\n"));
    }
}
