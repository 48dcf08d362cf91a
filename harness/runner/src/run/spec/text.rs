//! A specification as text: in files, and in the commands that repeat a run.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

use super::options::{INTERNAL, NAMES};
use super::{DEFAULT, Given, RunSpec};
use crate::run::command_line;
use crate::scenario;
use crate::usage::BadUsage;

/// The name under which files have an option. Two options were renamed after the first release.
fn stored_name(name: &str) -> &str {
    match name {
        "fault-order" => "program",
        "check-budget" => "check-time-budget",
        other => other,
    }
}

impl RunSpec {
    /// Sets an option to a value from a file. Unlike [`RunSpec::from_words`] it checks no ranges,
    /// and is quick enough for the thousands of runs in the state of a search.
    pub fn set_from_text(&mut self, name: &str, text: &str) -> Result<(), BadUsage> {
        let value = self.value_mut(name);
        let value = value.ok_or_else(|| BadUsage(format!("a run has no option {name:?}")))?;
        value.read(text).map_err(|reason| BadUsage(format!("--{name}={text}: {reason}")))
    }

    /// The value of an option for a file or for people; none if it is not set.
    pub fn text(&self, name: &str) -> Option<String> {
        let word = self.value(name)?.words().pop()?;
        Some(word.to_string_lossy().into_owned())
    }

    /// The long names of the options that differ from their defaults.
    pub fn changed_options(&self) -> Vec<&'static str> {
        self.differences(&DEFAULT)
    }

    fn stored_values(&self) -> impl Iterator<Item = (&'static str, Value)> {
        NAMES.iter().filter_map(|name| Some((stored_name(name), self.value(name)?.to_json())))
    }

    /// Every option, as `run.json` has it.
    pub fn recorded(&self) -> Value {
        self.stored_values().map(|(name, value)| (name.replace('-', "_"), value)).collect()
    }

    /// The arguments of the command that executes this run.
    pub fn arguments(&self) -> Result<Vec<String>, BadUsage> {
        self.words(&[])?.into_iter().map(utf8).collect()
    }

    /// The shell command that makes this run, without its internal options. Without a scenario, it always names the
    /// workload and the faults.
    pub fn shell_command(&self) -> Result<String, BadUsage> {
        let words =
            self.words(if self.scenario.is_some() { &[] } else { &["workload", "faults"] })?;
        let words: Vec<String> = words.iter().map(|word| command_line::quoted(word)).collect();
        Ok(command_line::with_arguments(&words))
    }

    /// The options `first`, and those that a run would not get from its scenario, from its adapter
    /// file or by default.
    fn words(&self, first: &[&str]) -> Result<Vec<OsString>, BadUsage> {
        self.refuse_seeds_of_steps()?;
        let scenario = self.scenario.as_ref().map(RunSpec::from_scenario).transpose()?;
        let files = [("--scenario", &self.scenario), ("--adapter", &self.adapter)];
        let files = files.into_iter().filter_map(|(name, path)| Some([name.into(), path.clone()?]));
        let mut base = RunSpec::from_words(files.flatten())?;
        base.adapter = scenario.and_then(|scenario| scenario.adapter);
        if base.scenario.take().is_some() {
            // The scenario replaces them.
            base.faults.clone_from(&self.faults);
        }
        let mut names = self.differences(&base);
        // Without --rate, a run of an adapter file would choose a rate of its own.
        if self.rate == DEFAULT.rate && base.rate == DEFAULT.rate && self.may_choose_rate() {
            names.push("rate");
        }
        names.retain(|name| !first.contains(name) && !INTERNAL.contains(name));
        names.sort_unstable();
        let mut words = Vec::new();
        for name in first.iter().copied().chain(names) {
            let Some(value) = self.value(name) else { continue };
            let option = OsString::from(format!("--{name}"));
            let with_value = |word: OsString| [option.clone(), word].join("=".as_ref());
            match value.to_json() {
                Value::Bool(is_set) => words.extend(is_set.then_some(option)),
                // The command adds these to the steps among the options of its scenario.
                _ if name == "step" => {
                    words.extend(value.words().into_iter().skip(base.steps.len()).map(with_value));
                }
                // The same goes for limits.
                _ if name == scenario::LIMIT => {
                    let added = self.limits.iter().filter(|limit| !base.limits.contains(limit));
                    words.extend(added.map(|limit| with_value(limit.to_string().into())));
                }
                _ => words.extend(value.words().into_iter().map(with_value)),
            }
        }
        Ok(words)
    }

    /// Whether a command with the files of this run, and without --rate, may choose its rate. The load
    /// of a compose file has no rate.
    fn may_choose_rate(&self) -> bool {
        let is_compose = |file: &PathBuf| {
            file.extension().is_some_and(|it| ["yaml", "yml", "json"].iter().any(|own| it == *own))
        };
        let has_rate = |file: &PathBuf| {
            scenario::Scenario::read(file).is_ok_and(|it| it.options.get("rate").is_some())
        };
        self.adapter.as_ref().is_some_and(|file| !is_compose(file))
            && !self.scenario.as_ref().is_some_and(has_rate)
    }

    fn refuse_seeds_of_steps(&self) -> Result<(), BadUsage> {
        match self.steps.iter().find(|step| step.seed.is_some()) {
            Some(step) => Err(BadUsage(format!("the seed of the step `{step}` needs a scenario"))),
            None => Ok(()),
        }
    }
}

