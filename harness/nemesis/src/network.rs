//! The network as shared by concurrent faults: each holds a claim, and the fabric gets the union of
//! all claims.
//!
//! ```text
//! partition ── claim: cut n1>n2 ────────┐
//! delay ────── claim: n1>n2 30 ms ──────┼──> cuts together, conditions added up ──> Fabric
//! loss ─────── claim: n1>n2 10% ────────┘
//! ```
//!
//! Invariant: the effects of a claim end with the claim, and no other effects do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use platform::{Fabric, Link, LinkConditions, Platform, PlatformError};

/// The network between the nodes, shared by all faults.
pub(super) struct Network {
    platform: Arc<dyn Platform>,
    claims: Mutex<Claims>,
}

#[derive(Default)]
struct Claims {
    next: u64,
    by_owner: BTreeMap<u64, LinkEffects>,
}

/// Cuts and conditions that one fault asks for.
#[derive(Debug, Clone, Default)]
struct LinkEffects {
    cut: BTreeSet<Link>,
    /// A link whose packets are held back. That link must have an entry in `conditions` too.
    held: Option<Link>,
    conditions: BTreeMap<Link, LinkConditions>,
}

/// One fault's changes to the network. Dropping the claim undoes them.
#[must_use = "the effects of a claim end when it is dropped"]
pub(super) struct NetworkClaim {
    network: Arc<Network>,
    owner: u64,
}

impl Network {
    /// A network without claims.
    pub(super) fn new(platform: Arc<dyn Platform>) -> Arc<Network> {
        Arc::new(Network { platform, claims: Mutex::default() })
    }

    /// A new claim, without effects.
    pub(super) fn claim(self: &Arc<Network>) -> NetworkClaim {
        let mut claims = self.claims.lock();
        claims.next += 1;
        let owner = claims.next;
        NetworkClaim { network: Arc::clone(self), owner }
    }

    /// Whether a fault cuts any link.
    pub(super) fn has_cuts(&self) -> bool {
        let claims = self.claims.lock();
        claims.by_owner.values().any(|effects| !effects.cut.is_empty())
    }

    /// Changes the claim of `owner`, and applies the union of all claims.
    fn change(
        &self,
        owner: u64,
        seed: u64,
        change: impl FnOnce(&mut LinkEffects),
    ) -> Result<(), PlatformError> {
        // Locked until the fabric has applied it, so that the last change is the one in force.
        let mut claims = self.claims.lock();
        let before = (claims.cuts(), claims.conditions(), claims.held());
        change(claims.by_owner.entry(owner).or_default());
        if claims.by_owner[&owner].is_empty() {
            claims.by_owner.remove(&owner);
        }
        let (cuts, conditions) = (claims.cuts(), claims.conditions());
        let fabric = self.platform.fabric();
        if before.0 != cuts {
            fabric.cut(&cuts)?;
        }
        if before.1 != conditions {
            fabric.shape(&conditions, seed)?;
        }
        let held = claims.held();
        if before.2 != held {
            fabric.hold(&held)?;
        }
        Ok(())
    }
}

impl Claims {
    fn cuts(&self) -> BTreeSet<Link> {
        self.by_owner.values().flat_map(|wanted| wanted.cut.iter().copied()).collect()
    }

    fn held(&self) -> BTreeSet<Link> {
        self.by_owner.values().filter_map(|wanted| wanted.held).collect()
    }

    fn conditions(&self) -> BTreeMap<Link, LinkConditions> {
        let mut all = BTreeMap::new();
        for wanted in self.by_owner.values() {
            for (&link, &conditions) in &wanted.conditions {
                let sum = all.entry(link).or_insert(LinkConditions::NONE);
                *sum = sum.and(conditions);
            }
        }
        all
    }
}

impl LinkEffects {
    fn is_empty(&self) -> bool {
        self.cut.is_empty() && self.conditions.is_empty()
    }

    fn touches(&self, link: Link) -> bool {
        self.cut.contains(&link) || self.conditions.contains_key(&link)
    }
}

impl NetworkClaim {
    /// Cuts exactly these links for this claim, in place of its earlier cuts.
    pub(super) fn cut(&self, links: &BTreeSet<Link>) -> Result<(), PlatformError> {
        self.network.change(self.owner, 0, |wanted| wanted.cut.clone_from(links))
    }

    /// Shapes exactly these links for this claim; see [`Fabric::shape`].
    pub(super) fn shape(
        &self,
        conditions: &BTreeMap<Link, LinkConditions>,
        seed: u64,
    ) -> Result<(), PlatformError> {
        let conditions = conditions.clone();
        self.network.change(self.owner, seed, |wanted| wanted.conditions = conditions)
    }

