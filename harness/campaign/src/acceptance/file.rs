//! Reads and edits `accepted-findings.toml`, in which a team lists its known defects.

use std::path::{Path, PathBuf};

use clap::Args;
use runner::usage::BadUsage;
use runner::user_file;
use serde::{Deserialize, Serialize};
use toml::Spanned;
use toml_edit::{DocumentMut, Item};
use workloads::history::decode_text;

use super::{Accepted, Entry};
use crate::stored::symptoms;

/// The name of the file of accepted findings if `--accepted` is not given.
const DEFAULT_FILE: &str = "accepted-findings.toml";
const FORMAT: u32 = 1;
/// The text with which a newly created file of accepted findings begins.
const NEW_FILE_HEADER: &str = "# Known defects that do not fail `hunt`, `suite` and `merge`. An entry accepts its failures in\n\
    # the runs that had its faults and settings. Delete it once `confirm` no longer sees the defect.\nformat = 1\n";

/// The option that names the file.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
pub struct AcceptedFile {
    /// File with the accepted findings [default: accepted-findings.toml, in the working directory or else
    /// beside the adapter file]
    #[arg(long = "accepted", id = "accepted", value_name = "FILE")]
    pub path: Option<PathBuf>,
}

/// The top level of the TOML file. `T` is the type as which each `[[accepted]]` table is read.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AcceptedToml<T> {
    #[serde(skip_serializing)]
    format: u32,
    #[serde(default = "Vec::new")]
    accepted: Vec<T>,
}

impl AcceptedFile {
    pub fn path(&self) -> &Path {
        self.path.as_deref().unwrap_or(DEFAULT_FILE.as_ref())
    }

    /// Falls back to the file in the folder of the adapter file `description`, if `--accepted` is
    /// not given and the working directory has no file of accepted findings.
    pub fn or_beside(&self, adapter_file: Option<&Path>) -> AcceptedFile {
        let beside = adapter_file.map(|path| path.with_file_name(DEFAULT_FILE));
        AcceptedFile {
            path: self
                .path
                .clone()
                .or(beside.filter(|path| path.exists() && self.path().symlink_metadata().is_err())),
        }
    }

    /// Reads the accepted findings. A missing file is an error only if `--accepted` named it.
    pub fn read(&self) -> Result<Accepted, BadUsage> {
        Ok(self.read_if_present()?.unwrap_or_default())
    }

    /// Like [`AcceptedFile::read`], but tells a missing file from an empty one.
    pub fn read_if_present(&self) -> Result<Option<Accepted>, BadUsage> {
        let is_present = self.path.is_some() || self.path().symlink_metadata().is_ok();
        is_present.then(|| self.parse(&self.text()?)).transpose()
    }

    /// Adds `entry`, or widens the entry for the same defect. With `rewritten`, `entry` replaces the
    /// entry that has this link. Returns the entry as the file now has it.
    pub fn add(&self, mut entry: Entry, rewritten: Option<&str>) -> anyhow::Result<Entry> {
        entry.check().map_err(BadUsage)?;
        user_file::edit(self.path(), || {
            let text = if self.path().exists() { self.text()? } else { NEW_FILE_HEADER.to_owned() };
            let entries = self.parse(&text)?.entries;
            let is_its_place = |old: &Entry| match rewritten {
                Some(link) => old.issue == link,
                None => {
                    old.issue == entry.issue
                        && old.released.is_none()
                        && old.lists_similar_failure(&entry.system, &entry.failures[0])
                }
            };
            let old = entries.iter().enumerate().find(|(_, old)| is_its_place(old));
            if let Some((_, old)) = old.filter(|_| rewritten.is_none()) {
                entry = old.clone().widened_by(entry.clone());
            }
            let text = self.with_entry(text, old, &entry)?;
            self.parse(&text)?;
            Ok(text)
        })?;
        Ok(entry)
    }

    /// `text` with `new` in place of the `old` entry at its position, or else at the end. `toml_edit`
    /// normalises line ends and dotted keys, so it gets only the lines of the entry that changes.
    fn with_entry(
        &self,
        mut text: String,
        old: Option<(usize, &Entry)>,
        new: &Entry,
    ) -> anyhow::Result<String> {
        let file = |accepted| AcceptedToml { format: FORMAT, accepted };
        // With `accepted = [...]`, an entry has no lines of its own.
        let is_inline = text.parse::<DocumentMut>()?.get("accepted").is_some_and(Item::is_array);
        let Some((position, old)) = old else {
            let [none, one] = [file(vec![]), file(vec![new])];
            if is_inline {
                return user_file::update_table(&text, |root| Some(root), [&none, &one]);
            }
            let added = format!("\n{}", toml::to_string(&one)?);
            return Ok(format!("{text}{}", user_file::with_line_ends_of(&text, added)));
        };
        let entries = self.stored::<Spanned<toml::Table>>(&text)?;
        let start =
            |position: usize| entries.get(position).map_or(text.len(), |it| it.span().start);
        let (lines, index) = match is_inline {
            true => (0..text.len(), position),
            false => (start(position)..start(position + 1), 0),
        };
        let changed = user_file::update_table(
            &text[lines.clone()],
            |root| root.get_mut("accepted")?.get_mut(index),
            [old, new],
        )?;
        text.replace_range(lines, &changed);
        Ok(text)
    }

