//! The images in `run.json`, and their use when the run is made again.
//!
//! A simulated run repeats only with the same harness, libraries and paths. If it was made in a container
//! whose image is known, the command that repeats it moves into that image.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use images::{Container, Source};
use platform::output;
use report::results::RunInfo;
use report::run_options::SystemFacts;
use serde::Deserialize;

use crate::host::{HARNESS, HARNESS_VARIABLE, HarnessImage, own_image};
use crate::run::World;
use crate::run::command_line;
use crate::usage::BadUsage;

/// Adds the digests of the loaded images to the facts about the adapter file, and to the notes.
pub(in crate::run) fn record(system: &mut SystemFacts, notes: &mut Vec<String>) {
    for image in images::loaded() {
        system.images.insert(image.source().to_string(), image.digest().to_owned());
        notes.push(format!("the image {} is {}", image.source(), image.digest()));
    }
}

/// The source and the digest of each image of a run.
pub fn of_run(info: &RunInfo) -> impl Iterator<Item = (&str, &str)> {
    info.options.system.images.iter().map(|(source, digest)| (source.as_str(), digest.as_str()))
}

/// Gives all later runs of this process the images of a recorded one.
pub fn pin(info: &RunInfo) {
    of_run(info).for_each(|(source, digest)| images::pin(source, digest));
}

/// Unpacks the wanted images of a run into the cache.
pub fn load(info: &RunInfo, is_wanted: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    for (source, _) in of_run(info).filter(|(source, _)| is_wanted(source)) {
        images::load(&Source::new(source, &std::env::current_dir()?))?;
    }
    Ok(())
}

fn harness_of(info: &RunInfo) -> Option<HarnessImage> {
    let is_simulated = info.world == World::Sealed.to_string();
    HarnessImage::deserialize(&info.host[HARNESS]).ok().filter(|_| is_simulated)
}

/// Whether `replay` repeats this run in the image of its harness.
pub fn has_harness_image(info: &RunInfo) -> bool {
    harness_of(info).is_some()
}

/// Replaces this process by the same command in the image of the harness that made a run. Returns if
/// the run needs no other image. `given` is the value of `--harness-image`.
pub fn enter_harness(run: &Path, info: &RunInfo, given: Option<&str>) -> Result<(), BadUsage> {
    let Some(recorded) = harness_of(info) else {
        if given.is_some_and(|given| given != "none") {
            output::note(
                "warning: --harness-image has no effect: this is not a simulated run from a known image",
            );
        }
        return Ok(());
    };
    if given == Some("none") || own_image().as_ref() == Some(&recorded.name) {
        return Ok(());
    }
    let error = match command_in(&recorded, given, run, info) {
        Ok(mut command) => command.exec().into(),
        Err(error) => error,
    };
    Err(BadUsage(format!(
        "{error}\nhint: the run was made in the image {}; --harness-image takes an archive of it, or `none`",
        output::one_line(&recorded.name)
    )))
}

fn command_in(
    recorded: &HarnessImage,
    given: Option<&str>,
    run: &Path,
    info: &RunInfo,
) -> anyhow::Result<Command> {
    let here = std::env::current_dir()?;
    let image = images::load(&Source::new(given.unwrap_or(&recorded.name), &here))?;
    let program = recorded.program.to_string_lossy().into_owned();
    anyhow::ensure!(
        image.has_program(&program),
        "the image {} has no program {program:?}",
        image.source()
    );
    // The image of the harness may lack the programs that export those of the nodes.
    load(info, |source| image.find(source.as_ref()).is_none())?;
    let folder = run.canonicalize()?;
    let mut container = Container::new(&image, Some(&recorded.user))?;
    container.allows_namespaces = true;
    let adapter = info.options.adapter.as_deref();
    let adapter = adapter.filter(|adapter| adapter.is_file() && image.find(adapter).is_none());
    let cache = images::cache_folder();
    for shared in
        [Some(here.as_path()), Some(&folder), cache.as_deref(), adapter.and_then(Path::parent)]
            .into_iter()
            .flatten()
    {
        container.share(&image, shared);
    }
    if container.is_shared_path(&here) {
        container.working_folder = here;
    }
    let own = [
        (HARNESS_VARIABLE, recorded.name.clone()),
        (command_line::PROGRAM, command_line::program()),
    ];
    let variables = own.into_iter().chain(images::images_env_var());
    container.environment.extend(variables.map(|(name, value)| (name.to_owned(), value)));

    output::note(&format!("entering the image {}", output::one_line(&image.source().to_string())));
    let arguments = std::env::args_os()
        .skip(1)
        .map(|word| if word == run { folder.clone().into() } else { word });
    let launcher = container.host_command(vec![program]);
    let mut command = Command::new(&launcher[0]);
    command.args(&launcher[1..]).args(arguments);
    Ok(command)
}
