//! Generates the JSON schemas in `harness/schemas/` from the types that read the files.
//! `UPDATE_EXPECT=1` writes them.
//!
//! A [`Probe`] leads a type's `Deserialize` down one path, and reports what the type asks for there. So
//! the types need no further derive, which every build would have to compile.

use campaign::acceptance::Entry;
use clap::CommandFactory;
use expect_test::expect_file;
use runner::run::RunSpec;
use runner::scenario::Scenario;
use serde::de::value::{BorrowedStrDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, Visitor,
};
use serde_json::{Map, Value, json};

/// Maximum nesting depth, because some types contain themselves.
const DEPTH_MAX: usize = 8;

type Names = &'static [&'static str];

#[derive(Debug, thiserror::Error)]
#[error("a probe has ended")]
enum Shape {
    Plain(&'static str),
    List,
    Table,
    Struct(Names),
    Enum(Names),
    Any,
}

impl de::Error for Shape {
    fn custom<T: std::fmt::Display>(_: T) -> Shape {
        Shape::Any
    }
}

#[derive(Clone, Copy)]
struct Probe<'a>(&'a [&'static str]);

impl Probe<'_> {
    fn enter<'de, V: Visitor<'de>>(self, shape: Shape, visitor: V) -> Result<V::Value, Shape> {
        match (self.0, shape) {
            ([], shape) => Err(shape),
            ([_, rest @ ..], Shape::List) => {
                visitor.visit_seq(SeqDeserializer::new([Probe(rest)].into_iter()))
            }
            ([key, rest @ ..], _) => {
                visitor.visit_map(MapDeserializer::new([(*key, Probe(rest))].into_iter()))
            }
        }
    }
}

impl IntoDeserializer<'_, Shape> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! plain {
    ($name:literal: $($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Shape> {
            Err(Shape::Plain($name))
        })*
    };
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Shape;

