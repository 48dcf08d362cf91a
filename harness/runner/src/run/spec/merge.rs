//! Merges the sources of a run's options into one value.
//!
//! Later sources override earlier ones: defaults, the `[options]` of the adapter file, a scenario, the command line.

use std::ffi::OsString;
use std::path::Path;

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches};

use super::RunSpec;
use super::options::{INTERNAL, name_of_field};
use crate::scenario::Scenario;
use crate::usage::BadUsage;

/// The options that one source sets.
#[derive(Debug, Default)]
pub struct Given {
    values: RunSpec,
    names: Vec<&'static str>,
}

impl Given {
    /// The options on a command line that clap has parsed.
    pub fn from_matches(matches: &ArgMatches) -> Result<Given, clap::Error> {
        let is_given = |id: &&str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let names = matches.ids().map(clap::Id::as_str).filter(is_given).filter_map(name_of_field);
        Ok(Given { values: RunSpec::from_arg_matches(matches)?, names: names.collect() })
    }

    /// Parses and checks options such as `--nodes=3`.
    pub fn from_words(
        words: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<Given, BadUsage> {
        let matches = RunSpec::command().try_get_matches_from(words.into_iter().map(Into::into));
        matches.and_then(|matches| Given::from_matches(&matches)).map_err(|error| {
            let text = error.to_string();
            BadUsage(text.lines().next().unwrap_or_default().replacen("error: ", "", 1))
        })
    }

    /// Like [`Given::from_words`], for the options in a file. Those of a recorded run may be internal ones.
    pub(super) fn from_file(words: Vec<String>) -> Result<Given, BadUsage> {
        let internal = |word: &str| {
            let (name, value) = word.split_once('=').unwrap_or((word, "true"));
            let name = INTERNAL.iter().find(|own| name.strip_prefix("--") == Some(own))?;
            Some((*name, value.to_owned()))
        };
        let mut given = Given::from_words(words.iter().filter(|word| internal(word).is_none()))?;
        for (name, value) in words.iter().filter_map(|word| internal(word)) {
            given.values.set_from_text(name, &value)?;
            given.names.push(name);
        }
        Ok(given)
    }

    fn from_scenario(scenario: &Scenario) -> Result<Given, BadUsage> {
        let words = scenario.options.arguments();
        let refused = |name| BadUsage(format!("a scenario cannot have the option {name}"));
        Given::from_file(words.map_err(refused)?)
    }

    /// The `[options]` of an adapter file. Invalid values are left out here, so that their error comes from the check
    /// of the whole file, and names it.
    fn from_adapter_file(path: &Path) -> Given {
        let options = systems::run_options_in(path).into_iter();
        let words = options.map(|(name, value)| format!("--{name}={value}"));
        Given::from_words(words.filter(|word| Given::from_words([word]).is_ok()))
            .unwrap_or_default()
    }

    /// The values of the options, with defaults for those that are not set.
    pub fn values(&self) -> &RunSpec {
        &self.values
    }

    /// Whether the option with this long name is set.
    pub fn has(&self, name: &str) -> bool {
        self.names.contains(&name)
    }

    /// Sets `--adapter`.
    pub(in crate::run) fn set_adapter(&mut self, path: &Path) {
        self.values.adapter = Some(path.to_owned());
        self.names.push("adapter");
    }

    /// The run of a command line with these options, and whether any source has given its rate.
    pub fn merged(self) -> Result<(RunSpec, bool), BadUsage> {
        let path = self.values.scenario.as_deref();
        let scenario = path.map(super::read_scenario).transpose()?;
        let of_scenario = scenario.as_ref().map(Given::from_scenario).transpose();
        let in_file =
            |error| BadUsage(format!("{}: {error}", path.unwrap_or("".as_ref()).display()));
        let of_scenario = of_scenario.map_err(in_file)?.unwrap_or_default();
        // The scenario of a recorded run must repeat that run, whatever the adapter file says by now.
        let is_recorded = scenario.as_ref().is_some_and(|it| it.options.is_recorded());
        let adapter = self.values.adapter.as_ref().or(of_scenario.values.adapter.as_ref());
        let adapter = adapter.filter(|_| !is_recorded);
        let mut of_adapter = adapter.map(|path| Given::from_adapter_file(path)).unwrap_or_default();
        // A scenario replaces the faults.
        of_adapter.names.retain(|name| scenario.is_none() || *name != "faults");
        let sources = [of_adapter, of_scenario, self];
        let has_rate = sources.iter().any(|source| source.has("rate"));
        Ok((sources.iter().fold(RunSpec::default(), RunSpec::overridden_by), has_rate))
    }
}

impl RunSpec {
    /// The run that a command with these arguments makes.
    pub fn from_words(
        words: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<RunSpec, BadUsage> {
        Ok(Given::from_words(words)?.merged()?.0)
    }

    /// The run of a scenario, with its faults as steps that can be changed.
    pub fn with_steps_of(scenario: &Scenario) -> Result<RunSpec, BadUsage> {
        Ok(Given::from_scenario(scenario)?.values.faults("none").steps(scenario.steps.clone()))
    }

    /// This run with the options of a further source. Steps and limits add up.
    pub fn overridden_by(mut self, source: &Given) -> RunSpec {
        for &name in &source.names {
            match name {
                "step" => self.steps.extend_from_slice(&source.values.steps),
                "limit" => self.limits.extend_from_slice(&source.values.limits),
                _ => self.copy_option(name, &source.values),
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_overrides_a_scenario_and_that_the_adapter_file() {
        let folder = tempfile::tempdir().unwrap();
        let [adapter, scenario] = ["mine.toml", "x.toml"].map(|name| folder.path().join(name));
        let options = "nodes = 3\nwithout-operations = ['cas', 'delete']\nkeys = 0\nrate = 7";
        std::fs::write(&adapter, format!("\u{feff}[options]\r\n{options}")).unwrap();
        let run = |more: &[&str]| {
            let files =
                ["--adapter".into(), adapter.clone(), "--scenario".into(), scenario.clone()];
            let spec = RunSpec::from_words(files.into_iter().chain(more.iter().map(Into::into)))?;
            Ok::<_, BadUsage>((spec.nodes, spec.rate, spec.without_operations, spec.limits.len()))
        };
        let left_out = || Some("cas,delete".to_owned());
        assert_eq!(RunSpec::new(&adapter).without_operations, left_out());

        let options = "nodes = 4\nlimit = 'failover under 2s'";
        std::fs::write(&scenario, format!("format = 1\n[options]\n{options}")).unwrap();
        assert_eq!(run(&[]).unwrap(), (4, 7.0, left_out(), 1));
        // Five nodes are the default, which must win too.
        assert_eq!(
            run(&["--nodes=5", "--limit=failover under 1s"]).unwrap(),
            (5, 7.0, left_out(), 2)
        );

        RunSpec::default().to_scenario(String::new()).write(&scenario).unwrap();
        assert_eq!(run(&[]).unwrap(), (5, 250.0, None, 0));

        std::fs::write(&scenario, "format = 1\n[options]\nnodes = 0").unwrap();
        let error = run(&[]).unwrap_err().0;
        assert!(error.contains("x.toml: ") && error.contains("--nodes"), "{error}");
    }

    #[test]
    fn only_a_file_can_have_an_internal_option() {
        let words = ["--control=loss", "--rate-probe"].map(str::to_owned);
        let stored = Given::from_file(words.to_vec()).unwrap().values;
        assert!(stored.control.is_some() && stored.rate_probe);
        assert!(words.iter().all(|word| Given::from_words([word]).is_err()));
    }
}
