//! Reads rustdoc's JSON, and resolves names across the crates of a workspace.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context;
use serde_json::Value;

/// The format of the toolchain in `rust-toolchain.toml`. Another one may name its fields
/// differently, which would hide changes.
const FORMAT: u64 = 57;

/// The documentation of all crates, by name.
pub(crate) struct Crates(BTreeMap<String, Value>);

/// A reference to an item in the documentation of one crate.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    document: &'a Value,
    id: u64,
}

impl Crates {
    pub(crate) fn read(folder: &Path) -> anyhow::Result<Crates> {
        let mut crates = BTreeMap::new();
        for entry in folder.read_dir().with_context(|| format!("read {}", folder.display()))? {
            let path = entry?.path();
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let Some(name) = file.strip_suffix(".json") else { continue };
            let document: Value = serde_json::from_slice(&std::fs::read(&path)?)
                .with_context(|| format!("read {}", path.display()))?;
            let format = &document["format_version"];
            anyhow::ensure!(format == FORMAT, "{file} has format {format}, expected {FORMAT}");
            crates.insert(name.to_owned(), document);
        }
        anyhow::ensure!(!crates.is_empty(), "{} has no JSON files", folder.display());
        Ok(Crates(crates))
    }

    pub(crate) fn roots(&self) -> impl Iterator<Item = Node<'_>> {
        self.0
            .values()
            .filter_map(|document| Some(Node { document, id: document["root"].as_u64()? }))
    }

    /// The public names of a module with their definitions. Later ones shadow earlier ones.
    pub(crate) fn exports<'a>(&'a self, module: Node<'a>) -> Vec<(&'a str, Node<'a>)> {
        let mut by_glob = Vec::new();
        let mut by_name = Vec::new();
        for child in module.all(&module.body()["items"]) {
            let body = child.body();
            if child.kind() != "use" {
                by_name.push((child.name(), self.resolve(child)));
            } else if let Some(target) = child.at(&body["id"]).map(|target| self.resolve(target)) {
                if body["is_glob"] == true {
                    by_glob.extend(self.exports(target));
                } else {
                    by_name.push((body["name"].as_str().unwrap_or_default(), target));
                }
            }
        }
        by_glob.into_iter().chain(by_name).collect()
    }

    /// Follows a reference into the crate that defines the item, and a plain alias to its type.
    pub(crate) fn resolve<'a>(&'a self, node: Node<'a>) -> Node<'a> {
        let node = self.in_own_crate(node).unwrap_or(node);
        let aliased = &node.body()["type"]["resolved_path"];
        match node.at(&aliased["id"]) {
            Some(target) if node.kind() == "type_alias" && aliased["args"].is_null() => {
                self.resolve(target)
            }
            _ => node,
        }
    }

    fn in_own_crate(&self, node: Node<'_>) -> Option<Node<'_>> {
        let wanted = Some(node.summary()).filter(|summary| summary["crate_id"] != 0)?;
        let document = self.0.get(wanted["path"][0].as_str()?)?;
        let (id, _) = document["paths"].as_object()?.iter().find(|(_, summary)| {
            summary["path"] == wanted["path"] && summary["kind"] == wanted["kind"]
        })?;
        Some(Node { document, id: id.parse().ok()? })
    }
}

impl<'a> Node<'a> {
    /// The item with this id in the same crate.
    pub(crate) fn at(self, id: &Value) -> Option<Node<'a>> {
        Some(Node { id: id.as_u64()?, ..self })
    }

    /// The items with the ids in this array.
    pub(crate) fn all(self, ids: &'a Value) -> impl Iterator<Item = Node<'a>> {
        ids.as_array().into_iter().flatten().filter_map(move |id| self.at(id))
    }

    pub(crate) fn name(self) -> &'a str {
        self.item()["name"].as_str().unwrap_or_default()
    }

    /// Such as `struct` or `function`.
    pub(crate) fn kind(self) -> &'a str {
        let own = self.item()["inner"].as_object().and_then(|inner| inner.keys().next());
        own.map(String::as_str).or(self.summary()["kind"].as_str()).unwrap_or_default()
    }

    /// The part that depends on the kind. Null for an item from outside of the workspace.
    pub(crate) fn body(self) -> &'a Value {
        &self.item()["inner"][self.kind()]
    }

    /// The path at which it is defined, with private modules.
    pub(crate) fn definition(self) -> String {
        let parts = self.summary()["path"].as_array().into_iter().flatten();
        parts.filter_map(Value::as_str).collect::<Vec<_>>().join("::")
    }

    pub(crate) fn is_non_exhaustive(self) -> bool {
        let mut attributes = self.item()["attrs"].as_array().into_iter().flatten();
        attributes.any(|attribute| attribute == "non_exhaustive")
    }

    fn item(self) -> &'a Value {
        &self.document["index"][self.id.to_string()]
    }

    fn summary(self) -> &'a Value {
        &self.document["paths"][self.id.to_string()]
    }
}
