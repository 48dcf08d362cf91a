//! What the user asked a campaign to test, and the items for the parts that were not tested.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::fault::FaultKind;
use report::exit_code::Exit;
use runner::run::RunSpec;
use runner::run::command_line::quoted;
use runner::run::spec::waivers::parse_waivers;
use runner::run::spec::waivers::split_waivers;
use runner::usage::BadUsage;
use serde::{Deserialize, Serialize};
use systems::Adapter;

use super::item::{Item, ItemKind};
use super::{RunCounts, controls};
use crate::executor::controls::Control;
use crate::executor::machine::{Machine, MissingCapability};
use crate::outcome::Observations;

/// The user's options that affect the result of a campaign. They are known before the first run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    pub untested: Untested,
    /// The test commands that must run at least once, each with no executions yet.
    pub expected: Observations,
    /// The option `--fail-unreached`: every assertion must be reached in some run.
    pub(crate) fails_unreached: bool,
    /// Whether a failed recovery gives exit code 3, as in `suite`. `hunt` and `crash-points` were
    /// released with exit code 1 for it.
    pub(crate) has_exit_code_3: bool,
    /// The time of the campaign, in seconds, at which `hunt --continue` last resumed it. Earlier runs
    /// may have tested an older build: their failures count, but their passes do not.
    pub(crate) current_from: f64,
    /// The time before which the runs certainly tested other programs, so that their observations do not count.
    pub(crate) same_programs_from: f64,
    /// The kinds of fault that `hunt --faults` names.
    pub(crate) faults: BTreeSet<String>,
    /// The workloads that `hunt --workload` names.
    pub(crate) workloads: BTreeSet<String>,
    /// The cases of the user's own suite that the system of `--adapter` cannot run, each with the reason.
    pub(crate) unsupported_cases: BTreeMap<String, String>,
    /// The number of clusters that a suite must search in process.
    pub(crate) clusters: u64,
}

/// The facts about a campaign that no single run shows. The default is a campaign that is still running.
#[derive(Debug, Default)]
pub struct CampaignFacts {
    /// False if the campaign is still running or was interrupted.
    pub(crate) is_finished: bool,
    /// For a merged campaign, one sentence for each missing, repeated or mismatched shard.
    pub(crate) shard_problems: Vec<String>,
    /// Each kind of fault in `hunt --faults` that was tried and never took effect, with the reason.
    pub(crate) ineffective_faults: BTreeMap<String, String>,
    /// The number of clusters that a suite has searched in process.
    pub(crate) clusters: u64,
    /// The items from comparing a suite's metrics with their baseline; see `suites::regressions`.
    pub comparisons: Vec<Item>,
    /// The cases of a suite that its budget has left out.
    pub(crate) cases_not_run: BTreeSet<String>,
}

impl Request {
    /// Adds the request of another shard. A check that any shard asked for applies to all runs.
    pub(super) fn add(&mut self, other: Request) {
        self.untested.missing.extend(other.untested.missing);
        self.untested.waived.extend(other.untested.waived);
        self.expected.add(&other.expected);
        self.fails_unreached |= other.fails_unreached;
        self.has_exit_code_3 |= other.has_exit_code_3;
        self.current_from = self.current_from.min(other.current_from);
        self.faults.extend(other.faults);
        self.workloads.extend(other.workloads);
        self.unsupported_cases.extend(other.unsupported_cases);
        self.clusters += other.clusters;
    }

    /// An item for each case that the system cannot run, unless `untested` waives it.
    pub(super) fn unsupported_cases(&self, untested: &Untested) -> Vec<Item> {
        let item = |(case, reason): (&String, &String)| {
            let title = format!("{case} cannot run on this system: {}", reason.lines().next()?);
            untested.unless_waived(&format!("case:{case}"), title, "remove the case from the suite")
        };
        self.unsupported_cases.iter().filter_map(item).collect()
    }

    /// An item for each named fault, named workload and in-process search that the runs have not tested.
    pub(super) fn parts_without_runs(
        &self,
        counts: &RunCounts,
        facts: &CampaignFacts,
        untested: &Untested,
    ) -> Vec<Item> {
        let more = "raise --budget";
        let mut items = Vec::new();
        for kind in BTreeSet::from_iter(self.faults.iter().chain(facts.ineffective_faults.keys())) {
            items.extend(match facts.ineffective_faults.get(kind) {
                _ if counts.has_tested_fault(kind) => None,
                Some(reason) => {
                    let title = format!("{kind} never took effect: {reason}");
                    untested.unless_waived(kind, title, "remove that cause, or allow more runs")
                }
                None => untested.unless_waived(
                    kind,
                    format!("{kind} took effect in no valid run"),
                    more,
                ),
            });
        }
        for name in self.workloads.iter().filter(|name| !counts.cases.contains_key(*name)) {
            let title = format!("{name} did not run");
            items.extend(untested.unless_waived(&format!("case:{name}"), title, more));
        }
        if facts.clusters < self.clusters {
            let [done, all] = [facts.clusters, self.clusters].map(report::words::count);
            let title = format!("the in-process search simulated only {done} of {all} clusters");
            items.extend(untested.unless_waived(
                "budget",
                title,
                "raise --budget, or lower `explore`",
            ));
        }
        items
    }

