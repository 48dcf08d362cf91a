//! Compose files. `docs/reference/compose.md` is the manual.
//!
//! ```text
//! compose.yaml ── docker compose config ──> JSON ── forms ──> the model ── translate ──> an adapter file
//! ```
//!
//! Invariant: every key of a file is in the table of `keys.rs`, and has the form that it says, or the file
//! is refused. So the translation takes a default only for a key that is missing.
//!
//! A compose file is translated to an adapter file with services, and each test command becomes an
//! operation of a client. Searches, replays and shrinking therefore need no code for compose files.
//!
//! A command enters a live container through an agent that the launcher leaves there, so the faults
//! of that node affect the command in real and simulated runs alike. The name server runs inside
//! each container too, so that a partition cannot cut it off and a simulated run records it.

mod forms;
mod keys;
mod mounts;
mod networks;
mod privileges;
mod remarks;
mod role;
mod service;
#[cfg(test)]
mod tests;
mod translate;
mod unresolved;
mod variables;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use platform::{find_program, output, short_command};
use serde::Deserialize;
use workloads::history::decode_text;

use self::remarks::NOTE;
pub use self::variables::VariableHashes;
use super::maxima::FILE_BYTES_MAX;
use super::mistake::Mistake;
use super::storage::Storage;
use super::{Adapter, sections};
use crate::own_load::{Images, OwnLoad};

/// The variable that names a file with the translation, for a process that cannot run `docker compose`.
pub const RECORDED_TRANSLATION: &str = "BREAKWATER_COMPOSE";
/// The label that says whether a service may end with status 0.
pub(crate) const MAY_FINISH: &str = "breakwater.may-finish";
/// The programs that read the YAML of a compose file.
pub(super) const READERS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
/// The files that `docker compose` finds by itself. It merges the first of the overrides into them.
const USUAL_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const TIMEOUT: Duration = Duration::from_secs(60);

/// The translations so far, because a search reads its adapter file for every run.
static TRANSLATED: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());

/// The parts of a translation that an adapter file inherits.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Inherited {
    name: Option<String>,
    service: toml::Table,
    network: sections::Network,
    tests: sections::Tests,
}

/// Whether a file with this text is no adapter file, but a compose file.
pub(super) fn is_compose_file(path: &Path, text: &str) -> bool {
    let has_ending = ["yaml", "yml", "json"]
        .iter()
        .any(|ending| path.extension().is_some_and(|own| own.eq_ignore_ascii_case(ending)));
    has_ending && !text.parse::<toml::Table>().is_ok_and(|table| !table.is_empty())
}

/// The text of a minimal adapter file that only names the compose file beside it.
pub(super) fn naming(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    format!("format = 2\ncompose = {}\n", toml::Value::from(&*name))
}

/// The text of the adapter file that stands for a compose file, with paths relative to `here`.
fn translate_compose_file(path: &Path, here: &Path) -> Result<String, String> {
    let mut translated = TRANSLATED.lock();
    let key = here.join(":").join(path.trim_prefix("/"));
    if let Some(known) = translated.get(&key) {
        return Ok(known.clone());
    }
    let merged = files(path).into_iter().skip(1);
    let note = |file: PathBuf| {
        format!("{NOTE}{} is merged in\n", file.file_name().unwrap_or_default().display())
    };
    let text = String::from_iter(merged.map(note)) + &translate::translate(&model(path)?, here)?;
    Ok(translated.entry(key).or_insert(text).clone())
}

/// The translated adapter file, below comments on the role of each service. No image is needed.
pub fn explain_compose_file(path: &Path, here: &Path) -> Result<String, String> {
    let text = translate_compose_file(path, here)?;
    let roles = || -> Result<Vec<String>, Mistake> {
        let mut adapter = Adapter { here: here.to_owned(), ..Adapter::default() };
        let inherited = adapter.inherit_translation(text.clone())?;
        adapter.facts.services = adapter.read_services(inherited)?;
        adapter.facts.own_load = OwnLoad::discover(&adapter, Images::Ignored).ok().map(Arc::new);
        adapter.facts.storage = Storage::new(&adapter);
        let spared =
            adapter.declared_services().iter().filter_map(|service| adapter.spared_disk(service));
        Ok(adapter.describe_roles().into_iter().chain(spared).collect())
    };
    let roles = roles().unwrap_or_else(|mistake| vec![mistake.to_string()]);
    let roles =
        String::from_iter(roles.iter().map(|role| format!("# - {}\n", output::one_line(role))));
    let name = toml::Value::from(output::one_line(
        &path.file_name().unwrap_or_default().to_string_lossy(),
    ));
    Ok(format!(
        "# The load and the groups are guesses. `doctor` also sees the test commands in images.\n\
         {roles}# To override a role, put its line into a TOML file with `format = 2` and \
         `compose = {name}`.\n\
         {text}"
    ))
}

