//! The orders `AwaitCrash` and `EndCrash`: a triggered fault that the first program asks for, and
//! undoes by other orders.

use std::time::Duration;

use disk::Unsynced;

use crate::WorldError;
use crate::events::Kind;
use crate::orders::{Crash, CrashPoint, Crashed, Milestone};
use crate::tracer::world::World;
use crate::triggers::{Effect, Strike, Trigger};

const KINDS: [(Milestone, Kind); 2] =
    [(Milestone::Sync, Kind::Sync), (Milestone::Answer, Kind::Answer)];

impl Crashed {
    /// Counts an event, if it is a milestone before the crash.
    pub(crate) fn count(&mut self, node: u16, kind: Kind) {
        let milestone = KINDS.iter().position(|(_, known)| *known == kind);
        if let Some(milestone) = milestone.filter(|_| self.time.is_none()) {
            self.passed.entry(node).or_default()[milestone] += 1;
        }
    }
}

impl World {
    /// Begins to count.
    pub(crate) fn await_crash(&mut self, point: CrashPoint) {
        let trigger = Trigger {
            is_after: point.is_after,
            number: point.number,
            node: Some(point.node),
            ..Trigger::after(KINDS[point.milestone as usize].1)
        };
        let never = Duration::MAX;
        let fault = Strike { trigger, effect: Effect::Kill, from: never, length: never, seed: 0 };
        self.triggered_faults.set_ordered(self.clock.now, Some((fault, point)));
        self.awaited = Some(Crashed::default());
    }

    /// Ends the wait for a crash, and returns what was counted.
    pub(crate) fn end_crash(&mut self) -> Crashed {
        self.triggered_faults.set_ordered(self.clock.now, None);
        self.awaited.take().unwrap_or_default()
    }

    pub(crate) fn crash_as_ordered(&mut self, point: &CrashPoint) -> Result<(), WorldError> {
        let mut lost = 0;
        match &point.crash {
            Crash::Cut(links) => self.network.links.cut(links.clone()),
            Crash::Kill => point.nodes.iter().try_for_each(|&node| self.kill_node(node))?,
            Crash::PowerLoss => {
                for &node in &point.nodes {
                    lost += self.take_power(node, Unsynced::Lost)?;
                }
            }
        }
        if let Some(crashed) = &mut self.awaited {
            crashed.time = Some(self.clock.now);
            crashed.lost = lost;
        }
        self.record_event(0, "the awaited crash")
    }
}
