//! The record of a run: the log of its calls, the inputs besides its seed, and the comparison of two
//! logs.
//!
//! It compiles on every processor, so it uses nothing of the tracer.

pub(crate) mod cache;
pub(crate) mod call_names;
pub(crate) mod compare;
pub(crate) mod fingerprint;
pub(crate) mod host_files;
pub(crate) mod log;
pub(crate) mod snapshot;
