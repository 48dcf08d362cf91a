//! Brings each value of a model into the one form that the translation reads, or refuses it. So a value
//! that the translation does not find is not in the file. Pure.

use serde_json::{Map, Value, json};

use super::keys::Form;
use super::remarks::Remarks;

/// The value at `key` in its long form; null if it is missing or refused.
pub(super) fn read(form: Form, key: &str, value: &Value, remarks: &mut Remarks) -> Value {
    if value.is_null() {
        return Value::Null;
    }
    convert(form, key, value, remarks).unwrap_or_else(|| {
        remarks.refuse(key, &refusal(form));
        Value::Null
    })
}

fn convert(form: Form, key: &str, value: &Value, remarks: &mut Remarks) -> Option<Value> {
    let below = |name: &str| if key.is_empty() { name.to_owned() } else { format!("{key}.{name}") };
    Some(match form {
        Form::Text | Form::OneOf(_) if value == "" => Value::Null,
        Form::Text => text(value)?.into(),
        Form::OneOf(known) => text(value).filter(|word| known.contains(&word.as_str()))?.into(),
        Form::Flag => parse_bool(value)?.into(),
        Form::Only(only) => parse_bool(value).filter(|flag| *flag == only)?.into(),
        Form::Count => u32::try_from(integer(value)?).ok()?.into(),
        Form::Limit => integer(value).filter(|limit| *limit >= -1)?.into(),
        Form::Mode => mode(value)?.into(),
        Form::Size => size(&text(value)?)?.into(),
        Form::Time => {
            humantime::parse_duration(&text(value)?.replace('µ', "u")).ok()?.as_secs_f64().into()
        }
        Form::TextOrTexts if value.is_string() => json!([text(value)?]),
        Form::HealthTest if value.is_string() => json!(["CMD-SHELL", text(value)?]),
        Form::Texts | Form::TextOrTexts | Form::HealthTest => texts(value)?.into(),
        Form::Pairs => parse_name_values(value)?.into(),
        Form::Hosts => hosts(value)?.into(),
        Form::List(inner) => {
            let all = value.as_array().filter(|all| !all.contains(&Value::Null))?.iter();
            all.map(|own| read(*inner, key, own, remarks)).filter(|own| !own.is_null()).collect()
        }
        Form::Names(_) if value.is_array() => {
            texts(value)?.into_iter().map(|name| (name, json!({}))).collect()
        }
        Form::Map(inner) | Form::Names(inner) => {
            let entry = |(name, own): (&String, &Value)| match own {
                Value::Null => (name.clone(), json!({})),
                _ => (name.clone(), read(*inner, &below(name), own, remarks)),
            };
            value.as_object()?.iter().map(entry).collect()
        }
        Form::Object(known) => {
            let mut object = Map::new();
            for (name, own) in value.as_object()?.iter().filter(|(name, _)| !name.starts_with("x-"))
            {
                match known.iter().find(|(names, _)| names.split(' ').any(|other| other == name)) {
                    Some((_, form)) => {
                        object.insert(name.clone(), read(*form, &below(name), own, remarks));
                    }
                    None => remarks.refuse(&below(name), "this key is not known"),
                }
            }
            object.into()
        }
        Form::Short(_, long) if value.is_object() => read(*long, key, value, remarks),
        Form::Short(names, long) => {
            read(*long, key, &names.iter().map(|name| (*name, value.clone())).collect(), remarks)
        }
        Form::Any => value.clone(),
        Form::Noted(_) | Form::Unsupported if says_nothing(value) => Value::Null,
        Form::Noted(reason) => {
            remarks.ignore(key, reason);
            Value::Null
        }
        Form::Unsupported => return None,
    })
}

fn refusal(form: Form) -> String {
    let expected = match form {
        Form::Any | Form::Noted(_) | Form::Unsupported => {
            return "this key is not supported".to_owned();
        }
        Form::OneOf(known) => return format!("only `{}` is supported", known.join("` or `")),
        Form::Only(only) => return format!("only `{only}` is supported"),
        Form::Text => "a text",
        Form::Flag => "true or false",
        Form::Count => "a whole number that is not negative",
        Form::Limit => "a whole number, or -1",
        Form::Mode => "permissions such as 0755",
        Form::Size => "a size such as 64m",
        Form::Time => "a time such as 1m30s",
        Form::Texts => "a list of texts",
        Form::TextOrTexts | Form::HealthTest => "a text or a list of texts",
        Form::Pairs | Form::Hosts => "a map, or a list of NAME=VALUE",
        Form::List(_) => "a list",
        Form::Names(_) => "a map, or a list of names",
        Form::Map(_) | Form::Object(_) | Form::Short(..) => "a map",
    };
    format!("expected {expected}")
}

pub(super) fn says_nothing(value: &Value) -> bool {
    [Value::Null, json!(false), json!("false"), json!([]), json!({}), json!("")].contains(value)
}

/// A text as its container gets it. The model has each `$` twice, so that it can be read again.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.replace("$$", "$")),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

fn texts(value: &Value) -> Option<Vec<String>> {
    value.as_array()?.iter().map(text).collect()
}

pub(super) fn parse_bool(value: &Value) -> Option<bool> {
    match text(value)?.to_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

fn integer(value: &Value) -> Option<i64> {
    text(value)?.trim_end_matches(".0").parse().ok()
}

fn mode(value: &Value) -> Option<u32> {
    let text = text(value)?;
    let radix = if text.starts_with('0') { 8 } else { 10 };
    u32::from_str_radix(text.trim_start_matches("0o"), radix).ok().filter(|mode| *mode <= 0o7777)
}

fn size(text: &str) -> Option<u64> {
    let text = text.to_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.trim_end_matches("ib").trim_end_matches('b');
    let power = ["", "k", "m", "g", "t"].iter().position(|known| *known == unit)?;
    let number = number.trim().parse::<f64>().ok().filter(|number| *number >= 0.0)?;
    Some((number * 1024_f64.powi(power as i32)) as u64)
}

/// Reads a map or a list of `NAME=VALUE`. A name without a value has null.
pub(super) fn parse_name_values(value: &Value) -> Option<Map<String, Value>> {
    let Some(map) = value.as_object() else {
        let split = |pair: String| match pair.split_once('=') {
            Some((name, value)) => (name.to_owned(), value.into()),
            None => (pair, Value::Null),
        };
        return Some(texts(value)?.into_iter().map(split).collect());
    };
    let entry = |(name, value): (&String, &Value)| {
        Some((name.clone(), if value.is_null() { Value::Null } else { text(value)?.into() }))
    };
    map.iter().map(entry).collect()
}

/// An entry `NAME=ADDRESS` for each address.
fn hosts(value: &Value) -> Option<Vec<String>> {
    let mut all = Vec::new();
    let mut add = |name: &str, addresses: &str| {
        let addresses = addresses.split(',').map(|address| address.trim_matches(['[', ']']));
        all.extend(addresses.map(|address| format!("{name}={address}")));
    };
    if let Some(map) = value.as_object() {
        for (name, own) in map {
            add(name, &text(own).or_else(|| Some(texts(own)?.join(",")))?);
        }
    } else {
        for entry in texts(value)? {
            let (name, addresses) = entry.split_once('=').or_else(|| entry.split_once(':'))?;
            add(name, addresses);
        }
    }
    Some(all)
}
