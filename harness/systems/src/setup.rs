//! The setup of a store in a run: a set of parameters, each drawn from the seed or fixed by the
//! user.
//!
//! ```text
//! seed ──┐
//! table ─┼──> Setup ──> settings of each node, groups, clients
//! spec ──┘      └─────> one line, which as a specification gives the same setup again
//! ```
//!
//! Many seeds draw the plain setup, in which failures are easiest to understand.

/// Declares a table of parameters. After the visibility, each line has the name of the constant,
/// name, meaning, plain values and other values. `per_node` marks settings in which nodes may
/// differ.
#[macro_export]
macro_rules! parameters {
    ($vis:vis, $($(#[$kind:ident])? $parameter:ident, $name:literal, $about:literal, $plain:expr, $drawn:expr;)*) => {
        $(#[doc = $about]
        $vis static $parameter: $crate::setup::Parameter = $crate::setup::Parameter {
            name: $name,
            about: $about,
            plain: &$plain,
            drawn: &$drawn,
            is_per_node: $crate::setup::parameters!(@is $($kind)?),
        };)*

        /// All parameters.
        $vis static PARAMETERS: &[&$crate::setup::Parameter] = &[$(&$parameter),*];
    };
    (@is per_node) => { true };
    (@is) => { false };
}
pub use crate::parameters;

pub mod etcd;
pub mod processes;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use parking_lot::Mutex;
use platform::NodeId;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Serialize, Serializer};

use crate::seed;

/// A parameter of a setup.
#[derive(Debug)]
pub struct Parameter {
    /// Its name.
    pub name: &'static str,
    /// Its meaning.
    pub about: &'static str,
    /// The parameter's values in a plain setup.
    pub plain: &'static [u64],
    /// The further values that a random setup may choose.
    pub drawn: &'static [u64],
    /// Whether nodes may have different values, and a new one at each start.
    pub is_per_node: bool,
}

/// Percentage of seeds that draw the plain setup.
const PLAIN_PERCENT: u32 = 35;
/// Probability that a parameter has another value than in a plain setup.
const OTHER: f64 = 0.4;
/// Maximum number of values of a setting in one run.
const VALUES_MAX: usize = 3;

/// The parameters that the user fixed. The others are drawn.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SetupSpec {
    /// Whether the other parameters are as in a plain setup.
    pub is_plain: bool,
    /// Fixed values, by the name of the parameter.
    pub fixed: BTreeMap<String, Vec<u64>>,
}

/// A complete setup. A parameter has several values if nodes differ in it.
#[derive(Debug, Clone)]
pub struct Setup(Vec<(&'static Parameter, Vec<u64>)>);

/// Number of starts of each node.
#[derive(Debug, Default)]
pub(crate) struct Starts(Mutex<BTreeMap<NodeId, u64>>);

impl Starts {
    /// Counts a start. Returns the number of those before it.
    pub(crate) fn record_start(&self, node: NodeId) -> u64 {
        let mut all = self.0.lock();
        let starts = all.entry(node).or_default();
        *starts += 1;
        *starts - 1
    }
}

/// An invalid specification of a setup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// Neither a keyword nor a parameter with its values.
    #[error(
        "{0:?} is not a setup parameter\nhint: use `plain`, `drawn`, or parts such as `groups=2,sessions=20/40`"
    )]
    Malformed(String),
    /// An unknown parameter.
    #[error("there is no {name:?} in a setup\nhint: there are {}", known.join(", "))]
    Unknown {
        /// The given name.
        name: String,
        /// All parameters.
        known: Vec<&'static str>,
    },
    /// Several values for a parameter that all nodes share.
    #[error("{0:?} must have the same value on all nodes")]
    Shared(String),
}

