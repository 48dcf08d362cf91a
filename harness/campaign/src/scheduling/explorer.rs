//! The interface to the in-process search of the store, which only the crate `harness` can link.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use runner::failure::Signature;

use crate::outcome::RunOutcome;

/// The work of the thread that searches the store's replicas.
pub struct Exploration<'a> {
    pub seed: u64,
    /// The name of a planted bug.
    pub bug: Option<String>,
    /// The folder of the search, for the fault plans of violations.
    pub folder: &'a Path,
    /// The plans of earlier findings, which run first.
    pub retries: Vec<PathBuf>,
    /// The number of violations of each kind so far.
    pub times: BTreeMap<Signature, u64>,
    pub has_ended: &'a AtomicBool,
    pub results: &'a Mutex<Explored>,
}

/// The function that searches the store's replicas. Set by an executable that links the store.
pub static EXPLORER: OnceLock<fn(Exploration<'_>)> = OnceLock::new();

/// The results of the in-process search that are not yet recorded.
#[derive(Default)]
pub struct Explored {
    pub clusters: u64,
    pub outcomes: Vec<RunOutcome>,
}
