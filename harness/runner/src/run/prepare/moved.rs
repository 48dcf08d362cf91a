//! Finds the files of a scenario again after its project has moved, as from CI to a workstation.

use std::path::{Path, PathBuf};

use platform::output;
use systems::{Adapter, name_in};

use crate::run::RunSpec;
use crate::run::spec::Given;
use crate::scenario::{Options, Scenario};
use crate::usage::BadUsage;

/// `spec` with the paths that the files of its scenario have now.
pub fn with_current_paths(spec: RunSpec) -> RunSpec {
    let read = spec.scenario.clone().and_then(|path| Some((Scenario::read(&path).ok()?, path)));
    match read {
        Some((scenario, path)) => followed_from(spec, &scenario.options, &path),
        None => spec,
    }
}

/// Like `followed`, for a run whose options were `recorded` in the file `origin`.
pub fn followed_from(mut spec: RunSpec, recorded: &Options, origin: &Path) -> RunSpec {
    let Some(before) = recorded.get("adapter").map(PathBuf::from) else { return spec };
    if spec.adapter.as_ref() == Some(&before) && !before.exists() {
        spec.adapter = find(&before, origin).or(spec.adapter.take());
    }
    let now = spec.adapter.as_deref().and_then(|now| std::path::absolute(now).ok());
    let Some(change) = now.and_then(|now| Move::between(&before, &now)) else { return spec };
    for name in ["programs", "upgrade-to", "search-path"] {
        let Some(paths) =
            spec.text(name).filter(|paths| Some(paths) == recorded.get(name).as_ref())
        else {
            continue;
        };
        let paths: Vec<String> = paths.split(':').map(|path| change.applied_to(path)).collect();
        // The run reports a value that it cannot use.
        let _ = spec.set_from_text(name, &paths.join(":"));
    }
    spec
}

/// The file whose path ends most like the missing one, below the working directory or below a folder
/// that holds `origin`.
fn find(missing: &Path, origin: &Path) -> Option<PathBuf> {
    let here = std::env::current_dir().ok()?;
    let origin = origin.canonicalize().ok()?;
    let folders = || [here.as_path()].into_iter().chain(origin.ancestors().skip(1));
    endings(missing)
        .find_map(|ending| folders().map(|folder| folder.join(&ending)).find(|path| path.is_file()))
}

/// The adapter file in the user's checkout, if a finding names the same system in another checkout.
pub fn in_this_checkout(recorded: &Path) -> Option<PathBuf> {
    let real = recorded.canonicalize().ok().filter(|_| recorded.is_absolute())?;
    let here = std::env::current_dir().ok()?;
    let own =
        here.ancestors().take_while(|folder| !real.starts_with(folder)).find_map(|folder| {
            endings(recorded).map(|ending| folder.join(ending)).find(|path| path.is_file())
        })?;
    let name =
        |file: &Path| name_in(file).or_else(|| Some(Adapter::read(file).ok()?.name().to_owned()));
    name(recorded).zip(name(&own)).is_none_or(|(before, now)| before == now).then_some(own)
}

/// Lets a command line that runs the scenario of a finding or of a run test the user's checkout, as `confirm` does.
pub fn use_own_adapter_file(given: &mut Given) -> Result<(), BadUsage> {
    let path =
        given.values().scenario.clone().filter(|_| !given.has("adapter") && !given.has("system"));
    let read = path.and_then(|path| Some((Scenario::read(&path).ok()?, path)));
    let Some((Scenario { finding, options, .. }, path)) = read else { return Ok(()) };
    // A path in a scenario that the user has written is meant as it stands.
    if finding.is_none() && !path.with_file_name("run.json").exists() {
        return Ok(());
    }
    let Some(recorded) = options.get("adapter").map(PathBuf::from) else { return Ok(()) };
    let own = in_this_checkout(&recorded);
    if let Some(adapter_file) = &own {
        output::note(&format!("testing {}", adapter_file.display()));
        given.set_adapter(adapter_file);
    }
    let spec = RunSpec::default().adapter(own.unwrap_or(recorded));
    check_system(
        &followed_from(spec, &options, &path),
        &finding.map(|it| it.system).unwrap_or_default(),
    )
}