    /// With `--fail-unreached`, an item for each assertion that no run reached.
    pub(super) fn unreached_assertions(
        &self,
        observed: &Observations,
        facts: &CampaignFacts,
    ) -> Vec<Item> {
        // An interrupted campaign might still have reached the assertion.
        let exit = if facts.is_finished { Exit::Invalid } else { Exit::Unknown };
        let item = |name| {
            Item::new(
                ItemKind::Inconclusive,
                exit,
                format!("--fail-unreached: no run reached {name}"),
            )
        };
        observed.assertions.unreached().filter(|_| self.fails_unreached).map(item).collect()
    }
}

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Clone, Default, clap::Args, Serialize, Deserialize)]
pub struct Waivers {
    /// Requirements to waive, separated by commas; a result with exit code 2 names the unmet ones
    #[arg(long, value_name = "NAMES", value_parser = parse_waivers)]
    pub waive: Vec<String>,
}

impl Waivers {
    pub fn names(&self) -> impl Iterator<Item = String> {
        self.waive.iter().flat_map(|names| split_waivers(names)).map(str::to_owned)
    }
}

/// The parts of a request that this machine cannot test, and the parts that the user does not insist on.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Untested {
    /// What the machine lacks for each untestable part. The key is the name that would waive the part,
    /// for example `power-loss` or `sealed-runs`.
    #[serde(rename = "lacks")]
    pub missing: BTreeMap<String, MissingCapability>,
    /// The names that the user passed to `--waive`.
    pub waived: BTreeSet<String>,
}

impl Untested {
    /// Returns whether the machine can execute the run `spec`, and records what it lacks otherwise.
    pub fn check_run(&mut self, machine: &Machine, spec: &RunSpec, system: &Adapter) -> bool {
        let missing = machine.missing_for_run(spec, system);
        missing.map(|it| self.missing.insert(format!("{}-runs", spec.world), it)).is_none()
    }

    /// Returns whether the machine can inject the fault `kind`, and records what it lacks otherwise.
    pub fn check_fault(&mut self, machine: &Machine, spec: &RunSpec, kind: &FaultKind) -> bool {
        machine
            .missing_for_fault(spec, kind)
            .map(|it| self.missing.insert(kind.name.to_owned(), it))
            .is_none()
    }

    /// Warns before the first run if the campaign cannot pass on this machine. For a shard that is an
    /// error, so that a CI system can move the shard to another machine.
    pub fn warn_or_refuse(&self, is_shard: bool) -> Result<(), BadUsage> {
        for Item { title, detail, .. } in self.unsupported() {
            let text = format!("{title}\n{}", detail.unwrap_or_default());
            if is_shard {
                return Err(BadUsage(format!("each shard must test all its faults, but {text}")));
            }
            platform::output::note(&format!("warning: this test cannot pass: {text}"));
        }
        Ok(())
    }

    /// For each capability that the machine lacks, the names of the unwaived parts that need it.
    pub fn by_capability(&self) -> BTreeMap<&MissingCapability, Vec<&str>> {
        let mut names: BTreeMap<&MissingCapability, Vec<&str>> = BTreeMap::new();
        for (name, missing) in self.missing.iter().filter(|(name, _)| !self.waived.contains(*name))
        {
            names.entry(missing).or_default().push(name);
        }
        names
    }

    /// An item for each capability that the machine lacks.
    pub(super) fn unsupported(&self) -> impl Iterator<Item = Item> {
        self.by_capability().into_iter().filter_map(|(missing, names)| {
            let title = format!("{}, so it cannot test {}", missing.reason, names.join(", "));
            self.unless_waived(&names.join(","), title, &missing.remedy)
        })
    }

    /// An item for each test command that never ran, never succeeded or never reached the system.
    pub(super) fn ineffective_test_commands(
        &self,
        observed: &Observations,
        controls: &[&Control],
    ) -> Vec<Item> {
        let was_idle = |command: &str| controls::was_idle(controls, command, &observed.assertions);
        let commands = observed.test_commands.ineffective(observed.has_own_load, &was_idle);
        let remedy = "read the test command's output in the report of a run, or allow more runs";
        let item = |(name, title)| self.unless_waived(&format!("command:{name}"), title, remedy);
        commands.into_iter().filter_map(item).collect()
    }

    /// An item if nothing shows that a compose application's own load has reached the system.
    pub(super) fn load_without_effect(&self, observed: &Observations) -> Option<Item> {
        let title =
            "no `sometimes` assertion was ever true, so the load may never have reached the system";
        let item = self.unless_waived(
            "sometimes",
            title.to_owned(),
            "check the addresses that the load uses",
        );
        item.filter(|_| observed.has_own_load && observed.assertions.is_no_sometimes_true())
    }

    /// An item for each limit in the adapter file for which no run had enough data.
    pub(super) fn unchecked_limits(&self, observed: &Observations) -> Vec<Item> {
        let unchecked = observed.checked_limits.iter().filter(|(_, is_checked)| !**is_checked);
        let remedy = "run one test with --limit to see the reason";
        let item = |(limit, _)| {
            self.unless_waived("limits", format!("no run could check the limit `{limit}`"), remedy)
        };
        unchecked.filter_map(item).collect()
    }

    /// Whether the user has waived `name`. The waiver `control` covers `control:register` too.
    pub(super) fn is_waived(&self, name: &str) -> bool {
        self.waived.contains(name)
            || name.starts_with("control:") && self.waived.contains("control")
    }

    /// An item with exit code 2 whose hint names `waiver`. `None` if the user passed that to `--waive`.
    pub(super) fn unless_waived(&self, waiver: &str, title: String, remedy: &str) -> Option<Item> {
        let hint = format!(
            "hint: {remedy}; or waive this requirement: --waive {}",
            quoted(waiver.as_ref())
        );
        (!self.is_waived(waiver)).then(|| Item { detail: Some(hint), ..Item::inconclusive(title) })
    }
}
