//! A fault as people write it, such as `kill n2` or `delay leader, 200ms`. This is the only parser
//! of the variants of steps. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use tracer::triggers::{Scope, Trigger};

use crate::aim::{in_service, split_service, with_service};
use crate::fault::{ClusterShape, Fault, FaultKind, fault_kind};
use crate::faults::{DELAY, HOLD, LOSS, PARTITION, hold, storm};
use crate::faults::{at_moment, exact, named_command, on_same_node, step_variants};

const EVENTS_HINT: &str = "hint: see docs/reference/faults.md#faults-at-events";
/// The longest delay. The probe of a delay waits for as long.
const DELAY_MAX: Duration = Duration::from_secs(10);
/// The failover times that a storm may be given.
const FAILOVERS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(60);
/// The parameter of a storm that follows the steps of its scenario.
const LISTED: &str = "listed";
/// The role of a random node other than the leader. Every kind that can name a node has it.
pub(crate) const FOLLOWER: &str = "follower";
/// The roles that all faults of whole nodes have.
const NODE_ROLES: [&str; 5] = ["one", "leader", "minority", "majority", "all"];

/// A kind of fault with its target and its parameters.
#[derive(Debug, Clone, PartialEq)]
pub struct FaultSpec {
    /// The kind.
    pub kind: &'static FaultKind,
    /// The nodes or links that the fault hits.
    pub target: Target,
    /// Words after the target, such as `torn` or `incoming`.
    pub(crate) parameters: Vec<String>,
    pub(crate) amount: Option<Amount>,
    /// The service or group to which the fault is limited.
    pub service: Option<String>,
}

/// The nodes or links that a fault hits.
#[derive(Debug, Clone, PartialEq)]
pub enum Target {
    /// The seed chooses the variant.
    Random,
    /// A role or shape, such as `leader` or `halves`, or the name of a custom fault.
    Role(String),
    /// The node that the previous step has hit.
    Same,
    /// Nodes by name. Only a partition has several groups.
    Nodes(Vec<Vec<NodeId>>),
    /// The nodes of an event in a simulation, at which the fault begins.
    Event(Trigger),
    /// The link from one node to another.
    Link(NodeId, NodeId),
    /// Whatever an election storm chooses, in a simulated cluster with this failover time.
    Storm(Duration),
}

/// The strength of a link fault.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Amount {
    /// The shortest and the longest delay.
    Delay(Duration, Duration),
    LossPercent(f64),
}

impl FaultSpec {
    /// Parses the text after the name of the kind.
    ///
    /// # Errors
    /// Fails with the mistake, in words.
    pub fn parse(kind: &'static FaultKind, variant: Option<&str>) -> Result<FaultSpec, String> {
        let mut spec = FaultSpec::new(kind, Target::Random);
        let Some(variant) = variant else { return Ok(spec) };
        if kind.needs_adapter() {
            return Ok(FaultSpec::new(kind, Target::Role(variant.to_owned())));
        }
        let (plain, service) = split_service(variant);
        spec.service = service.map(str::to_owned);
        if Trigger::is_meant(plain) {
            let trigger = plain.parse().map_err(|reason| format!("{reason}\n{EVENTS_HINT}"))?;
            return Ok(FaultSpec { target: Target::Event(trigger), ..spec });
        }
        if let Some(rest) = plain.strip_prefix("storm") {
            let time = rest.strip_suffix(LISTED).map_or(rest, |it| it.trim_end_matches([',', ' ']));
            spec.set_listed(time != rest);
            let time = humantime::parse_duration(time.trim_start_matches([',', ' '])).ok();
            let failover = time.filter(|time| FAILOVERS.contains(time)).ok_or(
                "a storm needs the failover time of the system, of 10ms to 60s\nhint: hold storm, 1s",
            )?;
            return Ok(FaultSpec { target: Target::Storm(failover), ..spec });
        }
        let mut groups = vec![Vec::new()];
        for part in plain.replace('|', " | ").split(',') {
            let mut others = Vec::new();
            for word in part.split_whitespace() {
                let last = groups.len() - 1;
                if word == "|" {
                    groups.push(Vec::new());
                } else if let Ok(node) = NodeId::try_from(word.to_owned()) {
                    groups[last].push(node);
                } else if let Some(amount) = Amount::parse(kind, word)? {
                    if spec.amount.replace(amount).is_some() {
                        return Err("the fault is given two values".to_owned());
                    }
                } else {
                    others.push(word);
                }
            }
            spec.parameters.extend((!others.is_empty()).then(|| others.join(" ")));
        }
        spec.target = match spec.parameters.first().map(String::as_str) {
            _ if *kind == HOLD && groups != [Vec::new()] => link(&groups, &mut spec.parameters)?,
            _ if groups != [Vec::new()] => named(kind, groups)?,
            None if spec.amount.is_some() => Target::Role("all".to_owned()),
            None => Target::Random,
            Some(_) => match spec.parameters.remove(0) {
                role if role == "same" => Target::Same,
                role => Target::Role(role),
            },
        };
        Ok(spec)
    }

