//! Faults that begin at an event of a node.
//!
//! ```text
//! Setup: Strike ── the event comes ── the tracer acts ── Struck ──> the first program records it,
//!                                                                   and heals it after its time
//! ```
//!
//! The first program learns of a triggered fault only then. So the world is the same as without the
//! fault up to its event, and an event of one run can be hit in the next.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::events::Kind;

const FORM: &str = "the form is `SCOPE, before|after EVENT [NUMBER] [of NODE][, torn][: NAME]`";

/// Prefix that marks a name as the whole path of a file, rather than a substring.
const WHOLE_PATH: &str = "./";

/// The nodes that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// Only the thread of the event.
    Thread,
    /// The node of the event.
    One,
    /// The node of the event, and enough of the next nodes by number to form a majority.
    Majority,
    /// All nodes.
    All,
    /// The node that most recently sent data to the node of the event.
    Peer,
    /// All nodes but that of the event.
    Others,
}

const SCOPES: [(Scope, &str); 6] = [
    (Scope::Thread, "thread"),
    (Scope::One, "one"),
    (Scope::Majority, "majority"),
    (Scope::All, "all"),
    (Scope::Peer, "peer"),
    (Scope::Others, "others"),
];

/// A node that is known only during the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Whose {
    /// The node that was last seen as leader.
    Leader,
    /// The node that the previous step hit.
    Same,
}

const WHOSE: [(Whose, &str); 2] = [(Whose::Leader, "leader"), (Whose::Same, "same")];

/// An event, and the nodes that are hit there. Its text is the variant of a step, such as
/// `all, after rename 2 of n1: *.snap`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// The nodes that are hit.
    pub scope: Scope,
    /// Whether the fault follows the event, or comes before it.
    pub is_after: bool,
    /// The kind of event.
    pub kind: Kind,
    /// Which matching event triggers the fault, counted from 1.
    pub number: u64,
    /// The node of the event; none for any.
    pub node: Option<u16>,
    /// The node of the event, in place of a number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whose: Option<Whose>,
    /// Whether a power loss keeps a random part of the unsynced changes.
    pub is_torn: bool,
    /// The name of a function, a role or a receiver, or else a pattern that the name must contain.
    pub name: String,
}

impl Trigger {
    /// The first event of this kind on any node, and a fault of that node right after it.
    pub fn after(kind: Kind) -> Trigger {
        let name = String::new();
        Trigger {
            scope: Scope::One,
            is_after: true,
            kind,
            number: 1,
            node: None,
            whose: None,
            is_torn: false,
            name,
        }
    }

    /// Whether this variant of a step is meant as a trigger.
    pub fn is_meant(variant: &str) -> bool {
        matches!(variant.split(' ').nth(1), Some("before" | "after"))
    }

    /// Right after the first event that has this name, or this [pattern](crate::events::pattern).
    pub fn after_named(kind: Kind, name: &str) -> Trigger {
        let start = if kind.is_of_file() { WHOLE_PATH } else { "" };
        Trigger { name: format!("{start}{name}"), ..Trigger::after(kind) }
    }

    /// Whether a wait for this event that begins `at` this time of the run includes the first start of the nodes.
    /// Nobody leads then, and no earlier step has hit a node.
    pub fn reaches_first_start(&self, at: Duration) -> bool {
        at.is_zero() && self.whose.is_none()
    }

    /// Whether an event of the trigger's kind with this name matches.
    pub fn matches_name(&self, name: &str) -> bool {
        match self.kind {
            Kind::Call => crate::functions::is_named(name, &self.name),
            Kind::Role | Kind::Message => self.name.is_empty() || self.name == name,
            kind => match self.name.strip_prefix(WHOLE_PATH).filter(|_| kind.is_of_file()) {
                Some(path) => name == path || crate::events::pattern(name) == path,
                None => crate::events::contains(name, &self.name),
            },
        }
    }

    /// The reason why a fault with this effect cannot begin here, if there is one.
    pub fn refusal_reason(&self, effect: Effect) -> Option<&'static str> {
        Some(match self.kind {
            _ if self.number == 0 => "events are counted from 1",
            _ if self.is_torn && effect != Effect::PowerLoss => "only a power loss tears writes",
            _ if self.scope == Scope::Thread && effect != Effect::Pause => {
                "only a pause can hit one thread"
            }
            Kind::Call if self.is_after || self.number > 1 || self.name.is_empty() => {
                "a fault can hit a function only before a call: `before call: NAME`"
            }
            Kind::Role if self.scope == Scope::Thread => {
                "a fault triggered by a change of a node's role cannot be tied to one thread"
            }
            Kind::Role if !self.is_after => {
                "a fault can be triggered only `after` a change of a node's role, not before it"
            }
            Kind::Sync if effect == Effect::Pause && !self.is_after => {
                "a pause can only follow a sync"
            }
            Kind::Answer if !self.name.is_empty() => "the event `answer` takes no name",
            _ => return None,
        })
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = if self.is_after { "after" } else { "before" };
        write!(formatter, "{}, {side} {}", SCOPES[self.scope as usize].1, self.kind.keyword())?;
        if self.number != 1 || self.name.is_empty() {
            write!(formatter, " {}", self.number)?;
        }
        if let Some(node) = self.node {
            write!(formatter, " of n{node}")?;
        } else if let Some(whose) = self.whose {
            write!(formatter, " of {}", WHOSE[whose as usize].1)?;
        }
        if self.is_torn {
            formatter.write_str(", torn")?;
        }
        if self.name.is_empty() { Ok(()) } else { write!(formatter, ": {}", self.name) }
    }
}

