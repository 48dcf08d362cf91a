//! The file of accepted findings: defects that a team knows, and that do not fail its nights.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::files;
use serde::{Deserialize, Serialize};
use workloads::history::decode_text;

use super::isolate::Known;
use crate::run::RunSpec;
use crate::scenario::{Identity, Needs, Scenario, Symptom};
use crate::usage::BadUsage;

/// The file that is read if no other is named, in the working directory.
const USUAL_FILE: &str = "accepted-findings.toml";
const FORMAT: u32 = 1;
/// The beginning of a new file.
const HEAD: &str = "# Known defects that do not fail `hunt`, `suite` and `merge`. `accept` adds an entry;\n\
                    # delete it once `confirm` says that the defect is repaired.\nformat = 1\n";

/// The option that names the file.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
pub(crate) struct AcceptedFile {
    /// File with the accepted findings [default: accepted-findings.toml, if it exists]
    #[arg(long = "accepted", id = "accepted", value_name = "FILE")]
    pub(crate) path: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    #[serde(skip_serializing)]
    format: u32,
    #[serde(default)]
    accepted: Vec<Entry>,
}

/// An accepted finding.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    /// The link to the team's issue.
    pub(crate) issue: String,
    pub(crate) finding: Identity,
    /// The run that shows it.
    pub(crate) scenario: Scenario,
}

/// The name by which results refer to an entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Label {
    pub(crate) title: String,
    pub(crate) issue: String,
}

/// The entries of the file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Accepted {
    pub(crate) entries: Vec<Entry>,
}

impl AcceptedFile {
    pub(crate) fn path(&self) -> &Path {
        self.path.as_deref().unwrap_or(USUAL_FILE.as_ref())
    }

    /// Reads the entries. Only the usual file may be missing.
    pub(crate) fn read(&self) -> Result<Accepted, BadUsage> {
        if self.path.is_none() && self.path().symlink_metadata().is_err() {
            return Ok(Accepted::default());
        }
        self.parse(&self.text()?)
    }

    /// Appends an entry, and leaves the rest of the file as it is. Returns the issue of an earlier
    /// entry instead, if that covers the finding already.
    pub(crate) fn add(&self, entry: Entry) -> anyhow::Result<Option<String>> {
        entry.check().map_err(BadUsage)?;
        let mut text = if self.path().exists() { self.text()? } else { HEAD.to_owned() };
        let Identity { system, fixed_settings, needs, symptoms, .. } = &entry.finding;
        let covers = |earlier: &Entry| {
            earlier.finding.system == *system
                && earlier.finding.fixed_settings.is_subset(fixed_settings)
                && earlier.accepts(symptoms, needs.as_ref())
        };
        if let Some(earlier) = self.parse(&text)?.entries.into_iter().find(covers) {
            return Ok(Some(earlier.issue));
        }
        let added =
            format!("\n{}", toml::to_string(&Stored { format: FORMAT, accepted: vec![entry] })?);
        let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
        text += &added.replace('\n', line_end);
        self.parse(&text)?;
        files::write_atomically(self.path(), text.as_bytes())?;
        Ok(None)
    }

    fn text(&self) -> Result<String, BadUsage> {
        let failed = |reason: String| BadUsage(format!("read {}: {reason}", self.path().display()));
        let bytes = std::fs::read(self.path()).map_err(|error| failed(error.to_string()))?;
        // UTF-8 stays as it is, so that an added entry is the only change of the file.
        match std::str::from_utf8(&bytes).ok().filter(|text| !text.contains('\0')) {
            Some(text) => Ok(text.to_owned()),
            None => decode_text(&bytes).map_err(|error| failed(error.to_string())),
        }
    }

    fn parse(&self, text: &str) -> Result<Accepted, BadUsage> {
        let refused = |reason: String| BadUsage(format!("{}: {reason}", self.path().display()));
        let stored: Stored = toml::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| refused(error.to_string().trim_end().to_owned()))?;
        if stored.format != FORMAT {
            return Err(refused(format!(
                "unknown format {}, this build reads {FORMAT}",
                stored.format
            )));
        }
        let mut entries = Vec::new();
        for (number, entry) in (1..).zip(stored.accepted) {
            let scenario = entry.scenario.checked(self.path().to_owned());
            let entry =
                Entry { scenario: scenario.map_err(|error| BadUsage(error.to_string()))?, ..entry };
            entry.check().map_err(|reason| refused(format!("entry {number}: {reason}")))?;
            entries.push(entry);
        }
        Ok(Accepted { entries })
    }
}

impl Entry {
    fn check(&self) -> Result<(), String> {
        if self.issue.trim().is_empty() {
            return Err("it has no link to an issue".to_owned());
        }
        if self.finding.symptoms.is_empty() {
            return Err("it has no symptom".to_owned());
        }
        RunSpec::with_steps_of(&self.scenario).map(drop).map_err(|BadUsage(reason)| reason)?;
        let whole = self.finding.symptoms.iter().find(|symptom| symptom.is_whole_check());
        match whole.filter(|_| self.needs().is_empty()) {
            None => Ok(()),
            Some(symptom) => Err(format!(
                "it needs no fault and no setting, so it would cover every failure of the check {}\n\
                 hint: repair it first, or leave its workloads out of the search",
                output::one_line(symptom.check())
            )),
        }
    }

