//! Renders results for people.

pub(crate) mod markdown;
pub(crate) mod page;
