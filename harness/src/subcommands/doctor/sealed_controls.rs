//! The controls of a search that uses only the sealed world. Each attempt gets a world of its own.

use std::path::Path;

use anyhow::Context;
use report::exit_code::Tally;
use report::files;

use super::controls;
use super::trial::Trial;
use crate::executor::controls::{Observed, RESULTS};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::process::start;
use crate::run::process::stop::Stop;
use crate::run::records::run_folder::RunFolder;
use crate::run::sealed_world;

/// The result of one attempt, in the folder of its world.
const OBSERVED: &str = "control.json";

/// Must be called while the process has one thread.
pub(super) fn outside(runs: Vec<ResolvedRun>, folder: &Path) -> anyhow::Result<Tally> {
    let observe = |options: &ResolvedRun| -> anyhow::Result<Observed> {
        let world = sealed_world::run_command(options, &["doctor", "--controls-in", sealed::RUN])?;
        Ok(serde_json::from_slice(&std::fs::read(world.context("stopped")?.join(OBSERVED))?)?)
    };
    let mut made = Vec::new();
    for mut options in runs {
        folder.clone_into(&mut options.spec.out);
        made.push(controls::with_attempts(options, observe, || false)?);
        files::write_json(&folder.join(RESULTS), &made)?;
    }
    Ok(Tally::done())
}

pub(super) fn inside() -> anyhow::Result<Tally> {
    let options = ResolvedRun::resolve_own(sealed_world::spec_inside()?)?;
    let chosen = sealed_world::platform_inside(&options);
    start::log_to_stderr();
    let runtime = start::runtime()?;
    let _entered = runtime.enter();
    let folder = Path::new(sealed::RUN);
    let trial = Trial::in_folder(options, &chosen, RunFolder::existing(folder), Stop::listen()?)?;
    files::write_json(&folder.join(OBSERVED), &controls::observe(&trial))?;
    Ok(if trial.stop.requested() { Tally::planned(1) } else { Tally::done() })
}
