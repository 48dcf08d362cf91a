//! The form in which a child process gets its run: the finished value as JSON, which no file can change any more.

use std::collections::BTreeMap;
use std::io::Read;

use serde::{Deserialize, Serialize};

use super::RunSpec;
use crate::scenario::Step;
use crate::usage::BadUsage;

/// The first argument of a process that makes the run on its stdin, or in the file of its third argument. The second
/// argument is the folder for results.
pub const RUN_FROM_JSON: &str = "run-from-json";

/// The source of the command with which a user can repeat a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub enum Repeat {
    /// The arguments of this process.
    #[default]
    Arguments,
    /// The parent process has given it.
    Command(String),
    /// Only the scenario in the run's folder can describe the run.
    Scenario,
}

#[derive(Serialize, Deserialize)]
struct Message {
    /// The values of the options that differ from their defaults.
    options: BTreeMap<String, Vec<String>>,
    /// Only here do steps keep their seeds.
    steps: Vec<Step>,
    repeat: Repeat,
}

impl RunSpec {
    /// All of this run but `--out`, for [`RunSpec::from_json`].
    pub fn to_json(&self) -> Result<Vec<u8>, BadUsage> {
        let mut options = BTreeMap::new();
        for name in self.changed_options().into_iter().filter(|it| !["step", "out"].contains(it)) {
            let words = self.value(name).into_iter().flat_map(|value| value.words());
            options
                .insert(name.to_owned(), words.map(super::text::utf8).collect::<Result<_, _>>()?);
        }
        let message = Message { options, steps: self.steps.clone(), repeat: self.repeat.clone() };
        Ok(serde_json::to_vec(&message).expect("texts and numbers always have a JSON form"))
    }

    /// Reads the result of [`RunSpec::to_json`].
    pub fn from_json(json: impl Read) -> anyhow::Result<RunSpec> {
        let Message { options, steps, repeat } =
            serde_json::from_str(&std::io::read_to_string(json)?)?;
        let mut spec = RunSpec { steps, repeat, ..RunSpec::default() };
        for (name, words) in options {
            words.iter().try_for_each(|word| spec.set_from_text(&name, word))?;
        }
        Ok(spec)
    }
}
