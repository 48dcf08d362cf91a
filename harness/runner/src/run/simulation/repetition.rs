//! Compares two runs with the same seed in simulations: they should be the same, byte for byte.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use platform::{output, own_process};
use report::{files, recorded_run, words};
use serde::{Deserialize, Serialize};
use tracer::{Ended, FixedPlaces, HostFiles};

use super::outside::WORLD;
use super::{places, summary};

const HISTORY: &str = "history.jsonl";
/// The files that a seed repeats.
const REPEATED: [&str; 3] = [HISTORY, "schedule.jsonl", "facts.json"];

/// Maximum number of changed files that are named.
const CHANGES_MAX: usize = 12;

/// The content of `world.json`.
#[derive(Serialize, Deserialize)]
pub(super) struct WorldFile {
    #[serde(flatten)]
    pub(super) ended: Ended,
    /// The files that the run has read from the machine. Earlier versions did not record them.
    #[serde(default)]
    pub(super) files: HostFiles,
    /// The limitations of the simulation that its programs have hit, one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) limits: Vec<String>,
    /// The system calls that the simulation refused.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) refused: BTreeSet<String>,
    /// Why the run may not repeat, if the tracer has preempted a thread.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) preemption: Option<String>,
    /// None for runs of earlier releases, which have the paths of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) places: Option<FixedPlaces>,
    /// The id of the user who started the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) user: Option<u32>,
    /// The programs' limit of open files. Earlier versions did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) open_files: Option<u64>,
}

/// The build of the harness that made a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum HarnessBuild {
    This,
    Another,
}

/// The result of a comparison.
pub struct Repetition {
    /// Whether everything was the same.
    pub is_exact: bool,
    pub has_same_history: bool,
    /// One line for each thing that was compared.
    pub lines: Vec<String>,
}

/// How the simulation of a run ended. `None` for real runs.
pub fn read_simulation_end(run: &Path) -> Option<Ended> {
    read(run).map(|world| world.ended)
}

/// Whether a program of the run asked for something that a simulation does not have. It may then
/// fail there although it is correct.
pub fn has_met_limits(run: &Path) -> bool {
    read(run).is_some_and(|world| !world.limits.is_empty())
}

/// Whether the tracer has preempted a thread of the run, at a place that no other run repeats.
pub fn was_preempted(run: &Path) -> bool {
    read(run).is_some_and(|world| world.preemption.is_some())
}

/// The calls of the run that Linux would have performed, each with its program.
pub fn refused_calls(run: &Path) -> BTreeSet<String> {
    read(run).map(|world| world.refused).unwrap_or_default()
}

/// The refused calls of the run that may have caused a failure of this check.
pub fn suspect_calls(run: &Path, check: &str) -> BTreeSet<String> {
    refused_calls(run).into_iter().filter(|call| summary::may_cause(call, check)).collect()
}

/// The places that a repetition with this adapter file has; none if the run has no fixed places.
pub fn places_now(run: &Path, adapter_file: Option<&Path>) -> Option<FixedPlaces> {
    read(run)?.places.map(|_| places::of(adapter_file))
}

pub(super) fn read(run: &Path) -> Option<WorldFile> {
    serde_json::from_slice(&std::fs::read(run.join(WORLD)).ok()?).ok()
}

/// The text of the `world.json` of `run`, without its hashes and its list of the machine's files. `None` for a
/// damaged file, which may contain hashes.
pub fn without_hashes(run: &Path) -> Option<String> {
    let mut world = read(run)?;
    world.files = HostFiles::default();
    world.ended.fingerprint.code.clear();
    world.ended.hash = 0;
    files::json_text(WORLD.as_ref(), &world).ok()
}

/// Identifies the build of the harness that made a run by its bytes, because a version number stays the same over many
/// builds.
pub(super) fn harness_build_of(run: &Path) -> HarnessBuild {
    let is_own = read_simulation_end(run)
        .is_none_or(|ended| ended.fingerprint.includes(&own_process::own_binary()));
    if is_own { HarnessBuild::This } else { HarnessBuild::Another }
}

/// Says if another build of the harness made the run.
pub fn warn_of_maker(run: &Path) -> HarnessBuild {
    if harness_build_of(run) == HarnessBuild::This {
        return HarnessBuild::This;
    }
    if read_simulation_end(run).is_some_and(|ended| ended.fingerprint.code.is_empty()) {
        output::note(
            "warning: this run comes from an export, which has no hashes of programs and \
             files, so changes to them cannot be detected",
        );
        return HarnessBuild::Another;
    }
    let before = recorded_run::info(run).map(|info| info.version).unwrap_or_default();
    let now = crate::host::version();
    let versions = if before == now {
        format!("another build of {now}")
    } else {
        format!("{before}, and this is {now}")
    };
    output::note(&format!(
        "warning: another version of the harness made this run ({}), so the replay may not be identical",
        output::one_line(&versions)
    ));
    HarnessBuild::Another
}

