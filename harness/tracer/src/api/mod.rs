//! The interface that users of the crate see: the options and the outcome of a world, and the orders,
//! events and triggers that cross its border. The root of the crate re-exports all of it.
//!
//! It compiles on every processor, so it uses no other folder than `record`.

pub(crate) mod error;
pub mod events;
pub(crate) mod fixed_places;
pub mod functions;
pub mod halt;
pub(crate) mod node_data;
pub(crate) mod options;
pub(crate) mod outcome;
pub(crate) mod places;
pub mod requests;
pub mod storms;
pub mod triggers;
