//! Makes the experiments on some failed runs, for commands that have no other runs to make.

use std::io;
use std::path::Path;
use std::time::Instant;

use super::{Known, Specimen, Wanted};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::jobs::ends_by;
use crate::campaign::pool::{Pool, Request};
use crate::scenario::Needs;

/// The limits of the experiments.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Number of concurrent runs.
    pub(crate) jobs: usize,
    pub(crate) deadline: Instant,
}

/// A failed run, and the findings under which it may be filed.
pub(crate) struct Experiments {
    pub(crate) specimen: Specimen,
    pub(crate) known: Vec<Known>,
}

impl Experiments {
    /// The result; none if experiments are missing, or if no finding fits and it has given up.
    pub(crate) fn needs(&self) -> Option<Needs> {
        self.specimen.needs(&self.known).ok()?
    }

    /// Makes all experiments that fit into the limits. Runs that fail again stay in `folder`.
    pub(crate) fn make(
        all: &mut [Experiments],
        runs: &ChildRuns,
        folder: &Path,
        limits: Limits,
    ) -> io::Result<()> {
        let mut pool: Pool<'_, (usize, Wanted)> = Pool::new(runs, limits.jobs);
        let mut started = 0;
        loop {
            for (position, Experiments { specimen, known }) in all.iter().enumerate() {
                let is_running = pool.running().any(|(running, _)| *running == position);
                let wanted =
                    specimen.needs(known).err().filter(|_| !is_running && pool.has_free_slot());
                let Some(wanted) = wanted else { continue };
                let spec = specimen.spec(&wanted);
                if ends_by(&spec, spec.is_sealed(), limits.deadline) {
                    started += 1;
                    let out = folder.join(format!("{started:03}"));
                    pool.start(
                        (position, wanted),
                        Request::with_scenario(&spec, String::new(), &out)?,
                    )?;
                }
            }
            if pool.is_empty() {
                return Ok(());
            }
            pool.wait(None)?;
            while let Some(((position, wanted), run)) = pool.take_ended() {
                if run.interrupted || !all[position].specimen.record(wanted, &run) {
                    run.remove();
                }
            }
        }
    }
}