    /// Keeps the packets of a link back until the release.
    pub(super) fn hold(&self, link: Link) -> Result<(), PlatformError> {
        self.network.change(self.owner, 0, |wanted| {
            wanted.conditions = BTreeMap::from([(link, LinkConditions::NONE)]);
            wanted.held = Some(link);
        })
    }

    /// Undoes all effects of this claim.
    pub(super) fn release(&self) -> Result<(), PlatformError> {
        self.network.change(self.owner, 0, |wanted| *wanted = LinkEffects::default())
    }

    /// The links that no other claim affects. Only their probes tell about this claim.
    pub(super) fn alone_on(&self, links: impl IntoIterator<Item = Link>) -> Vec<Link> {
        let claims = self.network.claims.lock();
        let others: Vec<&LinkEffects> = claims
            .by_owner
            .iter()
            .filter(|&(&owner, _)| owner != self.owner)
            .map(|(_, wanted)| wanted)
            .collect();
        let is_alone = |link: &Link| !others.iter().any(|wanted| wanted.touches(*link));
        links.into_iter().filter(is_alone).collect()
    }

    /// The fabric, to send probes and read counters.
    pub(super) fn fabric(&self) -> &dyn Fabric {
        self.network.platform.fabric()
    }
}

impl Drop for NetworkClaim {
    fn drop(&mut self) {
        if let Err(error) = self.release() {
            tracing::error!("the network was not restored: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::Duration;

    use platform::{Endpoint, NodeId, ProbeResult, ProcessControl};

    use super::*;

    const LINK: Link = (NodeId(1), NodeId(2));
    const OTHER: Link = (NodeId(2), NodeId(3));

    /// A fabric that remembers the last calls.
    #[derive(Default)]
    struct RecordingFabric {
        cut: Mutex<BTreeSet<Link>>,
        conditions: Mutex<BTreeMap<Link, LinkConditions>>,
    }

    impl Fabric for RecordingFabric {
        fn name(&self) -> &'static str {
            "told"
        }

        fn cut(&self, links: &BTreeSet<Link>) -> Result<(), PlatformError> {
            self.cut.lock().clone_from(links);
            Ok(())
        }

        fn probe(&self, _: &[Link], _: Duration) -> Result<Vec<ProbeResult>, PlatformError> {
            Ok(Vec::new())
        }

        fn dropped(&self) -> Option<u64> {
            None
        }

        fn shape(
            &self,
            conditions: &BTreeMap<Link, LinkConditions>,
            _: u64,
        ) -> Result<(), PlatformError> {
            self.conditions.lock().clone_from(conditions);
            Ok(())
        }
    }

    impl Platform for RecordingFabric {
        fn name(&self) -> &'static str {
            "told"
        }

        fn notes(&self) -> Vec<String> {
            Vec::new()
        }

        fn listen_address(&self, _: NodeId) -> SocketAddr {
            unreachable!("there are no nodes")
        }

        fn address(&self, _: Endpoint, _: NodeId) -> SocketAddr {
            unreachable!("there are no nodes")
        }

        fn process(&self) -> &dyn ProcessControl {
            unreachable!("there are no nodes")
        }

        fn fabric(&self) -> &dyn Fabric {
            self
        }
    }

    #[test]
    fn claims_add_up_and_end_apart() {
        let told = Arc::new(RecordingFabric::default());
        let network = Network::new(told.clone());
        let (first, second) = (network.claim(), network.claim());
        first.cut(&BTreeSet::from([LINK])).unwrap();
        second.cut(&BTreeSet::from([LINK, OTHER])).unwrap();
        let slow = LinkConditions { delay: Duration::from_millis(5), ..LinkConditions::NONE };
        first.shape(&BTreeMap::from([(OTHER, slow)]), 1).unwrap();
        assert_eq!(*told.cut.lock(), BTreeSet::from([LINK, OTHER]));
        assert_eq!(first.alone_on([LINK, OTHER]), vec![]);
        drop(second);
        assert_eq!(*told.cut.lock(), BTreeSet::from([LINK]));
        assert_eq!(*told.conditions.lock(), BTreeMap::from([(OTHER, slow)]));
        assert_eq!(first.alone_on([LINK, OTHER]), vec![LINK, OTHER]);
        first.release().unwrap();
        assert!(told.cut.lock().is_empty() && told.conditions.lock().is_empty());
    }
}