/// Refuses to test a finding of this `system` on another one. Its adapter file was chosen by its path alone, and most
/// projects have an `adapter.toml`.
pub fn check_system(spec: &RunSpec, system: &str) -> Result<(), BadUsage> {
    let found = spec.adapter.as_deref().and_then(|file| Some((file, name_in(file)?)));
    match found.filter(|(_, name)| !system.is_empty() && name != system) {
        Some((file, name)) => Err(BadUsage(format!(
            "the finding is about the system {system}, but {} describes {name}\n\
             hint: run this in the project of {system}, or choose a system with --adapter FILE",
            file.display()
        ))),
        None => Ok(()),
    }
}

/// For `/a/b/c` these are `a/b/c`, `b/c` and `c`.
fn endings(path: &Path) -> impl Iterator<Item = PathBuf> {
    (usize::from(path.is_absolute())..path.iter().count())
        .map(|first| path.iter().skip(first).collect())
}

/// The old and the new folder of a checkout.
struct Move<'a> {
    from: &'a Path,
    to: PathBuf,
}

impl Move<'_> {
    /// Derives the move from the old and the new path of the adapter file. `None` if it has stayed in its folder.
    fn between<'a>(before: &'a Path, now: &Path) -> Option<Move<'a>> {
        let mut folders = before.ancestors().zip(now.ancestors()).skip(1);
        let (from, to) = folders.find(|(from, to)| from.file_name() != to.file_name())?;
        from.is_absolute().then(|| Move { from, to: to.to_owned() })
    }

    /// Moves a path to the new checkout. It stays as it is unless the new checkout has that file.
    fn applied_to(&self, path: &str) -> String {
        let moved = Path::new(path).strip_prefix(self.from).map(|below| self.to.join(below));
        let moved = moved.ok().filter(|moved| moved.exists());
        moved.map_or_else(|| path.to_owned(), |moved| moved.display().to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_not_tested_on_another_system_with_the_same_path() {
        let root = tempfile::tempdir().unwrap();
        let [adapter, scenario] = ["adapter.toml", "1.toml"].map(|name| root.path().join(name));
        let text = "format = 1\noptions.adapter = 'adapter.toml'\nfinding.system = 'lossy'";
        std::fs::write(&scenario, text).unwrap();
        let is_allowed = |name: &str, more: &[&str]| {
            std::fs::write(&adapter, format!("name = '{name}'")).unwrap();
            let words = ["--scenario", scenario.to_str().unwrap()];
            use_own_adapter_file(&mut Given::from_words(words.iter().chain(more)).unwrap()).is_ok()
        };
        assert!(is_allowed("lossy", &[]) && !is_allowed("example", &[]));
        assert!(is_allowed("example", &["--adapter=adapter.toml"]));
    }

    #[test]
    fn the_files_of_a_checkout_are_found_above_the_scenario() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        for folder in ["tests", "env/bin", "results"] {
            std::fs::create_dir_all(root.join(folder)).unwrap();
        }
        for decoy_or_adapter_file in ["my-db.toml", "tests/my-db.toml"] {
            std::fs::write(root.join(decoy_or_adapter_file), "").unwrap();
        }
        let scenario = root.join("results/scenario.toml");
        let options =
            "adapter = '/ci/db/tests/my-db.toml'\nsearch-path = '/ci/db/env/bin:/opt/bin'";
        std::fs::write(&scenario, format!("format = 1\n[options]\n{options}")).unwrap();
        let spec = with_current_paths(RunSpec::from_scenario(&scenario).unwrap());
        assert_eq!(spec.adapter, Some(root.join("tests/my-db.toml")));
        assert_eq!(spec.search_path, Some(format!("{}/env/bin:/opt/bin", root.display())));
        assert_eq!(with_current_paths(spec.clone()), spec);
    }
}
