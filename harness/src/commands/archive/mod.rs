//! `harness prune` and `harness site`: keep and publish the results of many nights.
//!
//! ```text
//! results/<suite>/<date>/ ── suite::archive ─┬─> prune: old nights and valid runs are removed
//! results/hunt/<date>/ ───── hunt::archive ──┴─> site: all pages, then failed runs while they fit
//! ```
//!
//! A night is one run of a suite or one search. Both commands touch only folders whose record they
//! can read, and follow no symbolic links.

mod file_tree;
mod page;
mod prune;
mod site;

pub(crate) use file_tree::{copy_file, create_folder, entries, is_below, remove_folder};
pub(crate) use page::Night;
pub(crate) use prune::{PruneArgs, Pruned, prune};
pub(crate) use site::{SiteArgs, site};
