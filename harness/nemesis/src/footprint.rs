//! Keeps faults apart that would prevent each other. Pure.
//!
//! ```text
//! drawn:    kill all   ████████      delay      ████████
//!           pause all  ████████      partition  ████████
//! planned:  kill all   ████          delay      ████████
//!           pause all      ████      partition    ██████
//! ```
//!
//! Faults only become shorter, so the limits of the drawn plan still hold.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::plan::PlannedFault;

/// Time for a fault and its probe, before another fault may disturb them.
const HEAD_START: Duration = Duration::from_millis(500);
/// Time between the heal of a fault and the start of one that it would prevent.
const GAP: Duration = Duration::from_millis(50);
/// Minimum length of a fault. A fault that would become shorter is left out.
pub(crate) const LENGTH_MIN: Duration = Duration::from_millis(200);

/// The parts of the cluster that a fault occupies, and those that it needs at its start.
#[derive(Debug, Clone, Copy, Default)]
pub struct Footprint {
    /// Number of nodes that the fault holds.
    pub(crate) nodes: usize,
    /// Whether the fault cuts or shapes links.
    pub(crate) changes_links: bool,
    /// Whether the fault damages the data of nodes.
    pub(crate) damages: bool,
    pub(crate) needs: Needs,
}

/// The condition under which a fault can be installed and confirmed. Faults that start together are installed in the
/// order of this enum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Needs {
    /// A leader with a majority, also without the fault's own nodes.
    Leader,
    /// Links without other faults, on which all nodes talk.
    Traffic,
    /// Links without other faults.
    FreeLinks,
    /// A node that no other fault holds.
    FreeNode,
    #[default]
    Nothing,
}

impl Footprint {
    /// A fault that holds this number of nodes.
    pub(crate) fn holding(nodes: usize) -> Footprint {
        Footprint { nodes, needs: Needs::FreeNode, ..Footprint::default() }
    }

    /// A fault that holds this number of nodes, and damages the data of some.
    pub(crate) fn damaging(nodes: usize) -> Footprint {
        Footprint { damages: true, ..Footprint::holding(nodes) }
    }

    pub(crate) fn on_links(needs: Needs) -> Footprint {
        Footprint { changes_links: true, needs, ..Footprint::default() }
    }

    /// A fault that runs admin commands, and removes this number of members.
    pub(crate) fn of_operator(nodes: usize) -> Footprint {
        Footprint { nodes, needs: Needs::Leader, ..Footprint::default() }
    }

    /// Whether the fault must find the leader, for which it connects to the nodes.
    pub fn needs_leader(self) -> bool {
        self.needs == Needs::Leader
    }

    pub(crate) fn changes_members(self) -> bool {
        self.needs == Needs::Leader && self.nodes > 0
    }

    /// Whether the fault leaves fewer copies of the data.
    pub(crate) fn takes_copies(self) -> bool {
        self.damages || self.changes_members()
    }

    fn disturbs(self) -> bool {
        self.nodes > 0 || self.changes_links
    }

    /// Whether the fault needs a leader or undisturbed links at its start.
    pub fn needs_calm(self) -> bool {
        self.needs < Needs::FreeNode || self.damages
    }

    /// Whether the fault cannot begin while the `others` are active.
    pub fn is_prevented_by(self, others: &[Footprint], cluster: usize) -> bool {
        // A damaged node may need a majority of intact members to repair itself.
        let collides = |other: &Footprint| other.takes_copies() && (self.damages || other.damages);
        if self.takes_copies() && others.iter().any(collides) {
            return true;
        }
        let held: usize = others.iter().map(|other| other.nodes).sum();
        let links = others.iter().any(|other| other.changes_links);
        match self.needs {
            Needs::Leader => {
                let members = others.iter().any(|other| other.changes_members());
                let majority = cluster.saturating_sub(held + self.nodes) > cluster / 2;
                links || (held > 0 && !majority) || (members && self.changes_members())
            }
            Needs::Traffic => links || held > 0,
            Needs::FreeLinks => links,
            Needs::FreeNode => held >= cluster,
            Needs::Nothing => false,
        }
    }

    /// Whether `later` could spoil the start of this fault.
    fn needs_head_start(self, later: Footprint, cluster: usize) -> bool {
        self.is_prevented_by(&[later], cluster) || (self.needs == Needs::Leader && later.disturbs())
    }
}

