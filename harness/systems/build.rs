//! Turns the adapter files of the built-in systems into the constants of `src/registry.rs`.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

use toml::Value;

/// The files in `adapters/` in the order of `list systems`, each with the cargo feature that its
/// protocol needs.
const BUILT_IN: &[(&str, Option<&str>)] = &[
    ("store", Some("store")),
    ("omnipaxos", Some("store")),
    ("etcd", None),
    ("redis-sentinel", None),
    ("redis-cluster", None),
    ("valkey-sentinel", None),
    ("valkey-cluster", None),
    ("nats", None),
    ("rabbitmq", None),
    ("zookeeper", None),
    ("galera", None),
    ("consul", None),
    ("postgres", Some("postgres")),
    ("patroni", Some("postgres")),
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=adapters");
    let mut texts = Vec::new();
    let mut entries = Vec::new();
    let mut missing = Vec::new();
    for &(name, feature) in BUILT_IN {
        let path = format!("adapters/{name}.toml");
        let text = fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
        let file = Value::Table(text.parse().map_err(|error| format!("{path}: {error}"))?);
        // The other systems are a part of the harness, and have no programs of their own.
        let is_third_party = field(&file, "version.command").is_some();
        if let Some(feature) = feature.filter(|feature| !is_enabled(feature)) {
            missing.extend(is_third_party.then_some((name, feature)));
            continue;
        }
        entries.push(entry(name, &text, &file));
        texts.push((name, text));
    }
    entries.extend(
        ["crate::command::ENTRY", "crate::adapted::running_cluster::ENTRY"].map(str::to_owned),
    );

    let out = env::var("OUT_DIR")?;
    let write = |name: &str, code: String| fs::write(Path::new(&out).join(name), code);
    write("systems.rs", format!("&[{}]", entries.join(",\n")))?;
    write("texts.rs", format!("&{texts:?}"))?;
    write("missing.rs", format!("&{missing:?}"))?;
    Ok(())
}

fn is_enabled(feature: &str) -> bool {
    env::var_os(format!("CARGO_FEATURE_{}", feature.to_uppercase())).is_some()
}

/// The value at a path such as `version.least`.
fn field<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(value, |table, key| table.get(key))
}

/// The string at a path; empty if there is none.
fn string<'a>(value: &'a Value, path: &str) -> &'a str {
    field(value, path).and_then(Value::as_str).unwrap_or_default()
}

/// The keys and values of the table at a path.
fn table<'a>(value: &'a Value, path: &str) -> Vec<(&'a String, &'a Value)> {
    field(value, path).and_then(Value::as_table).into_iter().flatten().collect()
}

/// The Rust expression for the `SystemEntry` of an adapter file.
fn entry(name: &str, text: &str, file: &Value) -> String {
    let mut settings = table(file, "settings");
    // A parsed table is sorted by name, and the entry keeps the order of the file.
    settings.sort_by_key(|(name, _)| text.find(&format!("[settings.{name}]")));
    let is_of_clients = |setting: &Value| field(setting, "client") == Some(&Value::Boolean(true));
    let client_settings: Vec<&String> = settings
        .iter()
        .filter(|(_, setting)| is_of_clients(setting))
        .map(|(name, _)| *name)
        .collect();
    let settings: Vec<String> = settings.iter().map(|(name, value)| setting(name, value)).collect();
    let settings = settings.join(", ");
    let promises: Vec<(&String, &str)> = table(file, "promises")
        .into_iter()
        .filter_map(|(workload, property)| Some((workload, property.as_str()?)))
        .collect();
    let about = string(file, "about");
    let protocol = string(file, "client.protocol");
    let has_own_ports = field(file, "node.own-ports").and_then(Value::as_bool).unwrap_or(true);
    let install = string(file, "version.install");
    let least_version = string(file, "version.least");
    format!(
        "SystemEntry {{
            name: {name:?},
            about: {about:?},
            interfaces: interfaces({protocol:?}),
            has_own_ports: {has_own_ports},
            version: || built_in({name:?}).version(),
            install: {install:?},
            least_version: {least_version:?},
            settings: &[{settings}],
            client_settings: &{client_settings:?},
            check: |settings, nodes| check({name:?}, settings, nodes),
            promises: &{promises:?},
            build: |options| adapted::build(built_in({name:?}), options),
        }}"
    )
}

/// The Rust expression for a `Setting`.
fn setting(name: &str, setting: &Value) -> String {
    let about = string(setting, "about");
    let values = field(setting, "values").and_then(Value::as_array).into_iter().flatten();
    let values: Vec<&str> = values.filter_map(Value::as_str).collect();
    format!("Setting {{ name: {name:?}, about: {about:?}, values: &{values:?} }}")
}
