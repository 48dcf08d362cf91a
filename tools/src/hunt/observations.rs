//! `observed-bugs.jsonl`: the runs of a benchmark's search, each with its techniques and with the
//! planted bugs that would have acted in it.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use campaign::executor::jobs::EndedJob;
use campaign::outcome::GeneratedCase;
use campaign::search::plan::Technique;
use campaign::search::strategy::Started;
use planted_bugs::benchmark::{OBSERVE, WOULD_ACT, unpadded};
use serde::{Deserialize, Serialize};

const FILE: &str = "observed-bugs.jsonl";

/// A run of a search with `--cpu-budget`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Observation {
    pub(super) trial: GeneratedCase,
    pub(super) seed: u64,
    /// The CPU time that the search had used when this run ended.
    pub(super) cpu_seconds: f64,
    pub(super) has_failed: bool,
    #[serde(default)]
    pub(super) techniques: BTreeSet<Technique>,
    /// The planted bugs that would have acted; empty unless the search has `--bug observe`.
    pub(super) bugs: BTreeSet<String>,
}

/// Adds a run to the file of a search.
pub(crate) fn record(
    search: &Path,
    started: &Started,
    ended: &EndedJob,
    cpu: Duration,
) -> anyhow::Result<()> {
    let Some(run) = ended.run.folder.as_ref().filter(|_| ended.run.results().is_some()) else {
        return Ok(());
    };
    let mut bugs = BTreeSet::new();
    let is_observing = ended.job.spec.bug.as_deref().is_some_and(|bug| unpadded(bug) == OBSERVE);
    for node in std::fs::read_dir(run.join("nodes")).into_iter().flatten().filter(|_| is_observing)
    {
        let Ok(log) = File::open(node?.path().join("log")) else { continue };
        for line in BufReader::new(log).split(b'\n') {
            let line = String::from_utf8_lossy_owned(line?);
            bugs.extend(line.split_once(WOULD_ACT).map(|(_, bug)| bug.trim().to_owned()));
        }
    }
    let observation = Observation {
        trial: started.trial.clone(),
        seed: ended.record.seed,
        cpu_seconds: cpu.as_secs_f64(),
        has_failed: !ended.evidence.failures.is_empty(),
        techniques: started.chain.techniques.clone(),
        bugs,
    };
    let mut file = OpenOptions::new().create(true).append(true).open(search.join(FILE))?;
    Ok(writeln!(file, "{}", serde_json::to_string(&observation)?)?)
}

/// The runs of the search in this folder, in the order of their ends.
pub(super) fn read(search: &Path) -> anyhow::Result<Vec<Observation>> {
    let path = search.join(FILE);
    let read = || -> anyhow::Result<Vec<Observation>> {
        let lines = BufReader::new(File::open(&path)?).lines();
        lines.map(|line| Ok(serde_json::from_str(&line?)?)).collect()
    };
    read().with_context(|| format!("read {}", path.display()))
}
