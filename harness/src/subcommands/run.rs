//! The subcommand `run`.

use platform::output;
use report::exit_code::Tally;

use crate::executor::{rate_probe, series};
use crate::run::prepare::fit::{note_omitted_faults, omitted_faults};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::prepare::warnings::{options_without_effect, unread_replicas, warning};
use crate::run::process::{command_line, start};
use crate::run::{RunSpec, sealed_world, tally_of};

/// Makes one run, or several. Must be called while the process has one thread.
pub(crate) fn run(spec: RunSpec) -> anyhow::Result<Tally> {
    let mut run = ResolvedRun::resolve_own(spec)?;
    if run.spec.is_sealed() && run.spec.runs == 1 && sealed_world::is_inside() {
        return start::run_inside(run);
    }
    note_omitted_faults(&omitted_faults(&run.description(), &run.spec.faults));
    for option in options_without_effect(&run) {
        output::note(&format!("warning: {}", warning(&run, option)));
    }
    if let Some(sentence) = unread_replicas(&run) {
        output::note(&format!("warning: {sentence}"));
    }
    if run.spec.lacks_rate && run.adapter.is_some() && !run.description().has_own_load() {
        let Some(rate) = rate_probe::choose_rate(&run)? else { return Ok(tally_of(None)) };
        run.spec.rate = rate;
        command_line::add_rate(rate);
    }
    match run.spec.runs {
        1 => Ok(tally_of(start::run(run)?.as_ref())),
        _ => Ok(series::run(&run)?),
    }
}
