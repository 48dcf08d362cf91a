//! Compares two runs with the same seed in sealed worlds: they should be the same, byte for byte.

use std::io;
use std::path::Path;

use report::words;
use sealed::Ended;

use super::outside::WORLD;

/// The files that a seed repeats.
const REPEATED: [&str; 3] = ["history.jsonl", "schedule.jsonl", "facts.json"];

/// The result of a comparison.
pub(crate) struct Repetition {
    /// Whether everything was the same.
    pub(crate) is_exact: bool,
    /// One line for each thing that was compared.
    pub(crate) lines: Vec<String>,
}

/// The end of a run's world; none for runs in the real world.
pub(crate) fn ended(run: &Path) -> Option<Ended> {
    let text = std::fs::read(run.join(WORLD)).ok()?;
    serde_json::from_slice(&text).ok()
}

/// Warns of each input of the run that has changed since.
pub(crate) fn warn_of_changes(run: &Path) {
    for change in ended(run).map(|ended| ended.fingerprint.changes()).unwrap_or_default() {
        platform::output::note(&format!("warning: the run may not repeat exactly: {change}"));
    }
}

/// Compares the files of two runs, and their system calls.
///
/// # Errors
/// Fails if a file cannot be read.
pub(crate) fn compare(before: &Path, now: &Path) -> io::Result<Repetition> {
    let mut lines = Vec::new();
    let mut is_exact = true;
    for name in REPEATED {
        let (old, new) = (std::fs::read(before.join(name))?, std::fs::read(now.join(name))?);
        lines.push(if old == new {
            format!("{name:<14} the same, byte for byte: {} bytes", words::count(old.len() as u64))
        } else {
            is_exact = false;
            let same = old.iter().zip(&new).take_while(|(old, new)| old == new);
            let line = 1 + same.filter(|(byte, _)| **byte == b'\n').count();
            format!("{name:<14} differs from line {line} on")
        });
    }
    let calls = |run: &Path| run.join(sealed::CALLS);
    lines.push(match sealed::compare(&calls(before), &calls(now))? {
        None => "system calls   the same".to_owned(),
        Some(difference) => {
            is_exact = false;
            format!(
                "system calls   the first {} are the same, then {}",
                words::count(difference.same),
                difference.sentence
            )
        }
    });
    Ok(Repetition { is_exact, lines })
}
