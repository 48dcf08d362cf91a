//! The worlds and faults that a night was asked for and its machine lacks, and the user's waivers.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::fault::{FaultKind, fault_kind};
use serde::{Deserialize, Serialize};
use systems::Adapter;

use super::item::Item;
use crate::executor::machine::{Machine, MissingCapability};
use crate::run::RunSpec;
use crate::run::process::command_line::quoted;
use crate::usage::BadUsage;

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Clone, Default, clap::Args, Serialize, Deserialize)]
pub(crate) struct Waivers {
    /// Pass without these parts, separated by commas; a result with exit code 2 names them
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = waiver)]
    pub(crate) waive: Vec<String>,
}

fn waiver(name: &str) -> Result<String, &'static str> {
    let name = name.trim();
    let is_known = match name.split_once(':') {
        Some((kind, _)) => ["control", "command"].contains(&kind),
        None => {
            ["sealed-runs", "real-runs", "sometimes", super::limits::WAIVER].contains(&name)
                || fault_kind(name).is_ok()
        }
    };
    is_known.then(|| name.to_owned()).ok_or(
        "expected a fault, sealed-runs, real-runs, sometimes, limits, control:WORKLOAD or command:NAME",
    )
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Untested {
    /// By the names of their waivers.
    pub(crate) lacks: BTreeMap<String, MissingCapability>,
    pub(crate) waived: BTreeSet<String>,
}

impl Untested {
    /// Returns whether the machine can make this run, and notes the reason otherwise.
    pub(crate) fn check_run(
        &mut self,
        machine: &Machine,
        spec: &RunSpec,
        system: &Adapter,
    ) -> bool {
        let lack = machine.missing_for_run(spec, system);
        lack.map(|lack| self.lacks.insert(format!("{}-runs", spec.world), lack)).is_none()
    }

    /// The same for a kind of fault in that run.
    pub(crate) fn check_fault(
        &mut self,
        machine: &Machine,
        spec: &RunSpec,
        kind: &FaultKind,
    ) -> bool {
        machine
            .missing_for_fault(spec, kind)
            .map(|lack| self.lacks.insert(kind.name.to_owned(), lack))
            .is_none()
    }

    /// Says at once that the night cannot pass. A shard is refused, so that it can move to another machine.
    pub(crate) fn announce(&self, is_shard: bool) -> Result<(), BadUsage> {
        for Item { title, detail, .. } in self.items() {
            let text = format!("{title}\n{}", detail.unwrap_or_default());
            if is_shard {
                return Err(BadUsage(format!("a shard must have all its faults, but {text}")));
            }
            platform::output::note(&format!("warning: this test cannot pass: {text}"));
        }
        Ok(())
    }

    pub(crate) fn by_lack(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> BTreeMap<&MissingCapability, Vec<&str>> {
        let mut names: BTreeMap<&MissingCapability, Vec<&str>> = BTreeMap::new();
        for (name, lack) in self.lacks.iter().filter(|(name, _)| is_wanted(name)) {
            names.entry(lack).or_default().push(name);
        }
        names
    }

    pub(super) fn items(&self) -> impl Iterator<Item = Item> {
        self.by_lack(|name| !self.waived.contains(name)).into_iter().filter_map(|(lack, names)| {
            let title = format!("{}, so it cannot test {}", lack.reason, names.join(", "));
            self.gap(&names.join(","), title, &lack.remedy)
        })
    }

    /// The item for a kind of fault that the user has named, and that was tried in vain.
    pub(crate) fn idle_fault(&self, kind: &str, reason: &str) -> Option<Item> {
        self.gap(
            kind,
            format!("{kind} never acted: {reason}"),
            "remove that cause, or allow more runs",
        )
    }

    /// The item for a gap; none if the user has waived it.
    pub(super) fn gap(&self, waiver: &str, title: String, remedy: &str) -> Option<Item> {
        let hint =
            format!("hint: {remedy}; or pass without it: --waive {}", quoted(waiver.as_ref()));
        (!self.waived.contains(waiver)).then(|| Item { detail: Some(hint), ..Item::gap(title) })
    }

    pub(super) fn join(&mut self, other: Untested) {
        self.lacks.extend(other.lacks);
        self.waived.extend(other.waived);
    }
}
