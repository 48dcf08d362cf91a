//! Checks a specification against its system and this machine, before anything starts.

pub(crate) mod checklist;
pub(crate) mod fit;
pub(crate) mod moved;
pub(super) mod operation_limits;
pub(crate) mod plans;
pub(crate) mod resolved;
mod services;
pub(crate) mod store_program;
pub(crate) mod subject;
pub(crate) mod upgrade;
pub(crate) mod warnings;