    fn text(&self) -> Result<String, BadUsage> {
        let failed =
            |reason: String| BadUsage(format!("cannot read {}: {reason}", self.path().display()));
        let bytes = std::fs::read(self.path()).map_err(|error| failed(error.to_string()))?;
        // UTF-8 stays as it is, so that an added entry is the only change of the file.
        match std::str::from_utf8(&bytes).ok().filter(|text| !text.contains('\0')) {
            Some(text) => Ok(text.to_owned()),
            None => decode_text(&bytes).map_err(|error| failed(error.to_string())),
        }
    }

    fn refusal(&self, reason: &str) -> BadUsage {
        BadUsage(format!("{}: {}", self.path().display(), reason.trim_end()))
    }

    fn stored<T: serde::de::DeserializeOwned>(&self, text: &str) -> Result<Vec<T>, BadUsage> {
        let stored: AcceptedToml<T> =
            toml::from_str(text).map_err(|error| self.refusal(&error.to_string()))?;
        if stored.format != FORMAT {
            return Err(self.refusal(&format!(
                "the file has format {}, but this version reads only format {FORMAT}",
                stored.format
            )));
        }
        Ok(stored.accepted)
    }

    fn parse(&self, text: &str) -> Result<Accepted, BadUsage> {
        let mut entries = Vec::new();
        for (number, mut entry) in (1..).zip(self.stored::<Entry>(text)?) {
            let refused = |reason: &str| self.refusal(&format!("entry {number}: {reason}"));
            let scenario = entry.scenario.map(|scenario| scenario.checked(self.path().to_owned()));
            entry.scenario = scenario.transpose().map_err(|error| BadUsage(error.to_string()))?;
            if let Some((finding, scenario)) = entry.released.clone().zip(entry.scenario.clone()) {
                if !entry.failures.is_empty() || !entry.required_faults_and_settings().is_empty() {
                    return Err(refused(
                        "the entry has both the old table `finding` and the fields that replace \
                         it; keep only one of them",
                    ));
                }
                let finding = symptoms::upgrade_symptoms(finding, &scenario);
                entry = Entry {
                    released: entry.released,
                    leave_out: entry.leave_out,
                    ..Entry::new(entry.issue, finding, scenario)
                };
            }
            entry.check().map_err(|reason| refused(&reason))?;
            entries.push(entry);
        }
        Ok(Accepted { entries })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runner::failure::Evidence;

    const WHOLE: &str = "check = 'linearizable', anomaly = 'not-linearizable'";
    /// A file of accepted findings in the format of release dbbe8669.
    const RELEASED: &str = "[[accepted]]\nissue = 'old'\n[accepted.finding]\ntitle = 'Crash'\nsystem = 'db'\n\
        [accepted.finding.needs]\nfaults = ['restart']\nsettings = []\n# why\n[[accepted.finding.symptoms]]\n\
        kind = 'crash: # logged: panic: page # is lost'\nanomalies = []\nquoted = true\n[accepted.scenario]\nformat = 1\n";

    #[test]
    fn the_example_in_the_manual_accepts_its_panic_with_the_failed_recovery() {
        let page = include_str!("../../../../docs/reference/suites.md");
        let example = page.split("```toml\n").find(|it| it.contains("[[accepted]]")).unwrap();
        let accepted = AcceptedFile::default().parse(example.split("```").next().unwrap()).unwrap();
        let panic =
            "check = 'crash', message = 'panicked: segment # is lost', location = 'src/log.rs'";
        let down = "check = 'recovery', asked = 'status', ended = 'status 101'";
        let mut run = Evidence::example(&["kill", "sync=off"], &[panic, down]);
        run.conditions.system = "my-store".to_owned();
        assert_eq!(accepted.unaccepted_failures(&run), []);
    }

    #[test]
    fn an_old_entry_holds_is_called_wide_and_is_replaced_in_its_place() {
        let folder = tempfile::tempdir().unwrap();
        let file = AcceptedFile { path: Some(folder.path().join("known.toml")) };
        assert!(file.read().unwrap_err().0.contains("No such file"));
        std::fs::write(
            file.path(),
            format!("\u{feff}# ours\nformat = 1\n{RELEASED}").replace('\n', "\r\n"),
        )
        .unwrap();
        file.add(Entry::example(&["kill"], &[WHOLE]), None).unwrap();

        let crash = "check = 'crash', message = 'panic: page # is lost', location = 'main.get'";
        let accepted = file.read().unwrap();
        assert_eq!(accepted.unaccepted_failures(&Evidence::example(&["kill"], &[crash])), []);
        assert!(accepted.entries[0].too_wide_warning().unwrap().contains("accept old` narrows it"));

        file.add(Entry::example(&["kill"], &[crash]), Some("old")).unwrap();
        let entries = file.read().unwrap().entries;
        assert_eq!(
            Vec::from_iter(entries.iter().map(|entry| &entry.failures[0].check)),
            ["crash", "linearizable"]
        );
        assert_eq!(entries[0].too_wide_warning(), None);
        let text = std::fs::read_to_string(file.path()).unwrap();
        assert!(text.starts_with("\u{feff}# ours\r\n") && text.contains("# why\r\n"), "{text}");
    }

    #[test]
    fn an_entry_for_a_whole_check_is_refused_also_if_it_was_written_by_hand() {
        let folder = tempfile::tempdir().unwrap();
        let file = AcceptedFile { path: Some(folder.path().join(DEFAULT_FILE)) };
        let refusal = "would hide every failure of the check linearizable";
        assert!(
            file.add(Entry::example(&[], &[WHOLE]), None)
                .unwrap_err()
                .to_string()
                .contains(refusal)
        );
        assert!(!file.path().exists());

        file.add(Entry::example(&["pause"], &[WHOLE]), None).unwrap();
        let beside = AcceptedFile::default().or_beside(Some(&folder.path().join("db.toml")));
        let text = std::fs::read_to_string(beside.path()).unwrap();
        for (edited, error) in [("faults = []", refusal), ("fault = [\"outage\"]", "unknown field")]
        {
            std::fs::write(file.path(), text.replace("faults = [\"outage\"]", edited)).unwrap();
            assert!(file.read().unwrap_err().0.contains(error));
        }
    }

    #[test]
    fn commands_at_the_same_time_lose_no_entry_and_no_widening() {
        let folder = tempfile::tempdir().unwrap();
        let file = &AcceptedFile { path: Some(folder.path().join(DEFAULT_FILE)) };
        let faults = ["kill", "pause", "power-loss"];
        std::thread::scope(|scope| {
            for (issue, fault) in ["a", "b", "c"].iter().flat_map(|it| faults.map(|of| (it, of))) {
                let entry =
                    Entry { issue: issue.to_string(), ..Entry::example(&[fault], &[WHOLE]) };
                scope.spawn(move || file.add(entry, None).unwrap());
            }
        });
        let entries = file.read().unwrap().entries;
        assert_eq!(Vec::from_iter(entries.iter().map(|it| it.or_faults.len())), [2; 3]);
    }

    #[test]
    fn widening_only_adds_to_the_text_in_each_style_of_toml() {
        let folder = tempfile::tempdir().unwrap();
        let file = AcceptedFile { path: Some(folder.path().join(DEFAULT_FILE)) };
        let other = "[[accepted]]\r\nrate.runs = 2\nissue='a'\nrate.failed = 1\nsystem = 'db'\n\
                     failures = [{anomaly='G2'}] # other\n";
        let mut new = Entry::example(&["kill"], &[WHOLE, "anomaly = 'G0'"]);
        (new.issue, new.system) = ("b".to_owned(), "db".to_owned());
        let own =
            "issue = 'b'\nsystem = 'db' # ours\nfaults = [ # few\n'outage' ]\nsettings = []\n";
        for text in [
            format!("{other}[[accepted]] # head\n{own}failures = [\n  {{ {WHOLE} }}, # why\n]\n"),
            format!(
                "[[accepted]]\n{own}[[accepted.failures]]\n{}\n# next\n{other}",
                WHOLE.replace(", ", "\n")
            ),
            format!(
                "accepted = [{{ issue = 'b', system = 'db', faults = ['outage'], failures = [{{ {WHOLE} }}] }}]"
            ),
            "accepted = [] # none\n".to_owned(),
        ] {
            let text = format!("format = 1\n{text}");
            std::fs::write(file.path(), &text).unwrap();
            let written = file.add(new.clone(), None).unwrap();
            let read = file.read().unwrap().entries.into_iter().find(|it| it.issue == "b").unwrap();
            assert_eq!((&read.failures, &read.or_faults), (&new.failures, &written.or_faults));
            let after = file.text().unwrap();
            let mut letters = after.chars();
            assert!(text.chars().all(|old| letters.any(|it| it == old)), "{text}\n{after}");
            assert_eq!(after.contains(other), text.contains(other), "{after}");
        }
    }
}
