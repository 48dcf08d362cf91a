//! Decides which failures belong to one finding.
//!
//! ```text
//! failures of a run ── within_run ──> groups ── accepted findings ──> occurrences
//! occurrences of all runs ── across_runs ──> findings
//! ```
//!
//! Grouping uses heuristics, and therefore never decides whether a campaign passes: a failure that is
//! not accepted fails the campaign in whichever finding it lands.

mod across_runs;
mod by_location;
#[cfg(test)]
mod cause_tests;
mod finding;
mod occurrence;
mod profile;
mod within_run;

pub(crate) use self::across_runs::group_into_findings;
pub(crate) use self::by_location::ByLocation;
pub use self::finding::Finding;
pub(crate) use self::occurrence::Occurrence;
pub(crate) use self::profile::Profile;
pub use self::within_run::{FailureGroup, first_group, group_failures};
