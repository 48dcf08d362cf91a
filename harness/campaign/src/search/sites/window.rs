//! The kinds of targeted fault ("window") that a search can inject at an injection point.

use serde::{Deserialize, Serialize};
use tracer::events::Kind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::search) enum Window {
    /// The node crashes at the injection point, and restarts at once.
    Crash,
    /// A thread stalls at the injection point, while its node is cut off and the others move on.
    Stall,
    /// All nodes are held at the injection point, and then crash.
    Together,
    /// The node crashes at the injection point, in the middle of an admin command.
    Interrupted,
    /// From the injection point on, the node or its peers are unavailable for a while.
    Disruption,
}

impl Window {
    pub(in crate::search) const ALL: [Window; 5] =
        [Window::Crash, Window::Stall, Window::Together, Window::Interrupted, Window::Disruption];

    /// The kinds whose effect depends on the client operations that are in flight.
    pub(in crate::search) const OF_OPERATIONS: [Window; 2] = [Window::Stall, Window::Interrupted];

    /// The share of all targeted faults that this kind gets at injection points of `kind`, roughly in percent. Each
    /// kind of admin command has the share of `Interrupted`.
    pub(super) fn share(self, kind: Kind) -> f64 {
        let [files, functions, log_lines, roles] = match self {
            Window::Crash => [23, 1, 6, 1],
            Window::Stall => [11, 6, 2, 0],
            Window::Together => [9, 1, 2, 0],
            Window::Interrupted => [6; 4],
            Window::Disruption => [12, 1, 10, 1],
        };
        f64::from(match kind {
            Kind::Call => functions,
            Kind::Log => log_lines,
            Kind::Role => roles,
            _ => files,
        })
    }

    /// The name of this kind for display.
    pub(in crate::search) fn words(self) -> &'static str {
        match self {
            Window::Crash => "a crash",
            Window::Stall => "a stall while cut off",
            Window::Together => "a crash of all nodes",
            Window::Interrupted => "a crash during a command",
            Window::Disruption => "an outage",
        }
    }
}
