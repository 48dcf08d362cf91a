//! Tests whether the failed runs of a night are accepted findings.

use std::path::Path;
use std::time::{Duration, Instant};

use platform::output;
use report::exit_code::Exit;
use report::{recorded_run, words};

use super::record::Record;
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::file_tree::remove_folder;
use crate::campaign::folder::RUNS;
use crate::campaign::jobs::expected;
use crate::explain::accepted::Accepted;
use crate::explain::isolate::{Baseline, Experiments, IfUnknown, Limits, Specimen};
use crate::explain::rerun;
use crate::explain::sighting::{Sighting, sightings};
use crate::run::prepare::subject::Subject;
use crate::scenario::Needs;

/// The experiments on a failed run may take the time of so many further ones.
const EXPERIMENTS_MAX: u32 = 16;

/// A failed run that some entry may cover.
struct Candidate {
    /// Its position in the record.
    position: usize,
    /// The entries for its system.
    accepted: Accepted,
    /// Its violations. Those that stand alone or come first have experiments, in this order.
    seen: Vec<Sighting>,
}

/// Marks the runs that an entry covers whole. A run whose experiments do not end stays a failure.
pub(super) fn mark(
    runs: &ChildRuns,
    night: &Path,
    record: &mut Record,
    accepted: &Accepted,
    jobs: usize,
) -> anyhow::Result<()> {
    let mut candidates = Vec::new();
    let mut experiments = Vec::new();
    let mut time = Duration::ZERO;
    for (position, run) in record.runs.iter().enumerate() {
        let is_open =
            matches!(run.exit(), Exit::Invalid | Exit::NotRecovered) && run.accepted.is_none();
        let folder = run.folder.as_ref().filter(|_| is_open && !accepted.entries.is_empty());
        if let Some(opened) =
            folder.and_then(|folder| open(&night.join(folder), position, accepted))
        {
            time += opened.time;
            candidates.push(opened.candidate);
            experiments.extend(opened.experiments);
        }
    }
    if candidates.is_empty() {
        return Ok(());
    }
    let failed = words::counted(candidates.len() as u64, "failed run");
    output::note(&format!("testing whether {failed} can do without what accepted findings need"));
    let folder = night.join(RUNS).join("experiments");
    let limits = Limits { jobs, deadline: Instant::now() + time };
    Experiments::make(&mut experiments, runs, &folder, limits)?;
    let mut needs = experiments.iter().map(Experiments::needs);
    for candidate in candidates {
        let own: Vec<Option<Needs>> =
            needs.by_ref().take(tested(&candidate.seen).count()).collect();
        record.runs[candidate.position].accepted = candidate.label(&own);
    }
    remove_folder(&folder)
}

/// The violations that need an entry of their own.
fn tested(seen: &[Sighting]) -> impl Iterator<Item = &Sighting> {
    seen.iter().take(1).chain(seen.iter().skip(1).filter(|sighting| sighting.stands_alone()))
}

struct Opened {
    candidate: Candidate,
    experiments: Vec<Experiments>,
    /// The longest time that they take.
    time: Duration,
}

/// None if no entry can cover the run in this folder.
fn open(folder: &Path, position: usize, accepted: &Accepted) -> Option<Opened> {
    let seen = sightings(folder, &recorded_run::results(folder).ok()?);
    let spec = rerun::unchanged(folder).ok()?;
    let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), folder).ok()?;
    let baseline = Baseline::new(&subject.description);
    let accepted = accepted.of(subject.name(), &baseline.settings_of(&spec));
    let experiments = tested(&seen).map(|sighting| {
        let known = Some(accepted.known(&sighting.symptom)).filter(|known| !known.is_empty())?;
        let mut specimen = Specimen::new(folder, sighting, &baseline).ok()?;
        specimen.if_unknown = IfUnknown::GiveUp;
        Some(Experiments { specimen, known })
    });
    let experiments: Vec<Experiments> =
        experiments.collect::<Option<_>>().filter(|all: &Vec<_>| !all.is_empty())?;
    let time = expected(&spec) * EXPERIMENTS_MAX;
    Some(Opened { candidate: Candidate { position, accepted, seen }, experiments, time })
}

impl Candidate {
    /// The entry of its first violation, if all of them are covered.
    fn label(&self, needs: &[Option<Needs>]) -> Option<String> {
        let entries = tested(&self.seen).zip(needs).map(|(sighting, needs)| {
            self.accepted.entry(std::slice::from_ref(&sighting.symptom), Some(needs.as_ref()?))
        });
        let entry = *entries.collect::<Option<Vec<_>>>()?.first()?;
        let (first, further) = self.seen.split_first()?;
        let mut further = further.iter().filter(|sighting| !sighting.stands_alone());
        let is_whole =
            further.all(|other| entry.finding.covers_beside(&first.symptom, &other.symptom));
        is_whole.then(|| entry.label().to_string())
    }
}
