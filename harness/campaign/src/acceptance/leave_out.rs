//! [`LeftOut`]: what a search avoids, so that it does not hit an accepted defect again and again.

use std::str::FromStr;

use runner::failure::RunConditions;
use serde::{Deserialize, Serialize};

/// An operation, workload, fault or setting that triggers an accepted defect, and that searches
/// therefore avoid. Written as `KIND:NAME`, such as `operation:read-put`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum LeftOut {
    Operation(String),
    Workload(String),
    /// A kind of fault, such as `power-loss`.
    Fault(String),
    /// A value of a setting of the system, as `NAME=VALUE`.
    Setting(String),
}

impl LeftOut {
    pub fn is_in(&self, run: &RunConditions) -> bool {
        match self {
            LeftOut::Operation(name) => run.operations.contains(name),
            LeftOut::Workload(name) => run.workloads.contains(name),
            LeftOut::Fault(name) => run.faults.contains(name),
            LeftOut::Setting(setting) => run.had.settings.contains(setting),
        }
    }

    /// A phrase for messages, such as `the operation read-put`.
    pub fn describe(&self) -> String {
        format!("the {}", String::from(self.clone()).replacen(':', " ", 1))
    }
}

impl FromStr for LeftOut {
    type Err = String;

    fn from_str(text: &str) -> Result<LeftOut, String> {
        match text
            .split_once(':')
            .map(|(kind, name)| (kind, name.trim().to_owned()))
            .filter(|(_, name)| !name.is_empty() && !name.contains(','))
        {
            Some(("operation", name)) => Ok(LeftOut::Operation(name)),
            Some(("workload", name)) => Ok(LeftOut::Workload(name)),
            Some(("fault", name)) => nemesis::fault::fault_kind(&name)
                .map(|_| LeftOut::Fault(name))
                .map_err(|error| error.to_string()),
            Some(("setting", setting)) if setting.contains('=') => Ok(LeftOut::Setting(setting)),
            _ => Err(format!(
                "{text:?} is not valid; expected operation:NAME, workload:NAME, fault:NAME or setting:NAME=VALUE"
            )),
        }
    }
}

impl TryFrom<String> for LeftOut {
    type Error = String;

    fn try_from(text: String) -> Result<LeftOut, String> {
        text.parse()
    }
}

impl From<LeftOut> for String {
    fn from(part: LeftOut) -> String {
        match part {
            LeftOut::Operation(name) => format!("operation:{name}"),
            LeftOut::Workload(name) => format!("workload:{name}"),
            LeftOut::Fault(name) => format!("fault:{name}"),
            LeftOut::Setting(setting) => format!("setting:{setting}"),
        }
    }
}
