//! The table `[finding]` of a scenario: the defect that it shows. Pure.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::failure::{FaultsAndSettings, Signature};

/// A defect, by its failures and its trigger.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Identity {
    pub(crate) title: String,
    /// The name of the system.
    pub(crate) system: String,
    /// Settings without which it was not tried.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) fixed_settings: BTreeSet<String>,
    /// The numbers of the steps that did not act in the failed run, from 1.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) idle_steps: BTreeSet<usize>,
    /// None unless experiments have isolated them.
    pub(crate) needs: Option<FaultsAndSettings>,
    /// The faults and settings of the failed run.
    pub(crate) had: Option<FaultsAndSettings>,
    /// The result of the scenario with other seeds, on the programs that had the defect.
    pub(crate) rate: Option<Rate>,
    /// The most telling failure comes first.
    pub(crate) failures: Vec<Signature>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) consequences: Vec<Signature>,
    /// Earlier releases wrote these two in place of `failures` and `consequences`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) symptoms: Vec<Symptom>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) also: Vec<Symptom>,
}

/// A failure as earlier releases stored it; see `findings::released`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Symptom {
    /// The check, and perhaps the beginning of its sentence.
    pub(crate) kind: String,
    #[serde(default)]
    pub(crate) anomalies: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) damage: Option<Damage>,
    /// Whether `kind` has the system's own words.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) quoted: bool,
}

/// The guess of an earlier release about the harm to data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Damage {
    Stale,
    Lost,
}

/// The failures among some runs with a verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rate {
    pub(crate) failed: u32,
    pub(crate) runs: u32,
}

/// Such as `3 of 20`.
impl fmt::Display for Rate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", self.failed, self.runs)
    }
}
