//! Messages between nodes. Each is a line with a word and some numbers.

use crate::storage::{Entry, Position, Snapshot};

pub struct Message {
    pub from: usize,
    pub term: u64,
    pub body: Body,
}

/// A leader numbers the requests of its term, and a reply repeats that `serial`.
pub enum Body {
    RequestVote {
        last: Position,
    },
    Vote {
        granted: bool,
    },
    Append {
        serial: u64,
        previous: Position,
        committed: u64,
        entries: Vec<Entry>,
    },
    Install {
        serial: u64,
        snapshot: Snapshot,
    },
    /// The logs match up to `index`, or, without `success`, the leader should try that index.
    Appended {
        serial: u64,
        success: bool,
        index: u64,
    },
}

impl Message {
    pub fn encode(&self) -> String {
        let (word, fields) = match self.body {
            Body::RequestVote { last } => ("request-vote", vec![last.term, last.index]),
            Body::Vote { granted } => ("vote", vec![granted.into()]),
            Body::Append { serial, previous, committed, ref entries } => {
                let head = vec![serial, previous.term, previous.index, committed];
                ("append", [head, Entry::encode(entries)].concat())
            }
            Body::Install { serial, ref snapshot } => {
                ("install", [vec![serial], snapshot.encode()].concat())
            }
            Body::Appended { serial, success, index } => {
                ("appended", vec![serial, success.into(), index])
            }
        };
        format!("{word} {} {}{}", self.from, self.term, join(&fields))
    }

    pub fn decode(line: &str) -> Option<Self> {
        let (word, rest) = line.split_once(' ')?;
        let [from, term, ref fields @ ..] = numbers(rest)?[..] else { return None };
        let body = match (word, fields) {
            ("request-vote", &[term, index]) => {
                Body::RequestVote { last: Position { term, index } }
            }
            ("vote", &[granted]) => Body::Vote { granted: granted == 1 },
            ("append", &[serial, term, index, committed, ref rest @ ..]) => {
                let previous = Position { term, index };
                Body::Append { serial, previous, committed, entries: Entry::decode(rest) }
            }
            ("install", &[serial, ref rest @ ..]) => {
                Body::Install { serial, snapshot: Snapshot::decode(rest)? }
            }
            ("appended", &[serial, success, index]) => {
                Body::Appended { serial, success: success == 1, index }
            }
            _ => return None,
        };
        Some(Self { from: from as usize, term, body })
    }
}

/// Puts a space before each number.
pub fn join(numbers: &[u64]) -> String {
    numbers.iter().map(|number| format!(" {number}")).collect()
}

pub fn numbers(text: &str) -> Option<Vec<u64>> {
    text.split_whitespace().map(|word| word.parse().ok()).collect()
}
