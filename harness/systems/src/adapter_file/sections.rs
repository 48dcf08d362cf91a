//! The sections of an adapter file, as they stand in its file. `docs/reference/adapter-file.md` explains each field.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use images::{Stdin, TmpfsOptions, Ulimits};
use regex::Regex;
use serde::de::value::MapAccessDeserializer;
use serde::{Deserialize, Deserializer, de};

use super::AgreementRule;
use crate::access::TlsFiles;
use crate::service::{Condition, RestartPolicy};

/// Limits of durations.
const DURATION_MIN: Duration = Duration::from_secs(1);
const DURATION_MAX: Duration = Duration::from_secs(600);
const LONG_DURATION_MAX: Duration = Duration::from_secs(6 * 3600);

/// A program and its arguments; empty if the file has none.
pub(crate) type Command = Vec<Argument>;

/// An element of a command.
#[derive(Debug, Clone)]
pub(crate) enum Argument {
    /// A template, which gives exactly one argument.
    One(String),
    /// An argument of a service with `literal`.
    Literal(String),
    Group(Group),
}

impl Argument {
    /// The container and the words of a command that has the form `[{ in = ..., args = [...] }]`.
    pub(crate) fn in_container(command: &[Argument]) -> Option<(&str, &[Argument])> {
        match command {
            [
                Argument::Group(Group {
                    container: Some(container),
                    condition: None,
                    each: None,
                    args,
                }),
            ] => Some((container, args)),
            _ => None,
        }
    }
}

/// Arguments under a condition, or for each element of a list.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Group {
    #[serde(rename = "if")]
    pub(crate) condition: Option<String>,
    #[serde(rename = "for")]
    pub(crate) each: Option<Each>,
    /// The service or the node in whose live container they run, as a whole command.
    #[serde(rename = "in")]
    pub(crate) container: Option<String>,
    pub(crate) args: Command,
}

/// A loop over a list, written as `NAME in EXPRESSION`.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Each {
    pub(crate) name: String,
    pub(crate) list: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Node {
    pub(crate) image: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) user: Option<String>,
    pub(crate) volumes: Vec<String>,
    pub(crate) start: Command,
    pub(crate) restart: Command,
    pub(crate) join: Command,
    pub(crate) env: BTreeMap<String, Scalar>,
    pub(crate) files: Vec<File>,
    #[serde(deserialize_with = "duration")]
    pub(crate) start_timeout: Option<Duration>,
    pub(crate) wait_for_first: bool,
    pub(crate) ordinary_user: bool,
    pub(crate) own_ports: Option<bool>,
    #[serde(rename = "sealed")]
    pub(crate) simulated: Option<String>,
    pub(crate) assertions: Option<bool>,
    pub(crate) keeps_data: Option<bool>,
    pub(crate) working_folder: Option<String>,
    pub(crate) mounts: Vec<Mount>,
    /// The health check. An empty command means no check, even if the image has one.
    pub(crate) ready: Option<Command>,
    #[serde(deserialize_with = "duration")]
    pub(crate) ready_timeout: Option<Duration>,
    pub(crate) post_start: Vec<Hook>,
    pub(crate) stop_signal: Option<String>,
    #[serde(deserialize_with = "duration")]
    pub(crate) stop_timeout: Option<Duration>,
    pub(crate) restarts: RestartPolicy,
    pub(crate) restart_limit: Option<u32>,
    pub(crate) read_only: bool,
    pub(crate) user_groups: Vec<String>,
    pub(crate) unset_env: Vec<String>,
    pub(crate) stdin: Option<Stdin>,
    pub(crate) ulimits: Ulimits,
    pub(crate) drop_capabilities: Vec<String>,
    pub(crate) literal: bool,
    /// The command that fetches the service's image.
    pub(crate) install: Option<String>,
    // Only a service has the rest.
    pub(crate) nodes: Option<u16>,
    pub(crate) group: Option<String>,
    pub(crate) host_name: Option<String>,
    pub(crate) names: Vec<String>,
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) port: Option<u16>,
    pub(crate) job: bool,
    pub(crate) may_finish: Option<MayFinish>,
    pub(crate) after: BTreeMap<String, Condition>,
    pub(crate) spare: Vec<String>,
    pub(crate) leads: Command,
    pub(crate) load: Option<bool>,
    pub(crate) not_data: Vec<String>,
    pub(crate) extra_hosts: Vec<String>,
    pub(crate) name_server: Option<bool>,
    /// The service's aliases in each of its networks. Without any it is in all networks.
    pub(crate) networks: BTreeMap<String, Vec<String>>,
    /// The aliases that only this service has for other services.
    pub(crate) links: BTreeMap<String, String>,
}