/// Moves starts and heals until no fault prevents another. Returns the plan sorted by start.
pub(crate) fn resolve_conflicts(drawn: Vec<PlannedFault>, cluster: usize) -> Vec<PlannedFault> {
    let footprint = |planned: &PlannedFault| planned.fault.footprint(cluster);
    let rank = |planned: &PlannedFault| {
        let Footprint { nodes, changes_links, needs, .. } = footprint(planned);
        (planned.start, needs, changes_links, nodes)
    };
    let mut placed: Vec<PlannedFault> = Vec::new();
    // Faults of equal rank keep the order in which they began to wait.
    let mut turns = 0..;
    let mut waiting =
        BTreeMap::from_iter(drawn.into_iter().map(|it| ((rank(&it), turns.next()), it)));
    let mut ended = 0;
    while let Some((_, mut fault)) = waiting.pop_first() {
        let own = footprint(&fault);
        let start = fault.start;
        ended += placed[ended..].iter().take_while(|other| other.stop <= start).count();
        let mut in_force: Vec<&mut PlannedFault> =
            placed[ended..].iter_mut().filter(|other| other.stop > start).collect();
        let footprints: Vec<Footprint> = in_force.iter().map(|other| footprint(other)).collect();
        if own.is_prevented_by(&footprints, cluster) {
            let middle = start + (fault.stop - start) / 2;
            in_force.retain(|other| footprint(other).disturbs());
            for other in in_force {
                other.stop = other.stop.min(middle.max(other.start + LENGTH_MIN));
                fault.start = fault.start.max(other.stop + GAP);
            }
        } else {
            in_force.retain(|other| footprint(other).needs_head_start(own, cluster));
            let ready = |other: &&mut PlannedFault| {
                other.start + HEAD_START.min((other.stop - other.start) / 2)
            };
            fault.start = in_force.iter().map(ready).fold(start, Duration::max);
        }
        if fault.start == start {
            placed.push(fault);
        } else if fault.start + LENGTH_MIN <= fault.stop {
            waiting.insert((rank(&fault), turns.next()), fault);
        }
    }
    placed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{ClusterShape, FAULTS, fault_kind};
    use crate::plan::{PlanOptions, Program, plan};

    /// The times in milliseconds of faults that were all drawn for 1 s to 3 s, on three nodes.
    fn separated(faults: &[(&str, &str)]) -> Vec<(&'static str, u128, u128)> {
        let planned = |&(name, variant): &(&str, &str)| {
            let kind = fault_kind(name).unwrap();
            let variants = (kind.variants)(ClusterShape { nodes: 3, keep_quorum: false });
            let fault = variants.into_iter().find(|fault| fault.variant().starts_with(variant));
            let start = Duration::from_secs(1);
            PlannedFault { start, stop: 3 * start, kind, fault: fault.unwrap(), seed: 0 }
        };
        let plan = resolve_conflicts(faults.iter().map(planned).collect(), 3);
        let times = |fault: &PlannedFault| {
            (fault.kind.name, fault.start.as_millis(), fault.stop.as_millis())
        };
        plan.iter().map(times).collect()
    }

    #[test]
    fn faults_overlap_as_far_as_each_can_act() {
        assert_eq!(
            separated(&[("partition", ""), ("kill", "one")]),
            [("kill", 1000, 3000), ("partition", 1000, 3000)]
        );
        assert_eq!(
            separated(&[("kill", "all"), ("membership", "")]),
            [("membership", 1000, 3000), ("kill", 1500, 3000)]
        );
        assert_eq!(
            separated(&[("partition", ""), ("delay", "")]),
            [("delay", 1000, 3000), ("partition", 1500, 3000)]
        );
        assert_eq!(
            separated(&[("kill", "all"), ("pause", "all")]),
            [("kill", 1000, 2000), ("pause", 2050, 3000)]
        );
        assert_eq!(
            separated(&[("corrupt-file", "one"), ("wipe", "one")]),
            [("wipe", 1000, 2000), ("corrupt-file", 2050, 3000)]
        );
    }

    #[test]
    fn no_planned_fault_starts_under_faults_that_prevent_it() {
        for seed in 0..100 {
            let faults = plan(&PlanOptions {
                kinds: FAULTS.to_vec(),
                interval: Duration::from_secs(2),
                time_limit: Duration::from_secs(60),
                nodes: 3,
                keep_quorum: false,
                program: [Program::Mix, Program::Swarm][seed as usize % 2],
                at_once_max: 3,
                seed,
            });
            for (position, fault) in faults.iter().enumerate() {
                let in_force = faults[..position].iter().filter(|other| other.stop > fault.start);
                let others: Vec<_> = in_force.map(|other| other.fault.footprint(3)).collect();
                assert!(!fault.fault.footprint(3).is_prevented_by(&others, 3), "{seed}: {fault:?}");
            }
        }
    }
}
