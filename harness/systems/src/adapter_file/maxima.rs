//! The maxima of the numbers and lists in adapter files, scenarios and suite files. They are checked on the
//! parsed TOML, before anything is built from it, so a new key has a maximum without a rule of its own.

use std::path::Path;

use serde::de::{DeserializeOwned, Error as _};
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, Error};
use workloads::history::decode_text;

use crate::setup::{SetupSpec, etcd, processes};

pub(super) const FILE_BYTES_MAX: u64 = 4 << 20;
const TOO_LARGE: &str = "its size is above the maximum of 4 MiB";

/// Each maximum with its keys, as [`general_key`] names them. A key stands for all values below it.
const NUMBERS: [(&str, &str); 13] = [
    ("16", "options.faults-at-once"),
    ("50", "options.nodes options.read-only-nodes node.nodes documented.nodes-min"),
    ("64", "options.shards"),
    ("100", "reruns"),
    ("255", "exits"),
    ("0o777", "node.files.mode"),
    ("1000", "options.keys tests.rate"),
    ("10000", "matrix.seeds options.concurrency options.runs"),
    ("65535", "node.port"),
    ("1000000", "options.rate"),
    ("1000000000", "options.snapshot-entries"),
    ("16384GiB", "options.check-memory-budget"),
    (
        "30days",
        "step.at step.for options.time-limit options.interval options.operation-timeout \
         options.recovery-limit options.warm-up options.settle options.compare-every \
         options.check-budget options.check-time-budget options.stop-at options.election-limit \
         options.role-interval options.episode-gap options.mixed",
    ),
];
/// Seeds, and values that the harness only passes on. They may be any number of TOML.
const ANY_NUMBER: &str = "options.seed settings node.env node.post-start.env node.ulimits client.env workload.operations.value";
const OTHER_NUMBERS_MAX: &str = "1000000";

/// Maximum number of elements in a list or a table.
const ELEMENTS_MAX: usize = 1_000;
const LONG_LISTS: &str = "step matrix finding.idle-steps workload.operations.value";
const LONG_LIST_MAX: usize = 10_000;
/// Texts that may be lists with commas, and their greatest length.
const TEXT_LISTS: &str = "options matrix";
const TEXT_LIST_BYTES_MAX: usize = 10_000;
/// A parameter of `setup` may be this many times its greatest listed value, which counts as at least 10.
const SETUP_FACTOR: u64 = 1_000;

/// The text of a file of limited size, in any encoding that editors write.
pub fn read_text(path: &Path) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    std::io::copy(&mut std::io::Read::take(file, FILE_BYTES_MAX + 1), &mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(std::io::Error::new(std::io::ErrorKind::FileTooLarge, TOO_LARGE));
    }
    decode_text(&bytes).map_err(std::io::Error::other)
}

/// Like `toml::from_str`, but first refuses a value that is above its maximum.
pub fn from_bounded_toml<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    if text.len() as u64 > FILE_BYTES_MAX {
        return Err(Error::custom(TOO_LARGE));
    }
    let root = DeTable::parse(text)?;
    for (name, value) in root.get_ref() {
        check(text, &[name.get_ref()], value)?;
    }
    T::deserialize(Deserializer::from(root)).map_err(|mut error| {
        error.set_input(Some(text));
        error
    })
}

fn check(text: &str, key: &[&str], value: &Spanned<DeValue<'_>>) -> Result<(), Error> {
    if let Some((found, maximum)) = excess(key, value.get_ref()) {
        let line = text[..value.span().start].matches('\n').count() + 1;
        let key = key.join(".");
        let reason = format!("line {line}, {key}: {found} is above the maximum of {maximum}");
        return Err(Error::custom(reason));
    }
    match value.get_ref() {
        DeValue::Array(list) => list.iter().try_for_each(|element| check(text, key, element)),
        DeValue::Table(table) => table
            .iter()
            .try_for_each(|(name, inner)| check(text, &[key, &[name.get_ref()]].concat(), inner)),
        _ => Ok(()),
    }
}

