//! The accepted findings of a night: strikes their failures from its runs, and runs their scenarios.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::definition::Case;
use super::record::{CaseRecord, Record};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::Night;
use crate::campaign::run_record::RunRecord;
use crate::campaign::shards::Shard;
use crate::findings::accepted::{Accepted, AcceptedFile};
use crate::findings::expected::{EntryReport, Stage};
use crate::run::prepare::subject::Subject;
use crate::usage::BadUsage;

/// The entries of a night, with the systems of its cases.
pub(super) struct Acceptance {
    pub(super) accepted: Accepted,
    subjects: Vec<Subject>,
}

impl Acceptance {
    pub(super) fn read(
        file: &AcceptedFile,
        cases: &[Case],
        out: &Path,
    ) -> Result<Acceptance, BadUsage> {
        let systems = BTreeSet::from_iter(
            cases.iter().map(|case| (&case.spec.system, case.spec.adapter.as_deref())),
        );
        // The runs report a system that does not exist.
        let subjects = Vec::from_iter(
            systems
                .into_iter()
                .filter_map(|(system, adapter)| Subject::resolve(system, adapter, out).ok()),
        );
        let file = subjects
            .iter()
            .fold(file.clone(), |file, subject| file.or_beside(subject.adapter.as_deref()));
        let accepted = subjects
            .iter()
            .try_fold(file.read()?, |all, subject| all.and_documented(&subject.description))?;
        Ok(Acceptance { accepted, subjects })
    }

    /// Runs the scenario of each entry that is for this shard. A run with a new failure becomes a case.
    pub(super) fn try_scenarios(
        &self,
        runs: &ChildRuns,
        night: &Night,
        record: &mut Record,
        bug: Option<&str>,
        shard: Option<Shard>,
    ) -> anyhow::Result<()> {
        record.entries.clear();
        for (position, entry) in self.accepted.entries.iter().enumerate() {
            let subject = self.subjects.iter().find(|subject| subject.name() == entry.system);
            let name = subject.or(self.subjects.first()).map_or("", Subject::name);
            let mut report = EntryReport::new(entry, entry.mismatch(name, &BTreeMap::new()));
            if let Some(subject) = subject.filter(|_| shard.is_none_or(|shard| shard.has(position)))
            {
                let stage = Stage {
                    runs,
                    night: &night.path,
                    subject,
                    bug,
                    programs: None,
                    accepted: &self.accepted,
                };
                if let Some(mut ended) = report.try_scenario(position, &stage)?.into_iter().next() {
                    let workloads = Vec::from_iter(ended.evidence.conditions.workloads).join("+");
                    let case = CaseRecord::new(
                        &workloads,
                        "scenario",
                        std::slice::from_ref(&entry.issue),
                        Vec::new(),
                        1,
                    );
                    ended.record.case.clone_from(&case.id);
                    strike(&mut ended.record, &self.accepted);
                    record.cases.push(case);
                    record.runs.push(ended.record);
                }
            }
            report.add_to(&mut record.entries);
        }
        Ok(())
    }
}

/// Strikes failures from a run. Those that a shard has struck stay struck.
pub(super) fn strike(run: &mut RunRecord, accepted: &Accepted) {
    let Some(evidence) = &run.evidence else { return };
    run.remaining.retain(|failure| {
        let label = accepted.entry_for(failure, evidence).map(|entry| entry.label().to_string());
        let remains = label.is_none();
        let new = label.filter(|label| !run.struck_by.contains(label));
        run.struck_by.extend(new);
        remains
    });
    run.violation = run.remaining.first().map(ToString::to_string);
    run.accepted = run.struck_by.first().filter(|_| run.remaining.is_empty()).cloned();
}