/// A compose file, and the file that overrides it.
fn files(path: &Path) -> Vec<PathBuf> {
    let is_usual = USUAL_FILES.iter().any(|name| path.ends_with(name));
    let merged = OVERRIDES
        .iter()
        .map(|name| path.with_file_name(name))
        .find(|file| is_usual && file.is_file());
    [path.to_owned()].into_iter().chain(merged).collect()
}

fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json"))
}

fn read(path: &Path) -> Result<String, String> {
    let failed = |error: &dyn std::fmt::Display| format!("cannot read {}: {error}", path.display());
    let length = path.metadata().map_err(|error| failed(&error))?.len();
    if length > FILE_BYTES_MAX || !path.is_file() {
        return Err(failed(&"it is too large, or not a file"));
    }
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    decode_text(&bytes).map(|text| text.to_string()).map_err(|error| failed(&error))
}

/// The model of a compose file, with its anchors, variables, profiles and `env_file`s settled.
fn model(path: &Path) -> Result<serde_json::Value, String> {
    let text = read(path)?;
    let parse = |json: &str| {
        serde_json::from_str::<serde_json::Value>(json).map_err(|error| {
            format!("it is not the JSON of `docker compose config --format json`: {error}")
        })
    };
    if !is_json(path) {
        return parse(&config(path)?);
    }
    let model = parse(&text)?;
    match unresolved::first_unresolved_key(&model) {
        Some(key) => {
            parse(&config(path).map_err(|reason| {
                format!("{} is not resolved: {reason}", output::one_line(&key))
            })?)
        }
        None => Ok(model),
    }
}

fn config(path: &Path) -> Result<String, String> {
    let run = |reader: &[&str], arguments: &[&str]| {
        let argv = Vec::from_iter(reader.iter().chain(arguments).map(|word| (*word).to_owned()));
        let finished = short_command::run_keeping(&argv, TIMEOUT, FILE_BYTES_MAX as usize);
        let finished = finished.map_err(|error| error.to_string())?;
        // Such as `time="..." level=warning msg="The \"X\" variable is not set."`.
        for line in finished.stderr.lines().filter(|_| finished.status == Some(0)) {
            let message =
                line.split_once(" msg=").map_or(line, |(_, message)| message.trim_matches('"'));
            output::note(&format!(
                "warning: {}: {}",
                reader.join(" "),
                message.replace("\\\"", "\"")
            ));
        }
        finished.into_stdout()
    };
    let is_installed = |reader: &&[&str]| {
        find_program(reader[0].as_ref()).is_ok() && run(reader, &["version"]).is_ok()
    };
    let reader = READERS.into_iter().find(is_installed).ok_or(
        "`docker compose` is needed to read this file, but is not installed\n\
         hint: it needs no daemon. Or give the output of `docker compose config --format json` as \
         a file FILE.json",
    )?;
    let files = Vec::from_iter(files(path).iter().map(|file| format!("--file={}", file.display())));
    let output = run(
        reader,
        &Vec::from_iter(files.iter().map(String::as_str).chain(["config", "--format=json"])),
    );
    // The reason may quote a variable, and a shard publishes the first line of its error.
    output.map_err(|reason| format!("`{} config` failed:\n{reason}", reader.join(" ")))
}

impl Adapter {
    /// Takes what the adapter file lacks from its compose file. Returns the sections of its services.
    pub(super) fn inherit_compose_file(&mut self) -> Result<toml::Table, Mistake> {
        let Some(file) = &self.compose else { return Ok(toml::Table::new()) };
        let text = match std::env::var_os(RECORDED_TRANSLATION) {
            Some(recorded) => read(recorded.as_ref()),
            None => translate_compose_file(&self.here.join(file), &self.here),
        };
        self.inherit_translation(text.map_err(|reason| Mistake::new("compose", reason))?)
    }

    /// The notes of the translation, such as a key that is ignored.
    pub(super) fn ignored_keys(&self) -> impl Iterator<Item = String> {
        self.translation()
            .unwrap_or_default()
            .lines()
            .map_while(|line| Some(line.strip_prefix(NOTE)?.to_owned()))
    }

    fn inherit_translation(&mut self, text: String) -> Result<toml::Table, Mistake> {
        let inherited: Inherited =
            toml::from_str(&text).map_err(|error| Mistake::new("compose", error))?;
        self.name = self.name.take().or(inherited.name);
        self.network.subnet = self.network.subnet.take().or(inherited.network.subnet);
        self.tests.reports_setup = self.tests.reports_setup.or(inherited.tests.reports_setup);
        self.facts.translation = Some(text);
        Ok(inherited.service)
    }

    /// The adapter file that stands for its compose file, if it has one.
    pub fn translation(&self) -> Option<&str> {
        self.facts.translation.as_deref()
    }
}
