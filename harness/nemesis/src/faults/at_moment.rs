//! Crashes at exact moments of a sealed world: right before or after a sync or an answer of a node.
//!
//! They are variants of `power-loss`, `kill` and `partition` that only scenarios have, such as
//! `all, after answer 17 of n2`, for a power loss also with `, torn` at the end. The fault begins to
//! count when it is installed, and the tracer crashes the nodes in the middle of a system call. The
//! requests go straight to the tracer, because no other platform knows such moments.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use platform::{NodeId, ProcessState};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use sealed::orders::{self, Crash, CrashPoint, Crashed, Milestone, Order};
use sealed::requests::{self, Request};
use serde_json::json;

use super::power_loss::losses;
use super::{KILL, PARTITION, POWER_LOSS};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind};
use crate::record::FaultRecord;

/// The end of a variant whose power loss keeps a random part of the unsynced changes.
const TORN: &str = ", torn";

/// A moment in a run, as scenarios name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Whether all nodes crash, or only the one of the call.
    pub on_all: bool,
    /// Whether the crash follows the call, or comes before it.
    pub is_after: bool,
    /// The kind of call.
    pub milestone: Milestone,
    /// Its number since the fault began, from 1.
    pub number: u64,
    /// The node that makes the call.
    pub node: u16,
}

impl fmt::Display for Moment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = if self.on_all { "all" } else { "one" };
        let side = if self.is_after { "after" } else { "before" };
        let call = match self.milestone {
            Milestone::Sync => "sync",
            Milestone::Answer => "answer",
        };
        write!(formatter, "{nodes}, {side} {call} {} of n{}", self.number, self.node)
    }
}

impl FromStr for Moment {
    type Err = ();

    fn from_str(text: &str) -> Result<Moment, ()> {
        let words: Vec<&str> = text.split(' ').collect();
        let [nodes, side, call, number, "of", node] = words.as_slice() else { return Err(()) };
        let choice = |word: &str, [yes, no]: [&str; 2]| match word {
            _ if word == yes => Ok(true),
            _ if word == no => Ok(false),
            _ => Err(()),
        };
        let is_sync = choice(call, ["sync", "answer"])?;
        Ok(Moment {
            on_all: choice(nodes, ["all,", "one,"])?,
            is_after: choice(side, ["after", "before"])?,
            milestone: if is_sync { Milestone::Sync } else { Milestone::Answer },
            number: number.parse().map_err(drop)?,
            node: node.strip_prefix('n').and_then(|node| node.parse().ok()).ok_or(())?,
        })
    }
}

/// The fault of a kind at the moment that `variant` names; none if it names no moment in a cluster
/// of this size, or the kind is no crash.
pub fn at_moment(kind: &FaultKind, variant: &str, nodes: u16) -> Option<Arc<dyn Fault>> {
    let torn = variant.strip_suffix(TORN).filter(|_| kind.name == POWER_LOSS.name);
    let moment: Moment = torn.unwrap_or(variant).parse().ok()?;
    let fault = AtMoment { kind: kind.name, moment, is_torn: torn.is_some() };
    let crashes = [&POWER_LOSS, &KILL, &PARTITION].iter().any(|crash| crash.name == kind.name);
    let exists = moment.number > 0 && (1..=nodes).contains(&moment.node);
    (crashes && exists).then(|| Arc::new(fault) as Arc<dyn Fault>)
}

#[derive(Debug)]
struct AtMoment {
    kind: &'static str,
    moment: Moment,
    is_torn: bool,
}

impl Fault for AtMoment {
    fn variant(&self) -> String {
        format!("{}{}", self.moment, if self.is_torn { TORN } else { "" })
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let Moment { on_all, is_after, milestone, number, node } = self.moment;
        let nodes = if on_all { context.nodes.to_vec() } else { vec![NodeId(node)] };
        record.description = format!("{} of {}", self.kind, self.variant());
        record.targets.clone_from(&nodes);
        record.parameters = json!({ "moment": self.moment.to_string() });
        if let Some(held) = nodes.iter().find(|node| context.held().contains(node)) {
            return Err(Skipped::new(format!("another fault holds {held}")));
        }
        let crash = match self.kind {
            _ if self.kind == KILL.name => Crash::Kill,
            _ if self.kind == POWER_LOSS.name => {
                for &node in &nodes {
                    context.control.disk(node)?;
                }
                Crash::PowerLoss
            }
            _ => Crash::Cut(links(context.nodes, &nodes)),
        };
        let is_cut = matches!(crash, Crash::Cut(_));
        let loses_power = crash == Crash::PowerLoss;
        let crashing = nodes.iter().map(|node| node.0).collect();
        let point = CrashPoint { node, milestone, number, is_after, crash, nodes: crashing };
        if self.is_torn {
            // The scenarios of `crash-points` differ in their moment only.
            let seed = rng.random::<u64>() ^ number.rotate_left(32);
            let () = requests::send(&Request::TearAtCrash(seed))?;
        }
        let () = orders::give(&Order::AwaitCrash(point))?;
        record.installed_time = Some(context.now());
        let seen = Observation::Confirmed {
            evidence: json!({ "awaited": self.moment.to_string() }),
            summary: format!("the tracer waits for the moment: {}", self.moment),
        };
        let quorum_left = context.leaves_quorum(nodes.len());
        let awaited = Awaited { moment: self.moment, is_cut, loses_power, nodes };
        Ok(Installed::new(awaited, seen, quorum_left))
    }
}

