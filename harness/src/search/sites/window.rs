//! The ways to hit a site.

use sealed::events::Kind;
use serde::{Deserialize, Serialize};

/// Crashes at file operations get so many times the turns of another window, because an episode has
/// room for several.
const FILE_CRASH_SHARE: f64 = 3.0;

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

    /// The order of the turns at a site. A crash leaves the same files wherever it comes between two
    /// file operations, so it is the last window of any other site.
    pub(super) fn order(kind: Kind) -> [Window; 5] {
        let mut order = Window::ALL;
        order.rotate_left(usize::from(!kind.is_of_file()));
        order
    }

    /// Its number of tries in one turn.
    pub(super) fn share(self, kind: Kind) -> f64 {
        if self == Window::Crash && kind.is_of_file() { FILE_CRASH_SHARE } else { 1.0 }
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
