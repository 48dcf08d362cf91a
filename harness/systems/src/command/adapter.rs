//! The adapter file: its format, its checks, and the replacement of its placeholders.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use platform::find_program;
use serde::{Deserialize, Deserializer, de};
use workloads::registry::WORKLOADS;

use crate::NodeContext;
use crate::access::{Login, Tls, TlsFiles};

/// Placeholders. The first one is allowed everywhere, the others only where a node is meant.
const PLACEHOLDERS: &[&str] =
    &["here", "node", "number", "ip", "port", "data", "peers", "peer-addresses", "peer-ips"];

/// Time for the answer to `status`, unless the file sets another.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits of durations.
const DURATION_MIN: Duration = Duration::from_secs(1);
const DURATION_MAX: Duration = Duration::from_secs(600);

/// A system that is described by an adapter file.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Adapter {
    /// Names of the workloads that its client program supports.
    #[serde(default)]
    pub workloads: Vec<String>,
    #[serde(default)]
    node: Node,
    /// Replaces `node`: a cluster that is already running.
    pub external: Option<ExternalNodes>,
    #[serde(default)]
    client: Client,
    #[serde(default, rename = "fault")]
    faults: Vec<FaultCommand>,
    /// The folder of the file.
    #[serde(skip)]
    here: PathBuf,
    #[serde(skip)]
    tls: Option<Tls>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Node {
    /// Program and arguments.
    start: Vec<String>,
    /// Files that are written before the first start.
    #[serde(default)]
    files: Vec<File>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    path: String,
    text: String,
}

/// Nodes that the harness does not run.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExternalNodes {
    /// Client addresses, one for each node.
    pub addresses: Vec<SocketAddr>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Client {
    /// Program and arguments.
    #[serde(default)]
    run: Vec<String>,
    /// Time for the answer to `status`, after which the program is ended.
    #[serde(default, deserialize_with = "duration")]
    status_timeout: Option<Duration>,
    /// Replaces `run`: the name of a built-in system with the same protocol.
    protocol: Option<String>,
    /// With `protocol`: the user, the password and the encryption of the connections.
    user: Option<String>,
    password: Option<String>,
    database: Option<String>,
    tls: Option<TlsFiles>,
}

impl Client {
    fn has_access(&self) -> bool {
        let login = [&self.user, &self.password, &self.database];
        self.tls.is_some() || login.iter().any(|given| given.is_some())
    }
}

/// Parses a duration such as `10s`.
fn duration<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(field)?;
    let parsed = humantime::parse_duration(&text).ok();
    match parsed.filter(|duration| (DURATION_MIN..=DURATION_MAX).contains(duration)) {
        Some(duration) => Ok(Some(duration)),
        None => Err(de::Error::custom(format!("{text:?} is not a time such as 10s, of 1s to 10m"))),
    }
}

/// A fault that is injected by commands.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultCommand {
    /// Name of the fault.
    pub name: String,
    /// Program and arguments that break something; status 0 confirms that it is broken.
    pub install: Vec<String>,
    /// Program and arguments that repair it; status 0 confirms that it is repaired.
    pub heal: Vec<String>,
}

/// An invalid adapter file.
#[derive(Debug, thiserror::Error)]
pub enum AdapterError {
    /// The file cannot be read.
    #[error("read the adapter {path}: {source}")]
    Read {
        /// Path of the file.
        path: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The file has invalid content.
    #[error("{path}: {reason}\nhint: docs/adapters.md has the manual")]
    Malformed {
        /// Path of the file.
        path: String,
        /// The mistake, with line and column.
        reason: String,
    },
}

impl Adapter {
    /// Reads an adapter file.
    pub fn read(path: &Path) -> Result<Adapter, AdapterError> {
        let name = path.display().to_string();
        let read = |source| AdapterError::Read { path: name.clone(), source };
        let text = std::fs::read_to_string(path).map_err(read)?;
        let malformed = |reason: String| AdapterError::Malformed { path: name.clone(), reason };
        let mut adapter: Adapter =
            toml::from_str(&text).map_err(|error| malformed(error.to_string()))?;
        adapter.check().map_err(&malformed)?;
        let whole = std::path::absolute(path).map_err(read)?;
        adapter.here = whole.parent().map(Path::to_path_buf).unwrap_or_default();
        adapter.check_client_program().map_err(&malformed)?;
        let tls = adapter.client.tls.as_ref().map(|files| files.read(&adapter.here)).transpose();
        adapter.tls = tls.map_err(malformed)?;
        let filled = adapter.faults.iter().map(|fault| FaultCommand {
            name: fault.name.clone(),
            install: fault.install.iter().map(|word| adapter.fill_here(word)).collect(),
            heal: fault.heal.iter().map(|word| adapter.fill_here(word)).collect(),
        });
        adapter.faults = filled.collect();
        Ok(adapter)
    }