/// What is too large about `value` itself, and the maximum for that.
fn excess(key: &[&str], value: &DeValue<'_>) -> Option<(String, String)> {
    let key = general_key(key);
    let section = key.split('.').next()?;
    let is_in = |keys: &str| {
        let is_below = |own: &str| {
            key.strip_prefix(own).is_some_and(|it| it.is_empty() || it.starts_with('.'))
        };
        keys.contains(section) && keys.split(' ').any(is_below)
    };
    let length = |count: usize, maximum: usize| {
        (count > maximum).then(|| (format!("a length of {count}"), maximum.to_string()))
    };
    let elements = |count| {
        // The `options` of a matrix are a list of cases.
        let is_long = is_in(LONG_LISTS) || key == "options";
        length(count, if is_long { LONG_LIST_MAX } else { ELEMENTS_MAX })
    };
    let found = match value {
        DeValue::Array(list) => return elements(list.len()),
        DeValue::Table(table) => return elements(table.len()),
        DeValue::String(text) if text.len() > TEXT_LIST_BYTES_MAX && is_in(TEXT_LISTS) => {
            return length(text.len(), TEXT_LIST_BYTES_MAX);
        }
        DeValue::String(text) if key == "options.setup" => return setup_excess(text),
        DeValue::String(text) => text.to_string(),
        DeValue::Integer(number) => number.to_string(),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(_) | DeValue::Datetime(_) => return None,
    };
    let amount = amount(&found)?;
    let maximum = match NUMBERS.iter().find(|(_, keys)| is_in(keys)) {
        Some((maximum, _)) => maximum,
        None if value.is_str() || is_in(ANY_NUMBER) => return None,
        None => OTHER_NUMBERS_MAX,
    };
    (amount > self::amount(maximum)?).then(|| (found, maximum.to_owned()))
}

/// The key without the name of a service or a workload. All options of runs are below `options`.
fn general_key(key: &[&str]) -> String {
    let (section, rest) = match key {
        ["matrix" | "hunt", "options", rest @ ..] => ("options", rest),
        ["service", _, rest @ ..] => ("node", rest),
        ["workload", _, rest @ ..] => ("workload", rest),
        _ => return key.join("."),
    };
    [&[section], rest].concat().join(".")
}

/// The value of a number, of a size in bytes, or of a duration in seconds.
fn amount(text: &str) -> Option<f64> {
    for (prefix, radix) in [("0b", 2), ("0o", 8), ("0x", 16)] {
        if let Some(digits) = text.strip_prefix(prefix) {
            return Some(u64::from_str_radix(digits, radix).unwrap_or(u64::MAX) as f64);
        }
    }
    let in_unit = |(unit, size): (&str, u32)| {
        Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * f64::from(size))
    };
    let units = [("", 1), ("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];
    units.into_iter().find_map(in_unit).or_else(|| match humantime::parse_duration(text) {
        Err(humantime::DurationError::NumberOverflow) => Some(f64::INFINITY),
        duration => Some(duration.ok()?.as_secs_f64()),
    })
}

fn setup_excess(text: &str) -> Option<(String, String)> {
    let fixed = text.parse::<SetupSpec>().ok()?.fixed;
    processes::PARAMETERS.iter().chain(etcd::PARAMETERS).find_map(|parameter| {
        let found = fixed.get(parameter.name)?.iter().max()?;
        let listed = parameter.plain.iter().chain(parameter.drawn);
        let maximum = SETUP_FACTOR * listed.copied().fold(10, u64::max);
        (*found > maximum).then(|| (format!("{}={found}", parameter.name), maximum.to_string()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str) -> Option<String> {
        from_bounded_toml::<toml::Table>(text).err().map(|error| error.to_string())
    }

    #[test]
    fn each_maximum_is_allowed_and_is_in_the_manual() {
        let page = include_str!("../../../../docs/reference/maxima.md");
        for (maximum, keys) in NUMBERS {
            let row = page.lines().find(|it| it.starts_with(&format!("| {maximum} |"))).unwrap();
            for key in keys.split(' ') {
                assert!(
                    row.contains(&format!("`{}`", key.trim_start_matches("options."))),
                    "{key}"
                );
                assert_eq!(refusal(&format!("{key} = '{maximum}'")), None);
                let refused = refusal(&format!("{key} = {}", amount(maximum).unwrap() + 1.0));
                assert!(refused.unwrap().ends_with(&format!("maximum of {maximum}\n")), "{key}");
            }
        }
    }

    #[test]
    fn a_value_is_refused_in_any_notation_and_place() {
        for (text, part) in [
            ("\n[[matrix]]\nseeds = 4_000_000_000", "line 3, matrix.seeds: 4000000000 is above"),
            ("[[matrix]]\noptions = [{}, { keys = '0x7fff' }]", "matrix.options.keys"),
            (&"#".repeat(5 << 20), "maximum of 4 MiB"),
            ("hunt.options.rate = [1, inf]", "hunt.options.rate: inf"),
            ("service.'db.eu'.port = 4e9", "service.db.eu.port"),
            ("step = [{ at = '99999999999999999999999s' }]", "maximum of 30days"),
            ("options.setup = 'plain,sessions=1/4000000000'", "sessions=4000000000 is above"),
            (&format!("options.faults = '{}'", "kill,".repeat(2_001)), "a length of 10005"),
        ] {
            assert!(
                refusal(text).is_some_and(|it| it.contains(part)),
                "{part}: {:?}",
                refusal(text)
            );
        }
        let passed_on = "options.seed = 4000000000\nsettings.nodes.values = [4000000000]\n\
                         service.'db.eu'.env.port = 4000000000\nabout = '4000000000'";
        assert_eq!(refusal(passed_on), None);
    }
}