    /// Like [`FaultSpec::parse`], for the kind with this name.
    ///
    /// # Errors
    /// Fails with the mistake, in words.
    pub fn named(kind: &str, variant: Option<&str>) -> Result<FaultSpec, String> {
        FaultSpec::parse(fault_kind(kind).map_err(|error| error.to_string())?, variant)
    }

    /// A fault without parameters.
    pub fn new(kind: &'static FaultKind, target: Target) -> FaultSpec {
        FaultSpec { kind, target, parameters: Vec::new(), amount: None, service: None }
    }

    /// The text that [`FaultSpec::parse`] reads; none for a random variant.
    pub fn variant(&self) -> Option<String> {
        let names =
            |group: &Vec<NodeId>| Vec::from_iter(group.iter().map(NodeId::to_string)).join(" ");
        let target = match &self.target {
            Target::Random => return None,
            Target::Role(role) => role.clone(),
            Target::Same => "same".to_owned(),
            Target::Nodes(groups) => Vec::from_iter(groups.iter().map(names)).join(" | "),
            Target::Link(from, to) => format!("{from} to {to}"),
            Target::Event(trigger) => trigger.to_string(),
            Target::Storm(failover) => format!("storm, {}ms", failover.as_millis()),
        };
        let mut parts = vec![target];
        parts.extend(self.parameters.iter().cloned());
        parts.extend(self.amount.map(|amount| amount.to_string()));
        Some(with_service(&parts.join(", "), self.service.as_deref()))
    }

    /// The event at which the fault begins, if it waits for an event.
    pub fn trigger(&self) -> Option<&Trigger> {
        match &self.target {
            Target::Event(trigger) => Some(trigger),
            _ => None,
        }
    }

    /// The failover time of the fault, if it is an election storm.
    pub fn storm(&self) -> Option<Duration> {
        match self.target {
            Target::Storm(failover) => Some(failover),
            _ => None,
        }
    }

    /// Whether the fault is a storm that makes no decisions, and follows the named faults of its kind instead.
    pub fn is_listed_storm(&self) -> bool {
        self.storm().is_some() && self.has_parameters()
    }

    /// Makes a storm a listed one, or one that decides by itself.
    pub fn set_listed(&mut self, is_listed: bool) {
        self.parameters = Vec::from_iter(is_listed.then(|| LISTED.to_owned()));
    }

    /// Whether words such as `torn` follow the target.
    pub fn has_parameters(&self) -> bool {
        !self.parameters.is_empty()
    }

    /// The nodes that the fault names as its target.
    pub fn named_nodes(&self) -> Vec<NodeId> {
        match &self.target {
            Target::Nodes(groups) => groups.concat(),
            Target::Link(from, to) => vec![*from, *to],
            _ => Vec::new(),
        }
    }

    /// The most similar fault that waits neither for an event nor for another step.
    #[must_use]
    pub fn without_trigger(&self) -> FaultSpec {
        match &self.target {
            Target::Event(trigger) => FaultSpec::on_role(
                self.kind,
                match trigger.scope {
                    Scope::All => "all",
                    Scope::Majority | Scope::Others => "majority",
                    _ => "one",
                },
            ),
            Target::Storm(_) if *self.kind == HOLD => FaultSpec::on_role(self.kind, "from leader"),
            Target::Storm(_) => FaultSpec::on_role(self.kind, "one"),
            Target::Same => FaultSpec { target: Target::Role("one".to_owned()), ..self.clone() },
            _ => self.clone(),
        }
    }

    /// A fault of another kind on the same nodes, as far as that kind allows.
    #[must_use]
    pub fn with_kind(&self, kind: &'static FaultKind) -> FaultSpec {
        let changed = match &self.target {
            Target::Event(trigger) => {
                let mut trigger = trigger.clone();
                trigger.is_torn = false;
                // The tracer cannot pause a node before a sync.
                trigger.is_after |=
                    *kind == crate::faults::PAUSE && trigger.kind == tracer::events::Kind::Sync;
                FaultSpec::new(kind, Target::Event(trigger))
            }
            Target::Nodes(groups) => FaultSpec::new(kind, Target::Nodes(groups[..1].to_vec())),
            Target::Storm(_) if kind.forgets => FaultSpec::new(kind, self.target.clone()),
            Target::Role(role) if role == FOLLOWER => FaultSpec::new(kind, self.target.clone()),
            Target::Role(role) if NODE_ROLES.contains(&role.as_str()) => {
                FaultSpec::on_role(kind, role)
            }
            _ => FaultSpec::on_role(kind, "one"),
        };
        FaultSpec { service: self.service.clone(), ..changed }
    }

