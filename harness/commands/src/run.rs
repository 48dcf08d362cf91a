//! The subcommand `run`.

use campaign::executor::{earlier_runs, series};
use platform::output;
use report::exit_code::Tally;
use runner::run::prepare::fit::{note_omitted_faults, omitted_faults};
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::prepare::warnings::{
    options_without_effect, refuse_ignored_options, unread_replicas, warning,
};
use runner::run::start;
use runner::run::{RunSpec, simulation};

/// Executes one run, or several. Must be called while the process has one thread.
pub fn run(spec: RunSpec) -> anyhow::Result<Tally> {
    let mut run = ResolvedRun::resolve_own(spec)?;
    if run.spec.is_simulated() && run.spec.runs == 1 && simulation::is_inside() {
        return start::run_inside(run);
    }
    note_omitted_faults(&omitted_faults(&run.adapter_file(), &run.spec.faults));
    if run.spec.is_from_user {
        refuse_ignored_options(&run.spec, &run.adapter_file())?;
    }
    for option in options_without_effect(&run) {
        output::note(&format!("warning: {}", warning(&run, option)));
    }
    if let Some(sentence) = unread_replicas(&run) {
        output::note(&format!("warning: {sentence}"));
    }
    if run.spec.runs == 1 {
        Ok(earlier_runs::and_main_run(run)?.1)
    } else if earlier_runs::execute_earlier_runs(&mut run)? {
        Ok(series::run(&run)?)
    } else {
        Ok(earlier_runs::without_main_run(&run.earlier_checks))
    }
}
