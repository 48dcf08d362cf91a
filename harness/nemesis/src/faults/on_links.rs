//! Faults of links, such as delay or loss: measure packets before, during and after the fault.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::{
    Link, LinkConditions, LinkCounters, LinkMeasurement, NodeId, PacketTrain, PlatformError,
};
use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde_json::{Value, json};
use workloads::plural::format_count;

use super::cut::link_names;
use super::link_selector::LinkSelector;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault};
use crate::footprint::{Footprint, Needs};
use crate::network::NetworkClaim;
use crate::record::FaultRecord;
use crate::spec::Amount;

/// The timeout for the first packet between the nodes that the fault affects.
const TRAFFIC_PATIENCE: Duration = Duration::from_secs(2);
const TRAFFIC_POLL: Duration = Duration::from_millis(20);

/// Probes of links after the heal.
const AFTERWARDS: PacketTrain = PacketTrain {
    packets: 10,
    size: 100,
    spacing: Duration::from_millis(1),
    patience: Duration::from_millis(250),
};

/// A link fault.
pub(super) trait LinkFault: fmt::Debug + Clone + Copy + Send + Sync + 'static {
    /// The name of the kind.
    const NAME: &'static str;
    /// The condition that the fault's probe needs.
    const NEEDS: Needs = Needs::FreeLinks;

    /// Draws the conditions.
    fn draw(self, rng: &mut ChaCha8Rng) -> LinkConditions;

    /// The conditions in words: `30 ms`.
    fn words(self, conditions: &LinkConditions) -> String;

    /// Checks whether the conditions are met. Returns a sentence about it, or the reason why they
    /// are not confirmed.
    fn confirm(
        self,
        conditions: &LinkConditions,
        probes: &mut LinkProbes<'_>,
    ) -> Result<String, String>;
}

/// A planned link fault.
#[derive(Debug)]
struct OnLinks<F> {
    fault: F,
    selector: LinkSelector,
}

/// One variant for each link selector that makes sense for this cluster.
pub(super) fn on_links<F: LinkFault>(fault: F, cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let of_selector = |selector| Arc::new(OnLinks { fault, selector }) as Arc<dyn Fault>;
    LinkSelector::variants(cluster).into_iter().map(of_selector).collect()
}

impl<F: LinkFault> Fault for OnLinks<F> {
    fn variant(&self) -> String {
        self.selector.variant().to_owned()
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::on_links(F::NEEDS)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let conditions = match context.amount {
            None => self.fault.draw(rng),
            Some(Amount::Delay(least, most)) => {
                let jitter = (most - least) / 2;
                LinkConditions { delay: least + jitter, jitter, ..LinkConditions::NONE }
            }
            Some(Amount::LossPercent(percent)) => {
                LinkConditions { loss: percent / 100.0, ..LinkConditions::NONE }
            }
        };
        let selection = self.selector.select(context, rng);
        let words = self.fault.words(&conditions);
        record.description = format!("{}: {words} {}", F::NAME, selection.words);
        record.targets = selection.targets;
        record.parameters = json!({
            "links": link_names(&selection.links),
            "conditions": conditions,
        });
        let claim = context.network.claim();
        let before = Counts::now(&claim, context.nodes);
        let shaped = selection.links.iter().map(|&link| (link, conditions)).collect();
        let seed = rng.next_u64();
        claim.shape(&shaped, seed)?;
        record.installed_time = Some(context.now());
        let fault = ActiveOnLinks { claim, links: shaped, before };
        let seen = fault.confirm(self.fault, &conditions, context.nodes);
        Ok(Installed::new(fault, seen, true))
    }
}

/// Links with an active fault.
struct ActiveOnLinks {
    claim: NetworkClaim,
    links: BTreeMap<Link, LinkConditions>,
    before: Counts,
}

impl ActiveOnLinks {
    fn confirm<F: LinkFault>(
        &self,
        fault: F,
        conditions: &LinkConditions,
        nodes: &[NodeId],
    ) -> Observation {
        let links = self.claim.alone_on(self.links.keys().copied());
        if links.is_empty() {
            let reason = "other faults act on all of its links, so that probes cannot confirm it";
            return Observation::Unconfirmed { reason: reason.to_owned(), evidence: json!({}) };
        }
        let mut probes = LinkProbes {
            claim: &self.claim,
            links,
            nodes,
            before: self.before,
            evidence: json!({}),
        };
        let seen = fault.confirm(conditions, &mut probes);
        let evidence = probes.evidence;
        match seen {
            Ok(summary) => Observation::Confirmed { evidence, summary },
            Err(reason) => Observation::Unconfirmed { reason, evidence },
        }
    }
}