pub(super) fn utf8(word: OsString) -> Result<String, BadUsage> {
    word.into_string().map_err(|word| BadUsage(format!("{word:?} is not UTF-8")))
}

impl Serialize for RunSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A value that no command line can carry would be changed on its way.
        let alone = RunSpec { scenario: None, ..self.clone() };
        alone.arguments().map_err(serde::ser::Error::custom)?;
        let is_kept = |(name, value): &(&str, Value)| {
            !value.is_null()
                && value.as_array().is_none_or(|values| !values.is_empty())
                && !scenario::INTERNAL.contains(name)
                && (*name != "faults" || self.scenario.is_none())
        };
        self.stored_values().filter(is_kept).collect::<BTreeMap<_, _>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RunSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunSpec, D::Error> {
        let mut arguments = Vec::new();
        let mut options = BTreeMap::<String, Value>::deserialize(deserializer)?;
        options.remove(scenario::RETIRED);
        for (name, value) in options {
            let values = match value {
                Value::Array(values) => values,
                value => vec![value],
            };
            let argument = |value: Value| match value {
                Value::Null | Value::Bool(false) => None,
                Value::Bool(true) => Some(format!("--{name}")),
                Value::String(text) => Some(format!("--{name}={text}")),
                other => Some(format!("--{name}={other}")),
            };
            arguments.extend(values.into_iter().filter_map(argument));
        }
        Ok(Given::from_file(arguments).map_err(de::Error::custom)?.values().clone())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use platform::disk::DiskModel;

    use super::*;

    /// Another value than the default for every option but `--scenario`.
    const EVERY_OPTION: &str = "--system=etcd --adapter=a.toml --settings=w=1 --nodes=7 --programs=p \
        --search-path=/bin --upgrade-to=u --read-mode=local --storage=memory --fsync=off --shards=2 \
        --snapshot-entries=9 --setup=drawn,sessions=60/200 --bug=b --workload=set --rate=0.5 \
        --concurrency=4 --keys=2 --read-only-nodes=1 --without-operations=cas --vary-load --bursts \
        --operation-timeout=1500ms --faults=kill \
        --interval=90s --fault-order=swarm --faults-at-once=3 --keep-quorum --disk-model=posix \
        --first-start=unsynced --near=1s --await-recovery --stop-at=1s --election-limit=1s --role-interval=1s \
        --stop-at-crash --crash-stacks --control=loss --waive=cluster --rate-probe --with-operations=compact --paced --spares=none --warm-up=1s \
        --episodes --episode-gap=1s --mixed=1s --ending=power-loss --property=p --judge-as=local --recovery-limit=1s --settle=2s \
        --final-reads=each-leader --compare-every=3s --check-budget=4s --check-memory-budget=1MiB \
        --out=o --json --quiet --keep-data --time-limit=5s --world=sealed --seed=6 --runs=2 \
        --fail-fast --platform=loopback --fabric=iptables --hold --full-log --leak-clock \
        --branch=1 --observe={} --disposable";

    fn with_every_option() -> RunSpec {
        let spec = Given::from_file(EVERY_OPTION.split(' ').map(str::to_owned).collect());
        let spec = spec.unwrap().values().clone();
        let spec = spec.limits(vec!["failover under 2s".parse().unwrap()]);
        spec.step("1s for 2s: kill one".parse().unwrap()).halt(tracer::halt::Halt::default())
    }

    #[test]
    fn every_option_reaches_a_child_and_run_json() {
        let spec = with_every_option();
        assert_eq!(spec.changed_options().len(), NAMES.len() - 1, "EVERY_OPTION lacks an option");
        let mut seeded = spec.clone();
        seeded.steps[0].seed = Some(scenario::StepSeed(7));
        assert_eq!(RunSpec::from_json(&seeded.to_json().unwrap()[..]).unwrap().out("o"), seeded);
        let typed = RunSpec::from_words(spec.arguments().unwrap()).unwrap();
        assert_eq!(typed.differences(&spec), INTERNAL);

        let recorded = spec.recorded();
        let usual = RunSpec::default().recorded();
        let changed =
            recorded.as_object().unwrap().iter().filter(|(key, value)| usual[key] != **value);
        assert_eq!(changed.count(), NAMES.len() - 1);
        // The stored keys and values of the first release.
        assert_eq!(recorded["program"], "swarm");
        assert_eq!(recorded["check_time_budget"], "4s");
        assert_eq!(recorded["check_memory_budget"], 1 << 20);
        assert_eq!(recorded["interval"], "1m 30s");
    }

    #[test]
    fn texts_of_files_mean_what_they_mean_on_the_command_line() {
        let spec = with_every_option();
        let mut read = RunSpec::default();
        for name in NAMES {
            for word in spec.value(name).unwrap().words() {
                read.set_from_text(name, word.to_str().unwrap()).unwrap();
            }
        }
        assert_eq!(read, spec);
        assert!(
            read.set_from_text("nodez", "3").is_err() && read.set_from_text("nodes", "x").is_err()
        );
    }

    #[test]
    fn a_scenario_has_the_steps_of_a_run_once_and_no_internal_option() {
        let scenario = with_every_option().to_scenario(String::new());
        let arguments = scenario.options.arguments().unwrap().join(" ");
        for name in ["step", "ending"].iter().chain(&scenario::INTERNAL) {
            assert!(!arguments.contains(&format!("--{name}")), "{name} in {arguments}");
        }
        assert_eq!(scenario.steps.len(), 1);
    }

    #[test]
    fn a_specification_survives_its_serialisation() {
        let spec = RunSpec::new("my system.toml")
            .faults("kill")
            .disk_model(DiskModel::Posix)
            .seed(u64::MAX)
            .settle(Duration::from_secs(6))
            .keep_quorum(true);
        let read: RunSpec = serde_json::from_str(&serde_json::to_string(&spec).unwrap()).unwrap();
        let expected = [
            "--adapter=my system.toml",
            "--disk-model=posix",
            "--faults=kill",
            "--keep-quorum",
            "--rate=250",
            "--seed=18446744073709551615",
            "--settle=6s",
        ];
        assert_eq!(read.arguments().unwrap(), expected);
        let error = serde_json::from_str::<RunSpec>(r#"{"nodes": 0}"#).unwrap_err().to_string();
        assert!(error.contains("--nodes"), "{error}");
    }

    #[test]
    fn the_world_simulated_is_accepted_and_stored_as_simulated() {
        let spec = RunSpec::from_words(["--world=simulated"]).unwrap();
        assert_eq!(spec.arguments().unwrap(), ["--world=sealed"]);
        assert_eq!(spec.recorded()["world"], "sealed");

        let mut options = scenario::Options::default();
        options.set("world", "simulated");
        assert_eq!(options.arguments().unwrap(), ["--world=sealed"]);
    }

    #[test]
    fn a_default_can_replace_the_option_of_a_scenario() {
        let spec = RunSpec::from_scenario("kill-all").unwrap();
        assert_eq!(spec.arguments().unwrap(), ["--scenario=kill-all"]);
        let longer = spec.duration(RunSpec::default().time_limit);
        assert_eq!(longer.arguments().unwrap(), ["--scenario=kill-all", "--time-limit=1m"]);
    }

    #[test]
    fn the_seed_of_a_step_is_not_dropped() {
        let mut step: scenario::Step = "1s for 2s: kill".parse().unwrap();
        step.seed = Some(scenario::StepSeed(7));
        assert!(RunSpec::default().step(step).arguments().unwrap_err().0.contains("scenario"));
    }
}
