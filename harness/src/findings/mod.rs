//! The rules for failures that all commands share. `docs/concepts/findings.md` states them.
//!
//! | module | question | decides an exit code |
//! |---|---|---|
//! | `oracle` | does this run have the same failure? | yes |
//! | `accepted` | which failures of this run has the team accepted? | yes |
//! | `green` | has each case or workload had a valid run? | yes |
//! | `confirmation` | were enough runs without the failure? | yes |
//! | `groups`, `title` | which failures share a page, and what is it called? | no |
//! | `isolate` | which faults and settings does a failure need? | no |
//! | `kept_test`, `seeds`, `expected` | does its scenario fail, and how often? | no |
//!
//! The modules that decide are pure functions of [`Evidence`](crate::failure::Evidence).

pub(crate) mod accepted;
pub(crate) mod confirmation;
pub(crate) mod expected;
pub(crate) mod green;
pub(crate) mod groups;
pub(crate) mod isolate;
pub(crate) mod kept_test;
pub(crate) mod oracle;
pub(crate) mod released;
pub(crate) mod seeds;
pub(crate) mod title;

pub use crate::compat::commands::findings::*;
