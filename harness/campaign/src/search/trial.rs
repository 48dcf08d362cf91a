//! Generates and modifies the test case of one run.

use std::collections::BTreeSet;
use std::time::Duration;

use nemesis::fault::fault_kind;
use runner::run::prepare::resolved::ending;
use runner::run::spec::FinalReads;
use runner::run::{RunSpec, combined, read_only};
use runner::scenario::Step;

use super::space::Space;
use crate::outcome::GeneratedCase;

/// The options that are chosen at random for every system. The values of an adapter file take precedence.
const ALWAYS_DRAWN: [&str; 4] = ["keys", "rate", "time-limit", "world"];
/// The options that have no effect on a run with explicit steps.
const OF_INTERVALS: [&str; 3] = ["fault-order", "faults-at-once", "interval"];
/// The shortest interval between faults.
pub(super) const INTERVAL_MIN: Duration = Duration::from_secs(2);

impl GeneratedCase {
    /// A test case with options that were chosen from `space`.
    pub(super) fn from_spec(spec: RunSpec, space: &Space) -> GeneratedCase {
        GeneratedCase {
            spec,
            drawn: ALWAYS_DRAWN
                .into_iter()
                .chain(space.described_options())
                .map(str::to_owned)
                .collect(),
        }
    }

    /// The steps of the test case, and the step of its `--ending`.
    pub(super) fn all_steps(&self) -> Vec<Step> {
        self.spec.steps.iter().cloned().chain(ending(&self.spec).ok().flatten()).collect()
    }

    /// The kinds of fault of the test case, including those of its steps.
    pub(super) fn kinds(&self) -> BTreeSet<&str> {
        let of_steps = self.spec.steps.iter().map(|step| step.kind());
        of_steps.chain(self.faults()).collect()
    }

    /// Replaces the randomly chosen faults with episodes that have these steps.
    pub(super) fn set_episodes(&mut self, steps: Vec<Step>) {
        self.set_faults(&[]);
        self.spec.episodes = !steps.is_empty();
        self.spec.await_recovery = self.spec.episodes;
        self.spec.steps = steps;
        let usual = RunSpec::default();
        for name in OF_INTERVALS {
            self.drawn.remove(name);
            let value = usual.text(name).unwrap_or_default();
            self.spec.set_from_text(name, &value).expect("an option takes its default");
        }
    }

    /// Changes the kinds of fault of the test case.
    pub(super) fn change_faults(&mut self, change: impl FnOnce(&mut Vec<String>)) {
        let mut kinds: Vec<String> = self.faults().into_iter().map(str::to_owned).collect();
        change(&mut kinds);
        self.set_faults(&kinds);
    }

    /// Removes the choices that do not fit the test case's workload and number of nodes.
    pub(super) fn remove_unfit_choices(&mut self, space: &Space) {
        let nodes = space.nodes(&self.spec);
        self.change_faults(|kinds| {
            kinds.retain(|name| fault_kind(name).is_ok_and(|kind| kind.nodes_min <= nodes))
        });
        let adapter_file = &space.adapter_file;
        let offered = adapter_file.offered_workloads();
        let has_readers = |part: &str| {
            let workload = offered.iter().find(|workload| workload.name == part);
            workload
                .is_some_and(|workload| read_only::refusal_reason(adapter_file, workload).is_none())
        };
        let serves_one = adapter_file.served_nodes(nodes) == 1;
        if serves_one || !combined::workload_names(&self.spec.workload).all(has_readers) {
            self.spec.read_only_nodes = 0;
        }
        if serves_one {
            self.spec.final_reads = FinalReads::Once;
        }
    }
}
