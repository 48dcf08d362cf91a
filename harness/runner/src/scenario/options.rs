//! Options of a run in a scenario, by their long names.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Options that are left out: those that only affect the output of a run, and those that the steps
/// replace.
const NOT_KEPT: [&str; 9] =
    ["crash-stacks", "faults", "hold", "json", "keep-data", "out", "quiet", "runs", "scenario"];

/// Options with which commands observe the runs that they start.
pub(crate) const INTERNAL: [&str; 6] =
    ["disposable", "full-log", "leak-clock", "branch", "observe", "halt"];
/// Options whose faults the scenario of a run has as steps.
const IN_STEPS: [&str; 4] = ["ending", "mixed", "near", "step"];

/// An option that stored runs may have, and that is ignored: a simulated run repeats with its own build only.
pub(crate) const RETIRED: &str = "earlier-release";

/// The options whose value is a path.
pub const PATHS: [&str; 3] = ["adapter", "programs", "upgrade-to"];

pub const LIMIT: &str = "limit";
/// Options that may be repeated, so that their value in a file may be a list.
const LISTS: [&str; 2] = [LIMIT, "step"];

/// Values by long name, without the dashes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Options {
    values: BTreeMap<String, toml::Value>,
}

impl Options {
    /// The value of an option as text, if it is set.
    pub fn get(&self, name: &str) -> Option<String> {
        self.values.get(name).and_then(text)
    }

    /// The value of an option as a number, if it is one.
    pub fn number(&self, name: &str) -> Option<f64> {
        self.get(name)?.parse().ok()
    }

    /// Sets an option.
    pub fn set(&mut self, name: &str, value: impl Into<toml::Value>) {
        self.values.insert(name.to_owned(), value.into());
    }

    /// Removes an option, so that it has its default.
    pub fn unset(&mut self, name: &str) {
        self.values.remove(name);
    }

    /// Removes the options for whose name and value `is_kept` is false.
    pub fn retain(&mut self, is_kept: impl Fn(&str, Option<String>) -> bool) {
        self.values.retain(|name, value| is_kept(name, text(value)));
    }

    /// Whether a run has written these options. Runs write all options, also those that people leave out.
    pub(crate) fn is_recorded(&self) -> bool {
        ["check-time-budget", "fabric"].iter().all(|name| self.values.contains_key(*name))
    }

    /// Gives the scenario of a run that an earlier release recorded the behaviour that it had then.
    /// Only such a recorded scenario lacks a newer option.
    pub(super) fn keep_earlier_defaults(&mut self) {
        let has = |name: &str| self.values.contains_key(name);
        let is_recorded = self.is_recorded();
        let [has_spares, has_first_start] = ["spares", "first-start"].map(has);
        if is_recorded && !has_spares {
            self.set("spares", "none");
        }
        if is_recorded && !has_first_start {
            self.set("first-start", "unsynced");
        }
        self.unset(RETIRED);
        // An export has hidden these folders, so the run finds its programs on the user's PATH again.
        let is_hidden =
            |folders: String| folders.split(':').any(|it| it.starts_with(systems::HIDDEN));
        if self.get("search-path").is_some_and(is_hidden) {
            self.unset("search-path");
        }
    }

    /// Command-line arguments, such as `--nodes=3`, `--keep-quorum`.
    ///
    /// Returns the name of the first option that cannot be written as an argument.
    pub fn arguments(&self) -> Result<Vec<String>, String> {
        let is_refused = |(name, value): &(&String, &toml::Value)| {
            NOT_KEPT.contains(&name.as_str()) || texts(name, value).is_none()
        };
        match self.values.iter().find(is_refused) {
            Some((name, _)) => Err(name.clone()),
            None => table_arguments(&self.values),
        }
    }
}

fn text(value: &toml::Value) -> Option<String> {
    match value {
        toml::Value::String(text) => Some(text.clone()),
        toml::Value::Integer(number) => Some(number.to_string()),
        toml::Value::Float(number) => Some(number.to_string()),
        toml::Value::Boolean(set) => Some(set.to_string()),
        toml::Value::Datetime(_) | toml::Value::Array(_) | toml::Value::Table(_) => None,
    }
}

/// The value of each occurrence of an option on a command line.
fn texts(name: &str, value: &toml::Value) -> Option<Vec<String>> {
    match value {
        toml::Value::Array(values) if LISTS.contains(&name) => values.iter().map(text).collect(),
        value => Some(vec![text(value)?]),
    }
}

/// The relevant options of a run, from its `run.json`.
pub fn of_run(options: &serde_json::Value, seed: u64) -> Options {
    let mut kept = Options::default();
    for (name, value) in options.as_object().into_iter().flatten() {
        let name = name.replace('_', "-");
        if NOT_KEPT.iter().chain(&INTERNAL).chain(&IN_STEPS).any(|other| *other == name) {
            continue;
        }
        match value {
            serde_json::Value::Bool(true) => kept.set(&name, true),
            serde_json::Value::String(text) => kept.set(&name, text.clone()),
            serde_json::Value::Number(number) => match (number.as_i64(), number.as_f64()) {
                (Some(whole), _) => kept.set(&name, whole),
                (None, Some(number)) => kept.set(&name, number),
                (None, None) => {}
            },
            serde_json::Value::Array(values) if name == LIMIT && !values.is_empty() => {
                kept.set(&name, Vec::from_iter(values.iter().filter_map(|value| value.as_str())));
            }
            serde_json::Value::Bool(false)
            | serde_json::Value::Null
            | serde_json::Value::Array(_)
            | serde_json::Value::Object(_) => {}
        }
    }
    // As text, because TOML integers have 63 bits only.
    kept.set("seed", seed.to_string());
    kept.unset(RETIRED);
    kept
}

/// Converts a table of options, as suites have them, to command-line arguments. `true` is a flag; `false` leaves the option out.
pub fn table_arguments(options: &BTreeMap<String, toml::Value>) -> Result<Vec<String>, String> {
    let mut arguments = Vec::new();
    for (name, value) in options {
        match (value, texts(name, value)) {
            (toml::Value::Boolean(is_set), _) => {
                arguments.extend(is_set.then(|| format!("--{name}")))
            }
            // These arguments are stored, and name the cases of a suite.
            (toml::Value::String(text), _) if name == "world" && text == "simulated" => {
                arguments.push("--world=sealed".to_owned())
            }
            (_, Some(texts)) => {
                arguments.extend(texts.iter().map(|text| format!("--{name}={text}")))
            }
            (_, None) => {
                return Err(format!("option {name}: expected a string, number or boolean"));
            }
        }
    }
    Ok(arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_a_run_become_its_command_line_again() {
        let options = serde_json::json!({
            "workload": "set", "faults": "all", "nodes": 3, "rate": 250.5, "keep_quorum": true,
            "hold": true, "bug": null, "time_limit": "1m 30s", "out": "x", "keep_data": false,
        });
        let kept = of_run(&options, u64::MAX);
        assert_eq!(
            kept.arguments().unwrap(),
            [
                "--keep-quorum",
                "--nodes=3",
                "--rate=250.5",
                "--seed=18446744073709551615",
                "--time-limit=1m 30s",
                "--workload=set",
            ]
        );
        assert_eq!(kept.number("nodes"), Some(3.0));
    }

    #[test]
    fn an_option_that_is_none_of_a_scenario_is_named() {
        let mut options = Options::default();
        options.set("out", "elsewhere");
        assert_eq!(options.arguments(), Err("out".to_owned()));
    }
}
