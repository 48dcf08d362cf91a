//! Decides which failures belong to one finding.

mod within_run;

pub(crate) use self::within_run::{FailureGroup, first_group, group_failures};