    /// Checks the content. The error describes the mistake.
    fn check(&self) -> Result<(), String> {
        match &self.external {
            None if self.node.start.is_empty() => {
                return Err("`start` of [node] is missing: the program of a node".to_owned());
            }
            Some(external) if external.addresses.is_empty() => {
                return Err("external.addresses names no node".to_owned());
            }
            Some(_) if !self.node.start.is_empty() => {
                return Err("a file has either [node] or [external], not both".to_owned());
            }
            None | Some(_) => {}
        }
        match (&self.client.protocol, self.external.is_some()) {
            (None, _) if self.client.run.is_empty() => {
                return Err("`run` of [client] is missing: the client program".to_owned());
            }
            (Some(_), false) => {
                return Err("client.protocol is for [external] nodes only".to_owned());
            }
            (None, _) if self.client.has_access() => {
                return Err(
                    "user, password, database and tls of [client] belong to `protocol`; a client \
                            program has its own"
                        .to_owned(),
                );
            }
            (Some(_), true) if !self.client.run.is_empty() => {
                return Err("client.run and client.protocol exclude each other".to_owned());
            }
            (Some(_), true) => {}
            (None, _) if self.workloads.is_empty() => {
                return Err(
                    "`workloads` is missing: those that the client program understands".to_owned()
                );
            }
            (None, _) => {}
        }
        let known = || WORKLOADS.iter().map(|workload| workload.name);
        if let Some(name) = self.workloads.iter().find(|name| !known().any(|it| it == *name)) {
            let known = known().collect::<Vec<_>>().join(", ");
            return Err(format!("`workloads` has an unknown name {name:?}; there are {known}"));
        }
        self.check_placeholders()?;
        let is_whole = |fault: &FaultCommand| !fault.install.is_empty() && !fault.heal.is_empty();
        match self.faults.iter().find(|fault| !is_whole(fault)) {
            Some(fault) => Err(format!("the fault {:?} needs install and heal", fault.name)),
            None => Ok(()),
        }
    }

    /// Refuses unknown placeholders, except in the text of files, which may have braces of their
    /// own.
    fn check_placeholders(&self) -> Result<(), String> {
        let paths = self.node.files.iter().map(|file| &file.path);
        let of_nodes = self.node.start.iter().chain(paths);
        let of_faults =
            self.faults.iter().flat_map(|fault| fault.install.iter().chain(&fault.heal));
        let of_clients = self.client.run.iter().chain(of_faults);
        let places = of_nodes
            .map(|word| (word, PLACEHOLDERS))
            .chain(of_clients.map(|word| (word, &PLACEHOLDERS[..1])));
        for (word, known) in places {
            if let Some(name) = names_in_braces(word).find(|name| !known.contains(name)) {
                let known = known.iter().map(|name| format!("{{{name}}}"));
                let known = known.collect::<Vec<_>>().join(", ");
                return Err(format!(
                    "unknown placeholder {{{name}}} in {word:?}; there are {known}"
                ));
            }
        }
        Ok(())
    }

