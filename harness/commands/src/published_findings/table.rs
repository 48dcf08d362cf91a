//! The table of findings: `findings.toml`.

use std::collections::BTreeMap;

use record::program;
use runner::run::command_line::quoted;
use runner::run::prepare::subject::Subject;
use runner::run::{RunSpec, World};
use runner::scenario::table_arguments;
use serde::{Deserialize, Serialize};
use toml::Value;

/// The built-in table.
const TABLE: &str = include_str!("findings.toml");

/// An invalid table. It is part of the harness, so this is a defect of the harness.
#[derive(Debug, thiserror::Error)]
#[error("findings.toml: {0}")]
pub struct TableError(String);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    row: Vec<Row>,
}

/// Expected outcome of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Expected {
    /// A control run: every run must be valid.
    Valid,
    /// A finding: a run must be invalid, within a number of attempts.
    Invalid,
}

/// Source of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Origin {
    /// The system documents this behaviour, so it is not a defect.
    Documented,
    /// Others have published it.
    Published,
    /// The example store of this repository, with the settings of a tutorial.
    Tutorial,
}

impl Origin {
    /// The origin as text for display.
    pub(super) fn display_text(self) -> &'static str {
        match self {
            Origin::Documented => "documented behaviour",
            Origin::Published => "published finding",
            Origin::Tutorial => "our example store, set up as in a tutorial",
        }
    }
}

/// A row of the table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Row {
    /// Unique name, for `--only`.
    pub(super) name: String,
    pub(super) system: String,
    pub(super) workload: String,
    /// The faults, as on the command line.
    pub(super) faults: String,
    /// The settings, as on the command line.
    #[serde(default)]
    pub(super) settings: String,
    /// Further options of the run, by their long names.
    #[serde(default)]
    pub(super) options: BTreeMap<String, Value>,
    pub(super) expected: Expected,
    /// For a finding: the check that must be invalid.
    #[serde(default)]
    pub(super) check: String,
    /// Names of the anomalies of which the check must find one; any anomaly, if empty.
    #[serde(default)]
    pub(super) anomalies: Vec<String>,
    /// The expected observation, in a sentence.
    pub(super) what: String,
    /// For a finding: its source.
    pub(super) origin: Option<Origin>,
    /// For a finding: a web address.
    #[serde(default)]
    pub(super) source: String,
    /// For a finding: the row with its control run.
    #[serde(default)]
    pub(super) control: String,
    /// For a finding: number of runs within which it must be found.
    #[serde(default = "one")]
    pub(super) attempts: u32,
    /// How often the anomaly was found when the row was written, such as `2 of 3`.
    #[serde(default)]
    pub(super) rate: String,
    /// Approximate duration of a run.
    pub(super) takes: String,
}

fn one() -> u32 {
    1
}

/// All rows, in the order of the file.
///
/// # Errors
/// Fails if the table is inconsistent.
pub(super) fn rows() -> Result<Vec<Row>, TableError> {
    parse(TABLE)
}

fn parse(text: &str) -> Result<Vec<Row>, TableError> {
    let file: File = toml::from_str(text).map_err(|error| TableError(error.to_string()))?;
    for (position, row) in file.row.iter().enumerate() {
        let wrong = |what: &str| Err(TableError(format!("the row {}: {what}", row.name)));
        if file.row[..position].iter().any(|other| other.name == row.name) {
            return wrong("occurs twice");
        }
        if row.expected == Expected::Valid {
            continue;
        }
        let control = file.row.iter().find(|other| other.name == row.control);
        if !control.is_some_and(|control| control.expected == Expected::Valid) {
            return wrong("a finding needs the name of a control");
        }
        if row.check.is_empty() || row.origin.is_none() || !row.source.starts_with("https://") {
            return wrong("a finding needs a check, an origin and a source");
        }
    }
    Ok(file.row)
}

impl Row {
    /// This row with the execution mode `world`.
    pub(super) fn in_world(mut self, world: World) -> Row {
        if world == World::Sealed {
            self.options.insert("world".to_owned(), Value::String(world.to_string()));
        }
        self
    }

    /// The same row on a user's system.
    pub(super) fn with_subject(mut self, subject: &Subject) -> Row {
        self.system = subject.entry.name.to_owned();
        let adapter = subject.adapter.iter().map(|path| path.display().to_string());
        self.options.extend(adapter.map(|path| ("adapter".to_owned(), Value::String(path))));
        self
    }

