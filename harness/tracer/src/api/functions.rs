//! The functions of programs, and the ids under which a simulation records their calls.

pub use stacks::functions::*;

/// A numeric id for a function name, which is the same in every run and version of the program.
pub fn id(name: &str) -> u64 {
    // JSON readers keep 53 bits.
    crate::record::log::hash(0, name.as_bytes()) >> 11
}
