//! [`FaultsAndSettings`]: the conditions of a run, in a form that can be compared with the
//! conditions that a failure needs.

use std::collections::BTreeSet;
use std::fmt;

use nemesis::FaultClass;
use report::words;
use serde::{Deserialize, Serialize};

/// The faults and settings that a failure needs, or that a run had.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FaultsAndSettings {
    pub faults: BTreeSet<FaultClass>,
    /// Settings of the system (`NAME=VALUE`) and options of the harness (`--OPTION=VALUE`). Several
    /// values for one name are alternatives. A bare `--OPTION` stands for any value but the usual
    /// one.
    pub settings: BTreeSet<String>,
}

impl FaultsAndSettings {
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty() && self.settings.is_empty()
    }

    /// Whether a run with the faults and settings of `self` satisfies all that is `needed`.
    pub fn satisfies(&self, needed: &FaultsAndSettings) -> bool {
        self.meet_faults(&needed.faults)
            && needed.settings.iter().all(|setting| self.meet_setting(setting, needed))
    }

    /// Whether `self` has each `needed` fault class, or a stronger class that includes it. For
    /// example, a power loss includes a restart.
    pub fn meet_faults(&self, needed: &BTreeSet<FaultClass>) -> bool {
        needed.is_subset(&self.faults.iter().flat_map(|class| class.and_milder()).collect())
    }

    /// Whether `self` has `setting`, or another value that `needed` allows for the same name.
    pub fn meet_setting(&self, setting: &str, needed: &FaultsAndSettings) -> bool {
        let name = FaultsAndSettings::name_of(setting);
        let mut own = self.settings.iter().filter(|own| FaultsAndSettings::name_of(own) == name);
        own.any(|own| setting == name || needed.settings.contains(own))
    }

    /// The part of `setting` before the `=`: `sync` for `sync=off`.
    pub fn name_of(setting: &str) -> &str {
        setting.split('=').next().unwrap_or_default()
    }
}

/// Formats the conditions as a phrase, such as `a restart and sync=off`.
impl fmt::Display for FaultsAndSettings {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts =
            Vec::from_iter(self.faults.iter().rev().map(|class| class.display_text().to_owned()));
        parts.extend(self.faults.is_empty().then(|| "no fault".to_owned()));
        let settings = Vec::from_iter(self.settings.iter().map(String::as_str));
        let by_name = settings.chunk_by(|one, other| {
            FaultsAndSettings::name_of(one) == FaultsAndSettings::name_of(other)
        });
        parts.extend(by_name.map(|values| values.join(" or ")));
        formatter.write_str(&platform::output::one_line(&words::join_with_and(&parts)))
    }
}

impl FaultsAndSettings {
    /// For tests: builds the value from a mix of fault kinds and settings, such as
    /// `["kill", "sync=off"]`.
    pub fn example(parts: &[&str]) -> FaultsAndSettings {
        FaultsAndSettings {
            faults: parts.iter().copied().filter_map(FaultClass::of).collect(),
            settings: parts
                .iter()
                .filter(|part| FaultClass::of(part).is_none())
                .map(ToString::to_string)
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_needs_every_class_and_one_value_of_each_setting() {
        let meets = |needed| {
            FaultsAndSettings::example(&["kill", "sync=off", "--shards=2"])
                .satisfies(&FaultsAndSettings::example(needed))
        };
        assert!(meets(&["pause", "sync=off", "sync=batch", "--shards"]));
        assert!(!meets(&["power-loss"]));
        assert!(!meets(&["kill", "clock-jump"]));
        assert!(!meets(&["sync=on"]));
        assert!(!meets(&["--fsync"]));
    }
}
