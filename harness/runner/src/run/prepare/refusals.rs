//! Combinations of options that do not work in a simulation.

use std::path::Path;

use report::results::RunInfo;
use systems::Adapter;

use crate::run::World;
use crate::run::spec::RunSpec;
use crate::usage::BadUsage;

/// Refuses what a simulation does not have, with the reason.
pub fn check(spec: &RunSpec, adapter_file: &Adapter) -> Result<(), BadUsage> {
    let refuse = |text: String| Err(BadUsage(format!("--world simulated {text}")));
    check_adapter_file(adapter_file)?;
    if spec.crash_stacks {
        return refuse(
            "does not need --crash-stacks, because every crash has its stack".to_owned(),
        );
    }
    if spec.hold {
        return refuse(
            "does not support --hold, because simulated nodes cannot be reached from outside\n\
             hint: --keep-data keeps their data"
                .to_owned(),
        );
    }
    Ok(())
}

/// Refuses files that a run needs in a folder which the simulation replaces with its own.
pub(in crate::run) fn check_visible<'a>(
    paths: impl Iterator<Item = &'a Path>,
    places: &tracer::FixedPlaces,
) -> Result<(), BadUsage> {
    let mut hidden = paths.filter(|path| {
        path.canonicalize()
            .is_ok_and(|real| !tracer::is_of_host(&real) && places.simulated_path(&real) == real)
    });
    let Some(path) = hidden.next() else { return Ok(()) };
    Err(BadUsage(format!(
        "--world simulated cannot see {}: the simulation has its own files at that path\n\
         hint: move it into the folder of the adapter file",
        path.display()
    )))
}

fn check_adapter_file(adapter_file: &Adapter) -> Result<(), BadUsage> {
    let Some(why) = adapter_file.simulated_refusal() else { return Ok(()) };
    let system = adapter_file.name();
    Err(BadUsage(format!(
        "--world simulated does not run the system {system}: {why}\nhint: use --world real"
    )))
}

/// Refuses a recorded run that was not simulated.
pub fn check_run(folder: &Path, info: &RunInfo) -> Result<(), BadUsage> {
    if info.world == World::Sealed.to_string() {
        return Ok(());
    }
    Err(BadUsage(format!(
        "{} is not a simulated run, and only simulated runs repeat exactly\n\
         hint: run the test with --world simulated",
        folder.display()
    )))
}