    fn on_role(kind: &'static FaultKind, role: &str) -> FaultSpec {
        if *kind != PARTITION {
            return FaultSpec::new(kind, Target::Role(role.to_owned()));
        }
        let shape = if matches!(role, "one" | "leader") { role } else { "halves" };
        let parameters = vec!["both".to_owned()];
        FaultSpec { parameters, ..FaultSpec::new(kind, Target::Role(shape.to_owned())) }
    }

    /// The fault in this cluster. `random` chooses the variant of [`Target::Random`].
    ///
    /// # Errors
    /// Fails with the reason, and perhaps a hint.
    pub fn resolve_fault(
        &self,
        cluster: ClusterShape,
        random: u64,
    ) -> Result<Arc<dyn Fault>, String> {
        let kind = self.kind;
        if let Some(service) = &self.service {
            let plain = FaultSpec { service: None, ..self.clone() };
            return Ok(in_service(plain.resolve_fault(cluster, random)?, service));
        }
        let text = self.variant().unwrap_or_default();
        let found = match &self.target {
            Target::Random => {
                let variants = (kind.variants)(cluster);
                variants.get((random % variants.len().max(1) as u64) as usize).cloned()
            }
            Target::Event(trigger) => {
                let fault = at_moment(kind, trigger, cluster.nodes);
                return fault.map_err(|reason| format!("{reason}\n{EVENTS_HINT}"));
            }
            Target::Same => on_same_node(kind, &text, cluster)
                .or_else(|| on_same_node(kind, &format!("{text}, both"), cluster)),
            Target::Link(from, to) => {
                return hold::on_link((*from, *to), &self.parameters, cluster);
            }
            Target::Storm(failover) => return storm::storm(self, *failover, cluster),
            Target::Nodes(groups) => return exact::on_nodes(self, groups, cluster),
            Target::Role(role) => match self.listed_variant(role, cluster) {
                Some(fault) if self.amount.is_some() => Some(exact::wrap(self, fault)),
                None if role == FOLLOWER && !kind.needs_adapter() => {
                    return exact::on_follower(self, cluster);
                }
                listed => listed.or_else(|| named_command(kind, role)),
            },
        };
        found.ok_or_else(|| self.no_such_variant(cluster))
    }

    /// The variant with this role and the parameters. Parameters that are left out get their first
    /// value, as `both` in `partition leader`.
    pub(crate) fn listed_variant(
        &self,
        role: &str,
        cluster: ClusterShape,
    ) -> Option<Arc<dyn Fault>> {
        let text =
            self.parameters.iter().fold(role.to_owned(), |text, word| format!("{text}, {word}"));
        let variants = step_variants(self.kind, cluster);
        let whole = variants.iter().find(|fault| fault.variant() == text);
        let start = format!("{text}, ");
        whole.or_else(|| variants.iter().find(|fault| fault.variant().starts_with(&start))).cloned()
    }

    pub(crate) fn no_such_variant(&self, cluster: ClusterShape) -> String {
        format!(
            "{} has no variant {:?} in this cluster\nhint: one of {}",
            self.kind.name,
            self.variant().unwrap_or_else(|| "any".to_owned()),
            known_variants(self.kind, cluster)
        )
    }
}

// An amount is never NaN.
impl Eq for FaultSpec {}

/// The form of `--faults`, such as `kill leader`.
impl fmt::Display for FaultSpec {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.kind.name)?;
        self.variant().iter().try_for_each(|variant| write!(formatter, " {variant}"))
    }
}

/// The variants of a kind, for an error message.
fn known_variants(kind: &FaultKind, cluster: ClusterShape) -> String {
    let variants = step_variants(kind, cluster);
    let mut known = Vec::from_iter(variants.iter().map(|fault| format!("{:?}", fault.variant())));
    known.dedup();
    if known.is_empty() { "none".to_owned() } else { known.join(", ") }
}

/// Takes the word `to` of `n1 to n2` out of the parameters.
fn link(groups: &[Vec<NodeId>], parameters: &mut Vec<String>) -> Result<Target, String> {
    match groups.concat()[..] {
        [from, to] if from != to && parameters.first().is_some_and(|word| word == "to") => {
            parameters.remove(0);
            Ok(Target::Link(from, to))
        }
        _ => Err("it names no link\nhint: hold n1 to n2".to_owned()),
    }
}

fn named(kind: &FaultKind, groups: Vec<Vec<NodeId>>) -> Result<Target, String> {
    if groups.len() > 1 && *kind != PARTITION {
        return Err("only a partition has groups with `|`".to_owned());
    }
    if groups.iter().any(Vec::is_empty) {
        return Err("a group has no node\nhint: partition n1 n2 | n3".to_owned());
    }
    let mut seen = BTreeSet::new();
    match groups.iter().flatten().find(|node| !seen.insert(**node)) {
        Some(node) => Err(format!("it names {node} twice")),
        None => Ok(Target::Nodes(groups)),
    }
}

