//! The `[[fault]]`s of a description: commands that break and repair something, and administrative
//! commands, which need no repair.

use super::mistake::Mistake;
use super::scope::Scope;
use super::{Adapter, FaultCommand, sections};

/// A `[[fault]]` of a description.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnFault {
    /// Its name, which a step has as its variant.
    pub name: String,
    /// The commands that break and repair something; none for an administrative command.
    pub commands: Option<FaultCommand>,
    /// Whether it works in a sealed world; none if the description does not say.
    pub works_sealed: Option<bool>,
}

impl OwnFault {
    /// An administrative command that works in all worlds.
    pub fn administrative(name: &str) -> OwnFault {
        OwnFault { name: name.to_owned(), commands: None, works_sealed: Some(true) }
    }

    /// Whether it breaks nothing, and needs no undoing.
    pub fn is_administrative(&self) -> bool {
        self.commands.is_none()
    }

    /// Whether a search may draw it in a sealed world.
    pub fn is_drawn_sealed(&self) -> bool {
        self.works_sealed == Some(true)
    }
}

impl From<FaultCommand> for OwnFault {
    fn from(commands: FaultCommand) -> OwnFault {
        OwnFault { name: commands.name.clone(), commands: Some(commands), works_sealed: None }
    }
}

/// Renders the commands that need no running cluster.
pub(super) fn all(adapter: &Adapter) -> Result<Vec<OwnFault>, Mistake> {
    let scope = Scope::new(adapter);
    let render = |(index, fault): (usize, &sections::Fault)| {
        let own = if fault.is_administrative() {
            OwnFault::administrative(&fault.name)
        } else {
            OwnFault::from(FaultCommand {
                name: fault.name.clone(),
                install: scope.command(&format!("fault[{index}].install"), &fault.install)?,
                heal: scope.command(&format!("fault[{index}].heal"), &fault.heal)?,
            })
        };
        Ok(OwnFault { works_sealed: fault.sealed.or(own.works_sealed), ..own })
    };
    adapter.faults.iter().enumerate().map(render).collect()
}