    pub(crate) fn needs(&self) -> Needs {
        self.finding.needs.clone().unwrap_or_default()
    }

    pub(crate) fn label(&self) -> Label {
        Label { title: self.finding.title.clone(), issue: self.issue.clone() }
    }

    /// Whether it is the finding with these symptoms and needs. Unknown needs fit only an entry that
    /// has none.
    pub(crate) fn accepts(&self, symptoms: &[Symptom], needs: Option<&Needs>) -> bool {
        symptoms.iter().all(|symptom| self.finding.covers(symptom))
            && (self.needs().is_empty() && symptoms.iter().all(|symptom| symptom.quoted)
                || needs == Some(&self.needs()))
    }
}

impl Accepted {
    /// The entries for runs of this system that have these settings.
    pub(crate) fn of(&self, system: &str, settings: &BTreeMap<String, String>) -> Accepted {
        let is_set = |setting: &String| {
            setting
                .split_once('=')
                .is_some_and(|(name, value)| settings.get(name).is_some_and(|set| set == value))
        };
        let applies = |entry: &&Entry| {
            entry.finding.system == system && entry.finding.fixed_settings.iter().all(is_set)
        };
        Accepted { entries: self.entries.iter().filter(applies).cloned().collect() }
    }

    /// The entries under which a run with this symptom may be filed.
    pub(crate) fn known(&self, symptom: &Symptom) -> Vec<Known> {
        let covering = self.entries.iter().filter(|entry| entry.finding.covers(symptom));
        covering.map(|entry| Known { needs: entry.needs(), has_damage: true }).collect()
    }

    /// The entry that [accepts](Entry::accepts) this finding.
    pub(crate) fn entry(&self, symptoms: &[Symptom], needs: Option<&Needs>) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.accepts(symptoms, needs))
    }
}

/// Such as `Stale read on n2 during a partition (https://...)`.
impl std::fmt::Display for Label {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&output::one_line(&format!("{} ({})", self.title, self.issue)))
    }
}

#[cfg(test)]
impl Entry {
    pub(crate) fn example(symptom: Symptom, needs: &[&str]) -> Entry {
        let finding = Identity {
            title: symptom.kind.clone(),
            system: "db".to_owned(),
            needs: Some(Needs::example(needs)),
            symptoms: vec![symptom],
            ..Identity::default()
        };
        let scenario = RunSpec::default().to_scenario(String::new());
        Entry { issue: "https://example.org/7".to_owned(), finding, scenario }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Damage;

    fn stale(needs: &[&str]) -> Entry {
        Entry::example(Symptom::example("linearizable", &[], Some(Damage::Stale)), needs)
    }

    #[test]
    fn entries_are_appended_once_and_comments_stay() {
        let folder = tempfile::tempdir().unwrap();
        let file = AcceptedFile { path: Some(folder.path().join("known.toml")) };
        assert!(file.read().unwrap_err().0.contains("No such file"));
        std::fs::write(file.path(), "\u{feff}# ours\r\nformat = 1").unwrap();
        assert_eq!(file.add(stale(&["pause"])).unwrap(), None);
        assert!(file.add(stale(&["partition"])).unwrap().is_some());
        assert_eq!(file.add(stale(&["kill"])).unwrap(), None);
        assert_eq!(file.read().unwrap().entries.len(), 2);
        assert!(std::fs::read_to_string(file.path()).unwrap().contains("# ours\r\n"));
    }

    #[test]
    fn an_entry_for_a_whole_check_is_refused_also_if_it_was_written_by_hand() {
        let folder = tempfile::tempdir().unwrap();
        let file = AcceptedFile { path: Some(folder.path().join("known.toml")) };
        let refusal = "would cover every failure of the check linearizable";
        assert!(file.add(stale(&[])).unwrap_err().to_string().contains(refusal));
        assert!(!file.path().exists());
        file.add(Entry::example(Symptom::example("watch", &["unique"], None), &[])).unwrap();
        file.add(stale(&["pause"])).unwrap();
        let text = std::fs::read_to_string(file.path()).unwrap();
        for (edited, error) in [("faults = []", refusal), ("fault = [\"outage\"]", "unknown field")]
        {
            std::fs::write(file.path(), text.replace("faults = [\"outage\"]", edited)).unwrap();
            assert!(file.read().unwrap_err().0.contains(error));
        }
    }

    #[test]
    fn an_entry_holds_only_for_its_system_and_the_settings_of_its_search() {
        let mut entry = stale(&["pause"]);
        entry.finding.fixed_settings.insert("w=1".to_owned());
        let accepted = Accepted { entries: vec![entry] };
        let count = |system, value: &str| {
            accepted.of(system, &[("w".to_owned(), value.to_owned())].into()).entries.len()
        };
        assert_eq!([count("db", "1"), count("db", "majority"), count("other", "1")], [1, 0, 0]);
    }
}
