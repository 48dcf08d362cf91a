//! Gives a run values for the options and settings of a [`Space`].

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use runner::failure::FaultsAndSettings;
use runner::run::RunSpec;
use runner::usage::BadUsage;

use super::{FEW_NODES, Options, Space, TIME_LIMIT, applied};
use crate::explain::isolate::ExperimentSpace;
use crate::outcome::GeneratedCase;
use crate::search::switches::{Chooser, Kind, Offer, Pairs, Switches};

/// Maximum number of random combinations of options and settings to try until the adapter file accepts one.
const ATTEMPTS_MAX: usize = 200;
/// The prefix that marks a single setting among the options of a system.
const SETTING: &str = "settings.";
/// Options that hardly change the code which a node runs.
const OF_THE_TEST: [&str; 9] = [
    TIME_LIMIT,
    "first-start",
    "rate",
    "interval",
    "nodes",
    "disk-model",
    "recovery-limit",
    "vary-load",
    "bursts",
];

impl Space {
    /// Picks options and settings that the adapter file accepts. Prefers values that have not yet been combined with
    /// the run's other switches.
    pub(in crate::search) fn choose(
        &self,
        spec: &RunSpec,
        chooser: &mut Chooser<'_>,
        rng: &mut ChaCha8Rng,
    ) -> RunSpec {
        let before = chooser.chosen.clone();
        let attempt = |_| {
            chooser.chosen.clone_from(&before);
            applied(spec.clone(), &self.draw(chooser, rng))
        };
        let accepted = (0..ATTEMPTS_MAX).map(attempt).find(|spec| self.check(spec).is_ok());
        accepted.unwrap_or_else(|| applied(spec.clone(), &self.accepted))
    }

    /// The values that runs may have for a setting.
    pub(in crate::search) fn values_of_setting(&self, name: &str) -> impl Iterator<Item = &str> {
        let choices = self.settings.iter().flatten();
        choices.filter_map(move |choice| choice.strip_prefix(name)?.strip_prefix('='))
    }

    /// The switches for the values that a run has, for each option and setting that has several possible values.
    pub(in crate::search) fn switches(&self, spec: &RunSpec) -> Switches {
        let mut names = Vec::new();
        for (name, values) in self.options.iter().filter(|(_, values)| values.len() > 1) {
            let own = values.iter().find(|value| normalised(name, value) == spec.text(name));
            names.extend(own.map(|value| format!("--{name}={value}")));
        }
        let choices = self.settings.iter().filter(|choices| choices.len() > 1).flatten();
        names.extend(choices.filter(|choice| settings(spec).any(|own| own == *choice)).cloned());
        names.into_iter().map(|name| Kind::Setting.named(name)).collect()
    }

    /// The run with options and settings that the adapter file accepts, and with a plain setup and a
    /// synced first start if it allows them.
    pub(in crate::search) fn plain(&self, spec: RunSpec) -> RunSpec {
        let wanted = [("setup", "plain"), ("first-start", "synced")];
        let mut options = self.accepted.clone();
        for (name, value) in wanted {
            if self.options.get(name).is_some_and(|values| values.iter().any(|own| own == value)) {
                options.insert(name.to_owned(), value.to_owned());
            }
        }
        // A setting with which the cluster never starts is a finding, and no reason to refuse a search.
        self.with_default_settings(applied(spec, &options))
    }

    fn draw(&self, chooser: &mut Chooser<'_>, rng: &mut ChaCha8Rng) -> Options {
        let mut options = Options::new();
        for (name, values) in &self.options {
            let value = chooser.take(&offers(&format!("--{name}="), values), rng);
            options.extend(value.map(|value| (name.clone(), value.to_owned())));
        }
        let settings =
            self.settings.iter().filter_map(|choices| chooser.take(&offers("", choices), rng));
        let settings = Vec::from_iter(settings).join(",");
        options.extend((!settings.is_empty()).then(|| ("settings".to_owned(), settings)));
        options
    }

    /// A combination that the adapter file accepts, or its reason for refusing the last one.
    pub(super) fn accepted_options(&self) -> Result<Options, BadUsage> {
        let mut rng = ChaCha8Rng::seed_from_u64(0);
        let mut attempt = || {
            let mut chooser = Chooser {
                pairs: &Pairs::default(),
                left_out: &Switches::new(),
                chosen: Switches::new(),
            };
            let options = self.draw(&mut chooser, &mut rng);
            self.check(&applied(RunSpec::default(), &options)).map(|()| options)
        };
        (1..ATTEMPTS_MAX).fold(attempt(), |last, _| last.or_else(|_| attempt()))
    }

    /// The long names of the randomly chosen options that change the code which a node runs.
    fn options_of_system(&self) -> impl Iterator<Item = &str> {
        self.described_options().filter(|name| !OF_THE_TEST.contains(name))
    }

