//! The text forms of the values that options have.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use nemesis::plan::Program;
use platform::disk::DiskModel;
use platform::{FabricChoice, PlatformChoice};
use report::metrics::Limit;
use serde_json::Value;
use systems::setup::SetupSpec;
use systems::{FsyncMode, ReadMode, StorageMode};
use tracer::halt::Halt;

use super::{Breakage, Ending, FinalReads, FirstStart, SpareClients, World};
use crate::run::spec::observation::Observation;
use crate::scenario::Step;

/// The field of an option: one value, an optional one, or a list.
pub(super) trait OptionValue {
    /// Replaces the value, or adds one to the list.
    fn read(&mut self, text: &str) -> Result<(), String>;
    /// Each value as a word of a command line.
    fn words(&self) -> Vec<OsString>;
    fn to_json(&self) -> Value;
}

/// One value.
trait Single: Sized {
    fn parse(text: &str) -> Result<Self, String>;
    fn word(&self) -> OsString;

    fn json(&self) -> Value {
        self.word().to_string_lossy().into()
    }
}

impl<T: Single> OptionValue for T {
    fn read(&mut self, text: &str) -> Result<(), String> {
        T::parse(text).map(|value| *self = value)
    }

    fn words(&self) -> Vec<OsString> {
        vec![self.word()]
    }

    fn to_json(&self) -> Value {
        self.json()
    }
}

impl<T: Single> OptionValue for Option<T> {
    fn read(&mut self, text: &str) -> Result<(), String> {
        T::parse(text).map(|value| *self = Some(value))
    }

    fn words(&self) -> Vec<OsString> {
        self.iter().map(T::word).collect()
    }

    fn to_json(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::json)
    }
}

impl<T: Single> OptionValue for Vec<T> {
    fn read(&mut self, text: &str) -> Result<(), String> {
        T::parse(text).map(|value| self.push(value))
    }

    fn words(&self) -> Vec<OsString> {
        self.iter().map(T::word).collect()
    }

    fn to_json(&self) -> Value {
        self.iter().map(T::json).collect()
    }
}

fn parsed<T: std::str::FromStr<Err: ToString>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

/// Types with `FromStr` and `Display`, whose form in JSON is that of serde.
macro_rules! displayed {
    ($($type:ty),*) => {$(
        impl Single for $type {
            fn parse(text: &str) -> Result<Self, String> {
                parsed(text)
            }

            fn word(&self) -> OsString {
                self.to_string().into()
            }

            fn json(&self) -> Value {
                serde_json::json!(self)
            }
        }
    )*};
}

displayed!(bool, u8, u16, u32, u64, usize, f64, String, SetupSpec, DiskModel);

/// Enums whose names clap knows.
macro_rules! named {
    ($($type:ty),*) => {$(
        impl Single for $type {
            fn parse(text: &str) -> Result<Self, String> {
                ValueEnum::from_str(text, false)
            }

            fn word(&self) -> OsString {
                self.to_possible_value().map(|value| value.get_name().into()).unwrap_or_default()
            }
        }
    )*};
}

named!(Ending, FinalReads, FirstStart, Program, PlatformChoice, FabricChoice);
named!(ReadMode, StorageMode, FsyncMode, Breakage, SpareClients);

/// Stored scenarios and commands say `sealed`, which every release understands.
impl Single for World {
    fn parse(text: &str) -> Result<World, String> {
        ValueEnum::from_str(text, false)
    }

    fn word(&self) -> OsString {
        self.to_string().into()
    }
}

/// Structs that stand as JSON on the command line.
macro_rules! serialised {
    ($($type:ty),*) => {$(
        impl Single for $type {
            fn parse(text: &str) -> Result<Self, String> {
                serde_json::from_str(text).map_err(|error| error.to_string())
            }

            fn word(&self) -> OsString {
                self.json().to_string().into()
            }

            fn json(&self) -> Value {
                serde_json::to_value(self).unwrap_or_default()
            }
        }
    )*};
}

serialised!(Observation, Halt);

impl Single for Duration {
    fn parse(text: &str) -> Result<Duration, String> {
        crate::usage::duration(text)
    }

    fn word(&self) -> OsString {
        humantime::format_duration(*self).to_string().into()
    }
}

impl Single for PathBuf {
    fn parse(text: &str) -> Result<PathBuf, String> {
        Ok(text.into())
    }

    fn word(&self) -> OsString {
        self.into()
    }
}

impl Single for Step {
    fn parse(text: &str) -> Result<Step, String> {
        text.parse()
    }

    fn word(&self) -> OsString {
        self.to_string().into()
    }
}

impl Single for Limit {
    fn parse(text: &str) -> Result<Limit, String> {
        limit(text)
    }

    fn word(&self) -> OsString {
        self.to_string().into()
    }
}

/// Parses a limit, and checks the kind of fault that it names.
pub fn limit(text: &str) -> Result<Limit, String> {
    let limit: Limit = text.parse()?;
    if let Some(kind) = limit.fault_kind() {
        nemesis::fault::fault_kind(kind).map_err(|error| error.to_string())?;
    }
    Ok(limit)
}
