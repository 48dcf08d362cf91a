//! The public API of a workspace: every path that a program can name.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::rustdoc::{Crates, Node};

/// Levels of modules that are followed; a module can export its own parent.
const DEPTH_MAX: usize = 8;
/// The key of a signature that holds the definition of a type or trait.
pub(crate) const DEFINITION: &str = "definition";

/// The items by path and kind. A module and a function can share a path.
pub(crate) struct Api(pub(crate) BTreeMap<(String, String), Item>);

/// An item, or a field, variant, method or trait implementation of one.
#[derive(Default)]
pub(crate) struct Item {
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) definition: String,
    /// Types and bounds, without the names of parameters.
    pub(crate) signature: Value,
    /// Whether a program can list all its fields, variants or required methods.
    pub(crate) is_exhaustive: bool,
    /// Whether such a list must have this member.
    pub(crate) is_required: bool,
    pub(crate) members: Vec<Item>,
}

impl Api {
    pub(crate) fn of(crates: &Crates) -> Api {
        let mut api = Api(BTreeMap::new());
        for root in crates.roots() {
            api.add(crates, root.name(), root);
        }
        api
    }

    fn add(&mut self, crates: &Crates, path: &str, node: Node<'_>) {
        self.0.insert((path.to_owned(), node.kind().to_owned()), item(crates, node));
        if node.kind() == "module" && path.matches("::").count() < DEPTH_MAX {
            let exports = crates.exports(node).into_iter();
            let visible: BTreeMap<_, _> =
                exports.map(|(name, child)| ((name, child.kind()), child)).collect();
            for ((name, _), child) in visible {
                self.add(crates, &format!("{path}::{name}"), child);
            }
        }
    }
}

fn item(crates: &Crates, node: Node<'_>) -> Item {
    let body = node.body();
    let (member_ids, has_private_members) = listed_members(node);
    let mut members: Vec<Item> = node.all(member_ids).map(|member| item(crates, member)).collect();
    for block in node.all(&body["impls"]) {
        members.extend(implemented(crates, block));
    }
    Item {
        name: node.name().to_owned(),
        kind: node.kind().to_owned(),
        definition: node.definition(),
        signature: resolved(crates, node, &signature(node)),
        is_exhaustive: !has_private_members && !node.is_non_exhaustive(),
        is_required: match node.kind() {
            "function" => body["has_body"] == false,
            "assoc_const" => body["value"].is_null(),
            _ => true,
        },
        members,
    }
}

/// The ids of the fields, variants or trait items, and whether there are private ones too.
fn listed_members(node: Node<'_>) -> (&Value, bool) {
    let body = node.body();
    let shape = &body["kind"];
    if let Some(fields) = shape["tuple"].as_array() {
        return (&shape["tuple"], fields.contains(&Value::Null));
    }
    let named = shape.get("plain").unwrap_or(&shape["struct"]);
    match node.kind() {
        "enum" => (&body["variants"], false),
        "trait" => (&body["items"], false),
        _ => (&named["fields"], named["has_stripped_fields"] == true),
    }
}

/// The members that an `impl` block adds to its type.
fn implemented(crates: &Crates, block: Node<'_>) -> Vec<Item> {
    let body = block.body();
    let Some(implemented) = block.at(&body["trait"]["id"]) else {
        return block.all(&body["items"]).map(|member| item(crates, member)).collect();
    };
    let name = implemented.definition().rsplit("::").next().unwrap_or_default().to_owned();
    let is_promised = body["is_synthetic"] == false || ["Send", "Sync"].contains(&name.as_str());
    if !is_promised || !body["blanket_impl"].is_null() || body["is_negative"] == true {
        return Vec::new();
    }
    let signature = resolved(crates, block, &json!([body["trait"], body["for"]]));
    vec![Item { name, kind: "impl".to_owned(), signature, ..Item::default() }]
}

fn signature(node: Node<'_>) -> Value {
    let body = node.body();
    match node.kind() {
        "function" => {
            let inputs = body["sig"]["inputs"].as_array().into_iter().flatten();
            let types: Vec<&Value> = inputs.map(|input| &input[1]).collect();
            json!([types, body["sig"]["output"], body["generics"], body["header"]])
        }
        "struct_field" => body.clone(),
        _ => json!([body["type"], body["generics"], body["bounds"], body["is_dyn_compatible"]]),
    }
}

/// Replaces the ids and spellings of types, which differ between builds, with their definitions.
fn resolved(crates: &Crates, node: Node<'_>, value: &Value) -> Value {
    let inner = |value: &Value| resolved(crates, node, value);
    if let Some(named) = node.at(&value["id"]) {
        return json!({ DEFINITION: crates.resolve(named).definition(), "args": inner(&value["args"]) });
    }
    match value {
        Value::Array(values) => values.iter().map(inner).collect(),
        Value::Object(fields) => {
            // The name of an `impl Trait` parameter is its source text.
            let is_unnamed = value["kind"]["type"]["is_synthetic"] == true;
            let fields = fields.iter().filter(|(key, _)| !is_unnamed || *key != "name");
            fields.map(|(key, value)| (key.clone(), inner(value))).collect::<Map<_, _>>().into()
        }
        other => other.clone(),
    }
}
