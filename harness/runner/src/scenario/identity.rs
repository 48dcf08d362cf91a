//! The table `[finding]` of a scenario: the defect that it shows. Pure.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::failure::{FaultsAndSettings, Signature};

/// A defect, by its failures and its trigger.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Identity {
    pub title: String,
    /// The name of the system.
    pub system: String,
    /// The settings without which the defect was not tried.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub fixed_settings: BTreeSet<String>,
    /// The numbers of the steps that did not act in the failed run, from 1.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub idle_steps: BTreeSet<usize>,
    /// The faults and settings that the defect needs. `None` unless experiments have isolated them.
    pub needs: Option<FaultsAndSettings>,
    /// The faults and settings of the failed run.
    pub had: Option<FaultsAndSettings>,
    /// The result of the scenario with other seeds, on the programs that had the defect.
    pub rate: Option<Rate>,
    /// The failures of the defect, the most informative first.
    pub failures: Vec<Signature>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Signature>,
    /// Earlier releases wrote these two in place of `failures` and `consequences`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub symptoms: Vec<Symptom>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub also: Vec<Symptom>,
}

/// A failure as earlier releases stored it; see `findings::released`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Symptom {
    /// The check, and perhaps the beginning of its sentence.
    pub kind: String,
    #[serde(default)]
    pub anomalies: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damage: Option<Damage>,
    /// Whether `kind` has the system's own words.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quoted: bool,
}

/// The guess of an earlier release about the harm to data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    Stale,
    Lost,
}

/// A failure rate: the number of failed runs among some conclusive runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    pub failed: u32,
    pub runs: u32,
}

/// Such as `3 of 20`.
impl fmt::Display for Rate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", self.failed, self.runs)
    }
}
