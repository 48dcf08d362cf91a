//! Begins and ends election storms, and performs their crashes. `network::storms` has the policy.

use std::time::Duration;

use crate::WorldError;
use crate::events::Kind;
use crate::faults::triggered_faults::Occurrence;
use crate::network::storms::{Crash, Crashes, Stalls};
use crate::storms::{DOWN, Stall, Storm};
use crate::tracer::world::World;
use crate::triggers::{Effect, Strike, Trigger};

/// Maximum number of stalls in one answer.
const PAGE: usize = 400;

impl World {
    /// Begins a storm that crashes nodes in this way, or else stalls links. Fails if such a storm is active.
    pub(crate) fn begin_storm(
        &mut self,
        storm: &Storm,
        crash: Option<Effect>,
    ) -> Result<(), String> {
        let (now, network) = (self.clock.now - self.network.began, &mut self.network);
        match crash {
            Some(effect) if network.crashes.is_none() => {
                network.crashes =
                    Some(Crashes::new(storm, effect, network.listed.crashes.take(), now));
            }
            None if network.stalls.is_none() => {
                network.stalls = Some(Stalls::new(storm, network.listed.stalls.clone(), now))
            }
            _ => return Err("another storm of this kind is active".to_owned()),
        }
        Ok(())
    }

    /// Ends the stalls of a storm. Returns the oldest of those that were not fetched yet.
    pub(crate) fn end_stalls(&mut self) -> Vec<Stall> {
        let ended = self.network.end_stalls(self.clock.now);
        ended.drain(..ended.len().min(PAGE)).collect()
    }

    /// Performs the crashes that are due in a storm, as triggered faults. So the first program records them, and
    /// starts the nodes again.
    pub(crate) fn crash_in_storm(&mut self) -> Result<(), WorldError> {
        while let Some(crashes) = &mut self.network.crashes
            && let Some(Crash { effect, node, peer, seed }) =
                crashes.take_due(self.clock.now - self.network.began)
        {
            let is_torn = effect == Effect::PowerLoss && seed.is_multiple_of(2);
            let trigger = Trigger { node: Some(node), is_torn, ..Trigger::after(Kind::Message) };
            let strike = Strike { trigger, effect, from: Duration::ZERO, length: DOWN, seed };
            let name = peer.map(|peer| format!("n{peer}")).unwrap_or_default();
            let event = Occurrence { node, thread: None, kind: Kind::Message, name };
            if self.nodes.get(&node).is_some_and(|node| node.main.is_some())
                && let Some(index) =
                    self.triggered_faults.add_due(strike, event, peer.is_some().into())
            {
                crashes.count += 1;
                self.trigger_fault(index)?;
            }
        }
        Ok(())
    }
}