    /// The command-line arguments of the row's run.
    fn arguments(&self) -> Result<Vec<String>, TableError> {
        let mut words =
            vec![format!("--system={}", self.system), format!("--workload={}", self.workload)];
        words.extend(
            (!self.options.contains_key("scenario")).then(|| format!("--faults={}", self.faults)),
        );
        words.extend((!self.settings.is_empty()).then(|| format!("--settings={}", self.settings)));
        words.extend(table_arguments(&self.options).map_err(|reason| self.error(&reason))?);
        Ok(words)
    }

    fn error(&self, reason: &str) -> TableError {
        TableError(format!("{}: {reason}", self.name))
    }

    /// The options of the row's run, without a seed.
    pub(super) fn spec(&self) -> Result<RunSpec, TableError> {
        RunSpec::from_words(self.arguments()?).map_err(|error| self.error(&error.0))
    }

    /// The command line of the run.
    ///
    /// # Errors
    /// Fails if an option cannot be written on the command line.
    pub(super) fn command(&self) -> Result<String, TableError> {
        let arguments = self.arguments()?;
        let words: Vec<String> = arguments
            .iter()
            .flat_map(|word| word.splitn(2, '='))
            .map(|word| quoted(word.as_ref()))
            .collect();
        Ok(format!("{} {}", program::command(), words.join(" ")))
    }

    /// Whether `--only` selects the row, by its name or its system.
    pub(super) fn is_meant(&self, only: &[String]) -> bool {
        only.is_empty() || only.iter().any(|name| *name == self.name || *name == self.system)
    }
}

#[cfg(test)]
mod tests {
    use nemesis::fault::parse_faults;

    use super::*;

    const DOCUMENT: &str = include_str!("../../../../docs/reference/systems.md");

    /// An anomaly as it is written in the documentation, which leaves out the controls.
    fn line(row: &Row) -> Option<String> {
        let (Expected::Invalid, Some(origin)) = (row.expected, row.origin) else { return None };
        Some(format!(
            "| `{}` | `{}` | [{}]({}) |",
            row.name,
            row.check,
            origin.display_text(),
            row.source
        ))
    }

    #[test]
    fn the_document_has_every_anomaly() {
        let missing: Vec<String> = rows()
            .unwrap()
            .iter()
            .filter_map(line)
            .filter(|line| !DOCUMENT.lines().any(|documented| documented == line))
            .collect();
        assert!(missing.is_empty(), "docs/reference/systems.md lacks\n{}", missing.join("\n"));
    }

    #[test]
    fn every_row_is_a_run_that_can_be_asked_for() {
        for row in rows().unwrap() {
            let args = row.spec().unwrap();
            assert_eq!((&args.system, &args.workload), (&row.system, &row.workload));
            assert!(workloads::registry::workload(&row.workload).is_some(), "{}", row.name);
            parse_faults(&row.faults).unwrap_or_else(|error| panic!("{}: {error}", row.name));
        }
    }

    #[test]
    fn a_finding_needs_a_control_and_a_source() {
        let finding = "[[row]]\nname = 'f'\nsystem = 's'\nworkload = 'set'\nfaults = 'kill'\n\
                       expected = 'invalid'\nwhat = 'lost'\ntakes = '1s'\n";
        let control = "[[row]]\nname = 'c'\nsystem = 's'\nworkload = 'set'\nfaults = 'kill'\n\
                       expected = 'valid'\nwhat = 'kept'\ntakes = '1s'\n";
        let refused = |text: String| parse(&text).unwrap_err().to_string();
        assert!(refused(finding.to_owned()).contains("f: a finding needs the name of a control"));
        let with_control = format!("{finding}control = 'c'\n{control}");
        assert!(refused(with_control).contains("needs a check"));
        let whole = format!(
            "{finding}control = 'c'\ncheck = 'set-full'\norigin = 'published'\n\
             source = 'https://example.org'\noptions = {{ nodes = 3 }}\n{control}"
        );
        let rows = parse(&whole).unwrap();
        assert_eq!(
            rows[0].command().unwrap(),
            "harness --system s --workload set --faults kill --nodes 3"
        );
        assert!(rows[0].is_meant(&["s".to_owned()]) && !rows[0].is_meant(&["c".to_owned()]));
        assert!(refused(format!("{control}{control}")).contains("c: occurs twice"));
    }
}