impl ActiveFault for ActiveOnLinks {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let counts = Counts::now(&self.claim, context.nodes).since(self.before);
        let healed = self.claim.release();
        record.healed_time = Some(context.now());
        let evidence = json!({ "meanwhile": counts });
        if let Err(error) = healed {
            let reason = format!("cannot heal the links: {error}");
            record.heal_failure = Some(reason.clone());
            return Observation::Unconfirmed { reason, evidence };
        }
        let links = self.claim.alone_on(self.links.keys().copied());
        let measured = match self.claim.fabric().measure(&links, AFTERWARDS) {
            Ok(measured) => measured,
            Err(error) => {
                let reason = format!("probe the healed links: {error}");
                return Observation::Unconfirmed { reason, evidence };
            }
        };
        let pooled = PooledProbeResults::of(&measured);
        let evidence = json!({ "meanwhile": counts, "measured": pooled });
        let silent = measured.iter().find(|link| link.arrived == 0);
        if let Some(LinkMeasurement { from, to, .. }) = silent {
            let reason = format!("after the heal nothing arrived from {from} at {to}");
            return Observation::Unconfirmed { reason, evidence };
        }
        if pooled.duplicates > 0 {
            let reason = "after the heal packets still arrived twice".to_owned();
            return Observation::Unconfirmed { reason, evidence };
        }
        let summary = format!(
            "{}; after the heal {} of {} probes arrived",
            counts.words(),
            pooled.arrived,
            pooled.sent
        );
        Observation::Confirmed { evidence, summary }
    }
}

/// Probes of links on which no other fault acts.
pub(super) struct LinkProbes<'a> {
    claim: &'a NetworkClaim,
    links: Vec<Link>,
    nodes: &'a [NodeId],
    before: Counts,
    evidence: Value,
}

impl LinkProbes<'_> {
    /// Sends a train of packets over each link.
    ///
    /// # Errors
    /// Fails if the packets cannot be sent.
    pub(super) fn measure(&mut self, train: PacketTrain) -> Result<Vec<LinkMeasurement>, String> {
        let measured = self
            .claim
            .fabric()
            .measure(&self.links, train)
            .map_err(|error: PlatformError| format!("cannot probe the links: {error}"))?;
        self.evidence["measured"] = json!(PooledProbeResults::of(&measured));
        if self.links.len() == 1 {
            self.evidence["links"] = json!(measured);
        }
        Ok(measured)
    }

    /// Sends `packets` probes over all links together, and sums up the results.
    ///
    /// # Errors
    /// Fails if the packets cannot be sent.
    pub(super) fn sample(&mut self, packets: u32) -> Result<PooledProbeResults, String> {
        let links = u32::try_from(self.links.len()).unwrap_or(u32::MAX);
        let train = PacketTrain {
            packets: packets.div_ceil(links).max(10),
            size: 100,
            spacing: Duration::from_millis(2),
            patience: Duration::from_millis(200),
        };
        self.measure(train).map(|measured| PooledProbeResults::of(&measured))
    }

    /// Waits, for a limited time, until the counts since the fault began satisfy the condition.
    /// Returns the last counts.
    pub(super) fn await_counts(&mut self, wanted: impl Fn(&Counts) -> bool) -> Counts {
        let deadline = Instant::now() + TRAFFIC_PATIENCE;
        loop {
            let counts = Counts::now(self.claim, self.nodes).since(self.before);
            if wanted(&counts) || Instant::now() >= deadline {
                self.evidence["counts"] = json!(counts);
                return counts;
            }
            std::thread::sleep(TRAFFIC_POLL);
        }
    }
}

/// Counters of the network and of the nodes' kernels.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Counts {
    /// Packets carried by the switch.
    pub(super) carried: LinkCounters,
    /// TCP connections that nodes lost to a reset.
    pub(super) connections_reset: u64,
    /// Segments that nodes dropped because of their checksum.
    pub(super) checksum_errors: u64,
}

