//! Looks into running programs as a debugger does: breakpoints at functions, the stacks of threads,
//! and the halt that hands a process over to a real debugger.

pub(crate) mod breakpoints;
pub(crate) mod halting;
pub(crate) mod stacks;
