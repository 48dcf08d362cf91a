//! Settings of a system under test that the user may choose: `--settings
//! isolation=repeatable-read`.

use std::collections::BTreeMap;

/// A setting of a system.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// Its name, in lower case.
    pub name: &'static str,
    /// Its effect, in one sentence.
    pub about: &'static str,
    /// Its values; the first is the default.
    pub values: &'static [&'static str],
}

impl Setting {
    /// Whether the setting has a single value. No run chooses such a value, and it may be a password, so results
    /// do not name it.
    pub fn is_constant(&self) -> bool {
        self.values.iter().all(|value| *value == self.values[0])
    }
}

/// Stands for a folder or for the value of a constant setting in exported results.
pub const HIDDEN: &str = "...";

/// Invalid settings.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// Not of the form `NAME=VALUE`.
    #[error("{0:?} is not a setting\nhint: NAME=VALUE, separated by commas")]
    Form(String),
    /// The system has no such setting.
    #[error("the system has no setting {name:?}\nhint: {known}")]
    Name {
        /// The given name.
        name: String,
        /// The settings of the system.
        known: String,
    },
    /// The setting has no such value.
    #[error("{name} cannot be {value:?}\nhint: {known}")]
    Value {
        /// The setting.
        name: &'static str,
        /// The given value.
        value: String,
        /// The values of the setting.
        known: String,
    },
}

/// All settings of the system in one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings(BTreeMap<&'static str, &'static str>);

impl Settings {
    /// Parses the user's settings, and adds the defaults.
    pub fn parse(text: &str, declared: &'static [Setting]) -> Result<Settings, SettingsError> {
        let mut settings: BTreeMap<_, _> =
            declared.iter().map(|it| (it.name, it.values[0])).collect();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let (name, value) =
                part.split_once('=').ok_or_else(|| SettingsError::Form(part.to_owned()))?;
            let setting = declared.iter().find(|it| it.name == name).ok_or_else(|| {
                let names: Vec<_> = declared.iter().map(|it| it.name).collect();
                let known = if names.is_empty() {
                    "it has none".to_owned()
                } else {
                    format!("it has {}", names.join(", "))
                };
                SettingsError::Name { name: name.to_owned(), known }
            })?;
            if value == HIDDEN && setting.is_constant() {
                continue;
            }
            let value = setting.values.iter().find(|&&it| it == value).ok_or_else(|| {
                let (value, known) = (value.to_owned(), setting.values.join(", "));
                SettingsError::Value { name: setting.name, value, known }
            })?;
            settings.insert(setting.name, value);
        }
        Ok(Settings(settings))
    }

    /// The defaults, except for the `chosen` names and values.
    pub(crate) fn with_values(
        declared: &[Setting],
        chosen: Vec<(&'static str, &'static str)>,
    ) -> Settings {
        Settings(declared.iter().map(|it| (it.name, it.values[0])).chain(chosen).collect())
    }

    /// The list `text`, such as `sync=off,password=x`, without the settings that are constant among `declared`.
    pub fn without_constant(text: &str, declared: &[Setting]) -> String {
        let is_constant = |part: &str| {
            let name = part.trim().split('=').next();
            declared.iter().any(|it| Some(it.name) == name && it.is_constant())
        };
        Vec::from_iter(text.split(',').filter(|part| !is_constant(part))).join(",")
    }

    /// All names with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.0.iter().map(|(&name, &value)| (name, value))
    }

    /// The value of a declared setting; empty for any other name.
    pub fn get(&self, name: &str) -> &'static str {
        self.0.get(name).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECLARED: &[Setting] = &[
        Setting { name: "isolation", about: "", values: &["serializable", "read-committed"] },
        Setting { name: "synchronous", about: "", values: &["off", "on"] },
    ];

    #[test]
    fn what_is_not_given_is_the_default() {
        let settings = Settings::parse("synchronous=on", DECLARED).unwrap();
        assert_eq!(settings.get("isolation"), "serializable");
        assert_eq!(settings.get("synchronous"), "on");
    }

    #[test]
    fn what_is_not_declared_is_refused_with_what_is() {
        let refused = |text| Settings::parse(text, DECLARED).unwrap_err().to_string();
        assert!(refused("level=high").ends_with("hint: it has isolation, synchronous"));
        assert!(refused("synchronous=maybe").ends_with("hint: off, on"));
        assert!(refused("on").ends_with("hint: NAME=VALUE, separated by commas"));
        let none = Settings::parse("a=b", &[]).unwrap_err().to_string();
        assert!(none.ends_with("hint: it has none"));
    }
}