    /// Checks that the client program exists, as far as that is possible before a run.
    fn check_client_program(&self) -> Result<(), String> {
        let argv = self.client_argv();
        match argv.first() {
            Some(program) if find_program(OsStr::new(program)).is_err() => Err(format!(
                "`run` of [client]: there is no program {program} that can be executed{}",
                if program.contains('/') { "" } else { " on the PATH" }
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// The built-in system whose client is used instead of a program.
    pub fn protocol(&self) -> Option<&str> {
        self.client.protocol.as_deref()
    }

    /// Time for the answer of the client program to `status`.
    pub(super) fn status_timeout(&self) -> Duration {
        self.client.status_timeout.unwrap_or(STATUS_TIMEOUT)
    }

    /// User and password for the built-in system's client.
    pub(crate) fn login(&self) -> Login {
        let Client { user, password, database, .. } = self.client.clone();
        Login { user, password, database }
    }

    /// Encryption for the built-in system's client.
    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// The faults that the file defines.
    pub fn fault_commands(&self) -> &[FaultCommand] {
        &self.faults
    }

    pub(super) fn node_argv(&self, context: &NodeContext) -> Vec<String> {
        self.node.start.iter().map(|word| self.fill(word, context)).collect()
    }

    /// Paths and contents of the files of a node.
    pub(super) fn files(&self, context: &NodeContext) -> Vec<(String, String)> {
        let files = self.node.files.iter();
        files.map(|file| (self.fill(&file.path, context), self.fill(&file.text, context))).collect()
    }

    pub(super) fn client_argv(&self) -> Vec<String> {
        self.client.run.iter().map(|word| self.fill_here(word)).collect()
    }

    fn fill_here(&self, text: &str) -> String {
        text.replace("{here}", &self.here.display().to_string())
    }

    fn fill(&self, text: &str, context: &NodeContext) -> String {
        let joined = |name: fn(&(String, std::net::SocketAddr)) -> String| {
            let peers = context.peers.iter().map(|(node, &at)| name(&(node.to_string(), at)));
            peers.collect::<Vec<_>>().join(",")
        };
        self.fill_here(text)
            .replace("{node}", &context.node.to_string())
            .replace("{number}", &context.node.0.to_string())
            .replace("{ip}", &context.listen.ip().to_string())
            .replace("{port}", &context.listen.port().to_string())
            .replace("{data}", &context.data.display().to_string())
            .replace("{peers}", &joined(|(node, at)| format!("{node}={at}")))
            .replace("{peer-addresses}", &joined(|(_, at)| at.to_string()))
            .replace("{peer-ips}", &joined(|(_, at)| at.ip().to_string()))
    }
}

/// Finds names in braces: `ip` and `port` in `{ip}:{port}`, but none in `${variable}`, `{}` or
/// `{"json": 1}`.
fn names_in_braces(word: &str) -> impl Iterator<Item = &str> {
    word.match_indices('{').filter_map(|(at, _)| {
        let name = &word[at + 1..][..word[at + 1..].find('}')?];
        let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        (is_name && !word[..at].ends_with('$')).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use platform::NodeId;

    use super::*;

    const FILE: &str = r#"
workloads = ["register"]
[node]
start = ["{here}/store", "{node}", "{number}", "{ip}:{port}", "{data}", "{peers}", "{peer-ips}"]
files = [{ path = "{data}/store.conf", text = "peers={peer-addresses}" }]
[client]
run = ["bash", "{here}/client.sh"]
"#;

    fn read(text: &str) -> Result<Adapter, AdapterError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("adapter.toml");
        std::fs::write(&path, text).unwrap();
        Adapter::read(&path)
    }

    #[test]
    fn names_are_filled_in() {
        let adapter = read(FILE).unwrap();
        let here = adapter.here.display();
        let at = |number: u16| format!("10.0.0.{number}:7001").parse().unwrap();
        let context = NodeContext {
            node: NodeId(2),
            listen: at(2),
            peers: [(NodeId(1), at(1)), (NodeId(2), at(2))].into(),
            data: "/data/n2".into(),
            log: "/log".into(),
            joins: false,
        };
        let expected = [
            &format!("{here}/store"),
            "n2",
            "2",
            "10.0.0.2:7001",
            "/data/n2",
            "n1=10.0.0.1:7001,n2=10.0.0.2:7001",
            "10.0.0.1,10.0.0.2",
        ];
        assert_eq!(adapter.node_argv(&context), expected);
        let (path, text) = &adapter.files(&context)[0];
        assert_eq!(
            (path.as_str(), text.as_str()),
            ("/data/n2/store.conf", "peers=10.0.0.1:7001,10.0.0.2:7001")
        );
        assert_eq!(adapter.client_argv(), ["bash", &format!("{here}/client.sh")]);
    }

    const EXTERNAL: &str = r#"
[external]
addresses = ["10.0.0.1:2379", "10.0.0.2:2379"]
[client]
protocol = "etcd"
[[fault]]
name = "cut"
install = ["{here}/cut"]
heal = ["{here}/join"]
"#;

    #[test]
    fn a_cluster_of_somebody_else_needs_no_program() {
        let adapter = read(EXTERNAL).unwrap();
        assert_eq!(adapter.external.as_ref().unwrap().addresses.len(), 2);
        assert_eq!(adapter.protocol(), Some("etcd"));
        let fault = &adapter.fault_commands()[0];
        assert_eq!(fault.install, [format!("{}/cut", adapter.here.display())]);
        let refused = |text: String| read(&text).unwrap_err().to_string();
        assert!(refused(EXTERNAL.replace("protocol", "run")).contains("line"));
        let nobody = EXTERNAL.replace(r#"protocol = "etcd""#, "");
        assert!(refused(nobody).contains("`run` of [client] is missing"));
        let half = EXTERNAL.replace(r#"["{here}/join"]"#, "[]");
        assert!(refused(half).contains("\"cut\" needs install and heal"));
        let both = format!("{FILE}\n[external]\naddresses = ['10.0.0.1:1']");
        assert!(refused(both).contains("not both"));
    }

    #[test]
    fn what_is_no_adapter_is_refused_with_its_place() {
        let error = read("workloads = 3").unwrap_err().to_string();
        assert!(error.contains("line 1"), "{error}");
        let nothing = FILE.replace(r#"["bash", "{here}/client.sh"]"#, "[]");
        let refused = |text: &str| read(text).unwrap_err().to_string();
        assert!(refused(&nothing).contains("`run` of [client] is missing"));
        let misspelt = refused(&FILE.replace(r#"["register"]"#, r#"["register", "sett"]"#));
        assert!(misspelt.contains("has an unknown name \"sett\"; there are"), "{misspelt}");
        let nowhere = refused(&FILE.replace("bash", "no-such-program"));
        assert!(nowhere.contains("no program no-such-program"), "{nowhere}");
        let unknown = refused(&FILE.replace("{data}\", \"{peers}", "{dir}\", \"{peers}"));
        assert!(unknown.contains("unknown placeholder {dir} in \"{dir}\""), "{unknown}");
        let of_client = refused(&FILE.replace("{here}/client.sh", "{ip}"));
        assert!(of_client.ends_with("there are {here}\nhint: docs/adapters.md has the manual"));
    }

    #[test]
    fn the_time_for_a_status_can_be_set() {
        assert_eq!(read(FILE).unwrap().status_timeout(), STATUS_TIMEOUT);
        let with = |value: &str| read(&format!("{FILE}status-timeout = {value}\n"));
        assert_eq!(with("'1m 30s'").unwrap().status_timeout(), Duration::from_secs(90));
        for value in ["'soon'", "'0s'", "'1h'", "5"] {
            assert!(with(value).is_err(), "{value}");
        }
    }

    #[test]
    fn braces_of_others_are_left_alone() {
        let names = |word| names_in_braces(word).collect::<Vec<_>>();
        assert_eq!(names("{ip}:{port}"), ["ip", "port"]);
        assert_eq!(names("${home} {} {\"a\": 1} {Upper} {open"), Vec::<&str>::new());
    }
}
