//! The table `[finding]` of a scenario: the defect that it shows, as findings are told apart. Pure.

use std::collections::BTreeSet;
use std::fmt;

use report::words;
use serde::{Deserialize, Serialize};

/// Anomalies that nearly every failure of their check has.
const WHOLE_CHECK: [&str; 6] = [
    "causal-reverse",
    "duplicate-id",
    "not-linearizable",
    "not-sequential",
    "two-holders",
    "wrong-total",
];

/// A defect, by its symptoms and its needs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Identity {
    pub(crate) title: String,
    /// The name of the system.
    pub(crate) system: String,
    /// Settings that all runs of its search had, so that it is not known without them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) fixed_settings: BTreeSet<String>,
    /// None if they were not determined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<Needs>,
    /// The result of the scenario with other seeds, on the programs that had the defect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rate: Option<Rate>,
    /// The forms in which it shows.
    pub(crate) symptoms: Vec<Symptom>,
    /// Further violations that its runs had beside one of those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) also: Vec<Symptom>,
}

/// A kind of violation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Symptom {
    /// The check, and for checks without explanations the pattern of its summary.
    pub(crate) kind: String,
    /// The kinds of anomaly. One defect often shows as several, so one in common is enough.
    #[serde(default)]
    pub(crate) anomalies: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) damage: Option<Damage>,
    /// Whether `kind` has the system's own words, such as those of a panic or an assertion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) quoted: bool,
}

/// Harm to data that many checks notice, each in its own terms. A loss can look like staleness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Damage {
    Stale,
    Lost,
}

/// The faults and settings without which a violation does not occur.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Needs {
    pub(crate) faults: BTreeSet<FaultClass>,
    /// Each is `NAME=VALUE`, or `--NAME` for an option with another value than the usual one.
    pub(crate) settings: BTreeSet<String>,
}

/// Faults that ask the same of a system, so that one defect shows under all of them. Milder classes
/// come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultClass {
    /// Nodes are slow or out of reach, and keep their memory.
    Outage,
    Clock,
    ClientPause,
    Snapshot,
    Transfer,
    Command,
    /// Nodes are killed.
    Restart,
    /// Nodes are asked to end, and do.
    Shutdown,
    Membership,
    PowerLoss,
    DiskFull,
    DiskError,
    DamagedFile,
}

/// The failures among some runs with a verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rate {
    pub(crate) failed: u32,
    pub(crate) runs: u32,
}

impl Identity {
    /// Whether this violation is one of its forms, and no worse.
    pub(crate) fn covers(&self, symptom: &Symptom) -> bool {
        self.symptoms.iter().any(|own| own.is_related(symptom) && own.damage >= symptom.damage)
    }

    /// Whether this violation may be a consequence of `first`, which it covers, in the same run.
    pub(crate) fn covers_beside(&self, first: &Symptom, further: &Symptom) -> bool {
        self.covers(further)
            || further.kind == first.kind && !further.anomalies.is_empty()
            || self.also.iter().any(|known| known.is_like(further))
    }
}

impl Symptom {
    /// Whether another violation is of this kind. An anomaly that occurs alone needs none of the
    /// others, and so is a kind of its own.
    pub(crate) fn is_like(&self, other: &Symptom) -> bool {
        let overlaps = other.anomalies.len() > 1 && !self.anomalies.is_disjoint(&other.anomalies);
        self.kind == other.kind && (self.anomalies == other.anomalies || overlaps)
    }

    /// Whether one defect could cause both.
    pub(crate) fn is_related(&self, other: &Symptom) -> bool {
        self.is_like(other) || self.damage.is_some() && other.damage.is_some()
    }

    /// Whether the violation of another run shows this one again.
    pub(crate) fn is_repeated_by(&self, other: &Symptom) -> bool {
        let overlaps = self.kind == other.kind && !self.anomalies.is_disjoint(&other.anomalies);
        (self.is_related(other) || overlaps) && other.damage >= self.damage
    }

    /// The name of its check.
    pub(crate) fn check(&self) -> &str {
        self.kind.split(':').next().unwrap_or_default()
    }

    /// Whether it says little more than that its check has failed.
    pub(crate) fn is_whole_check(&self) -> bool {
        let is_whole =
            |anomaly: &String| WHOLE_CHECK.contains(&&**anomaly) || *anomaly == self.kind;
        !self.quoted
            && (self.anomalies.is_empty()
                || self.damage.is_some()
                || self.anomalies.iter().any(is_whole))
    }
}

impl Needs {
    pub(crate) fn is_empty(&self) -> bool {
        self.faults.is_empty() && self.settings.is_empty()
    }

    /// Whether a run with all of these has all of the others too, perhaps by a stronger fault.
    pub(crate) fn include(&self, other: &Needs) -> bool {
        other.settings.is_subset(&self.settings)
            && other.faults.iter().all(|class| self.has_fault(*class))
    }