impl Amount {
    /// Parses the strength of a fault. `None` if the word is not meant as an amount.
    fn parse(kind: &FaultKind, word: &str) -> Result<Option<Amount>, String> {
        if !word.starts_with(|first: char| first.is_ascii_digit()) {
            Ok(None)
        } else if *kind == DELAY {
            let (least, most) = word.split_once("..").unwrap_or((word, word));
            let millis = |text| Some(humantime::parse_duration(text).ok()?.as_millis());
            let range = millis(least).zip(millis(most));
            let (least, most) = range
                .filter(|(least, most)| least <= most && (1..=DELAY_MAX.as_millis()).contains(most))
                .ok_or_else(|| {
                    format!("{word:?} is not a delay such as 200ms or 0ms..80ms, of 1ms to 10s")
                })?;
            let [least, most] = [least, most].map(|time| Duration::from_millis(time as u64));
            Ok(Some(Amount::Delay(least, most)))
        } else if *kind == LOSS {
            let percent = word.strip_suffix('%').and_then(|number| number.parse().ok());
            let percent = percent.filter(|percent| (0.1..=100.0).contains(percent));
            let percent = percent.ok_or_else(|| {
                format!("{word:?} is not a percentage such as 20%, of 0.1% to 100%")
            })?;
            Ok(Some(Amount::LossPercent(percent)))
        } else {
            Ok(None)
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Delay(least, most) if least == most => {
                write!(formatter, "{}ms", most.as_millis())
            }
            Amount::Delay(least, most) => {
                write!(formatter, "{}ms..{}ms", least.as_millis(), most.as_millis())
            }
            Amount::LossPercent(percent) => write!(formatter, "{percent}%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::FAULTS;

    const THREE: ClusterShape = ClusterShape { nodes: 3, keep_quorum: false };

    fn planned(text: &str, cluster: ClusterShape) -> Result<String, String> {
        let (kind, variant) = text.split_once(' ').unwrap();
        Ok(FaultSpec::parse(fault_kind(kind).unwrap(), Some(variant))?
            .resolve_fault(cluster, 0)?
            .variant())
    }

    #[test]
    fn every_listed_variant_means_itself() {
        let five = ClusterShape { nodes: 5, ..THREE };
        for kind in FAULTS {
            for variant in step_variants(kind, five).iter().map(|fault| fault.variant()) {
                assert_eq!(planned(&format!("{} {variant}", kind.name), five), Ok(variant));
            }
        }
    }

    #[test]
    fn people_can_name_nodes_and_amounts() {
        for (text, stored) in [
            ("kill n2", "n2"),
            ("pause n1,n3", "n1 n3"),
            ("power-loss n2 torn", "n2, torn"),
            ("partition n1 n2|n3", "n1 n2 | n3"),
            ("partition n1, incoming", "n1, incoming"),
            ("partition leader", "leader, both"),
            ("delay 200ms", "all, 200ms"),
            ("delay 0s..80ms", "all, 0ms..80ms"),
            ("kill storm, 1s, listed", "storm, 1000ms, listed"),
            ("hold storm 1s", "storm, 1000ms"),
            ("delay 1.5s n2", "n2, 1500ms"),
            ("loss to leader 20%", "to leader, 20%"),
            ("kill n2, in db", "n2, in db"),
            ("loss 0.5%", "all, 0.5%"),
            ("pause follower", "follower"),
            ("partition follower, incoming", "follower, incoming"),
            ("delay follower 20ms", "follower, 20ms"),
        ] {
            assert_eq!(planned(text, THREE).as_deref(), Ok(stored));
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, reason) in [
            ("kill n4", "no node n4"),
            ("kill n1 n1", "n1 twice"),
            ("kill n1 | n2", "only a partition"),
            ("kill n1, torn", "no variant"),
            ("partition n1 |", "has no node"),
            ("partition n1 n2 n3", "cuts nothing"),
            ("delay 200", "not a delay"),
            ("delay 2s..1s", "not a delay"),
            ("hold storm", "needs the failover time"),
            ("pause storm, 1s", "only hold, kill and power-loss"),
            ("loss 120%", "not a percentage"),
            ("kill follower, torn", "\"follower, torn\""),
            ("client-pause n1", "cannot name nodes"),
            ("wipe n1 n2", "one node"),
        ] {
            let error = planned(text, THREE).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
        let careful = ClusterShape { keep_quorum: true, ..THREE };
        for text in ["kill n1 n2", "partition n1 | n2 | n3"] {
            assert!(planned(text, careful).unwrap_err().contains("--keep-quorum"));
        }
    }
}