fn one_of<T: Copy>(what: &str, word: &str, known: &[(T, &str)]) -> Result<T, String> {
    let found = known.iter().find(|(_, known)| *known == word);
    found.map(|(value, _)| *value).ok_or_else(|| {
        let words: Vec<&str> = known.iter().map(|(_, word)| *word).collect();
        format!("{word:?} is not a valid {what}; expected one of {}", words.join(", "))
    })
}

impl FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Trigger, String> {
        let (head, name) = text.split_once(": ").unwrap_or((text, ""));
        let torn = head.strip_suffix(", torn");
        let (scope, event) = torn.unwrap_or(head).split_once(", ").ok_or(FORM)?;
        let words: Vec<&str> = event.split(' ').collect();
        let [side, kind, rest @ ..] = words.as_slice() else { return Err(FORM.to_owned()) };
        let (number, node) = match *rest {
            [] => ("1", None),
            [number] => (number, None),
            ["of", node] => ("1", Some(node)),
            [number, "of", node] => (number, Some(node)),
            _ => return Err(FORM.to_owned()),
        };
        let whose = node.and_then(|node| one_of("node", node, &WHOSE).ok());
        let node = node.filter(|_| whose.is_none()).map(|node| {
            let number = node.strip_prefix('n').and_then(|number| number.parse().ok());
            number.ok_or_else(|| {
                format!("{node:?} is not a node; expected a name such as n2, leader or same")
            })
        });
        Ok(Trigger {
            scope: one_of("scope", scope, &SCOPES)?,
            is_after: one_of("side", side, &[(false, "before"), (true, "after")])?,
            kind: one_of("event", kind, &Kind::WORDS)?,
            number: number.parse().map_err(|_| FORM)?,
            node: node.transpose()?,
            whose,
            is_torn: torn.is_some(),
            name: name.to_owned(),
        })
    }
}

/// The fault that the tracer injects at an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// The nodes are killed.
    Kill,
    /// The nodes are killed without their peers noticing, and their disks lose unsynced data.
    PowerLoss,
    /// The nodes are partitioned from the others. If all nodes are hit, each is isolated.
    Cut,
    /// The nodes are paused.
    Pause,
}

/// A fault that an event triggers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The event.
    pub trigger: Trigger,
    /// The fault.
    pub effect: Effect,
    /// The time since the beginning of the run from which events count; see [`Trigger::reaches_first_start`].
    pub from: Duration,
    /// The time from the event to the heal.
    pub length: Duration,
    /// The seed with which writes are torn.
    pub seed: u64,
}

/// The outcome of a triggered fault: it fired, or was cancelled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Struck {
    /// The position of the triggered fault in the [`Setup`](crate::Setup).
    pub index: usize,
    /// The triggered fault.
    pub strike: Strike,
    /// Number of matching events; zero for a listed crash of a storm, which waits for its time alone.
    pub seen: u64,
    /// The fault, or the reason why there was none.
    pub hit: Result<Hit, String>,
}

/// A triggered fault that has fired.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hit {
    /// Nanoseconds since the beginning of the run; zero in the first start.
    pub time: u64,
    /// Whether the fault came before the beginning of the run, in the first start of the nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_first_start: bool,
    /// The node of the event.
    pub node: u16,
    /// The name of the event.
    pub name: String,
    /// The nodes that were hit.
    pub nodes: Vec<u16>,
    /// Number of unsynced changes that the nodes' disks lost.
    pub lost: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_path_fits_no_file_below_it() {
        let fits = |trigger: Trigger| {
            ["state/7", "state/7/LOG", "state/LOCK"].map(|name| trigger.matches_name(name))
        };
        for name in ["state/*", "state/7"] {
            assert_eq!(fits(Trigger::after_named(Kind::Sync, name)), [true, false, false]);
        }
        assert_eq!(fits("one, after sync: state/*".parse().unwrap()), [true; 3]);
    }

    #[test]
    fn triggers_are_read_as_they_are_written() {
        for text in [
            "all, after answer 17 of n2",
            "one, before sync 1 of n3, torn",
            "thread, before call: raft.(*raft).step",
            "majority, after log 2: a: b, torn",
            "one, after message of n1: n2",
            "thread, after sync of leader: ./log/*.segment",
            "one, after rename 2 of same",
        ] {
            assert!(Trigger::is_meant(text));
            assert_eq!(text.parse::<Trigger>().unwrap().to_string(), text);
        }
        assert!(!Trigger::is_meant("leader, incoming"));
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, effect, part) in [
            ("some, after sync", Effect::Kill, "not a valid scope; expected one of thread, one"),
            ("one, after write", Effect::Kill, "not a valid event"),
            ("one, after sync of follower", Effect::Kill, "not a node"),
            ("one, after sync often", Effect::Kill, "the form is"),
            ("one, after sync 0", Effect::Kill, "from 1"),
            ("one, after sync, torn", Effect::Kill, "only a power loss"),
            ("thread, after sync", Effect::Cut, "only a pause"),
            ("one, after call: f", Effect::Kill, "before call: NAME"),
        ] {
            let refusal = |trigger: Trigger| trigger.refusal_reason(effect).unwrap().to_owned();
            let error = text.parse().map_or_else(|error| error, refusal);
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
