//! Fixes the list of a run's checks, from its options alone. Pure, apart from one environment variable.

use report::checklist::{
    AGREEMENT, ASSERTIONS, BASELINE, CLIENTS, CLUSTER, COMMANDS, COMPLETE, CONTROL, CRASH,
    Checklist, DURABILITY, ENDS, EVENTS, EXERCISED, EXERCISED_UNDER_FAULT, FAULTS, FINAL_READS,
    LEADERS, LIMIT, LIMITS, PROGRESS, REPLICAS, TERMS, UPGRADE,
};
use report::metrics::Limit;

use super::resolved::ResolvedRun;
use crate::run::spec::FinalReads;
use crate::run::visibility::ObjectKind;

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
    /// system. Without faults, the operations of a client are evidence enough.
    pub fn needs_control(&self) -> bool {
        self.adapter.as_ref().is_some_and(|adapter| {
            adapter.external.is_none()
                && self.spec.control.is_none()
                && (adapter.has_own_load() || !self.plan.is_empty())
        })
    }

    fn required_checks(&self) -> Vec<String> {
        let (spec, system) = (&self.spec, self.adapter_file());
        let runs_nodes = system.external.is_none();
        if spec.control.is_some() {
            return [CONTROL, COMPLETE, CRASH].map(str::to_owned).into();
        }
        let own_load = system.has_own_load();
        let has_faults = !self.faults.is_empty() || !self.plan.is_empty();
        let services = system.services(spec.nodes);
        let served = services.iter().filter(|it| it.is_served).flat_map(|it| &it.nodes).count();
        // The probe only looks for violations.
        let is_full = !spec.rate_probe;
        let has_operations = self.parts.iter().any(|part| !part.workload.required.is_empty());
        let has_durability = self.parts.iter().any(|part| ObjectKind::of(part.workload).is_some());
        let table = [
            (DURABILITY, has_durability),
            (EXERCISED, has_operations),
            (FINAL_READS, !own_load),
            (COMMANDS, own_load),
            (ASSERTIONS, own_load),
            (CLIENTS, !own_load && system.protocol().is_none()),
            (COMPLETE, true),
            (FAULTS, true),
            (EXERCISED_UNDER_FAULT, has_faults),
            (BASELINE, has_faults && !own_load),
            (EVENTS, spec.near.is_some() && spec.is_simulated()),
            (CRASH, runs_nodes),
            (PROGRESS, spec.is_simulated()),
            (ENDS, system.has_services()),
            (TERMS, !own_load && system.has_true_terms() != Some(false)),
            (REPLICAS, spec.nodes > 1 && system.tells_states()),
            // A built-in system checks its members when it starts.
            (CLUSTER, is_full && self.adapter.is_some() && !own_load && served > 1),
            (LEADERS, spec.final_reads == FinalReads::EachLeader),
            (UPGRADE, spec.upgrade_to.is_some()),
            (CONTROL, self.needs_control()),
        ];
        let of_run = table.into_iter().filter_map(|(name, applies)| applies.then_some(name));
        let properties = self.parts.iter().flat_map(|part| part.expectations());
        let mut names: Vec<String> =
            properties.map(|it| it.property).chain(of_run).map(str::to_owned).collect();
        let rules = system.log_rules().agreement_rules().keys().filter(|_| runs_nodes && is_full);
        names.extend(rules.map(|rule| format!("{AGREEMENT} {rule}")));
        let of_system = system.limits().iter().filter(|_| !spec.rate_probe).cloned();
        let limits = spec.limits.iter().map(Limit::to_string).chain(of_system);
        names.extend(limits.map(|limit| format!("{LIMIT} {limit}")));
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));
        names
    }
}