/// The meaning of a service's exit with status 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Scalar")]
pub(crate) enum MayFinish {
    Yes,
    No,
    /// The exit makes the run inconclusive.
    Unknown,
    /// Like `Unknown`, unless the exit came before all faults and nothing uses the service.
    IfUnused,
}

impl TryFrom<Scalar> for MayFinish {
    type Error = &'static str;

    fn try_from(value: Scalar) -> Result<MayFinish, &'static str> {
        match value.text.as_str() {
            "true" => Ok(MayFinish::Yes),
            "false" => Ok(MayFinish::No),
            "unknown" => Ok(MayFinish::Unknown),
            "if-unused" => Ok(MayFinish::IfUnused),
            _ => Err(r#"expected true, false, "unknown" or "if-unused""#),
        }
    }
}

/// A folder or a file that is mounted into a container.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Mount {
    pub(crate) path: String,
    pub(crate) volume: Option<String>,
    pub(crate) copy: Option<String>,
    pub(crate) memory: bool,
    pub(crate) options: TmpfsOptions,
    pub(crate) read_only: bool,
    /// Whether a volume begins without the files of the image.
    pub(crate) empty: bool,
}

/// A command that follows each start of a container.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Hook {
    pub(crate) run: Command,
    pub(crate) user: Option<String>,
    pub(crate) working_folder: Option<String>,
    pub(crate) env: BTreeMap<String, Scalar>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Network {
    pub(crate) subnet: Option<String>,
}

/// The load of a system without a client.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Tests {
    pub(crate) reports_setup: Option<bool>,
    #[serde(deserialize_with = "long_duration")]
    pub(crate) setup_timeout: Option<Duration>,
    #[serde(deserialize_with = "long_duration")]
    pub(crate) command_timeout: Option<Duration>,
    pub(crate) rate: Option<f64>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    pub(crate) path: String,
    pub(crate) text: String,
    #[serde(rename = "if")]
    pub(crate) condition: Option<String>,
    pub(crate) mode: Option<u32>,
    #[serde(default)]
    pub(crate) rewrite: bool,
}

