//! Finds what only Compose can resolve in a JSON file: other files, variables, profiles, and texts
//! with a syntax of their own.

use serde_json::Value;

use super::forms::{parse_name_values, says_nothing};
use super::translate::{elements, entries};

/// The keys in which a variable may be meant for a shell.
const SCRIPTS: [&str; 3] = ["command", "entrypoint", "test"];

/// The first key of the model that only Compose can resolve.
pub(super) fn first_unresolved_key(model: &Value) -> Option<String> {
    let of_service = |(name, service)| {
        let (key, _) = entries(service).find(|(key, value)| is_unresolved(service, key, value))?;
        Some(format!("services.{name}.{key}"))
    };
    entries(model).find_map(|(key, value)| match key {
        "services" => entries(value).find_map(of_service),
        "include" => (!says_nothing(value)).then(|| key.to_owned()),
        _ => has_variable(key, value).then(|| key.to_owned()),
    })
}

fn is_unresolved(service: &Value, key: &str, value: &Value) -> bool {
    // Compose prints these for every service, even if they are null.
    let is_printed =
        ["command", "entrypoint", "networks"].iter().all(|key| service.get(key).is_some());
    let is_passed_on =
        |(name, value): (String, Value)| value.is_null() && std::env::var_os(name).is_some();
    match key {
        "command" | "entrypoint" => value.is_string(),
        "extends" | "env_file" => !says_nothing(value),
        "volumes" if elements(value).any(Value::is_string) => true,
        "post_start" if elements(value).any(|hook| hook["command"].is_string()) => true,
        _ if is_printed => false,
        "profiles" | "label_file" => !says_nothing(value),
        "environment" if parse_name_values(value).into_iter().flatten().any(is_passed_on) => true,
        _ => has_variable(key, value),
    }
}

fn has_variable(key: &str, value: &Value) -> bool {
    match value {
        _ if SCRIPTS.contains(&key) || key.starts_with("x-") => false,
        Value::String(text) => text.replace("$$", "").split('$').skip(1).any(|rest| {
            rest.starts_with(|first: char| first.is_ascii_alphabetic() || "{_".contains(first))
        }),
        Value::Array(all) => all.iter().any(|own| has_variable(key, own)),
        _ => entries(value).any(|(key, own)| has_variable(key, own)),
    }
}
