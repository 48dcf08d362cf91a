//! Names and records that appear in the files of a run, and output for people.
//!
//! The crates that make runs and those that read them share these types. A program that only reads
//! runs therefore needs none of the crates that make them.

mod fault;
pub mod hosts;
mod node_id;
pub mod output;
pub mod program;
mod read_mode;
#[doc(hidden)]
pub mod refusal;

pub use fault::{EVENT, FaultOutcome, FaultRecord, OPTIONAL, replace_or_push};
pub use node_id::NodeId;
pub use read_mode::ReadMode;
