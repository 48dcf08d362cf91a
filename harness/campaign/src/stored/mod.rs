//! Converts the files of earlier releases to today's types. A converter runs only when such a file
//! is read, so no other module needs to know an old format.
//!
//! This module stands beside the layers of the crate: each layer calls the converter of its own file.

pub mod findings;
pub(crate) mod suite_run;
pub(crate) mod symptoms;