/// The inputs of a run that have changed since, one sentence each. `adapter_file` is the path that its adapter file has
/// now.
pub fn changed_inputs(run: &Path, adapter_file: Option<&Path>) -> Vec<String> {
    let Some(WorldFile { mut ended, mut files, places: before, .. }) = read(run) else {
        return Vec::new();
    };
    if let Some(before) = before {
        let now = places::of(adapter_file);
        let moved = |path: &Path| now.outside(&before.simulated_path(path));
        ended.fingerprint.move_files(moved);
        files.move_files(moved);
    }
    let mut changes = ended.fingerprint.describe_changes();
    let of_files: Vec<String> =
        files.describe_changes().into_iter().filter(|change| !changes.contains(change)).collect();
    changes.extend(of_files);
    changes
}

/// Gives later simulations of this process the run's limit of open files, by which programs size their tables.
pub fn restore_file_limit(run: &Path) -> io::Result<()> {
    let Some(before) = read(run).and_then(|world| world.open_files) else { return Ok(()) };
    resources::limits::cap_files_in_world(before)?;
    let now = resources::limits::files_in_world()?;
    if now < before {
        output::note(&format!(
            "warning: the run may not repeat exactly: its programs could open {before} files, and \
             `ulimit -Hn` allows only {now} here"
        ));
    }
    Ok(())
}

/// Warns of each of the [`changed_inputs`].
pub fn warn_of_changes(run: &Path, adapter_file: Option<&Path>) {
    let mut changes = changed_inputs(run, adapter_file);
    if changes.len() > CHANGES_MAX {
        let others = changes.split_off(CHANGES_MAX - 1).len();
        changes.push(format!("{others} further files differ"));
    }
    for change in &changes {
        let change = output::one_line(change);
        output::note(&format!("warning: the run may not repeat exactly: {change}"));
    }
    if !changes.is_empty() && !run.join(crate::run::records::KEPT_FILES).exists() {
        output::note(&format!(
            "hint: this run has no {}/ with its programs; only failed runs keep that folder, and \
             an export has it only with `--include machine-files`",
            crate::run::records::KEPT_FILES
        ));
    }
}

/// Compares the files of two runs, and their system calls.
///
/// # Errors
/// Fails if a file cannot be read.
pub fn compare(before: &Path, now: &Path) -> io::Result<Repetition> {
    let mut lines = Vec::new();
    let mut is_exact = true;
    let mut has_same_history = false;
    for name in REPEATED {
        let old = std::fs::read(before.join(name))?;
        let new = std::fs::read(now.join(name))?;
        has_same_history |= name == HISTORY && old == new;
        lines.push(if old == new {
            format!("{name:<14} the same, byte for byte: {} bytes", words::count(old.len() as u64))
        } else {
            is_exact = false;
            let same = old.iter().zip(&new).take_while(|(old, new)| old == new);
            let line = 1 + same.filter(|(byte, _)| **byte == b'\n').count();
            format!("{name:<14} differs from line {line} on")
        });
    }
    let preemption = [before, now].into_iter().find_map(|run| read(run)?.preemption);
    lines.extend(
        preemption.map(|sentence| format!("preemption     {}", output::one_line(&sentence))),
    );
    let calls = |run: &Path| run.join(tracer::CALLS);
    if !calls(before).exists() {
        lines.push(format!("system calls   not compared: an export leaves out {}", tracer::CALLS));
        return Ok(Repetition { is_exact, has_same_history, lines });
    }
    lines.push(match tracer::compare(&calls(before), &calls(now))? {
        None => "system calls   the same".to_owned(),
        // With kept files, some kernels show a library under the path that it has in a lower overlay.
        Some(_) if is_exact && tracer::differ_only_in_memory_maps(&calls(before), &calls(now))? => {
            "system calls   the same, except for the content of a memory map in /proc".to_owned()
        }
        // A program may look its user up, or pass the id on.
        Some(_) if is_exact && is_of_other_user(before, now) => {
            "system calls   some differ, because another user made the run".to_owned()
        }
        Some(difference) => {
            is_exact = false;
            format!(
                "system calls   the first {} are the same, then {}",
                words::count(difference.same),
                with_paths_of_machine(&difference.sentence, now)
            )
        }
    });
    if !is_exact && is_of_other_user(before, now) {
        lines.push("user           another user made the run, which programs can see".to_owned());
    }
    Ok(Repetition { is_exact, has_same_history, lines })
}

/// A sentence about a run, with the project at the path that the user knows.
fn with_paths_of_machine(sentence: &str, run: &Path) -> String {
    let places = read(run).and_then(|world| world.places).unwrap_or_default();
    let Some(project) = &places.project else { return sentence.to_owned() };
    sentence.replace(&*places.simulated_path(project).to_string_lossy(), &project.to_string_lossy())
}

fn is_of_other_user(before: &Path, now: &Path) -> bool {
    let user = |run: &Path| read(run)?.user;
    user(before).is_some_and(|before| Some(before) != user(now))
}