    /// Whether a fault of the one is that of the other, or a stronger form of it.
    pub(crate) fn share_a_fault(&self, other: &Needs) -> bool {
        other.faults.iter().any(|class| self.has_fault(*class))
            || self.faults.iter().any(|class| other.has_fault(*class))
    }

    fn has_fault(&self, class: FaultClass) -> bool {
        self.faults.iter().any(|own| own.and_milder().any(|implied| implied == class))
    }
}

/// Such as `a restart and sync=off`.
impl fmt::Display for Needs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts: Vec<&str> = self.faults.iter().rev().map(|class| class.words()).collect();
        parts.extend(self.faults.is_empty().then_some("no fault"));
        parts.extend(self.settings.iter().map(String::as_str));
        formatter.write_str(&words::list(&parts))
    }
}

impl FaultClass {
    /// The class of a kind of fault.
    pub(crate) fn of(kind: &str) -> FaultClass {
        match kind {
            "kill" | "crash-loop" | "pause-kill" => FaultClass::Restart,
            "restart" | "rolling-restart" => FaultClass::Shutdown,
            "wipe" | "membership" => FaultClass::Membership,
            "power-loss" => FaultClass::PowerLoss,
            "disk-full" => FaultClass::DiskFull,
            "disk-error" => FaultClass::DiskError,
            "corrupt-file" => FaultClass::DamagedFile,
            "clock-jump" | "clock-drift" | "clock-strobe" => FaultClass::Clock,
            "client-pause" => FaultClass::ClientPause,
            "snapshot" => FaultClass::Snapshot,
            "transfer" => FaultClass::Transfer,
            "command" => FaultClass::Command,
            _ => FaultClass::Outage,
        }
    }

    /// The class that is a part of this one: a power loss is a restart too, and that an outage.
    fn milder(self) -> Option<FaultClass> {
        match self {
            FaultClass::Restart | FaultClass::Transfer => Some(FaultClass::Outage),
            class if class > FaultClass::Restart => Some(FaultClass::Restart),
            _ => None,
        }
    }

    /// This class, and then each milder one.
    pub(crate) fn and_milder(self) -> impl Iterator<Item = FaultClass> {
        std::iter::successors(Some(self), |class| class.milder())
    }

    /// Whether its nodes lose their memory.
    pub(crate) fn restarts(self) -> bool {
        self >= FaultClass::Restart
    }

    pub(crate) fn words(self) -> &'static str {
        match self {
            FaultClass::Outage => "an outage",
            FaultClass::Clock => "a clock fault",
            FaultClass::ClientPause => "a paused client",
            FaultClass::Snapshot => "a snapshot",
            FaultClass::Transfer => "a transfer of leadership",
            FaultClass::Command => "a fault of the description",
            FaultClass::Restart => "a restart",
            FaultClass::Shutdown => "a shutdown",
            FaultClass::Membership => "a change of members",
            FaultClass::PowerLoss => "a power loss",
            FaultClass::DiskFull => "a full disk",
            FaultClass::DiskError => "a disk error",
            FaultClass::DamagedFile => "a damaged file",
        }
    }
}

/// Such as `3 of 20`.
impl fmt::Display for Rate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", self.failed, self.runs)
    }
}

#[cfg(test)]
impl Symptom {
    pub(crate) fn example(kind: &str, anomalies: &[&str], damage: Option<Damage>) -> Symptom {
        let anomalies = anomalies.iter().map(ToString::to_string).collect();
        Symptom { kind: kind.to_owned(), anomalies, damage, quoted: false }
    }
}

#[cfg(test)]
impl Needs {
    /// From kinds of fault, and settings.
    pub(crate) fn example(parts: &[&str]) -> Needs {
        let (settings, kinds): (Vec<&str>, Vec<&str>) =
            parts.iter().partition(|part| part.contains('='));
        Needs {
            faults: kinds.into_iter().map(FaultClass::of).collect(),
            settings: settings.into_iter().map(str::to_owned).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_covers_stale_reads_of_every_check_but_not_the_other_way_round() {
        let of =
            |symptom: &Symptom| Identity { symptoms: vec![symptom.clone()], ..Identity::default() };
        let lost = Symptom::example("set-full", &["lost-element"], Some(Damage::Lost));
        let stale = Symptom::example("linearizable", &[], Some(Damage::Stale));
        assert!(of(&lost).covers(&stale) && !of(&stale).covers(&lost));
        assert!(!of(&lost).covers(&Symptom::example("set-full", &["unexpected-element"], None)));
    }

    #[test]
    fn a_stronger_fault_includes_the_milder_ones() {
        let needs = Needs::example;
        assert!(needs(&["power-loss", "a=b"]).include(&needs(&["partition", "a=b"])));
        assert!(!needs(&["partition"]).include(&needs(&["kill"])));
    }
}
