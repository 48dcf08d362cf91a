//! Checks a file that the user has named as the output of a command, before the command replaces it.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::file_record::{self, TOML};
use crate::files::{self, WriteError};

/// The files that commands read from a folder of results which has no record of its files.
const IN_FOLDERS: [&str; 8] = [
    "facts.json",
    "history.jsonl",
    "model.jq",
    "record.json",
    "results.json",
    "run.json",
    "scenario.toml",
    "schedule.jsonl",
];

/// Whether two paths lead to one regular file, perhaps through links.
pub fn is_same_file(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| {
        path.metadata().ok().filter(Metadata::is_file).map(|file| (file.dev(), file.ino()))
    };
    identity(one).is_some_and(|one| identity(other) == Some(one))
}

/// Refuses the `output` of `option` if that file is one of the `inputs`, or belongs to the results of a run or
/// a campaign. An input may be a folder of results, or `-` for stdin.
pub fn check<'a>(
    option: &str,
    output: &Path,
    inputs: impl IntoIterator<Item = &'a Path>,
) -> Result<(), String> {
    let is_output = |input: &Path| {
        let input = if input == "-" { "/dev/stdin".as_ref() } else { input };
        is_same_file(output, input)
            || IN_FOLDERS.iter().any(|name| is_same_file(output, &input.join(name)))
    };
    let is_result = || {
        let path = output.canonicalize().ok()?;
        let (folder, name) = file_record::enclosing(&path)?;
        Some(file_record::names(folder)?.iter().any(|listed| name.starts_with(listed)))
    };
    let what = match () {
        () if inputs.into_iter().any(is_output) => "an input of this command",
        () if is_result() == Some(true) => "a file of Breakwater's results",
        () => return Ok(()),
    };
    Err(format!(
        "{option} {} would overwrite {what}\nhint: write to another file",
        output.display()
    ))
}

/// Refuses the `output` of `option` if it has any content but the unchanged TOML of [`write_toml`]. Users edit
/// scenarios, and a run may read any file of its project.
pub fn check_toml(option: &str, output: &Path) -> Result<(), String> {
    let is_intact = || file_record::is_intact(&std::fs::read_to_string(output).ok()?, TOML);
    if output.metadata().is_ok_and(|it| it.is_file() && it.len() > 0) && is_intact() != Some(true) {
        return Err(format!(
            "{option} {} would overwrite a file that you have written or changed\nhint: delete it, or write to another file",
            output.display()
        ));
    }
    Ok(())
}

pub fn write_toml(output: &Path, text: &str) -> Result<(), WriteError> {
    files::write_atomically(output, file_record::with_checksum(text, TOML).as_bytes())
}

#[cfg(test)]
#[test]
fn a_scenario_is_replaced_only_while_it_is_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("small.toml");
    write_toml(&path, "rate = 1\n").unwrap();
    assert_eq!(check_toml("--output", &path), Ok(()));
    for text in [std::fs::read_to_string(&path).unwrap().replace("= 1", "= 2"), "rate = 1\n".into()]
    {
        std::fs::write(&path, text).unwrap();
        assert!(check_toml("--output", &path).is_err());
    }
}

#[cfg(test)]
#[test]
fn inputs_and_results_are_refused_and_an_earlier_output_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    std::fs::create_dir(path("run")).unwrap();
    for name in ["input", "run/history.jsonl", "run/report.html", "run/earlier.html"] {
        std::fs::write(path(name), "").unwrap();
    }
    std::fs::hard_link(path("input"), path("link")).unwrap();
    file_record::append(&path("run"), &["report.html"], &[]).unwrap();
    let is_refused = |name| check("--html", &path(name), [&*path("input"), &path("run")]).is_err();
    assert!(
        ["run/../input", "link", "run/history.jsonl", "run/report.html"].map(is_refused)
            == [true; 4]
    );
    assert!(["new", "run/earlier.html"].map(is_refused) == [false; 2]);
}
