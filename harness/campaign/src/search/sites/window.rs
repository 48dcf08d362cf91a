//! The ways to hit a site.

use serde::{Deserialize, Serialize};
use tracer::events::Kind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::search) enum Window {
    /// The node crashes there, and starts again at once.
    Crash,
    /// A thread stalls there while its node is cut off and the others move on.
    Stall,
    /// All nodes wait there, and then crash.
    Together,
    /// The node crashes there in the middle of an operator's command.
    Interrupted,
    /// The node or its peers are away for a while from there on.
    Disruption,
}

impl Window {
    pub(in crate::search) const ALL: [Window; 5] =
        [Window::Crash, Window::Stall, Window::Together, Window::Interrupted, Window::Disruption];

    /// Those whose effect depends on the operations that are under way.
    pub(in crate::search) const OF_OPERATIONS: [Window; 2] = [Window::Stall, Window::Interrupted];

    /// Its share of all windows at sites of this kind, roughly in percent. Each kind of command has
    /// that of `Interrupted`.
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

    /// Its name for people.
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
