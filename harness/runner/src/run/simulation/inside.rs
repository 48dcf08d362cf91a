//! The part of a run that happens inside of a simulation.

use std::sync::Arc;

use report::exit_code::Tally;
use tracer::requests::{self, Counters, Request};

use super::platform::SimulatedPlatform;
use crate::run;
use crate::run::phases::recording::RunError;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::ChosenPlatform;
use crate::run::process::progress::ProgressPrinter;
use crate::run::process::stop::Stop;
use crate::run::records::run_folder::RunFolder;

/// Whether this process runs in a simulation.
pub fn is_inside() -> bool {
    requests::send::<Counters>(&Request::Counters).is_ok()
}

/// Executes the run, and leaves what was recorded in its folder.
pub async fn run(options: ResolvedRun) -> Result<Tally, RunError> {
    let stop = Stop::in_simulation()?;
    let chosen = platform_inside(&options);
    let progress = ProgressPrinter::new(options.is_silent(), options.spec.time_limit);
    // Every run has the same name here, so that the name changes nothing.
    let run_folder = RunFolder::existing(tracer::RUN.as_ref());
    let recorded = run::start_and_record(&options, &chosen, &run_folder, progress, stop).await?;
    Ok(if recorded.is_some() { Tally::single_success() } else { Tally::planned(1) })
}

fn platform_inside(options: &ResolvedRun) -> ChosenPlatform {
    if options.adapter_file().translation().is_some() {
        // Otherwise the harness outside removes it.
        let _ = std::fs::remove_file(format!("{}/{}", tracer::RUN, super::outside::TRANSLATION));
    }
    ChosenPlatform {
        platform: Arc::new(SimulatedPlatform::new(options.adapter_file().hosts().cloned())),
        why: String::new(),
        namespaces: None,
    }
}