/// The links between these nodes and the others, and among them.
fn links(all: &[NodeId], cut_off: &[NodeId]) -> BTreeSet<(u16, u16)> {
    let pairs = all.iter().flat_map(|from| all.iter().map(move |to| (from, to)));
    let is_cut = |(from, to): &(&NodeId, &NodeId)| {
        from != to && (cut_off.contains(from) || cut_off.contains(to))
    };
    pairs.filter(is_cut).map(|(from, to)| (from.0, to.0)).collect()
}

/// A crash that may have happened.
struct Awaited {
    moment: Moment,
    is_cut: bool,
    loses_power: bool,
    nodes: Vec<NodeId>,
}

impl ActiveFault for Awaited {
    fn holds(&self) -> &[NodeId] {
        &self.nodes
    }

    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let crashed: Result<Crashed, _> = orders::give(&Order::EndCrash);
        let mut problems = Vec::new();
        if self.is_cut
            && let Err(error) = context.platform.fabric().heal()
        {
            problems.push(format!("undo the cut: {error}"));
        }
        for &node in self.nodes.iter().filter(|_| !self.is_cut) {
            if matches!(context.platform.process().state(node), ProcessState::Gone { .. })
                && let Err(error) = context.control.restart(node)
            {
                problems.push(format!("bring {node} back: {error}"));
            }
        }
        record.healed_time = Some(context.now());
        if !problems.is_empty() {
            record.heal_failure = Some(problems.join("; "));
        }
        let crashed = match crashed {
            Ok(crashed) => crashed,
            Err(error) => {
                return Observation::Unconfirmed { reason: error.to_string(), evidence: json!({}) };
            }
        };
        let mut evidence = json!(crashed);
        let mut reports = Vec::new();
        for &node in self.nodes.iter().filter(|_| self.loses_power && crashed.time.is_some()) {
            let report = context.control.disk(node).ok().and_then(|disk| disk.last_loss());
            evidence[node.to_string()] = json!({ "disk": report });
            reports.extend(report);
        }
        match crashed.time {
            Some(time) => Observation::Confirmed {
                evidence,
                summary: format!(
                    "the crash came at {:.9} s of the world, with {}",
                    time as f64 / 1e9,
                    losses(crashed.lost, &reports)
                ),
            },
            None => Observation::Unconfirmed {
                reason: format!("the moment never came: {}", self.moment),
                evidence,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_read_as_they_are_written() {
        for text in ["all, after answer 17 of n2", "one, before sync 1 of n3"] {
            assert_eq!(text.parse::<Moment>().map(|it| it.to_string()).as_deref(), Ok(text));
            let found = at_moment(&POWER_LOSS, text, 3).map(|fault| fault.variant());
            assert_eq!(found.as_deref(), Some(text));
        }
        for text in ["all", "one, after answer 0 of n1", "all, after answer 1 of n4", "all, now"] {
            assert!(at_moment(&KILL, text, 3).is_none(), "{text}");
        }
        let torn = "all, before sync 2 of n1, torn";
        assert_eq!(at_moment(&POWER_LOSS, torn, 3).unwrap().variant(), torn);
        assert!(at_moment(&KILL, torn, 3).is_none());
        assert!(at_moment(&super::super::PAUSE, "all, after sync 1 of n1", 3).is_none());
    }

    #[test]
    fn one_node_is_cut_off_in_both_directions() {
        let all = [NodeId(1), NodeId(2), NodeId(3)];
        assert_eq!(links(&all, &all[..1]), [(1, 2), (1, 3), (2, 1), (3, 1)].into());
        assert_eq!(links(&all, &all).len(), 6);
    }
}
