//! Translates the model of a compose file to an adapter file.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::remarks::Remarks;
use super::service::ServiceTranslation;
use super::{forms, keys};

/// A compose file that is being translated.
pub(super) struct Project<'a> {
    /// The model of the compose file, with each value in its long form.
    pub(super) model: &'a Value,
    pub(super) here: &'a Path,
    pub(super) remarks: Remarks,
    /// Whether a bind shows a folder above the file.
    pub(super) mounts_parent: bool,
}

/// The entries of an object, without those that are null.
pub(super) fn entries(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = object.as_object().into_iter().flatten();
    all.filter(|(_, value)| !value.is_null()).map(|(key, value)| (key.as_str(), value))
}

pub(super) fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn string_elements(list: &Value) -> impl Iterator<Item = &str> {
    elements(list).filter_map(Value::as_str)
}

/// The number of containers of a service.
pub(super) fn replicas(service: &Value) -> u64 {
    service["deploy"]["replicas"].as_u64().or(service["scale"].as_u64()).unwrap_or(1)
}

/// The text of the adapter file. The error names each key that is not supported.
pub(super) fn translate(model: &Value, here: &Path) -> Result<String, String> {
    let mut remarks = Remarks::default();
    let model = &forms::read(keys::FILE, "", model, &mut remarks);
    let mounts = entries(&model["services"]).flat_map(|(_, service)| elements(&service["volumes"]));
    let mounts_parent = mounts.filter_map(|mount| mount["source"].as_str()).any(|source| {
        source.starts_with('/') && here.parent().is_some_and(|parent| parent.starts_with(source))
    });
    let mut project = Project { model, here, remarks, mounts_parent };
    let subnet = project.subnet();
    let mut services = Map::new();
    for (name, service) in project.services() {
        services.insert(
            name.to_owned(),
            ServiceTranslation::translate_service(&mut project, name, service),
        );
    }
    if services.is_empty() {
        project.remarks.refuse("services", "the file has none");
    }
    let notes = project.remarks.finish()?;
    let mut adapter_file = json!({ "format": 2, "name": model["name"].as_str().unwrap_or("compose"), "service": services });
    if let Some(subnet) = subnet {
        adapter_file["network"] = json!({ "subnet": subnet.to_string() });
    }
    if adapter_file["service"].to_string().to_lowercase().contains("antithesis") {
        adapter_file["tests"] = json!({ "reports-setup": true });
    }
    Ok(notes + &toml::to_string(&adapter_file).map_err(|error| error.to_string())?)
}

impl<'a> Project<'a> {
    /// The services that have containers.
    pub(super) fn services(&self) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
        entries(&self.model["services"]).filter(|(_, service)| replicas(service) > 0)
    }

    /// The first of the keys in `volumes` or `networks` that have the same `name` as this one.
    pub(super) fn first_key(&self, kind: &str, key: &'a str) -> &'a str {
        let all = &self.model[kind];
        let name = &all[key]["name"];
        let same = entries(all).find(|(_, other)| name.is_string() && other["name"] == *name);
        same.map_or(key, |(first, _)| first)
    }
}
