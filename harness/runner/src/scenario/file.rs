//! The scenario file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use report::files::{self, WriteError};
use serde::{Deserialize, Serialize};

use super::identity::Identity;
use super::options::Options;
use super::step::Step;
use crate::bundled;

/// Version of the file.
const FORMAT: u32 = 1;
/// Maximum number of steps in a scenario.
const STEPS_MAX: usize = 10_000;

/// Faults, with the options that they need.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    format: u32,
    /// The purpose of the scenario, in a sentence or two.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// Whether Breakwater wrote a step that reaches the first start. In the files that earlier releases wrote, such a
    /// step began to wait when the cluster served.
    #[serde(default, rename = "reaches-first-start", skip_serializing_if = "std::ops::Not::not")]
    reaches_first_start: bool,
    /// Options of the run.
    #[serde(default)]
    pub options: Options,
    /// The faults, in any order.
    #[serde(default, rename = "step")]
    pub steps: Vec<Step>,
    /// The defect that the scenario shows, for `accept` and `confirm`. A run ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<Identity>,
}

/// A scenario that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// The file cannot be read.
    #[error("cannot read scenario {}: {source}\n\
             hint: give a file, or a name from `list scenarios`", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The reason, such as a missing file, its size or its encoding.
        source: std::io::Error,
    },
    /// The file has invalid content.
    #[error(
        "{}: {source}hint: format = 1, a table [options] with long names of options, and for each \
        fault a [[step]] with at = \"3s\", for = \"5s\", fault = \"partition\"", path.display()
    )]
    Syntax {
        /// The file.
        path: PathBuf,
        /// The mistake, with its position.
        source: Box<toml::de::Error>,
    },
    /// The file has another version.
    #[error("{}: unknown format {found}, this build reads {FORMAT}", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// Its version.
        found: u32,
    },
    /// The file has too many steps.
    #[error("{}: more than {STEPS_MAX} steps", path.display())]
    TooLong {
        /// The file.
        path: PathBuf,
    },
    /// The file has an option that is not allowed in scenarios.
    #[error("{}: the option {name:?} is not allowed in a scenario", path.display())]
    Option {
        /// The file.
        path: PathBuf,
        /// Its name.
        name: String,
    },
}

impl Scenario {
    /// A scenario of these steps.
    pub fn new(about: String, options: Options, steps: Vec<Step>) -> Scenario {
        let reaches_first_start = steps.iter().any(Step::reaches_first_start);
        Scenario { format: FORMAT, about, reaches_first_start, options, steps, finding: None }
    }

    /// Reads a file, or a built-in scenario.
    pub fn read(path: &Path) -> Result<Scenario, ScenarioError> {
        let text = match (systems::read_text(path), bundled::scenario(path)) {
            (Ok(text), _) => text,
            (Err(_), Some(text)) if !path.exists() => text.to_owned(),
            (Err(source), _) => {
                return Err(ScenarioError::Read { path: path.to_owned(), source });
            }
        };
        let path = path.to_owned();
        let scenario: Scenario = match systems::from_bounded_toml(&text) {
            Ok(scenario) => scenario,
            Err(source) => return Err(ScenarioError::Syntax { path, source: Box::new(source) }),
        };
        scenario.checked(path)
    }

    /// Checks and completes a scenario that was read from this file.
    pub fn checked(mut self, path: PathBuf) -> Result<Scenario, ScenarioError> {
        if self.format != FORMAT {
            return Err(ScenarioError::Format { path, found: self.format });
        }
        if self.steps.len() > STEPS_MAX {
            return Err(ScenarioError::TooLong { path });
        }
        if let Err(name) = self.options.arguments() {
            return Err(ScenarioError::Option { path, name });
        }
        self.options.keep_earlier_defaults();
        if !self.reaches_first_start && (self.options.is_recorded() || self.finding.is_some()) {
            for step in self.steps.iter_mut().filter(|step| step.reaches_first_start()) {
                step.at = Duration::from_nanos(1);
            }
        }
        self.reaches_first_start = self.steps.iter().any(Step::reaches_first_start);
        super::sort(&mut self.steps, |step| step);
        Ok(self)
    }

    /// Writes the file.
    pub fn write(&self, path: &Path) -> Result<(), WriteError> {
        files::write_atomically(path, self.text().as_bytes())
    }

