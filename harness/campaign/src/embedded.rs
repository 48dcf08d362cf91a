//! Starts searches and explanations from a test; see [`runner::embedded`].

use runner::embedded::{NoVerdict, perform};

use crate::explain::shrink::{ShrinkSpec, Shrunk};
use crate::explain::why::{Explained, WhySpec};
use crate::search::{HuntSpec, Hunted};

impl HuntSpec {
    /// Searches in a child process until the budget is used up. Findings are a result, not an error.
    pub fn run(&self) -> Result<Hunted, NoVerdict> {
        perform("Hunt", self, &[])
    }
}

impl ShrinkSpec {
    /// Shrinks the run in a child process.
    pub fn run(&self) -> Result<Shrunk, NoVerdict> {
        perform("Shrink", self, &[])
    }
}

impl WhySpec {
    /// Searches, in a child process, for the moment at which the failure became inevitable.
    pub fn run(&self) -> Result<Explained, NoVerdict> {
        perform("Why", self, &[])
    }
}