impl Parameter {
    /// Name and meaning, for a list of the parameters of `command`.
    pub fn row(&self, command: &str) -> (String, String) {
        let Parameter { name, about, plain, drawn, is_per_node } = self;
        let differs = if *is_per_node { "; nodes may differ in it" } else { "" };
        let values = format_values(plain);
        let others =
            if drawn.is_empty() { String::new() } else { format!(", or {}", format_values(drawn)) };
        (format!("{command} {name}"), format!("{about} [{values}{others}{differs}]"))
    }
}

impl SetupSpec {
    /// A plain setup.
    pub fn plain() -> SetupSpec {
        SetupSpec { is_plain: true, fixed: BTreeMap::new() }
    }

    /// Fixes a parameter.
    pub fn with(mut self, parameter: &Parameter, value: u64) -> SetupSpec {
        self.fixed.insert(parameter.name.to_owned(), vec![value]);
        self
    }

    /// Refuses parameters that are not in the table.
    pub fn check(&self, table: &[&'static Parameter]) -> Result<(), SetupError> {
        for (name, values) in &self.fixed {
            match table.iter().find(|parameter| parameter.name == name) {
                Some(parameter) if !parameter.is_per_node && values.len() > 1 => {
                    return Err(SetupError::Shared(name.clone()));
                }
                Some(_) => {}
                None => {
                    let known = table.iter().map(|parameter| parameter.name).collect();
                    return Err(SetupError::Unknown { name: name.clone(), known });
                }
            }
        }
        Ok(())
    }
}

impl fmt::Display for SetupSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", if self.is_plain { "plain" } else { "drawn" })?;
        for (name, values) in &self.fixed {
            write!(f, ",{name}={}", format_values(values))?;
        }
        Ok(())
    }
}

impl Serialize for SetupSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for SetupSpec {
    type Err = SetupError;

    fn from_str(text: &str) -> Result<SetupSpec, SetupError> {
        let mut spec = SetupSpec::default();
        for word in text.split([',', ' ']).filter(|word| !word.is_empty()) {
            match word.split_once('=') {
                None if word == "plain" => spec.is_plain = true,
                None if word == "drawn" => spec.is_plain = false,
                Some((name, values)) => {
                    let values: Result<Vec<u64>, _> = values.split('/').map(str::parse).collect();
                    let values = values.map_err(|_| SetupError::Malformed(word.to_owned()))?;
                    spec.fixed.insert(name.to_owned(), values);
                }
                None => return Err(SetupError::Malformed(word.to_owned())),
            }
        }
        Ok(spec)
    }
}

impl Setup {
    /// Draws all parameters that are not fixed. Each is drawn independently of the others.
    pub fn draw(
        table: &[&'static Parameter],
        spec: &SetupSpec,
        mut stream: impl FnMut(&str) -> ChaCha8Rng,
    ) -> Setup {
        let is_plain = spec.is_plain || stream("setup").random_ratio(PLAIN_PERCENT, 100);
        let draw = |parameter: &&'static Parameter| {
            let mut rng = stream(parameter.name);
            let mut one = || {
                let is_other = !is_plain && !parameter.drawn.is_empty() && rng.random_bool(OTHER);
                let values = if is_other { parameter.drawn } else { parameter.plain };
                values.choose(&mut rng).copied().unwrap_or_default()
            };
            let count = if parameter.is_per_node && !is_plain { VALUES_MAX } else { 1 };
            let mut values: Vec<u64> = (0..count).map(|_| one()).collect();
            if values.iter().all(|value| *value == values[0]) {
                values.truncate(1);
            }
            (*parameter, spec.fixed.get(parameter.name).cloned().unwrap_or(values))
        };
        Setup(table.iter().map(draw).collect())
    }

