//! Fixes the list of a run's checks, from its options alone. Pure, apart from one environment variable.

use check::visibility::ObjectKind;
use report::checklist::{self, COMPLETE, CONTROL, CRASH, Checklist, LIMIT, LIMITS, RunTraits};
use report::metrics::Limit;

use super::resolved::ResolvedRun;
use crate::run::spec::FinalReads;

/// The environment variable with which a command tells its runs that it gathers some evidence across all
/// of them. The value lists waivers, such as `control,limits`.
pub const LEFT_TO_COMMAND: &str = "BREAKWATER_LEFT_TO_COMMAND";

impl ResolvedRun {
    pub fn checklist(&self) -> Checklist {
        let mut list = Checklist { required: self.required_checks(), ..Checklist::default() };
        list.earlier.clone_from(&self.earlier_checks);
        for name in self.spec.waivers() {
            list.waivers.insert(name.to_owned(), format!("--waive {name}"));
        }
        let left = std::env::var(LEFT_TO_COMMAND).unwrap_or_default();
        let is_left = |name: &str| left.split(',').any(|it| it == name);
        let by_command = "the command that started this run checks it";
        if is_left(CONTROL) && self.needs_control() {
            list.waivers.insert(CONTROL.to_owned(), by_command.to_owned());
        }
        for text in self.adapter_file().limits() {
            let is_own = self.spec.limits.iter().any(|limit| limit.to_string() == *text);
            let kinds = Vec::from_iter(self.plan.iter().map(|planned| planned.kind.name));
            let why = match text.parse::<Limit>() {
                _ if is_own => continue,
                Ok(limit) if !limit.applies_under(&kinds) => "the run has no such fault",
                _ if is_left(LIMITS) => by_command,
                _ => continue,
            };
            list.waivers.insert(format!("{LIMIT} {text}"), why.to_owned());
        }
        list
    }

    /// Whether only a negative control can show that the load and the faults of this run reach the user's
    /// system.
    pub fn needs_control(&self) -> bool {
        self.adapter.as_ref().is_some_and(|adapter| {
            adapter.external.is_none()
                && self.spec.control.is_none()
                && self.load_source().needs_control(!self.plan.is_empty())
        })
    }

    fn required_checks(&self) -> Vec<String> {
        if self.spec.control.is_some() {
            return [CONTROL, COMPLETE, CRASH].map(str::to_owned).into();
        }
        let mut names = Vec::new();
        for expected in self.parts.iter().flat_map(|part| part.expectations()) {
            if !names.iter().any(|name| name == expected.property) {
                names.push(expected.property.to_owned());
            }
        }
        names.extend(checklist::listed_checks(&self.traits()));
        names
    }

    fn traits(&self) -> RunTraits {
        let (spec, system) = (&self.spec, self.adapter_file());
        let runs_nodes = system.external.is_none();
        let services = system.services(spec.nodes);
        let served = services.iter().filter(|it| it.is_served).flat_map(|it| &it.nodes).count();
        // The probe only looks for violations.
        let is_full = !spec.rate_probe;
        let mut limits = Vec::from_iter(spec.limits.iter().map(Limit::to_string));
        let mut agreement_rules = Vec::new();
        if is_full {
            limits.extend(system.limits().iter().cloned());
        }
        if is_full && runs_nodes {
            agreement_rules.extend(system.log_rules().agreement_rules().keys().cloned());
        }
        let workloads = || self.parts.iter().map(|part| part.workload);
        RunTraits {
            has_required_operations: workloads().any(|it| !it.required.is_empty()),
            has_visible_writes: workloads().any(|it| ObjectKind::of(it).is_some()),
            has_faults: !self.faults.is_empty() || !self.plan.is_empty(),
            measures_rate: spec.rate_probe,
            runs_nodes,
            is_simulated: spec.is_simulated(),
            has_near_steps: spec.near.is_some(),
            has_services: system.has_services(),
            may_have_true_terms: system.has_true_terms() != Some(false),
            has_comparable_replicas: spec.nodes > 1 && system.tells_states(),
            // A built-in system checks its members when it starts.
            has_unproved_cluster: is_full && self.adapter.is_some() && served > 1,
            reads_under_each_leader: spec.final_reads == FinalReads::EachLeader,
            has_upgrade: spec.upgrade_to.is_some(),
            needs_control: self.needs_control(),
            agreement_rules,
            limits,
            ..self.load_source().traits(&system)
        }
    }
}