    /// The text of the file.
    pub fn text(&self) -> String {
        toml::to_string(self).expect("names and plain values always have a TOML form")
    }

    /// The kinds of fault in the scenario, each once, sorted by name.
    pub fn kinds(&self) -> Vec<&str> {
        let mut kinds: Vec<&str> = self.steps.iter().map(Step::kind).collect();
        kinds.sort_unstable();
        kinds.dedup();
        kinds
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::time::Duration;

    use super::*;
    use crate::scenario::step::StepSeed;

    pub(crate) fn step(at: u64, fault: &str) -> Step {
        Step {
            at: Duration::from_secs(at),
            length: Duration::from_secs(4),
            fault: nemesis::spec::FaultSpec::named(fault, None).unwrap(),
            seed: Some(StepSeed(u64::MAX)),
        }
    }

    fn written(text: &str) -> Result<Scenario, ScenarioError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.toml");
        std::fs::write(&path, text).unwrap();
        Scenario::read(&path)
    }

    #[test]
    fn a_file_may_be_in_utf_16_and_a_refusal_names_the_encoding_or_the_size() {
        let read = |bytes: &[u8]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            Scenario::read(file.path()).map_err(|error| error.to_string())
        };
        let wide = "\u{feff}format = 1\r\nabout = 'ö'".encode_utf16().flat_map(u16::to_le_bytes);
        let wide = Vec::from_iter(wide);
        assert_eq!(read(&wide).unwrap().about, "ö");
        assert!(read(&wide[2..]).unwrap_err().contains("UTF-16 without that mark"));
        let refusal = read(b"format = 1\n# Gr\xf6\xdfe").unwrap_err();
        assert!(refusal.contains("line 2, column 5: expected text in UTF-8"), "{refusal}");
        let endless = Scenario::read("/dev/zero".as_ref()).unwrap_err().to_string();
        assert!(endless.contains("4 MiB"), "{endless}");
    }

    #[test]
    fn a_scenario_survives_writing() {
        let mut options = Options::default();
        options.set("nodes", 3);
        let steps = vec![step(3, "kill"), step(12, "pause")];
        let scenario = Scenario::new("Why.".to_owned(), options, steps);
        assert_eq!(written(&scenario.text()).unwrap(), scenario);
        assert_eq!(scenario.kinds(), ["kill", "pause"]);
    }

    #[test]
    fn a_step_that_an_earlier_release_recorded_stays_out_of_the_first_start() {
        let mut recorded = Options::default();
        recorded.set("check-time-budget", "1m");
        recorded.set("fabric", "auto");
        let steps = vec!["0s for 1s: kill one, after sync".parse().unwrap()];
        let reaches = |text: &str| written(text).unwrap().steps[0].reaches_first_start();
        let earlier = |text: &str| text.replace("reaches-first-start = true", "");
        let text = Scenario::new(String::new(), recorded, steps.clone()).text();
        assert!(reaches(&text) && !reaches(&earlier(&text)));
        let by_hand = Scenario::new(String::new(), Options::default(), steps).text();
        assert!(reaches(&earlier(&by_hand)));
    }

    #[test]
    fn steps_are_put_in_order_and_what_may_be_left_out_may() {
        let scenario = written(
            "format = 1\n\
             [[step]]\nat = \"9s\"\nfor = \"1500ms\"\nfault = \"kill\"\n\
             [[step]]\nat = \"3s\"\nfor = \"5s\"\nfault = \"partition\"\nvariant = \"leader\"\n",
        )
        .unwrap();
        assert_eq!(scenario.steps[0].fault.variant().as_deref(), Some("leader"));
        assert_eq!(scenario.steps[1].end(), Duration::from_millis(10_500));
    }

    #[test]
    fn what_cannot_be_used_is_said_with_the_place() {
        for (text, part) in [
            ("format = 2", "unknown format 2"),
            ("format = 1\n[[step]]\nat = '1s'\nfor = '1s'\nfault = 'quake'", "unknown fault"),
            ("format = 1\n[options]\nout = \"x\"", "\"out\" is not allowed"),
            (
                "format = 1\n[[step]]\nat = \"soon\"\nfor = \"1s\"\nfault = \"kill\"",
                "hint: a duration",
            ),
            (
                "format = 1\n[[step]]\nat = \"1s\"\nfor = \"1s\"\nfault = \"kill\"\nnode = 1",
                "unknown field",
            ),
        ] {
            let error = written(text).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
