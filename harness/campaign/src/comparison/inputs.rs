//! The recorded inputs of runs, and the differences between those of two groups.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::results::RunInfo;
use runner::host::PROCESSOR;
use runner::scenario::{self, Scenario};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Options that only tell one run from its repetitions, or say where the output goes.
const IGNORED: [&str; 5] = ["seed", "runs", "out", "json", "quiet"];
/// Maximum number of values shown for one input. A random configuration has a different value in every run.
const VALUES_MAX: usize = 8;
const NONE: &str = "none";

/// The planned faults of the run in this folder. None for a run of the first release.
pub(super) fn planned_faults(folder: &Path) -> Option<Vec<String>> {
    let scenario = Scenario::read(&folder.join(scenario::FILE)).ok()?;
    Some(scenario.steps.iter().map(ToString::to_string).collect())
}

/// All inputs of a run that have a value, by name.
pub(super) fn of_run(run: &RunInfo, planned_faults: &[String]) -> BTreeMap<String, String> {
    let mut inputs = BTreeMap::new();
    add_value(&mut inputs, "", run.options.all());
    inputs.retain(|name, _| !IGNORED.contains(&name.as_str()));
    inputs.insert("world".to_owned(), run.world.clone());
    inputs.insert("version".to_owned(), run.version.clone());
    inputs.insert("chosen platform".to_owned(), run.platform.clone());
    add_value(&mut inputs, PROCESSOR, &run.host[PROCESSOR]);
    inputs.extend(run.bug.clone().map(|bug| ("bug".to_owned(), bug)));
    if inputs.get("setup").is_none_or(|setup| is_drawn(setup)) {
        inputs.extend(run.setup.clone().map(|setup| ("random setup".to_owned(), setup)));
    }
    if inputs.contains_key("scenario") {
        // The file can change while its name stays.
        inputs.insert("scenario steps".to_owned(), planned_faults.join("; "));
    }
    inputs
}

fn is_drawn(setup: &str) -> bool {
    setup.split(',').any(|part| part == "drawn")
}

fn add_value(inputs: &mut BTreeMap<String, String>, name: &str, value: &Value) {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let text = match value {
        Value::Object(fields) => {
            for (field, value) in fields {
                add_value(inputs, format!("{name} {}", field.replace('_', "-")).trim(), value);
            }
            return;
        }
        Value::Null => return,
        Value::Array(values) => Vec::from_iter(values.iter().map(text)).join("; "),
        value => text(value),
    };
    if !text.is_empty() {
        inputs.insert(name.to_owned(), text);
    }
}

/// The values that each input has in a group of runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inputs(BTreeMap<String, BTreeSet<String>>);

/// An input whose values differ between the groups A and B.
pub(crate) struct InputChange {
    pub name: String,
    pub a: String,
    pub b: String,
}

impl std::fmt::Display for InputChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {} in A, {} in B", self.name, self.a, self.b)
    }
}

impl Inputs {
    pub(crate) fn add(&mut self, run: &BTreeMap<String, String>) {
        let of_earlier_runs = BTreeSet::from_iter((!self.0.is_empty()).then(|| NONE.to_owned()));
        for name in run.keys() {
            self.0.entry(name.clone()).or_insert_with(|| of_earlier_runs.clone());
        }
        for (name, values) in &mut self.0 {
            values.insert(run.get(name).map_or(NONE, String::as_str).to_owned());
        }
    }

    /// The values of the input `name` as text, such as `250`, `250 and 500`, or `none`.
    pub(crate) fn text(&self, name: &str) -> String {
        let Some(values) = self.0.get(name) else { return NONE.to_owned() };
        let shown = values.iter().take(VALUES_MAX).map(String::as_str);
        Vec::from_iter(shown.chain((values.len() > VALUES_MAX).then_some("others"))).join(" and ")
    }

    pub(super) fn is_full_load(&self) -> bool {
        self.text("rate").parse() == Ok(0.0)
    }

    /// The inputs of a group with one run.
    pub(super) fn of_only_run(&self) -> BTreeMap<String, String> {
        self.0.keys().map(|name| (name.clone(), self.text(name))).collect()
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.text("world") == "sealed"
    }

    /// Whether the configuration or the load is chosen at random from the seed, so that no two runs are alike.
    pub(crate) fn are_drawn(&self) -> bool {
        is_drawn(&self.text("setup")) || self.text("vary-load") == "true"
    }

    pub(crate) fn changes_to(&self, b: &Inputs) -> Vec<InputChange> {
        let names = BTreeSet::from_iter(self.0.keys().chain(b.0.keys()));
        let changed = names.into_iter().filter(|name| self.0.get(*name) != b.0.get(*name));
        changed
            .map(|name| InputChange { name: name.clone(), a: self.text(name), b: b.text(name) })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_difference_is_named_also_in_an_option_of_a_later_release() {
        let inputs = |world: &str, number: u64| {
            let options = json!({
                "seed": number, "rate": 250, "new_option": number, "scenario": "s.toml",
                "description": { "version": number }, "step": vec!["kill"; number as usize],
            });
            let run = RunInfo {
                world: world.to_owned(),
                options: options.into(),
                ..report::fixtures::run(&[])
            };
            let mut inputs = Inputs::default();
            inputs.add(&of_run(&run, &[format!("{number}s")]));
            inputs
        };
        let changes = inputs("real", 0).changes_to(&inputs("sealed", 1));
        assert_eq!(
            Vec::from_iter(changes.iter().map(ToString::to_string)),
            [
                "description version: 0 in A, 1 in B",
                "new-option: 0 in A, 1 in B",
                "scenario steps: 0s in A, 1s in B",
                "step: none in A, kill in B",
                "world: real in A, sealed in B",
            ]
        );
    }
}
