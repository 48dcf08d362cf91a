//! The `[[fault]]`s of an adapter file: commands that break and repair something, and administrative
//! commands, which need no repair.

use super::mistake::Mistake;
use super::scope::Scope;
use super::{Adapter, FaultCommand, sections};

/// A `[[fault]]` of an adapter file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnFault {
    /// The fault's name, which a step gives as its variant.
    pub name: String,
    /// The commands that break and repair something; none for an administrative command.
    pub commands: Option<FaultCommand>,
    /// Whether it works in a simulation; none if the adapter file does not say.
    pub works_simulated: Option<bool>,
}

impl OwnFault {
    /// An administrative command that works in real and in simulated runs.
    pub fn administrative(name: &str) -> OwnFault {
        OwnFault { name: name.to_owned(), commands: None, works_simulated: Some(true) }
    }

    /// Whether it breaks nothing, and needs no undoing.
    pub fn is_administrative(&self) -> bool {
        self.commands.is_none()
    }

    /// Whether a search may draw it in a simulation.
    pub fn is_drawn_simulated(&self) -> bool {
        self.works_simulated == Some(true)
    }
}

impl From<FaultCommand> for OwnFault {
    fn from(commands: FaultCommand) -> OwnFault {
        OwnFault { name: commands.name.clone(), commands: Some(commands), works_simulated: None }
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
                install: scope
                    .render_command(&format!("fault[{index}].install"), &fault.install)?,
                heal: scope.render_command(&format!("fault[{index}].heal"), &fault.heal)?,
                probe: scope.render_command(&format!("fault[{index}].probe"), &fault.probe)?,
            })
        };
        Ok(OwnFault { works_simulated: fault.simulated.or(own.works_simulated), ..own })
    };
    adapter.faults.iter().enumerate().map(render).collect()
}