impl Counts {
    fn now(claim: &NetworkClaim, nodes: &[NodeId]) -> Counts {
        let fabric = claim.fabric();
        let mut counts = Counts { carried: fabric.carried(), ..Counts::default() };
        for tcp in nodes.iter().filter_map(|&node| fabric.tcp_counters(node).ok()) {
            counts.connections_reset += tcp.resets;
            counts.checksum_errors += tcp.checksum_errors;
        }
        counts
    }

    fn since(self, earlier: Counts) -> Counts {
        Counts {
            carried: self.carried.since(earlier.carried),
            connections_reset: self.connections_reset.saturating_sub(earlier.connections_reset),
            checksum_errors: self.checksum_errors.saturating_sub(earlier.checksum_errors),
        }
    }

    /// The counts in words: `812 packets affected: 79 lost`.
    fn words(&self) -> String {
        let LinkCounters {
            packets,
            lost,
            duplicated,
            reordered,
            corrupted,
            reset,
            forgotten,
            overflowed,
        } = self.carried;
        let parts = [
            (lost, "lost"),
            (duplicated, "sent twice"),
            (reordered, "held back"),
            (corrupted, "corrupted"),
            (reset, "answered by resets"),
            (forgotten, "of old connections dropped"),
            (overflowed, "dropped from full queues"),
        ];
        let mut parts: Vec<String> = parts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} {what}"))
            .collect();
        if self.connections_reset > 0 {
            parts.push(format!("{} reset", format_count(self.connections_reset, "connection")));
        }
        if self.checksum_errors > 0 {
            let errors = format_count(self.checksum_errors, "wrong checksum");
            parts.push(format!("{errors} seen by nodes"));
        }
        let packets = format_count(packets, "packet");
        if parts.is_empty() {
            format!("{packets} affected")
        } else {
            format!("{packets} affected: {}", parts.join(", "))
        }
    }
}

/// Results of the probes over all links together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct PooledProbeResults {
    pub(super) sent: u32,
    pub(super) arrived: u32,
    pub(super) duplicates: u32,
    pub(super) overtaken: u32,
    /// The median of the links' median delays.
    pub(super) delay: Option<Duration>,
}

impl PooledProbeResults {
    fn of(measured: &[LinkMeasurement]) -> PooledProbeResults {
        let mut delays: Vec<Duration> = measured.iter().filter_map(|link| link.delay).collect();
        delays.sort_unstable();
        PooledProbeResults {
            sent: measured.iter().map(|link| link.sent).sum(),
            arrived: measured.iter().map(|link| link.arrived).sum(),
            duplicates: measured.iter().map(|link| link.duplicates).sum(),
            overtaken: measured.iter().map(|link| link.overtaken).sum(),
            delay: delays.get(delays.len() / 2).copied(),
        }
    }
}

/// Whether `count` of `sent` fits a probability, within four standard deviations and two packets.
pub(super) fn is_about(count: u32, sent: u32, chance: f64) -> bool {
    let sent = f64::from(sent);
    let deviation = (sent * chance * (1.0 - chance)).sqrt();
    (f64::from(count) - sent * chance).abs() <= 4.0 * deviation + 2.0
}

/// Draws one of these values, all equally likely.
pub(super) fn one_of<T: Copy>(values: &[T], rng: &mut ChaCha8Rng) -> T {
    values[rng.random_range(0..values.len())]
}

/// Formats a probability: `30%`, `2.5%`.
pub(super) fn format_percent(chance: f64) -> String {
    format!("{}%", (chance * 10_000.0).round() / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_taken_for_a_chance_only_if_it_is_near() {
        assert!(is_about(30, 100, 0.3) && is_about(45, 100, 0.3) && is_about(15, 100, 0.3));
        assert!(!is_about(0, 100, 0.3) && !is_about(60, 100, 0.3));
        assert!(!is_about(0, 200, 0.1), "no loss at all is not taken for ten percent");
    }

    #[test]
    fn chances_are_printed_in_percent() {
        assert_eq!([0.3, 0.025, 1.0].map(format_percent), ["30%", "2.5%", "100%"]);
    }

    #[test]
    fn counts_say_only_what_happened() {
        let mut counts = Counts::default();
        assert_eq!(counts.words(), "0 packets affected");
        counts.carried = LinkCounters { packets: 9, lost: 2, ..LinkCounters::default() };
        assert_eq!(counts.words(), "9 packets affected: 2 lost");
    }
}
