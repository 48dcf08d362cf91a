//! Begins and ends election storms, and performs their crashes. `network::storms` has the policy.

use std::time::Duration;

use crate::WorldError;
use crate::events::Kind;
use crate::faults::triggered_faults::Occurrence;
use crate::network::storms::{Crash, Crashes, Stalls};
use crate::storms::{Stall, Storm};
use crate::tracer::world::World;
use crate::triggers::{Effect, Strike, Trigger};

/// The time for which a crashed node stays down. It must be back while its promise still matters.
const DOWN: Duration = Duration::from_millis(2);
/// Maximum number of stalls in one answer.
const PAGE: usize = 400;

impl World {
    /// Begins a storm that crashes nodes in this way, or else stalls links. Fails if such a storm is active.
    pub(crate) fn begin_storm(
        &mut self,
        storm: &Storm,
        crash: Option<Effect>,
    ) -> Result<(), String> {
        let (now, network) = (self.clock.now, &mut self.network);
        match crash {
            Some(effect) if network.crashes.is_none() => {
                network.crashes = Some(Crashes::new(storm, effect, now));
            }
            None if network.stalls.is_none() => network.stalls = Some(Stalls::new(storm, now)),
            _ => return Err("another storm of this kind is active".to_owned()),
        }
        Ok(())
    }

    /// Ends the stalls of a storm. Returns the oldest of those that were not fetched yet.
    pub(crate) fn end_stalls(&mut self) -> Vec<Stall> {
        let began = self.triggered_faults.began.unwrap_or(0);
        let ended = self.network.end_stalls(self.clock.now);
        let since_begin =
            |it: Stall| Stall { from: it.from - began, until: it.until - began, ..it };
        ended.drain(..ended.len().min(PAGE)).map(since_begin).collect()
    }

    /// Performs the crash that a storm has decided on, as a triggered fault. So the first program records it, and
    /// starts the node again.
    pub(crate) fn crash_in_storm(&mut self) -> Result<(), WorldError> {
        let Some(crashes) = &mut self.network.crashes else { return Ok(()) };
        let Some(Crash { effect, link: (node, peer), messages, seed }) = crashes.due.take() else {
            return Ok(());
        };
        if self.nodes.get(&node).is_none_or(|node| node.main.is_none()) {
            return Ok(());
        }
        let trigger = Trigger {
            number: messages,
            node: Some(node),
            is_torn: effect == Effect::PowerLoss && seed.is_multiple_of(2),
            ..Trigger::after(Kind::Message)
        };
        let strike = Strike { trigger, effect, from: Duration::ZERO, length: DOWN, seed };
        let event =
            Occurrence { node, thread: None, kind: Kind::Message, name: format!("n{peer}") };
        let Some(index) = self.triggered_faults.add_due(strike, event) else { return Ok(()) };
        crashes.count += 1;
        self.trigger_fault(index)
    }
}
