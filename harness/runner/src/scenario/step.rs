//! A step of a scenario: one fault.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use nemesis::FaultClass;
use nemesis::spec::{FaultSpec, Target};
use record::FaultRecord;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tracer::triggers::Whose;

/// A fault, with its start and its duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "StepTable", try_from = "StepTable")]
pub struct Step {
    /// Time from the start of the run to the start of the fault, or of the wait for its event.
    pub at: Duration,
    /// Duration of the fault.
    pub length: Duration,
    /// The kind of fault and its target, which may be an event.
    pub fault: FaultSpec,
    /// Seed for random choices, such as the affected node; by default the run's.
    pub seed: Option<StepSeed>,
}

/// A step as a scenario has it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StepTable {
    #[serde(serialize_with = "write_duration", deserialize_with = "read_duration")]
    at: Duration,
    #[serde(rename = "for", serialize_with = "write_duration", deserialize_with = "read_duration")]
    length: Duration,
    fault: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    variant: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    seed: Option<StepSeed>,
}

impl From<Step> for StepTable {
    fn from(Step { at, length, fault, seed }: Step) -> StepTable {
        StepTable { at, length, fault: fault.kind.name.to_owned(), variant: fault.variant(), seed }
    }
}

impl TryFrom<StepTable> for Step {
    type Error = String;

    fn try_from(StepTable { at, length, fault, variant, seed }: StepTable) -> Result<Step, String> {
        Ok(Step { at, length, fault: FaultSpec::named(&fault, variant.as_deref())?, seed })
    }
}

impl Step {
    /// Time at which the fault is healed.
    pub fn end(&self) -> Duration {
        self.at + self.length
    }

    /// The name of the kind of fault, as in `--faults`.
    pub fn kind(&self) -> &'static str {
        self.fault.kind.name
    }

    /// The same step with another fault.
    pub fn with_fault(&self, fault: FaultSpec) -> Step {
        Step { fault, ..*self }
    }

    pub fn class(&self) -> Option<FaultClass> {
        FaultClass::of(self.kind())
    }

    /// Whether the step waits for an event from `at` on, and lasts for its length from there.
    pub fn is_at_event(&self) -> bool {
        self.fault.trigger().is_some()
    }

    /// Whether the step already counts the events of the first start of the nodes.
    pub fn reaches_first_start(&self) -> bool {
        self.fault.trigger().is_some_and(|trigger| trigger.reaches_first_start(self.at))
    }

    /// Whether the step names the node that the previous step has hit.
    pub fn names_same(&self) -> bool {
        self.fault.target == Target::Same
            || self.fault.trigger().is_some_and(|trigger| trigger.whose == Some(Whose::Same))
    }

    /// Whether the step names a node that is known only during the run: `same`, or the leader in a trigger.
    pub fn is_dependent(&self) -> bool {
        self.names_same() || self.fault.trigger().is_some_and(|trigger| trigger.whose.is_some())
    }
}

/// The form of `--step`, such as `3s for 500ms: kill one, after sync`. It has no seed.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [at, length] = [self.at, self.length].map(humantime::format_duration);
        write!(f, "{at} for {length}: {}", self.fault)
    }
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Step, String> {
        let parts = text
            .split_once(": ")
            .and_then(|(times, fault)| Some((times.split_once(" for ")?, fault)));
        let ((at, length), fault) = parts
            .ok_or("a step is `TIME for TIME: FAULT VARIANT`, such as `3s for 1s: kill leader`")?;
        let (kind, variant) = fault.split_once(' ').unwrap_or((fault, ""));
        Ok(Step {
            at: crate::usage::duration(at)?,
            length: crate::usage::duration(length)?,
            fault: FaultSpec::named(kind, Some(variant).filter(|it| !it.is_empty()))?,
            seed: None,
        })
    }
}

/// A seed in a TOML file, stored as text because TOML integers have 63 bits only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct StepSeed(pub u64);

impl fmt::Display for StepSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<StepSeed> for String {
    fn from(seed: StepSeed) -> String {
        seed.to_string()
    }
}

impl TryFrom<String> for StepSeed {
    type Error = String;

    fn try_from(text: String) -> Result<StepSeed, String> {
        text.parse()
            .map(StepSeed)
            .map_err(|_| format!("a seed is a whole number in quotes, not {text:?}"))
    }
}

fn write_duration<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&humantime::format_duration(*duration))
}

fn read_duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer)?;
    crate::usage::duration(&text).map_err(serde::de::Error::custom)
}

/// The time at which the step at this position began in a run of these steps; none unless it is a
/// step at an event that came.
pub fn triggered_at(steps: &[Step], position: usize, faults: &[FaultRecord]) -> Option<u64> {
    // Their records follow those of the other steps, in the same order.
    let index = steps.len() - steps[position..].iter().filter(|step| step.is_at_event()).count();
    let record = faults.iter().find(|fault| fault.index == index as u64);
    record.filter(|_| steps[position].is_at_event())?.installed_time
}
