//! Checks a specification against its system and this machine, before anything starts.

pub mod checklist;
pub mod fit;
pub(in crate::run) mod left_out;
pub mod mixed;
pub mod moved;
pub mod near;
pub(super) mod operation_limits;
pub mod plans;
pub mod refusals;
pub mod resolved;
mod services;
pub mod store_program;
pub mod subject;
pub mod upgrade;
pub mod warnings;
