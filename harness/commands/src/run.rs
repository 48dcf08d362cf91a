//! The subcommand `run`.

use campaign::executor::{earlier_runs, series};
use platform::output;
use report::exit_code::Tally;
use runner::run::prepare::fit::{note_omitted_faults, omitted_faults};
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::prepare::warnings::{options_without_effect, unread_replicas, warning};
use runner::run::start;
use runner::run::{RunSpec, simulation};
use runner::usage::BadUsage;

/// Executes one run, or several. Must be called while the process has one thread.
pub fn run(spec: RunSpec) -> anyhow::Result<Tally> {
    let mut run = ResolvedRun::resolve_own(spec)?;
    if run.spec.is_simulated() && run.spec.runs == 1 && simulation::is_inside() {
        return start::run_inside(run);
    }
    note_omitted_faults(&omitted_faults(&run.adapter_file(), &run.spec.faults));
    for option in options_without_effect(&run) {
        let text = warning(&run, option);
        // A scenario may have been written for another system.
        if run.spec.scenario.is_none() {
            let hint = "hint: leave it out, or use it in a template of the adapter file";
            return Err(BadUsage(format!("{text}\n{hint}")).into());
        }
        output::note(&format!("warning: {text}"));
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
