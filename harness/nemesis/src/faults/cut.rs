//! Links that are cut: shared by the partition faults. Probes check that packets stop, and that
//! they flow again after the heal.

use std::collections::BTreeSet;
use std::time::Duration;

use platform::{Link, NodeId, ProbeResult};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::grudge::{Direction, Grudge, GrudgeError, PartitionShape, grudge_beside};
use crate::context::{FaultContext, Installed, Observation, PROBE_PATIENCE, Skipped};
use crate::fault::ActiveFault;
use crate::network::NetworkClaim;
use crate::record::FaultRecord;

/// Timeout for healed links that seemed silent. A busy machine can stall the first probe.
const SECOND_PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Cuts links until the fault heals.
pub(super) fn install_cut(
    links: BTreeSet<Link>,
    quorum_left: bool,
    context: &FaultContext<'_>,
    record: &mut FaultRecord,
) -> Result<Installed, Skipped> {
    let claim = context.network.claim();
    let dropped_before = claim.fabric().dropped();
    claim.cut(&links)?;
    record.installed_time = Some(context.now());
    let seen = probe_cut(&claim, &links, context.nodes);
    Ok(Installed::new(Cut { claim, links, dropped_before }, seen, quorum_left))
}

/// Draws a grudge and writes its description and targets into the record.
///
/// # Errors
/// Fails if the nodes allow no such grudge. The record has its description all the same.
pub(super) fn choose_grudge(
    what: &str,
    shape: PartitionShape,
    direction: Direction,
    context: &FaultContext<'_>,
    rng: &mut ChaCha8Rng,
    record: &mut FaultRecord,
) -> Result<Grudge, GrudgeError> {
    record.description = format!("{what}: {shape}");
    let named = match shape {
        PartitionShape::Leader | PartitionShape::LeaderMinority => context.leader(),
        PartitionShape::Same => context.same_node().ok(),
        _ => None,
    };
    let others = context.aim.map_or(&[][..], |aim| &aim.others);
    let grudge = grudge_beside(shape, direction, [context.nodes, others], named, rng)?;
    record.description = format!("{what}: {}", grudge.description);
    record.targets.clone_from(&grudge.targets);
    Ok(grudge)
}

/// Names of links for the record, such as `n1->n2`.
pub(super) fn link_names<'a>(links: impl IntoIterator<Item = &'a Link>) -> Vec<String> {
    links.into_iter().map(|(from, to)| format!("{from}->{to}")).collect()
}

/// All links between these nodes.
pub(super) fn all_links(nodes: &[NodeId]) -> impl Iterator<Item = Link> {
    nodes.iter().flat_map(|&a| nodes.iter().filter(move |&&b| a != b).map(move |&b| (a, b)))
}

/// The links from and to a node.
pub(super) fn links_of(node: NodeId, nodes: &[NodeId]) -> impl Iterator<Item = Link> {
    all_links(nodes).filter(move |&(from, to)| from == node || to == node)
}

/// Links that are cut.
struct Cut {
    claim: NetworkClaim,
    links: BTreeSet<Link>,
    dropped_before: Option<u64>,
}

impl ActiveFault for Cut {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        heal_cut(&self.claim, &self.links, self.dropped_before, context, record)
    }
}

/// Releases a claim that cut these links at some time, and probes whether packets flow over them.
pub(super) fn heal_cut(
    claim: &NetworkClaim,
    links: &BTreeSet<Link>,
    dropped_before: Option<u64>,
    context: &FaultContext<'_>,
    record: &mut FaultRecord,
) -> Observation {
    let fabric = claim.fabric();
    let dropped = match (fabric.dropped(), dropped_before) {
        (Some(after), Some(before)) => Some(after.saturating_sub(before)),
        _ => None,
    };
    let healed = claim.release();
    record.healed_time = Some(context.now());
    if let Err(error) = healed {
        let reason = format!("cannot heal the partition: {error}");
        record.heal_failure = Some(reason.clone());
        return Observation::Unconfirmed { reason, evidence: json!({}) };
    }
    let links = claim.alone_on(links.iter().copied());
    let has_silent = |probes: &Vec<ProbeResult>| probes.iter().any(|probe| probe.arrived == 0);
    let mut probed = fabric.probe(&links, PROBE_PATIENCE);
    if probed.as_ref().is_ok_and(has_silent) {
        probed = fabric.probe(&links, SECOND_PROBE_TIMEOUT);
    }
    let probes = match probed {
        Ok(probes) => probes,
        Err(error) => {
            let reason = format!("cannot probe the healed links: {error}");
            return Observation::Unconfirmed { reason, evidence: json!({}) };
        }
    };
    let (sent, arrived) = totals(&probes);
    let evidence =
        json!({ "probes_sent": sent, "probes_arrived": arrived, "packets_dropped": dropped });
    let silent: Vec<&ProbeResult> = probes.iter().filter(|probe| probe.arrived == 0).collect();
    if let Some(probe) = silent.first() {
        let reason = format!("after the heal nothing arrived from {} at {}", probe.from, probe.to);
        return Observation::Unconfirmed { reason, evidence };
    }
    let packets = match dropped {
        Some(dropped) => format!("{dropped} packets dropped meanwhile, "),
        None => String::new(),
    };
    let summary = format!("{packets}after the heal {arrived} of {sent} probes arrived");
    Observation::Confirmed { evidence, summary }
}

/// Probes all links, cut or not.
pub(super) fn probe_cut(
    claim: &NetworkClaim,
    links: &BTreeSet<Link>,
    nodes: &[NodeId],
) -> Observation {
    let cut: Vec<Link> = links.iter().copied().collect();
    let open = claim.alone_on(all_links(nodes).filter(|link| !links.contains(link)));
    // Cut and open links are probed apart, because probes of cut links take the full timeout.
    let fabric = claim.fabric();
    let probed = fabric
        .probe(&cut, PROBE_PATIENCE)
        .and_then(|cut_probes| Ok((cut_probes, fabric.probe(&open, PROBE_PATIENCE)?)));
    let (cut_probes, open_probes) = match probed {
        Ok(probes) => probes,
        Err(error) => {
            let reason = format!("cannot probe the cut links: {error}");
            return Observation::Unconfirmed { reason, evidence: json!({}) };
        }
    };
    let (cut_sent, cut_arrived) = totals(&cut_probes);
    let (open_sent, open_arrived) = totals(&open_probes);
    let evidence: Value = json!({
        "cut_links": cut.len(),
        "cut_probes_sent": cut_sent,
        "cut_probes_arrived": cut_arrived,
        "open_links": open.len(),
        "open_probes_sent": open_sent,
        "open_probes_arrived": open_arrived,
    });
    if cut_arrived > 0 {
        let reason = format!("{cut_arrived} of {cut_sent} probes still arrived over cut links");
        return Observation::Unconfirmed { reason, evidence };
    }
    let others = match open.len() {
        0 => String::new(),
        _ => format!(", {open_arrived} of {open_sent} arrived over the other links"),
    };
    let summary = format!(
        "{} cut: {cut_sent} of {cut_sent} probes lost{others}",
        workloads::plural::format_count(cut.len() as u64, "link"),
    );
    Observation::Confirmed { evidence, summary }
}

fn totals(probes: &[ProbeResult]) -> (u32, u32) {
    (probes.iter().map(|probe| probe.sent).sum(), probes.iter().map(|probe| probe.arrived).sum())
}
