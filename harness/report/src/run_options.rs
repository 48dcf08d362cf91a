//! The `options` of `run.json` as typed values.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::combined::RecordedPart;
use crate::effects::RunEffects;

/// The entry with the [`SystemFacts`].
pub const SYSTEM: &str = "description";

/// The options of a run that its checks and its reports depend on. An option that an earlier release did not
/// record has its default.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub struct RunOptions {
    pub system: SystemFacts,
    pub adapter: Option<PathBuf>,
    /// The settings that were given, such as `sync=off,mode=fast`.
    pub settings: Option<String>,
    pub has_upgrade: bool,
    /// The workloads of a combined run. `None` in a run of one workload.
    pub parts: Option<Vec<RecordedPart>>,
    pub effects: RunEffects,
    pub without_operations: Option<String>,
    /// The read mode by which the run is judged.
    pub judged_read_mode: Option<String>,
    pub property: Option<String>,
    pub rate: Option<f64>,
    pub time_limit: Option<Duration>,
    pub warm_up: Option<Duration>,
    pub limits: Vec<String>,
    /// The names given to `--waive`.
    pub waived: Vec<String>,
    pub is_control: bool,
    pub has_episodes: bool,
    pub stops_at_crash: bool,
    pub traces_crashes: bool,
    all: Value,
}

/// What the adapter file says about the system of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SystemFacts {
    pub name: Option<String>,
    pub version: String,
    /// The options that have no effect on the system.
    pub ignores: Option<Vec<String>>,
    /// The settings that have several values, defaults included, such as `sync=off,mode=fast`.
    pub chosen_settings: Option<String>,
    /// All settings, as version 0.4.0 recorded them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<String>,
    /// The nodes of each service, such as `db: n1, n2; proxy: n3`. `None` if all nodes are alike.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub services: Option<String>,
    /// The limits of all runs of the system.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<String>,
    /// The `[[known]]` bugs that the tested version has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known_bugs: Vec<Value>,
    /// Sentences that say which requests the client sends for the workloads of the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<String>,
    /// The parts of the built-in store that the run does not test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub untested_parts: Option<String>,
    /// Sentences about what the run could not do as described.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// The digest of each container image, by its source.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
}

impl RunOptions {
    /// Every option as it is recorded, for lists and comparisons of all options.
    pub fn all(&self) -> &Value {
        &self.all
    }
}

impl From<Value> for RunOptions {
    fn from(all: Value) -> RunOptions {
        fn read<T: DeserializeOwned + Default>(all: &Value, name: &str) -> T {
            T::deserialize(&all[name]).unwrap_or_default()
        }
        let text = |name| read::<Option<String>>(&all, name);
        let duration = |name| humantime::parse_duration(&text(name)?).ok();
        RunOptions {
            system: read(&all, SYSTEM),
            adapter: read(&all, "adapter"),
            settings: text("settings"),
            has_upgrade: text("upgrade_to").is_some(),
            parts: all.get(crate::combined::PARTS).map(|_| read(&all, crate::combined::PARTS)),
            effects: read(&all, crate::effects::EFFECTS),
            without_operations: text("without_operations"),
            judged_read_mode: text("judge_as").or_else(|| text("read_mode")),
            property: text("property"),
            rate: read(&all, "rate"),
            time_limit: duration("time_limit"),
            warm_up: duration("warm_up"),
            limits: read(&all, "limit"),
            waived: text("waive").iter().flat_map(|it| it.split(',')).map(str::to_owned).collect(),
            is_control: text("control").is_some(),
            has_episodes: read(&all, "episodes"),
            stops_at_crash: read(&all, "stop_at_crash"),
            traces_crashes: read(&all, "crash_stacks"),
            all,
        }
    }
}

impl From<RunOptions> for Value {
    fn from(options: RunOptions) -> Value {
        options.all
    }
}
