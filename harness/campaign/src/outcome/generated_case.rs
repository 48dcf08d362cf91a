//! A test case that a search has generated, and its form in `hunt.json`.

use std::collections::{BTreeMap, BTreeSet};

use runner::run::{RunSpec, World};
use runner::usage::BadUsage;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

const NO_FAULTS: &str = "none";

/// The workload, faults and options that a search has chosen for one run.
#[derive(Debug, Clone)]
pub struct GeneratedCase {
    /// The chosen options. The system and the seed are added when a run starts.
    pub spec: RunSpec,
    /// The names of options that the search chose explicitly. They are stored even if the chosen
    /// value is the default.
    pub drawn: BTreeSet<String>,
}

impl Default for GeneratedCase {
    fn default() -> GeneratedCase {
        GeneratedCase::new(RunSpec::default().faults(NO_FAULTS))
    }
}

impl PartialEq for GeneratedCase {
    fn eq(&self, other: &GeneratedCase) -> bool {
        self.spec == other.spec
    }
}

impl GeneratedCase {
    /// A case in which only the options that differ from their defaults count as chosen.
    pub fn new(spec: RunSpec) -> GeneratedCase {
        GeneratedCase { spec, drawn: BTreeSet::new() }
    }

    /// The kinds of fault in the option `--faults`. Faults of explicit steps are not included.
    pub fn faults(&self) -> Vec<&str> {
        nemesis::fault::split_faults(&self.spec.faults)
            .into_iter()
            .map(|(kind, _)| kind)
            .filter(|kind| *kind != NO_FAULTS)
            .collect()
    }

    pub(crate) fn set_faults(&mut self, kinds: &[String]) {
        self.spec.faults = if kinds.is_empty() { NO_FAULTS.to_owned() } else { kinds.join(",") };
    }

    /// The chosen options with their values, without workload, faults and steps.
    fn chosen_options(&self) -> impl Iterator<Item = (&str, String)> {
        let mut names: BTreeSet<&str> = self.drawn.iter().map(String::as_str).collect();
        names.extend(self.spec.changed_options());
        names.retain(|name| !["workload", "faults", "step"].contains(name));
        names.into_iter().filter_map(|name| Some((name, self.spec.text(name)?)))
    }

    pub fn is_in(&self, world: World) -> bool {
        self.spec.world == world
    }
}

#[derive(Serialize, Deserialize)]
struct StoredCase {
    workload: String,
    faults: Vec<String>,
    /// The value of each chosen option, by the option's long name such as `time-limit`.
    options: BTreeMap<String, String>,
    /// The fault steps, in the syntax of the option `--step`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    steps: Vec<String>,
}

impl StoredCase {
    fn into_trial(self) -> Result<GeneratedCase, BadUsage> {
        let mut spec = RunSpec::default().workload(&self.workload);
        self.options.iter().try_for_each(|(name, value)| spec.set_from_text(name, value))?;
        self.steps.iter().try_for_each(|step| spec.set_from_text("step", step))?;
        let mut trial = GeneratedCase { spec, drawn: self.options.into_keys().collect() };
        trial.set_faults(&self.faults);
        Ok(trial)
    }
}

impl Serialize for GeneratedCase {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = StoredCase {
            workload: self.spec.workload.clone(),
            faults: self.faults().into_iter().map(str::to_owned).collect(),
            options: self.chosen_options().map(|(name, value)| (name.to_owned(), value)).collect(),
            steps: self.spec.steps.iter().map(ToString::to_string).collect(),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for GeneratedCase {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GeneratedCase, D::Error> {
        StoredCase::deserialize(deserializer)?.into_trial().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_trial_of_an_earlier_release_is_read_and_written_unchanged() {
        let stored = json!({
            "workload": "set",
            "faults": ["kill", "pause"],
            "options": {
                "compare-every": "500ms", "ending": "restart", "fault-order": "mix", "keys": "3",
                "rate": "20", "settings": "j=off,w=1", "setup": "drawn,sessions=60/200",
                "time-limit": "9s", "world": "sealed",
            },
            "steps": ["3s 5ms for 100ms: kill one, after sync 1"],
        });
        let trial = GeneratedCase::deserialize(&stored).unwrap();
        assert!(
            trial.spec.is_simulated() && trial.spec.rate == 20.0 && trial.spec.steps.len() == 1
        );
        assert!(
            ["keys", "settings"]
                .iter()
                .all(|name| trial.chosen_options().any(|(own, _)| own == *name))
        );
        assert_eq!(serde_json::to_value(&trial).unwrap(), stored);
    }
}
