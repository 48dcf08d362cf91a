//! Workloads that an adapter file defines: operations with weights and arguments, and their model.

use std::collections::BTreeMap;
use std::path::Path;

use record::program;
use serde::Deserialize;
use workloads::generator::GeneratorOptions;
use workloads::generator::weighted::{Argument, WeightedGenerator, WeightedOperation};
use workloads::history::Value;
use workloads::history::effect::{Effect, Effects};
use workloads::registry;
use workloads::workload::{Expectation, Workload};

use super::leak;
use super::mistake::Mistake;

/// The section `[workload.NAME]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct WorkloadSection {
    #[serde(default)]
    about: String,
    /// A file, or the name of a built-in model.
    model: String,
    property: Option<String>,
    /// Whether operations have no key.
    #[serde(default)]
    pub(super) one_object: bool,
    /// Whether the workload must fail if all nodes lose their data.
    pub(super) keeps_data: Option<bool>,
    operations: Vec<OperationSection>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct OperationSection {
    f: String,
    /// The operation's effect. `None` for the default of a well-known name.
    effect: Option<Effect>,
    weight: Option<u32>,
    value: Option<serde_json::Value>,
    #[serde(default, rename = "final")]
    is_final: bool,
    /// Whether a run in which it never succeeds can still be valid.
    #[serde(default)]
    optional: bool,
}

/// A workload of an adapter file.
#[derive(Clone)]
pub(super) struct CustomWorkload {
    pub(super) workload: &'static Workload,
    pub(super) effects: Effects,
    operations: Vec<WeightedOperation>,
    is_one_object: bool,
}

impl std::fmt::Debug for CustomWorkload {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.workload.name)
    }
}

impl CustomWorkload {
    pub(super) fn new(
        name: &str,
        section: &WorkloadSection,
        here: &Path,
    ) -> Result<CustomWorkload, Mistake> {
        let field = format!("workload.{name}");
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        if !name.starts_with(char::is_alphanumeric) || !name.chars().all(is_plain) {
            return Err(Mistake::new(
                field,
                "a name may contain only letters, digits, `-` and `_`",
            ));
        }
        if registry::workload(name).is_some() {
            return Err(Mistake::new(field, "a built-in workload has this name; choose another"));
        }
        let mut operations = Vec::new();
        let mut effects = Effects::default();
        for (index, operation) in section.operations.iter().enumerate() {
            if let Some(effect) = operation.effect
                && effects.declare(&operation.f, effect).is_some_and(|earlier| earlier != effect)
            {
                let reason = format!("an earlier `{}` has another effect; rename one", operation.f);
                return Err(Mistake::new(format!("{field}.operations[{index}].effect"), reason));
            }
            let argument = argument(operation.value.as_ref().unwrap_or(&serde_json::Value::Null))
                .map_err(|why| {
                Mistake::new(format!("{field}.operations[{index}].value"), why)
            })?;
            let weight = operation.weight.unwrap_or(1);
            let weighted = WeightedOperation::new(leak(&operation.f), weight, argument);
            operations.push(if operation.is_final { weighted.also_final() } else { weighted });
        }
        // Recovery asks for the first that writes, so the final ones, which read, come last.
        let mut required: Vec<&OperationSection> = section
            .operations
            .iter()
            .filter(|operation| !operation.optional && operation.weight != Some(0))
            .collect();
        required.sort_by_key(|operation| operation.is_final);
        required.dedup_by_key(|operation| operation.f.clone());
        if required.is_empty() {
            let reason = "one operation at least must have a weight and not be optional";
            return Err(Mistake::new(format!("{field}.operations"), reason));
        }
        let expected = expectation(section, here)
            .map_err(|reason| Mistake::new(format!("{field}.model"), reason))?;
        let required = Vec::from_iter(required.iter().map(|operation| leak(&operation.f))).leak();
        let workload = Workload::of_adapter_file(
            leak(name),
            leak(&section.about),
            required,
            vec![expected].leak(),
        );
        let workload = Box::leak(Box::new(workload));
        Ok(CustomWorkload { workload, effects, operations, is_one_object: section.one_object })
    }

    pub(super) fn generator(&self, options: &GeneratorOptions) -> WeightedGenerator {
        let generator = WeightedGenerator::new(options, self.operations.clone());
        let generator = generator.with_effects(self.effects.clone());
        if self.is_one_object { generator.without_keys() } else { generator }
    }
}

fn expectation(section: &WorkloadSection, here: &Path) -> Result<Expectation, String> {
    let model = &section.model;
    let property = section.property.as_deref();
    if !model.contains(['/', '.']) {
        let checker = registry::checker(model, property).ok_or_else(|| {
            let program = program::command();
            format!("expected a file, or a model and a property of `{program} list models`")
        })?;
        return Ok(Expectation { model: leak(model), property: checker.property });
    }
    let path = here.join(model);
    if !path.is_file() {
        return Err(format!("there is no file {}", path.display()));
    }
    if property.is_some_and(|property| property != "linearizable") {
        return Err("a model in a file supports only the property linearizable".to_owned());
    }
    Ok(Expectation { model: leak(&path.display().to_string()), property: "linearizable" })
}

/// A table says how a value is drawn, a list has arguments, and all else is a constant.
fn argument(value: &serde_json::Value) -> Result<Argument, String> {
    use serde_json::Value as Json;
    let constant = |value: &Json| Value::deserialize(value).map_err(|error| error.to_string());
    let table = match value {
        Json::Array(list) => {
            return list.iter().map(argument).collect::<Result<_, _>>().map(Argument::List);
        }
        Json::Object(table) => table,
        other => return constant(other).map(|value| Argument::OneOf(vec![value])),
    };
    let entry = table.iter().next().filter(|_| table.len() == 1);
    match entry.map(|(kind, value)| (kind.as_str(), value)) {
        Some(("unique", Json::Bool(true))) => Ok(Argument::Unique),
        Some(("recent", Json::Bool(true))) => Ok(Argument::Recent),
        Some(("range", bounds)) => match <[i64; 2]>::deserialize(bounds) {
            Ok([least, most]) if least <= most => Ok(Argument::Range(least..=most)),
            _ => Err("expected the minimum and maximum integer, such as [1, 5]".to_owned()),
        },
        Some(("one-of", Json::Array(values))) if !values.is_empty() => {
            values.iter().map(constant).collect::<Result<_, _>>().map(Argument::OneOf)
        }
        Some(("map", Json::Object(fields))) => {
            let field = |(name, value): (&String, &Json)| Ok((name.clone(), argument(value)?));
            fields.iter().map(field).collect::<Result<BTreeMap<_, _>, _>>().map(Argument::Map)
        }
        _ => Err("expected one of { unique = true }, { recent = true }, { range = [1, 5] }, \
                  { one-of = [...] }, { map = {...} }"
            .to_owned()),
    }
}
