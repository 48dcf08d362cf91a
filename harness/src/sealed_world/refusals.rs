//! Combinations of options that do not work in a sealed world.

use std::path::Path;

use nemesis::fault::FaultKind;
use report::results::RunInfo;
use systems::Adapter;

use crate::run::args::{RunArgs, World};
use crate::usage::BadUsage;

/// It damages files that have not changed for a while.
const CORRUPT_FILE: &str = "corrupt-file";

/// Refuses what a sealed world does not have, with the reason.
pub(crate) fn check(
    args: &RunArgs,
    description: &Adapter,
    faults: &[&'static FaultKind],
) -> Result<(), BadUsage> {
    let refuse = |text: String| Err(BadUsage(format!("--world sealed {text}")));
    check_description(description)?;
    if args.hold {
        return refuse(
            "has no --hold: nobody outside can reach the nodes\nhint: --keep-data".to_owned(),
        );
    }
    let refused = faults.iter().find_map(|kind| Some((kind.name, missing(kind)?)));
    if let Some((name, why)) = refused {
        return refuse(format!(
            "does not have the fault {name}: {why}\n\
             hint: such as --faults partition,kill,pause,delay,clock, or --world real"
        ));
    }
    Ok(())
}

fn check_description(description: &Adapter) -> Result<(), BadUsage> {
    let Some(why) = description.sealed_refusal() else { return Ok(()) };
    let system = description.name();
    Err(BadUsage(format!(
        "--world sealed does not run the system {system}: {why}\nhint: --world real"
    )))
}

/// Refuses a recorded run of the real world.
pub(crate) fn check_run(folder: &Path, info: &RunInfo) -> Result<(), BadUsage> {
    if info.world == World::Sealed.to_string() {
        return Ok(());
    }
    Err(BadUsage(format!(
        "{} was not made in a sealed world, and only such runs repeat exactly\n\
         hint: make it with --world sealed",
        folder.display()
    )))
}

/// The reason why a sealed world does not have this fault, or none if it has it.
pub(crate) fn missing(kind: &FaultKind) -> Option<&'static str> {
    if kind.name == CORRUPT_FILE {
        Some("files have no times there, so the ones at rest are not known")
    } else {
        None
    }
}
