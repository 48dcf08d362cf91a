//! Translates the model of a compose file to a description. Pure.

use std::collections::BTreeSet;
use std::path::Path;

use platform::hosts::Subnet;
use serde_json::{Map, Value, json};

use super::service::ServiceTranslation;

/// Most refusals that an error lists.
const REFUSALS_MAX: usize = 20;

/// The beginning of the comments at the top of a translation.
pub(super) const NOTE: &str = "# note: ";

/// A compose file that is being translated.
pub(super) struct Project<'a> {
    pub(super) model: &'a Value,
    pub(super) here: &'a Path,
    /// A line for each key that cannot be translated.
    refusals: Vec<String>,
    notes: BTreeSet<String>,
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

/// The text of the description. The error names each key that is not supported.
pub(super) fn translate(model: &Value, here: &Path) -> Result<String, String> {
    let mounts = entries(&model["services"]).flat_map(|(_, service)| elements(&service["volumes"]));
    let mounts_parent = mounts.filter_map(|mount| mount["source"].as_str()).any(|source| {
        source.starts_with('/') && here.parent().is_some_and(|parent| parent.starts_with(source))
    });
    let mut project =
        Project { model, here, refusals: Vec::new(), notes: BTreeSet::new(), mounts_parent };
    project.allow_only(
        "",
        model,
        &["name", "version", "services", "networks", "volumes", "configs", "secrets"],
    );
    for (name, volume) in entries(&model["volumes"]) {
        project.allow_only(&format!("volumes.{name}."), volume, &["name", "driver", "labels"]);
        project.require_value(&format!("volumes.{name}.driver"), &volume["driver"], "local");
    }
    let subnet = project.subnet();
    let mut services = Map::new();
    for (name, service) in entries(&model["services"]) {
        services.extend(
            ServiceTranslation::make(&mut project, name, service)
                .map(|section| (name.to_owned(), section)),
        );
    }
    if services.is_empty() {
        project.refuse("services", "the file has none");
    }
    if !project.refusals.is_empty() {
        let more = project.refusals.len().saturating_sub(REFUSALS_MAX);
        project.refusals.truncate(REFUSALS_MAX);
        project.refusals.extend((more > 0).then(|| format!("and {more} more")));
        let lines =
            Vec::from_iter(project.refusals.iter().map(|line| platform::output::one_line(line)));
        return Err(format!(
            "it cannot be translated:\n  {}\nhint: docs/reference/compose.md lists what is supported",
            lines.join("\n  ")
        ));
    }
    let mut description = json!({ "format": 2, "name": model["name"].as_str().unwrap_or("compose"), "service": services });
    if let Some(subnet) = subnet {
        description["network"] = json!({ "subnet": subnet.to_string() });
    }
    if description["service"].to_string().to_lowercase().contains("antithesis") {
        description["tests"] = json!({ "reports-setup": true });
    }
    Ok(String::from_iter(project.notes)
        + &toml::to_string(&description).map_err(|error| error.to_string())?)
}

impl Project<'_> {
    pub(super) fn refuse(&mut self, key: &str, reason: &str) {
        self.refusals.push(format!("{key}: {reason}"));
    }

    pub(super) fn ignore(&mut self, key: &str, reason: &str) {
        self.notes
            .insert(format!("{NOTE}{} is ignored: {reason}\n", platform::output::one_line(key)));
    }

    /// Refuses the other keys of an object, unless they are false or empty.
    pub(super) fn allow_only(&mut self, prefix: &str, object: &Value, known: &[&str]) {
        let says_nothing =
            |value: &Value| [json!(false), json!([]), json!({}), json!("")].contains(value);
        for (key, _) in entries(object).filter(|(key, value)| {
            !known.contains(key) && !key.starts_with("x-") && !says_nothing(value)
        }) {
            self.refuse(&format!("{prefix}{key}"), "this key is not supported");
        }
    }

    fn require_value(&mut self, key: &str, value: &Value, only: &str) {
        if !value.is_null() && value != only {
            self.refuse(key, &format!("only `{only}` is supported"));
        }
    }

    /// The subnet of the one network that stands for all: that which has the fixed addresses.
    fn subnet(&mut self) -> Option<Subnet> {
        let model = self.model;
        let attached =
            entries(&model["services"]).flat_map(|(_, service)| entries(&service["networks"]));
        let fixed: BTreeSet<&str> = attached
            .filter(|(_, own)| own["ipv4_address"].is_string())
            .map(|(name, _)| name)
            .collect();
        if fixed.len() > 1 {
            self.refuse("networks", "fixed addresses in several networks are not supported");
        }
        let mut chosen = None;
        for (name, network) in entries(&model["networks"]) {
            let key = format!("networks.{name}");
            let known = ["name", "driver", "ipam", "internal", "external", "attachable", "labels"];
            self.allow_only(&format!("{key}."), network, &known);
            self.require_value(&format!("{key}.driver"), &network["driver"], "bridge");
            for text in
                elements(&network["ipam"]["config"]).filter_map(|range| range["subnet"].as_str())
            {
                match text.parse::<Subnet>() {
                    Ok(subnet) if chosen.is_none() || fixed.contains(name) => chosen = Some(subnet),
                    Ok(_) => {}
                    Err(reason) => self.refuse(&format!("{key}.ipam"), &reason),
                }
            }
        }
        chosen
    }
}