/// Nodes that the harness does not run.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExternalNodes {
    /// Client addresses, one for each node.
    pub addresses: Vec<SocketAddr>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Client {
    pub(crate) image: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) run: Command,
    pub(crate) env: BTreeMap<String, Scalar>,
    #[serde(deserialize_with = "duration")]
    pub(crate) status_timeout: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub(crate) settle: Option<Duration>,
    pub(crate) follow_leader: bool,
    pub(crate) true_terms: Option<bool>,
    /// The errors that a healthy system may give at any time.
    pub(crate) expected: Vec<Pattern>,
    /// Whether the program takes requests with ids and timeouts, several at a time.
    pub(crate) concurrent: bool,
    pub(crate) services: Vec<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) database: Option<String>,
    pub(crate) tls: Option<TlsFiles>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Version {
    /// Further programs and files that must be installed.
    pub(crate) needs: Command,
    pub(crate) command: Command,
    pub(crate) running: Command,
    pub(crate) pattern: Option<Pattern>,
    pub(crate) least: String,
    pub(crate) install: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Setting {
    #[serde(default)]
    pub(crate) about: String,
    pub(crate) values: Vec<Scalar>,
    #[serde(default, deserialize_with = "scalars")]
    pub(crate) hunt: Vec<String>,
    #[serde(default)]
    pub(crate) client: bool,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Refusal {
    #[serde(rename = "if")]
    pub(crate) condition: String,
    pub(crate) reason: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Cluster {
    pub(crate) init: Command,
    pub(crate) after_heal: Command,
    pub(crate) failover: Option<bool>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Operators {
    pub(crate) protocol: bool,
    #[serde(deserialize_with = "duration")]
    pub(crate) timeout: Option<Duration>,
    pub(crate) members: Command,
    pub(crate) add: Command,
    pub(crate) remove: Command,
    pub(crate) promote: Command,
    pub(crate) demote: Command,
    pub(crate) add_before_start: bool,
    pub(crate) removed_can_return: Option<bool>,
    pub(crate) transfer: Command,
    pub(crate) snapshot: Command,
}

impl Operators {
    /// All commands, with their names.
    pub(crate) fn commands(&self) -> [(&'static str, &Command); 7] {
        [
            ("members", &self.members),
            ("add", &self.add),
            ("remove", &self.remove),
            ("promote", &self.promote),
            ("demote", &self.demote),
            ("transfer", &self.transfer),
            ("snapshot", &self.snapshot),
        ]
    }
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Upgrade {
    /// Empty for nodes from images.
    #[serde(default)]
    pub(crate) program: String,
    #[serde(default)]
    pub(crate) migrate: Command,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Replica {
    pub(crate) digest: Command,
}

/// The rules for the logs of a system, beside those that hold for all systems.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogRules {
    fatal: Vec<Pattern>,
    expected: Vec<Pattern>,
    repairs: Vec<Pattern>,
    errors: Errors,
    agree: BTreeMap<String, AgreementRule>,
    #[serde(skip)]
    pub(super) project: PathBuf,
}

/// The time in which a healthy node may log errors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Errors {
    #[default]
    Allowed,
    UnderFaults,
    Never,
}

impl LogRules {
    /// Whether this line is always a violation.
    pub fn is_fatal(&self, line: &str) -> bool {
        self.fatal.iter().any(|pattern| pattern.0.is_match(line))
    }

    /// Whether this line is never a violation.
    pub fn is_expected(&self, line: &str) -> bool {
        self.expected.iter().any(|pattern| pattern.0.is_match(line))
    }

    /// Whether this line reports damaged data, or their repair.
    pub fn is_repair(&self, line: &str) -> bool {
        self.repairs.iter().any(|pattern| pattern.0.is_match(line))
    }

    /// The folder of the adapter file. The paths in stack traces are taken relative to it.
    pub fn project(&self) -> &Path {
        &self.project
    }

    /// The rules of `[logs.agree]`, by their names.
    pub fn agreement_rules(&self) -> &BTreeMap<String, AgreementRule> {
        &self.agree
    }

    /// Whether a logged error is only a clue, and never a violation.
    pub fn allows_errors(&self) -> bool {
        self.errors == Errors::Allowed
    }

    /// Whether the system keeps the level of errors for defects and failed disks.
    pub fn never_has_errors(&self) -> bool {
        self.errors == Errors::Never
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Exits {
    pub(crate) shutdown: i32,
    pub(crate) disk_failure: Option<Vec<i32>>,
    pub(crate) expected: Vec<i32>,
    pub(crate) stops_at_end: Option<bool>,
}

/// The choices that a system gives to `hunt`, beside its settings.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct HuntRanges {
    /// Values by the long name of an option. A value that stands twice is drawn twice as often.
    #[serde(deserialize_with = "lists_of_scalars")]
    pub options: BTreeMap<String, Vec<String>>,
    /// Workloads that are run with local reads.
    pub local_reads: Vec<String>,
    /// The beginnings of the names of the system's own modules, such as `my_db::`; empty if all are its own.
    pub own_code: Vec<String>,
    /// Whether `hunt` and `crash-points` must not crash a node during its first start.
    pub spare_first_start: bool,
    /// Whether the system is the one that the simulation runs.
    pub simulation: bool,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) install: Command,
    #[serde(default)]
    pub(crate) heal: Command,
    #[serde(default)]
    pub(crate) probe: Command,
    #[serde(default)]
    pub(crate) run: Command,
    /// Whether the fault is the protocol's own command of this name.
    #[serde(default)]
    pub(crate) protocol: bool,
    #[serde(rename = "sealed")]
    pub(crate) simulated: Option<bool>,
}

impl Fault {
    pub(crate) fn is_administrative(&self) -> bool {
        self.protocol || !self.run.is_empty()
    }
}

/// A regular expression.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Pattern(pub(crate) Regex);

/// A string, a number or a boolean, as text.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Scalar {
    pub(crate) text: String,
    pub(crate) is_string: bool,
    /// Whether the text is literal, and not a template.
    pub(crate) is_literal: bool,
}

/// A TOML string with a regular expression for the beginning of `message`, in which any word may stand for a number or
/// a `#`. `None` unless it matches `example`.
pub fn pattern_for(message: &str, example: &str) -> Option<String> {
    const LENGTH_MAX: usize = 200;
    let start = String::from_iter(message.chars().take_while(|it| *it != '\n').take(LENGTH_MAX));
    let numbers = Regex::new(r"[\d#]+").expect("the pattern is right");
    let pattern = Vec::from_iter(numbers.split(&start).map(regex::escape)).join(r"\S+");
    let is_right = !pattern.is_empty() && Regex::new(&pattern).ok()?.is_match(example);
    is_right.then(|| toml::Value::String(pattern).to_string())
}

impl TryFrom<String> for Pattern {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Pattern, regex::Error> {
        Regex::new(&text).map(Pattern)
    }
}

impl TryFrom<toml::Value> for Scalar {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Scalar, String> {
        match value {
            toml::Value::String(text) => Ok(Scalar { text, is_string: true, is_literal: false }),
            toml::Value::Integer(_) | toml::Value::Float(_) | toml::Value::Boolean(_) => {
                Ok(Scalar { text: value.to_string(), is_string: false, is_literal: false })
            }
            other => Err(format!("expected a string or a number, found {}", other.type_str())),
        }
    }
}

impl TryFrom<String> for Each {
    type Error = String;

    fn try_from(text: String) -> Result<Each, String> {
        let (name, list) = text
            .split_once(" in ")
            .ok_or_else(|| format!("{text:?} is not a loop such as \"peer in others\""))?;
        Ok(Each { name: name.trim().to_owned(), list: list.to_owned() })
    }
}

impl<'de> Deserialize<'de> for Argument {
    fn deserialize<D: Deserializer<'de>>(element: D) -> Result<Argument, D::Error> {
        element.deserialize_any(ArgumentVisitor)
    }
}

/// Keeps the errors of a group, which an untagged enum would replace by a vague one.
struct ArgumentVisitor;

impl<'de> de::Visitor<'de> for ArgumentVisitor {
    type Value = Argument;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an argument in quotes, or a table with `args` and `if` or `for`")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Argument, E> {
        Ok(Argument::One(text.to_owned()))
    }

    fn visit_map<A: de::MapAccess<'de>>(self, table: A) -> Result<Argument, A::Error> {
        Group::deserialize(MapAccessDeserializer::new(table)).map(Argument::Group)
    }
}

/// Parses a duration such as `10s`.
fn duration<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Duration>, D::Error> {
    duration_up_to(field, DURATION_MAX)
}

fn long_duration<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Duration>, D::Error> {
    duration_up_to(field, LONG_DURATION_MAX)
}

fn duration_up_to<'de, D: Deserializer<'de>>(
    field: D,
    most: Duration,
) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(field)?;
    let parsed = humantime::parse_duration(&text).ok();
    match parsed.filter(|duration| (DURATION_MIN..=most).contains(duration)) {
        Some(duration) => Ok(Some(duration)),
        None => Err(de::Error::custom(format!(
            "{text:?} is not a time such as 10s, of 1s to {}",
            humantime::format_duration(most)
        ))),
    }
}

fn texts(scalars: Vec<Scalar>) -> Vec<String> {
    scalars.into_iter().map(|scalar| scalar.text).collect()
}

fn scalars<'de, D: Deserializer<'de>>(field: D) -> Result<Vec<String>, D::Error> {
    Vec::deserialize(field).map(texts)
}

fn lists_of_scalars<'de, D: Deserializer<'de>>(
    field: D,
) -> Result<BTreeMap<String, Vec<String>>, D::Error> {
    let lists = BTreeMap::<String, Vec<Scalar>>::deserialize(field)?;
    Ok(lists.into_iter().map(|(name, list)| (name, texts(list))).collect())
}