    plain!("boolean": deserialize_bool);
    plain!("string": deserialize_str deserialize_string);
    plain!("number": deserialize_f32 deserialize_f64);
    plain!("integer": deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);
    plain!("integer": deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64);
    serde::forward_to_deserialize_any! {
        char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Shape> {
        Err(Shape::Any)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Shape> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Shape> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Shape> {
        self.enter(Shape::List, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Shape> {
        self.enter(Shape::Table, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Shape> {
        match fields {
            [.., value] if name.ends_with("Spanned") => visitor.visit_map(Spanned(value, self)),
            _ => self.enter(Shape::Struct(fields), visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: Names,
        _: V,
    ) -> Result<V::Value, Shape> {
        Err(Shape::Enum(variants))
    }
}

/// The field of a `toml::Spanned` that has its value.
struct Spanned<'a>(&'static str, Probe<'a>);

impl<'de> MapAccess<'de> for Spanned<'_> {
    type Error = Shape;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Shape> {
        seed.deserialize(BorrowedStrDeserializer::new(self.0)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Shape> {
        seed.deserialize(self.1)
    }
}

fn schema<T: DeserializeOwned>(path: &[&'static str]) -> Value {
    let below = |key: &'static str| schema::<T>(&[path, &[key]].concat());
    match T::deserialize(Probe(path)).err().filter(|_| path.len() < DEPTH_MAX) {
        Some(Shape::Plain(name)) => json!({ "type": name }),
        Some(Shape::List) => json!({ "type": "array", "items": below("") }),
        Some(Shape::Table) => json!({ "type": "object", "additionalProperties": below("key") }),
        Some(Shape::Struct(fields)) => object(fields.iter().map(|name| (*name, below(name)))),
        Some(Shape::Enum(names)) => {
            json!({ "anyOf": [{ "enum": names }, { "type": "object", "propertyNames": { "enum": names } }] })
        }
        Some(Shape::Any) | None => json!({}),
    }
}

fn object<'a>(fields: impl Iterator<Item = (&'a str, Value)>) -> Value {
    let properties = Map::from_iter(fields.map(|(name, schema)| (name.to_owned(), schema)));
    json!({ "type": "object", "additionalProperties": false, "properties": properties })
}

/// The options of a run, with their help.
fn options() -> Value {
    let command = RunSpec::command();
    object(command.get_arguments().flat_map(|option| {
        let help = option.get_help().map(ToString::to_string).unwrap_or_default();
        let names =
            option.get_long().into_iter().chain(option.get_all_aliases().unwrap_or_default());
        names.map(move |name| (name, json!({ "description": help })))
    }))
}

fn assert_stored(name: &str, mut schema: Value) {
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    let path = format!("{}/schemas/{name}.json", env!("CARGO_MANIFEST_DIR"));
    expect_file![path].assert_eq(&format!("{schema:#}\n"));
}

#[test]
fn the_schema_of_adapter_files_is_current() {
    let mut adapter_file = schema::<systems::Adapter>(&[]);
    // These tables get their types after the file is read.
    let fields = &mut adapter_file["properties"];
    fields["service"]["additionalProperties"] = json!({ "$ref": "#/properties/node" });
    fields["documented"]["items"] = schema::<Entry>(&[]);
    let entry = fields["documented"]["items"]["properties"].as_object_mut().unwrap();
    entry.retain(|name, _| !["system", "scenario", "finding"].contains(&name.as_str()));
    entry.insert("then".to_owned(), json!({ "enum": ["restart"] }));
    fields["known"]["items"] = schema::<campaign::acceptance::known::KnownBug>(&[]);
    assert_stored("description", adapter_file);
}

#[test]
fn the_schemas_of_scenarios_and_suites_are_current() {
    let mut scenario = schema::<Scenario>(&[]);
    scenario["properties"]["options"] = options();
    assert_stored("scenario", scenario);
    let mut suite = schema::<campaign::suites::definition::File>(&[]);
    suite["properties"]["options"] = options();
    suite["properties"]["matrix"]["items"]["properties"]["options"]["items"] =
        json!({ "$ref": "#/properties/options" });
    assert_stored("suite", suite);
}

/// A TOML value for each number and list below `schema`, in which only that one is huge, with its key.
fn huge_values(schema: &Value, key: &str) -> Vec<(String, String)> {
    let mut found = match schema["type"].as_str() {
        Some("integer" | "number") => return vec![(key.to_owned(), "4000000000".to_owned())],
        Some("array") => {
            let inner = huge_values(&schema["items"], key).into_iter();
            let long = (key.to_owned(), "true,".repeat(10_001));
            inner.chain([long]).map(|(key, value)| (key, format!("[{value}]"))).collect()
        }
        _ => Vec::new(),
    };
    let named = schema["properties"].as_object().into_iter().flatten();
    let any = schema.get("additionalProperties").map(|inner| ("any", inner));
    for (name, inner) in named.map(|(name, inner)| (name.as_str(), inner)).chain(any) {
        let inner = huge_values(inner, name).into_iter();
        found.extend(inner.map(|(key, value)| (key, format!("{{ {name} = {value} }}"))));
    }
    found
}

#[test]
fn every_number_and_list_of_a_file_has_a_maximum() {
    let formats = [
        schema::<systems::Adapter>(&[]),
        schema::<Scenario>(&[]),
        schema::<campaign::suites::definition::File>(&[]),
    ];
    let mut values = Vec::from_iter(formats.iter().flat_map(|schema| huge_values(schema, "")));
    for name in RunSpec::command().get_arguments().filter_map(clap::Arg::get_long) {
        let takes = |text| RunSpec::default().set_from_text(name, text).is_ok();
        for (usual, huge) in [("7", "99999999999999"), ("7s", "99years")] {
            if takes(usual) && !takes("x") && !["seed", "branch"].contains(&name) {
                values.push((name.to_owned(), format!("{{ options.{name} = '{huge}' }}")));
            }
        }
    }
    assert!(values.len() > 100, "{}", values.len());
    for (key, value) in values.iter().filter(|(_, value)| !value.contains("ulimits")) {
        let text = &value[1..value.len() - 1];
        let error = systems::from_bounded_toml::<toml::Table>(text).err().map(|it| it.to_string());
        let is_named = |it: &String| it.contains(&format!("{key}: ")) && it.contains("maximum of");
        assert!(error.as_ref().is_some_and(is_named), "{text:.80}: {error:?}");
    }
}