    /// `spec` with each setting at its default, where the default is among the choices and the adapter file allows it.
    fn with_default_settings(&self, spec: RunSpec) -> RunSpec {
        let defaults = ExperimentSpace::new(&self.adapter_file).settings_of(&RunSpec::default());
        let is_default = |choice: &&String| {
            defaults.iter().any(|(name, value)| **choice == format!("{name}={value}"))
        };
        let chosen = self
            .settings
            .iter()
            .filter_map(|choices| choices.iter().find(is_default).or(choices.first()));
        let plain = spec.clone().settings(&Vec::from_iter(chosen.cloned()).join(","));
        if !self.settings.is_empty() && self.check(&plain).is_ok() { plain } else { spec }
    }

    /// The test case with the fewest nodes, if the adapter file allows that.
    pub(in crate::search) fn with_fewest_nodes(&self, trial: GeneratedCase) -> GeneratedCase {
        let numbers = self.options.get("nodes").into_iter().flatten();
        let numbers = numbers.filter_map(|nodes| nodes.parse::<u16>().ok());
        // Most defects of replication need a majority that is not the whole cluster.
        let Some(fewest) = numbers.filter(|nodes| *nodes >= FEW_NODES).min() else { return trial };
        let options = Options::from([("nodes".to_owned(), fewest.to_string())]);
        self.with_options(trial, &options)
    }

    /// The test case with a larger cluster, in which a leader can have followers and still lack a majority.
    pub(in crate::search) fn with_most_nodes(&self, trial: GeneratedCase) -> GeneratedCase {
        let mut larger = trial.clone();
        larger.spec.nodes = self.added_nodes.unwrap_or(self.nodes_max());
        if self.allows(&larger) { larger } else { trial }
    }

    /// The options and settings of a run that change the code which a node runs.
    pub(in crate::search) fn system_options(&self, spec: &RunSpec) -> Options {
        let of_clients = self.adapter_file.client_settings();
        let of_nodes = settings(spec)
            .filter_map(|setting| setting.split_once('='))
            .filter(|(name, _)| !of_clients.contains(name));
        let options =
            self.options_of_system().filter_map(|name| Some((name.to_owned(), spec.text(name)?)));
        options
            .chain(of_nodes.map(|(name, value)| (format!("{SETTING}{name}"), value.to_owned())))
            .collect()
    }

    /// The first value in the adapter file for each option and setting that changes the code which a node runs.
    pub(in crate::search) fn first_options(&self) -> Options {
        let first = |name: &str| Some((name.to_owned(), self.options[name].first()?.clone()));
        let spec =
            applied(RunSpec::default(), &self.options_of_system().filter_map(first).collect());
        let settings =
            Vec::from_iter(self.settings.iter().filter_map(|choices| choices.first()).cloned());
        self.system_options(&spec.settings(&settings.join(",")))
    }

    /// The test case with these options of an earlier run, as far as the adapter file allows them.
    pub(in crate::search) fn with_options(
        &self,
        mut trial: GeneratedCase,
        options: &Options,
    ) -> GeneratedCase {
        for (name, value) in options {
            let mut changed = trial.clone();
            if let Some(name) = name.strip_prefix(SETTING) {
                let new = format!("{name}={value}");
                let all = settings(&trial.spec)
                    .map(|own| if FaultsAndSettings::name_of(own) == name { &new } else { own });
                changed.spec.settings = Some(Vec::from_iter(all).join(","));
            } else {
                // A run resolves its setup.
                let is_meant = |choice: &String| {
                    name == "setup" || normalised(name, choice).as_ref() == Some(value)
                };
                let is_offered = self.options.get(name).into_iter().flatten().any(is_meant);
                if !is_offered || changed.spec.set_from_text(name, value).is_err() {
                    continue;
                }
            }
            if changed != trial && self.allows(&changed) {
                trial = changed;
            }
        }
        trial
    }
}

/// An offer for each different value, whose weight is the number of times that it is listed.
fn offers<'a>(prefix: &str, values: &'a [String]) -> Vec<Offer<&'a str>> {
    let mut weights = std::collections::BTreeMap::new();
    values.iter().for_each(|value| *weights.entry(value).or_default() += 1.0);
    let offer = |(value, weight): (&'a String, f64)| Offer {
        value: value.as_str(),
        switch: Kind::Setting.named(format!("{prefix}{value}")),
        weight,
    };
    weights.into_iter().map(offer).collect()
}

/// The value of an option as a run writes it.
fn normalised(name: &str, value: &str) -> Option<String> {
    applied(RunSpec::default(), &Options::from([(name.to_owned(), value.to_owned())])).text(name)
}

fn settings(spec: &RunSpec) -> impl Iterator<Item = &str> {
    spec.settings.iter().flat_map(|all| all.split(','))
}