    /// Draws the setup of a run with this seed.
    pub fn from_seed(table: &[&'static Parameter], spec: &SetupSpec, seed: u64) -> Setup {
        let own = seed::stream_seed(seed, "setup");
        Setup::draw(table, spec, |name| ChaCha8Rng::seed_from_u64(seed::stream_seed(own, name)))
    }

    /// The value of a parameter that all nodes share.
    pub fn get(&self, parameter: &Parameter) -> u64 {
        self.of_node(parameter, 0, 0)
    }

    /// The value of a parameter for a node (from 0) that was started `starts` times before; 0 if
    /// the table lacks it.
    pub fn of_node(&self, parameter: &Parameter, node: usize, starts: u64) -> u64 {
        let found = self.0.iter().find(|(other, _)| other.name == parameter.name);
        found.map_or(0, |(_, values)| values[(node as u64 + starts) as usize % values.len()])
    }

    /// The least value of a parameter on any node; none if the table lacks it.
    pub fn min_value(&self, parameter: &Parameter) -> Option<u64> {
        let (_, values) = self.0.iter().find(|(other, _)| other.name == parameter.name)?;
        values.iter().copied().min()
    }

    /// Whether this is a plain setup.
    pub fn is_plain(&self) -> bool {
        let is_usual = |parameter: &Parameter, values: &[u64]| matches!(values, [it] if parameter.plain.contains(it));
        self.0.iter().all(|(parameter, values)| is_usual(parameter, values))
    }

    /// Overrides a parameter that depends on others.
    pub fn set(&mut self, parameter: &Parameter, value: u64) {
        for (_, values) in self.0.iter_mut().filter(|(other, _)| other.name == parameter.name) {
            *values = vec![value];
        }
    }
}

impl fmt::Display for Setup {
    /// The parameters that differ from a plain setup. Parsing the text gives the same setup again.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "plain")?;
        for (parameter, values) in
            self.0.iter().filter(|(parameter, values)| parameter.plain != &values[..])
        {
            write!(f, ",{}={}", parameter.name, format_values(values))?;
        }
        Ok(())
    }
}

fn format_values(values: &[u64]) -> String {
    values.iter().map(u64::to_string).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUPS: Parameter =
        Parameter { name: "groups", about: "", plain: &[1], drawn: &[2, 3], is_per_node: false };
    const TICK: Parameter =
        Parameter { name: "tick", about: "", plain: &[10], drawn: &[5, 20], is_per_node: true };
    const TABLE: &[&Parameter] = &[&GROUPS, &TICK];

    fn drawn(seed: u64, spec: &SetupSpec) -> Setup {
        Setup::draw(TABLE, spec, |name| ChaCha8Rng::seed_from_u64(seed * 100 + name.len() as u64))
    }

    #[test]
    fn what_is_printed_gives_the_same_setup_again() {
        let lines: Vec<String> =
            (0..100).map(|seed| drawn(seed, &SetupSpec::default()).to_string()).collect();
        for line in &lines {
            let spec: SetupSpec = line.parse().unwrap();
            spec.check(TABLE).unwrap();
            assert_eq!(drawn(7, &spec).to_string(), *line);
        }
        let plain = lines.iter().filter(|line| *line == "plain").count();
        assert!((20..70).contains(&plain), "{plain} of 100 are plain");
    }

    #[test]
    fn settings_differ_between_nodes_and_change_at_starts() {
        let setup = drawn(1, &"groups=2,tick=5/20".parse().unwrap());
        assert_eq!(setup.get(&GROUPS), 2);
        let ticks = [(0, 0), (1, 0), (0, 1), (1, 1)]
            .map(|(node, starts)| setup.of_node(&TICK, node, starts));
        assert_eq!(ticks, [5, 20, 20, 5]);
    }

    #[test]
    fn an_invalid_specification_is_refused() {
        assert!("groups".parse::<SetupSpec>().is_err());
        assert!("groups=two".parse::<SetupSpec>().is_err());
        let check = |text: &str| text.parse::<SetupSpec>().unwrap().check(TABLE);
        std::assert_matches!(check("grups=2"), Err(SetupError::Unknown { .. }));
        std::assert_matches!(check("groups=2/3"), Err(SetupError::Shared(_)));
        assert_eq!(check("plain,tick=5/20"), Ok(()));
    }
}
