//! A run as a value: all its options, which can be stored, changed and turned into a command line.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;
use platform::disk::DiskModel;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

use super::args::RunArgs;
use super::extras::RunExtras;
use crate::scenario::Scenario;
use crate::usage::BadUsage;

/// The specification of a run. Its serialised form is a map from the long names of options to their
/// values; a missing option has its default.
#[derive(Debug, Clone, Parser)]
#[command(name = "run", no_binary_name = true, args_override_self = true)]
pub struct RunSpec {
    /// The options, with the meaning that they have on the command line.
    #[command(flatten)]
    pub args: RunArgs,
    #[command(flatten)]
    pub(crate) extras: RunExtras,
}

type Options = BTreeMap<String, Value>;

impl Default for RunSpec {
    fn default() -> RunSpec {
        RunSpec::from_arguments(Vec::new()).expect("every option has a default")
    }
}

impl RunSpec {
    /// A run of the system that this file describes, with the defaults of the command line.
    pub fn new(adapter: impl Into<PathBuf>) -> RunSpec {
        RunSpec::default().with(|args| args.adapter = Some(adapter.into()))
    }

    /// The run of a scenario with its options: a file, such as one that `shrink` wrote, or the name
    /// of a built-in one.
    pub fn of_scenario(scenario: impl AsRef<Path>) -> Result<RunSpec, BadUsage> {
        let path = scenario.as_ref();
        let scenario = Scenario::read(path).map_err(|error| BadUsage(error.to_string()))?;
        let arguments = scenario.options.arguments().map_err(|name| {
            BadUsage(format!("{}: a scenario cannot have the option {name}", path.display()))
        })?;
        Ok(RunSpec::from_arguments(arguments)?.with(|args| args.scenario = Some(path.to_owned())))
    }

    /// Changes any options.
    pub fn with(mut self, change: impl FnOnce(&mut RunArgs)) -> RunSpec {
        change(&mut self.args);
        self
    }

    /// Sets the workload: a name of `list workloads`, or one of your own.
    pub fn workload(self, name: &str) -> RunSpec {
        self.with(|args| name.clone_into(&mut args.workload))
    }

    /// Sets the faults: names of `list faults`, separated by commas.
    pub fn faults(self, names: &str) -> RunSpec {
        self.with(|args| names.clone_into(&mut args.faults))
    }

    /// Sets the settings of the system: `NAME=VALUE`, separated by commas.
    pub fn settings(self, settings: &str) -> RunSpec {
        self.with(|args| args.settings = Some(settings.to_owned()))
    }

    /// Sets the number of nodes.
    pub fn nodes(self, nodes: u16) -> RunSpec {
        self.with(|args| args.nodes = nodes)
    }

    /// Sets the duration of the run, and the time from one fault to the next.
    pub fn time_limit(self, time_limit: Duration, interval: Duration) -> RunSpec {
        self.with(|args| {
            args.time_limit = time_limit;
            args.interval = interval;
        })
    }

    /// Sets the seed, which is otherwise random.
    pub fn seed(self, seed: u64) -> RunSpec {
        self.with(|args| args.seed = Some(seed))
    }

    /// Sets the folder for results.
    pub fn out(self, folder: impl Into<PathBuf>) -> RunSpec {
        self.with(|args| args.out = folder.into())
    }

    /// Sets the time without operations before the final reads.
    pub fn settle(mut self, time: Duration) -> RunSpec {
        self.extras.settle = Some(time);
        self
    }

    /// Sets the model of disks that can fail.
    pub fn disk_model(mut self, model: DiskModel) -> RunSpec {
        self.extras.disk_model = Some(model);
        self
    }

    fn from_arguments(arguments: Vec<String>) -> Result<RunSpec, BadUsage> {
        RunSpec::try_parse_from(arguments).map_err(|error| {
            let text = error.to_string();
            BadUsage(text.lines().next().unwrap_or_default().replacen("error: ", "", 1))
        })
    }

    /// All options that have a value. Fails if a path is not UTF-8.
    fn options(&self) -> Result<Options, serde_json::Error> {
        let mut options = serde_json::to_value(&self.args)?;
        self.extras.add_to(&mut options);
        self.extras.add_faults_to(&mut options);
        options["world"] = self.args.world.to_string().into();
        let mut options = Options::deserialize(options)?;
        options.retain(|name, value| {
            !value.is_null() && (name != "faults" || self.args.scenario.is_none())
        });
        Ok(options.into_iter().map(|(name, value)| (name.replace('_', "-"), value)).collect())
    }

    /// The options that differ from their defaults, or from those of the scenario.
    pub(super) fn given(&self) -> Result<Options, BadUsage> {
        let base = self.args.scenario.as_ref().map(RunSpec::of_scenario).transpose()?;
        let base = base.unwrap_or_default().with(|args| args.scenario = None);
        let not_text = |error: serde_json::Error| BadUsage(error.to_string());
        let usual = base.options().map_err(not_text)?;
        let mut options = self.options().map_err(not_text)?;
        options.retain(|name, value| usual.get(name) != Some(value));
        Ok(options)
    }

    /// The arguments of the command that makes this run.
    pub fn arguments(&self) -> Result<Vec<String>, BadUsage> {
        self.given().map(arguments)
    }
}

fn arguments(options: Options) -> Vec<String> {
    let argument = |(name, value): (String, Value)| match value {
        Value::Null | Value::Bool(false) => None,
        Value::Bool(true) => Some(format!("--{name}")),
        Value::String(text) => Some(format!("--{name}={text}")),
        other => Some(format!("--{name}={other}")),
    };
    let each = |(name, value): (String, Value)| match value {
        Value::Array(values) => values.into_iter().map(|value| (name.clone(), value)).collect(),
        value => vec![(name, value)],
    };
    options.into_iter().flat_map(each).filter_map(argument).collect()
}

impl Serialize for RunSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.options().map_err(serde::ser::Error::custom)?.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RunSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunSpec, D::Error> {
        let options = Options::deserialize(deserializer)?;
        RunSpec::from_arguments(arguments(options)).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_specification_survives_its_serialisation() {
        let spec = RunSpec::new("my system.toml")
            .faults("kill")
            .disk_model(DiskModel::Posix)
            .seed(u64::MAX)
            .settle(Duration::from_secs(6))
            .with(|args| args.keep_quorum = true);
        let read: RunSpec = serde_json::from_str(&serde_json::to_string(&spec).unwrap()).unwrap();
        let expected = [
            "--adapter=my system.toml",
            "--disk-model=posix",
            "--faults=kill",
            "--keep-quorum",
            "--seed=18446744073709551615",
            "--settle=6s",
        ];
        assert_eq!(read.arguments().unwrap(), expected);
        let error = serde_json::from_str::<RunSpec>(r#"{"nodes": 0}"#).unwrap_err().to_string();
        assert!(error.contains("--nodes"), "{error}");
    }

    #[test]
    fn a_default_can_replace_the_option_of_a_scenario() {
        let spec = RunSpec::of_scenario("kill-all").unwrap();
        assert_eq!(spec.arguments().unwrap(), ["--scenario=kill-all"]);
        let usual = RunSpec::default().args.time_limit;
        let longer = spec.with(|args| args.time_limit = usual);
        assert_eq!(longer.arguments().unwrap(), ["--scenario=kill-all", "--time-limit=1m"]);
    }
}
