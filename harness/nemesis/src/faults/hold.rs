//! `hold`: the messages of one direction of one link arrive late.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use platform::{Link, NodeId};
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::background::Background;
use super::cut::{all_links, heal_cut, link_names};
use crate::context::{FaultContext, Installed, Observation, PROBE_PATIENCE, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault, FaultKind};
use crate::footprint::{Footprint, Needs};
use crate::network::NetworkClaim;
use crate::record::FaultRecord;

const UNTIL_ELECTION: &str = "until election";

/// Late messages.
pub const HOLD: FaultKind = FaultKind {
    name: "hold",
    about: "Keeps the packets of one direction of one link back, and delivers them all at the heal. \
            Finds code that trusts a vote or an acknowledgement of an earlier term.",
    help: "\
How: a switch in the harness queues the packets, and releases them in order. Needs --platform \
namespaces --fabric nftables, or a simulated run.
Links: from the leader to one node, from one node to the leader, or between two random nodes. A \
step can name them, as in `hold n1 to n2`. With `until election` the hold ends early, once \
another node leads.
Storms: in a simulated run, `hold storm, 1s` holds many links in each election of a system whose \
failover takes 1 s; see docs/reference/faults.md#election-storms.
Evidence: probe packets do not arrive during the fault, and do after it.
Finds: late votes, acknowledgements, entries and snapshots that are taken for new messages.
With --keep-quorum: all variants, on three nodes or more.",
    nodes_min: 2,
    forgets: false,
    requirements: &[],
    variants,
};

fn variants(cluster: ClusterShape) -> Vec<Arc<dyn Fault>> {
    let routes = [Route::FromLeader, Route::ToLeader, Route::Random];
    let all =
        [false, true].map(|until_election| routes.map(|route| Hold { route, until_election }));
    let all = all.into_iter().flatten().filter(|_| cluster.nodes > 2 || !cluster.keep_quorum);
    all.map(|hold| Arc::new(hold) as Arc<dyn Fault>).collect()
}

/// The `hold` fault for a link that a step names. The error describes what is wrong with the step.
pub(crate) fn on_link(
    link: Link,
    parameters: &[String],
    cluster: ClusterShape,
) -> Result<Arc<dyn Fault>, String> {
    if let Some(node) = [link.0, link.1].iter().find(|node| !(1..=cluster.nodes).contains(&node.0))
    {
        return Err(format!("the cluster has no node {node}"));
    }
    if !parameters.is_empty() && parameters != [UNTIL_ELECTION] {
        return Err(format!("only `{UNTIL_ELECTION}` can follow the link"));
    }
    Ok(Arc::new(Hold { route: Route::Named(link), until_election: !parameters.is_empty() }))
}

#[derive(Debug, Clone, Copy)]
enum Route {
    FromLeader,
    ToLeader,
    Random,
    Named(Link),
}

impl Route {
    /// Whether the route includes `link`. Without a leader, any link stands for a link of the leader.
    fn includes(self, link: Link, leader: Option<NodeId>) -> bool {
        match self {
            Route::FromLeader => leader.is_none_or(|leader| link.0 == leader),
            Route::ToLeader => leader.is_none_or(|leader| link.1 == leader),
            Route::Random => true,
            Route::Named(named) => link == named,
        }
    }
}

#[derive(Debug)]
struct Hold {
    route: Route,
    until_election: bool,
}

impl Fault for Hold {
    fn variant(&self) -> String {
        let route = match self.route {
            Route::FromLeader => "from leader".to_owned(),
            Route::ToLeader => "to leader".to_owned(),
            Route::Random => "one way".to_owned(),
            Route::Named((from, to)) => format!("{from} to {to}"),
        };
        if self.until_election { format!("{route}, {UNTIL_ELECTION}") } else { route }
    }

    fn footprint(&self, _: usize) -> Footprint {
        Footprint::on_links(Needs::Nothing)
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let needs_leader =
            self.until_election || matches!(self.route, Route::FromLeader | Route::ToLeader);
        let leader = needs_leader.then(|| context.leader()).flatten();
        let links = all_links(context.nodes).filter(|link| self.route.includes(*link, leader));
        let link @ (from, to) = links.choose(rng).ok_or_else(|| {
            Skipped::new("no link of the requested kind is eligible for this fault")
        })?;
        record.description = format!("hold: packets from {from} to {to}");
        record.targets = vec![from, to];
        record.parameters = json!({ "links": link_names([&link]) });

        let claim = Arc::new(context.network.claim());
        claim.hold(link)?;
        record.installed_time = Some(context.now());
        let seen = probe(&claim, link);
        let election = self.until_election.then(|| release_at_election(&claim, leader, context));
        let election = election.transpose().map_err(|error| Skipped::new(error.to_string()))?;
        Ok(Installed::new(Held { claim, link, election }, seen, context.leaves_quorum(1)))
    }
}

fn probe(claim: &NetworkClaim, link: Link) -> Observation {
    let reason = match claim.fabric().probe(&[link], PROBE_PATIENCE).as_deref() {
        Ok([probe]) if probe.arrived == 0 => {
            let summary = format!("all {} probes were held", probe.sent);
            return Observation::Confirmed {
                evidence: json!({ "probes_held": probe.sent }),
                summary,
            };
        }
        Ok(_) => "probes still arrived".to_owned(),
        Err(error) => format!("cannot probe the link: {error}"),
    };
    Observation::Unconfirmed { reason, evidence: json!({}) }
}

/// Starts a thread that releases the messages at the next election. Its result is the time of the release, if there was
/// one.
fn release_at_election(
    claim: &Arc<NetworkClaim>,
    leader: Option<NodeId>,
    context: &FaultContext<'_>,
) -> std::io::Result<Background<Option<u64>>> {
    let (claim, control, began) = (claim.clone(), context.control.clone(), context.began);
    let nodes = context.nodes.to_vec();
    Background::start("hold", move |stop| {
        let has_successor = || control.leader_among(&nodes).is_some_and(|now| Some(now) != leader);
        // The heal stops the wait, and reports a release that fails.
        let is_released = stop.wait_until(Duration::MAX, has_successor) && claim.release().is_ok();
        is_released.then(|| began.elapsed().as_nanos() as u64)
    })
}

struct Held {
    claim: Arc<NetworkClaim>,
    link: Link,
    election: Option<Background<Option<u64>>>,
}

impl ActiveFault for Held {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let released = self.election.and_then(Background::stop).flatten();
        let seen = heal_cut(&self.claim, &BTreeSet::from([self.link]), None, context, record);
        record.healed_time = released.or(record.healed_time);
        seen
    }
}
