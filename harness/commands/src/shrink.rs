//! The subcommand `shrink`.

use campaign::executor::child_runs::ChildRuns;
use campaign::explain::Verbosity;
use campaign::explain::shrink::{ShrinkSpec, shrink};
use report::exit_code::Tally;
use report::files::WriteError;
use runner::run::process::relative_paths;
use runner::usage::bad_usage;

/// Must be called while the process has one thread.
pub fn run(spec: &ShrinkSpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    // `results/latest` moves with the next run, so a printed command must not name it.
    let mut spec = spec.clone();
    if spec.run.is_symlink() && spec.run.exists() {
        spec.run = spec.run.canonicalize()?;
    }
    // The only file that it writes itself is that of `--output`.
    let of_output =
        |error: anyhow::Error| if error.is::<WriteError>() { bad_usage(error) } else { error };
    let shrunk = shrink(&ChildRuns::prepare()?, &spec, Verbosity::Shown).map_err(of_output)?;
    relative_paths::print(&shrunk.summary);
    Ok(shrunk.tally)
}
